using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Primary;

/// <summary>What is asked of a source and a target, until a region of one MiB is the same on both.</summary>
public sealed class RegionCopyTests : IDisposable
{
    private const int Source = 0, Target = 2;
    private const int Region = 1 << 20, Block = 4096;
    private const ulong Position = 100;

    private readonly MemoryMapping _memory = MemoryMapping.Allocate(2 * Region);
    private readonly SentMessages _sent = new();
    private readonly List<RegionCopy> _done = [];
    private readonly Queue<RegionCopy> _waiting = [];
    private readonly RegionCopies _copies;
    private bool _isAtRest = true;

    public RegionCopyTests()
    {
        var group = new ReplicaGroup(ReplicaMask.First(3), new QuorumRule(3, 2));
        var options = new PrimaryOptions
        {
            Volume = new VolumeId(1),
            Epoch = new Epoch(1),
            Writer = new Writer(new NodeId(1), 1),
            Configuration = new VolumeConfiguration(1, group),
            Members = [],
            SizeBytes = 8 << 20,
            BlockBytes = Block,
        };
        _copies = new RegionCopies(options, new RequestIds(), _sent)
        {
            Next = _ => _waiting.TryDequeue(out RegionCopy? next) ? next : null,
            Position = () => new Sequence(Position),
            Others = () => default,
            IsAtRest = _ => _isAtRest,
            OnDone = _done.Add,
            OnFailed = (copy, place, status) => Assert.Fail($"{copy.Region} at {place}: {status}"),
        };
        new Random(1).NextBytes(Bytes.Span);
    }

    private IoBuffer Bytes => _memory.Slice(0, Region);

    public void Dispose() => _memory.Dispose();

    // One byte is read for each one that is written, at the target, and one at the source.
    [Fact]
    public void ARegionNewToTheTargetIsPushedAndReadBack()
    {
        Begin(isNew: true);
        SentMessage[] asked = _sent.Take();
        Assert.Equal([(Target, Block), (Source, Region)], asked.Select(LengthOf));
        AnswerDigests(asked[0], default, Position);
        SentMessage pushed = Pushed(asked[1]);
        Assert.Equal((Target, Region), (pushed.Place, pushed.Payload.Length));
        SentMessage back = Assert.Single(_sent.Take());
        Assert.Equal((Target, Region), LengthOf(back));
        AnswerDigests(back, Bytes.Span, Position);
        Assert.Single(_done);
        Assert.Equal(Position, _done[0].Issued);
        Assert.Single(_sent.Released);
    }

    [Fact]
    public void ARegionWrittenDuringItsPushIsComparedWithTheSource()
    {
        Begin(isNew: true);
        SentMessage[] asked = _sent.Take();
        AnswerDigests(asked[0], default, Position);
        _ = Pushed(asked[1]);
        AnswerDigests(Assert.Single(_sent.Take()), Bytes.Span, Position + 1);
        Assert.Empty(_done);
        Assert.Equal([(Source, Region), (Target, Region)], _sent.All.Select(LengthOf).Order());
        _sent.Take().ToList().ForEach(compared => AnswerDigests(compared, Bytes.Span, Position + 1));
        Assert.Single(_done);
    }

    [Fact]
    public void ARegionWithWritesInFlightIsComparedFirst()
    {
        _isAtRest = false;
        Begin(isNew: true);
        Assert.Equal([(Source, Region), (Target, Region)], _sent.All.Select(LengthOf).Order());
    }

    [Fact]
    public void OnlyWhatDifferedIsReadBack()
    {
        Begin(isNew: false);
        SentMessage[] asked = [.. _sent.Take().OrderBy(one => one.Place)];
        AnswerDigests(asked[0], Bytes.Span, Position);
        byte[] old = Bytes.Span.ToArray();
        old[5 * Block]++;
        old[7 * Block]++;
        AnswerDigests(asked[1], old, Position);
        SentMessage blocks = Assert.Single(_sent.Take());
        Assert.Equal((Source, 0b1010_0000), (blocks.Place, blocks.Payload[0]));
        Answer(blocks, 5, 1);
        Answer(blocks, 7, 1);
        _sent.Take().ToList().ForEach(TakeIn);
        SentMessage back = Assert.Single(_sent.Take());
        Assert.Equal((Target, 3 * Block), LengthOf(back));
        Assert.Equal(Region + 5 * Block, back.Read<DigestsRequest>().OffsetBytes);
        AnswerDigests(back, Bytes.Span.Slice(5 * Block, 3 * Block), Position);
        Assert.Single(_done);
    }

    // A disk that does not keep what is written: this is reported, and the copy continues.
    [Fact]
    public void AReadBackMismatchIsReportedAndComparedAgain()
    {
        Begin(isNew: true);
        SentMessage[] asked = _sent.Take();
        AnswerDigests(asked[0], default, Position);
        _ = Pushed(asked[1]);
        AnswerDigests(Assert.Single(_sent.Take()), new byte[Region], Position);
        Assert.Equal([(Target, 1)], _sent.StillDiffering);
        Assert.Equal([(Source, Region), (Target, Region)], _sent.All.Select(LengthOf).Order());
    }

    // The source's checksums show a corrupt block: the normal comparison repairs it.
    [Fact]
    public void ARegionThatIsCorruptAtTheSourceIsCompared()
    {
        Begin(isNew: true);
        SentMessage[] asked = _sent.Take();
        AnswerDigests(asked[0], default, Position);
        CopyRequest request = asked[1].Read<CopyRequest>();
        _copies.OnChunk(Source, ChunkOf(request, 0, Region) with { Status = AnswerStatus.Corrupt }, default);
        Assert.Equal([(Source, Region), (Target, Region)], _sent.All.Select(LengthOf).Order());
    }

    private static (int Place, int Length) LengthOf(SentMessage message) => (
        message.Place, message.Kind == MessageKind.DigestsRequest
            ? (int)message.Read<DigestsRequest>().LengthBytes : message.Read<CopyRequest>().LengthBytes);

    private static CopyChunk ChunkOf(in CopyRequest request, int offset, int length) => new(
        request.Epoch, request.Id, AnswerStatus.Ok, request.OffsetBytes + offset, length,
        new Sequence(Position), 0, CopyFlags.None);

    private void Begin(bool isNew)
    {
        _waiting.Enqueue(new RegionCopy(
            _copies, 1, (Region, Region), Source, ReplicaMask.Of(Target), default, [], mendsSource: false)
        {
            IsNew = isNew,
        });
        _copies.Begin();
    }

    // All blocks come, and the target has them.
    private SentMessage Pushed(SentMessage request)
    {
        Answer(request, 0, Region / Block);
        SentMessage pushed = Assert.Single(_sent.Take());
        TakeIn(pushed);
        return pushed;
    }

    private void Answer(SentMessage request, int first, int count) => _copies.OnChunk(
        request.Place, ChunkOf(request.Read<CopyRequest>(), first * Block, count * Block),
        Bytes.Slice(first * Block, count * Block));

    private void TakeIn(SentMessage pushed)
    {
        CopyChunk chunk = pushed.Read<CopyChunk>();
        _copies.OnCopied(pushed.Place, new Copied(chunk.Epoch, chunk.Id, AnswerStatus.Ok));
    }

    private void AnswerDigests(SentMessage question, ReadOnlySpan<byte> bytes, ulong issued)
    {
        DigestsRequest request = question.Read<DigestsRequest>();
        IoBuffer digests = _memory.Slice(Region, (int)request.LengthBytes / Block * Digest.SizeBytes);
        for (int at = 0; at < bytes.Length; at += Block)
        {
            BlockDigest.Put(
                bytes.Slice(at, Block), digests.Span.Slice(at / Block * Digest.SizeBytes, Digest.SizeBytes));
        }

        _copies.OnDigests(question.Place, new Digests(
            request.Epoch, request.Id, AnswerStatus.Ok, new Sequence(issued), digests.LengthBytes), digests,
            unverified: default);
        _ = _sent.Released.Remove(digests);
    }
}
