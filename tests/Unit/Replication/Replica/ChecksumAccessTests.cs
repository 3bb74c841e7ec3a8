using System.Runtime.InteropServices;
using Ublk.Replication.Checksums;
using Ublk.Replication.Replica;
using Ublk.Testing;
using Ublk.Uring;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Replica;

public sealed class ChecksumAccessTests : IDisposable
{
    private const int Block = ChecksumBench.Block;
    private const int Buffers = 64;
    private const int BufferBytes = 64 << 10;
    private const long PageSpan = 4 << 20;

    private readonly MemoryMapping _memory = MemoryMapping.Allocate(Buffers * BufferBytes);

    public void Dispose() => _memory.Dispose();

    // Reads see earlier requests, in any completion order; afterwards files and checksums agree.
    [Theory]
    [InlineData(512, 1)]
    [InlineData(512, 2)]
    [InlineData(512, 3)]
    [InlineData(4096, 4)]
    [InlineData(4096, 5)]
    public void EverythingHappensInOrderBlockByBlock(int blockBytes, int seed)
    {
        long size = 6 * PageSpan - (blockBytes == 512 ? 1536 : 0);
        using var bench = new ChecksumBench(size, blockBytes);
        var random = new Random(seed);
        byte[] model = new byte[size];
        var expected = new Dictionary<ulong, byte[]>();
        var free = new Stack<int>(Enumerable.Range(0, Buffers));
        int ended = 0, asked = 0;
        const int Count = 4000;
        while (ended < Count)
        {
            bool mayAsk = asked < Count && free.Count > 0;
            if (mayAsk && (random.Next(2) == 0 || bench.StepCount == 0))
            {
                int buffer = free.Pop();
                Ask(bench, random, (ulong)buffer, model, expected, blockBytes);
                asked++;
            }
            else
            {
                bench.End(random.Next(bench.StepCount));
            }

            while (bench.Ended.TryDequeue(out (ulong Io, int Result) end))
            {
                Assert.True(end.Result >= 0, $"{end}");
                if (expected.Remove(end.Io, out byte[]? right))
                {
                    Assert.Equal(right, Buffer((int)end.Io, right.Length).Span.ToArray());
                }

                free.Push((int)end.Io);
                ended++;
            }
        }

        Assert.Empty(bench.Corrupt);
        Sync(bench);
        Assert.Equal(model, bench.Image);
        ReadOnlySpan<uint> kept = MemoryMarshal.Cast<byte, uint>(bench.Checksums);
        for (int block = 0; block * (long)Block < size; block++)
        {
            int length = (int)Math.Min(Block, size - block * (long)Block);
            Assert.Equal(BlockChecksum.Of(model.AsSpan(block * Block, length)), kept[block]);
        }
    }

    [Theory]
    [InlineData(0, 4096)]
    [InlineData(512, 512)]
    [InlineData(0, 65536)]
    public void ATurnedBitIsNoticed(int offset, int length)
    {
        using var bench = new ChecksumBench(2 * PageSpan, 512);
        Write(bench, 0, BufferBytes, 7);
        bench.Image[600] ^= 4;
        Assert.Equal(-Errno.EILSEQ, Read(bench, offset, length));
        Assert.Equal([0], bench.Corrupt);
        Assert.Equal(4096, Read(bench, 4096, 4096));
    }

    // Writing next to or over the corrupt part does not repair a block; writing all of it does.
    [Fact]
    public void APartDoesNotMakeABlockRight()
    {
        using var bench = new ChecksumBench(PageSpan, 512);
        Write(bench, 0, Block, 7);
        bench.Image[600] ^= 4;
        Write(bench, 1024, 512, 8);
        Assert.Equal(-Errno.EILSEQ, Read(bench, 1024, 512));
        Write(bench, 512, 512, 9);
        Assert.Equal(-Errno.EILSEQ, Read(bench, 0, 512));
        Write(bench, 0, Block, 10);
        Assert.Equal(Block, Read(bench, 0, Block));
    }

    [Fact]
    public void AnExpectedChecksumIsMetByTheRightBytesOnly()
    {
        using var bench = new ChecksumBench(PageSpan, 4096);
        byte[] lost = new byte[Block];
        lost.AsSpan().Fill(3);
        bench.Access.Expect(1, 8192, BlockChecksum.Of(lost));
        bench.Run();
        Assert.Equal((1ul, 0), bench.Ended.Dequeue());
        Assert.Equal(-Errno.EILSEQ, Read(bench, 8192, Block));
        Write(bench, 8192, Block, 3);
        Assert.Equal(Block, Read(bench, 8192, Block));
    }

    // The next process does not know the checksum; the block itself is marked as lost.
    [Fact]
    public void ALostBlockStaysLostAfterARestart()
    {
        using var bench = new ChecksumBench(PageSpan, 512);
        bench.Access.Expect(1, 8192, 77);
        bench.Run();
        bench.State.Intents.Add(0, 1);
        bench.Open();
        bench.Ended.Clear();
        Assert.Equal(-Errno.EILSEQ, Read(bench, 8192, Block));
        Write(bench, 8704, 512, 3);
        bench.Open();
        Assert.Equal(-Errno.EILSEQ, Read(bench, 8704, 512));
        Write(bench, 8192, Block, 3);
        bench.Open();
        Assert.Equal(Block, Read(bench, 8192, Block));
    }

    // A failed read reports each block separately, with what it should hold.
    [Fact]
    public void BadBlocksAreToldApart()
    {
        using var bench = new ChecksumBench(PageSpan, 4096);
        Write(bench, 0, 4 * Block, 7);
        uint right = BlockChecksum.Of(bench.Image.AsSpan(Block, Block));
        bench.Image[Block] ^= 1;
        var bad = new List<(long, uint)>();
        bench.OnEnded = (_, _) =>
        {
            for (long offset = 0; offset < 4 * Block; offset += Block)
            {
                if (bench.Access.IsBad(offset, out uint kept))
                {
                    bad.Add((offset, kept));
                }
            }
        };
        _ = Read(bench, 0, 4 * Block);
        Assert.Equal([(Block, right)], bad);
    }

    // After a loss of power, a block under an intent may be newer than its stored checksum.
    [Fact]
    public void OnlyChecksumsOfHotRegionsAreStaleAfterALossOfPower()
    {
        using var bench = new ChecksumBench(6 * PageSpan, 4096);
        Write(bench, 0, Block, 7);
        Write(bench, 5 * PageSpan, Block, 7);
        Sync(bench);
        Write(bench, 0, Block, 8);
        bench.State.Intents.Add(0, 1);
        bench.Open();
        bench.Image[5 * PageSpan] ^= 1;
        Assert.Equal(Block, Read(bench, 0, Block));
        Assert.Equal(-Errno.EILSEQ, Read(bench, 5 * PageSpan, Block));
    }

    [Fact]
    public void APartThatIsWrittenDuringTheFirstComparisonIsNotCorrupt()
    {
        using var bench = new ChecksumBench(2 * Block, 512);
        bench.Access.Doubts.Unfilled.Add(0, 1);
        bench.Access.Read(ReplicaContext.Name(ReplicaIo.Read), 0, Buffer(2, Block), compares: true);
        bench.Run();
        Write(bench, 512, 512, 8);
        bench.Access.Read(ReplicaContext.Name(ReplicaIo.Read), Block, Buffer(2, Block), compares: true);
        bench.Run();
        bench.Ended.Clear();
        Assert.True(bench.Access.AreFilled);
        Assert.Equal(Block, Read(bench, 0, Block));
    }

    [Fact]
    public void AFailedWriteLeavesItsBlocksUnknown()
    {
        using var bench = new ChecksumBench(PageSpan, 512);
        Write(bench, 0, Block, 7);
        bench.Fails = kind => kind == ReplicaIo.Operation ? -Errno.EIO : null;
        Assert.Equal(-Errno.EIO, Write(bench, 0, 512, 8));
        bench.Fails = _ => null;
        bench.Image[100] ^= 1;
        Assert.Equal(512, Read(bench, 0, 512));
    }

    [Fact]
    public void AWriteWhoseChecksumsCannotBeReadLeavesNoWrongOnes()
    {
        using var bench = new ChecksumBench(2 * PageSpan, 512);
        Write(bench, PageSpan - Block, 2 * Block, 7);
        Sync(bench);
        bench.Open();
        Assert.Equal(512, Read(bench, PageSpan, 512)); // The second page is in memory, the first one is not.
        bench.Fails = kind => kind == ReplicaIo.ChecksumRead ? -Errno.EIO : null;
        Assert.Equal(-Errno.EIO, Write(bench, PageSpan - 512, 1024, 8));
        bench.Fails = _ => null;
        Sync(bench);
        bench.Open();
        Assert.Equal(2 * Block, Read(bench, PageSpan - Block, 2 * Block));
        Assert.Empty(bench.Corrupt);
    }

    [Theory]
    [InlineData(nameof(ReplicaIo.ChecksumRead))]
    [InlineData(nameof(ReplicaIo.Edge))]
    public void AReadErrorFailsTheOperation(string kind)
    {
        using var bench = new ChecksumBench(PageSpan, 512);
        bench.Fails = io => io == Enum.Parse<ReplicaIo>(kind) ? -Errno.EIO : null;
        Assert.Equal(-Errno.EIO, Write(bench, 512, 512, 8));
        Assert.Equal(-Errno.EIO, Read(bench, 512, 512));
    }

    [Theory]
    [InlineData(nameof(ReplicaIo.ChecksumWrite))]
    [InlineData(nameof(ReplicaIo.ChecksumSync))]
    public void ASyncFailsWithAnyPartOfIt(string kind)
    {
        using var bench = new ChecksumBench(PageSpan, 4096);
        Write(bench, 0, Block, 7);
        bench.Fails = io => io == Enum.Parse<ReplicaIo>(kind) ? -Errno.ENOSPC : null;
        bench.Access.Sync.WhenSynced(() => Assert.Fail("the checksums count as durable"));
        bench.Run();
        Assert.True(bench.Access.HasFailed);
    }

    // This can happen without a sync: pages are also written when they are evicted.
    [Fact]
    public void AFailedPageEvictionMarksTheAccessFailed()
    {
        using var bench = new ChecksumBench(6 * PageSpan, 4096);
        bench.Fails = io => io == ReplicaIo.ChecksumWrite ? -Errno.EIO : null;
        Assert.False(bench.Access.HasFailed);
        for (int page = 0; page < 6; page++)
        {
            bench.Access.Write(1, page * PageSpan, Buffer(0, Block), checksums: null);
            bench.Run();
        }

        Assert.True(bench.Access.HasFailed);
    }

    [Fact]
    public void NothingIsAllocatedOnceWarm()
    {
        using var bench = new ChecksumBench(6 * PageSpan, 512);
        Assert.Equal(0, Allocation.Steady(() => Work(bench)));
    }

    private void Work(ChecksumBench bench)
    {
        for (int i = 0; i < 200; i++)
        {
            long offset = i * 97L % 12000 * 512;
            bench.Access.Write(1, offset, Buffer(0, 2048), checksums: null);
            bench.Access.Read(2, offset, Buffer(1, 8192));
            bench.Access.Zero(3, offset, 1024, keepsSpace: false);
            if (i % 16 == 0)
            {
                bench.Access.Sync.Want();
            }

            bench.Run();
            bench.Ended.Clear();
        }
    }

    private IoBuffer Buffer(int index, int length) => _memory.Slice(index * BufferBytes, length);

    private void Ask(
        ChecksumBench bench, Random random, ulong io, byte[] model, Dictionary<ulong, byte[]> expected,
        int blockBytes)
    {
        int blocks = model.Length / blockBytes;
        int count = random.Next(1, BufferBytes / blockBytes + 1);
        int first = random.Next(blocks - count);
        first = random.Next(4) == 0 ? random.Next(200) : first;
        long offset = (long)first * blockBytes;
        IoBuffer buffer = Buffer((int)io, count * blockBytes);
        switch (random.Next(5))
        {
            case 0:
                bench.Access.Zero(io, offset, buffer.LengthBytes, keepsSpace: false);
                model.AsSpan((int)offset, buffer.LengthBytes).Clear();
                break;
            case <= 2:
                random.NextBytes(buffer.Span);
                buffer.Span.CopyTo(model.AsSpan((int)offset));
                bench.Access.Write(io, offset, buffer, checksums: null);
                break;
            default:
                expected.Add(io, model.AsSpan((int)offset, buffer.LengthBytes).ToArray());
                bench.Access.Read(io, offset, buffer);
                break;
        }
    }

    private int Write(ChecksumBench bench, long offset, int length, byte value)
    {
        IoBuffer buffer = Buffer(0, length);
        buffer.Span.Fill(value);
        bench.Access.Write(ReplicaContext.Name(ReplicaIo.Operation), offset, buffer, checksums: null);
        bench.Run();
        return bench.Ended.Dequeue().Result;
    }

    private int Read(ChecksumBench bench, long offset, int length)
    {
        bench.Access.Read(ReplicaContext.Name(ReplicaIo.Read), offset, Buffer(1, length));
        bench.Run();
        return bench.Ended.Dequeue().Result;
    }

    private static void Sync(ChecksumBench bench)
    {
        bench.Access.Sync.Want();
        bench.Run();
        Assert.False(bench.Access.Sync.HasWork || bench.Access.HasFailed);
    }
}
