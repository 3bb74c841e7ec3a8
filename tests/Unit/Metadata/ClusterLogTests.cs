using System.Buffers;
using System.Text;
using System.Text.Json;
using Ublk.ControlPlane.Metadata;
using Xunit;
using static Ublk.Tests.Unit.Metadata.ClusterWorld;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>The cluster's state as the fold of a log, and as a snapshot of it.</summary>
public sealed class ClusterLogTests
{
    [Fact]
    public async Task ASavedStateLoadsUnchanged()
    {
        var newest = new NewestState(ClusterState.Empty);
        var log = new ClusterLog(newest);
        Task<ClusterState> waiting = newest.ReachedAsync(1, CancellationToken.None);
        CommandAnswer answer = Apply(log, new MakeCluster(Id(7), Authority, Candidate("a")));
        Assert.Equal((CommandStatus.Done, 1ul), (answer.Status, answer.Revision));
        Assert.Same(ClusterState.Empty, newest.State);
        log.Publish();
        Assert.Same(log.State, await waiting);
        Assert.Equal(CommandStatus.Exists,
            Apply(log, new MakeCluster(Id(8), Authority, Candidate("a"))).Status);
        byte[] saved = log.Save();
        Assert.StartsWith("""{"version":1,"state":{"cluster":""", Encoding.UTF8.GetString(saved));

        var other = new ClusterLog(new NewestState(ClusterState.Empty));
        other.Load(saved);
        Assert.Equal(saved, other.Save());
        Assert.Equal("key", other.State.Authority!.KeyPem);
    }

    [Fact]
    public void ACommandInPiecesIsOne()
    {
        byte[] bytes = JsonSerializer.SerializeToUtf8Bytes(
            new MakeCluster(Id(7), Authority, Candidate("a")), MetadataJson.Default.ClusterCommand);
        var first = new Piece(bytes.AsMemory(0, 10), 0);
        Piece last = first.Then(bytes.AsMemory(10));
        var log = new ClusterLog(new NewestState(ClusterState.Empty));
        log.Apply(1, new ReadOnlySequence<byte>(first, 0, last, bytes.Length - 10));
        Assert.Equal(1ul, log.State.Revision);
    }

    [Theory]
    [InlineData("", "cannot be read")]
    [InlineData("[]", "cannot be read")]
    [InlineData("""{"state":{}}""", "cannot be read")]
    [InlineData("""{"version":1,"state":3}""", "cannot be read")]
    [InlineData("""{"version":1}""", "missing")]
    [InlineData("""{"version":2,"states":[]}""", "start the newer program")]
    public void AnotherVersionsStateIsRefusedAndChangesNothing(string state, string problem)
    {
        var log = new ClusterLog(new NewestState(ClusterState.Empty));
        Apply(log, new MakeCluster(Id(7), Authority, Candidate("a")));
        InvalidDataException refused = Assert.Throws<InvalidDataException>(
            () => log.Load(Encoding.UTF8.GetBytes(state)));
        Assert.Contains(problem, refused.Message, StringComparison.Ordinal);
        Assert.Equal(1ul, log.State.Revision);
    }

    private static CommandAnswer Apply(ClusterLog log, ClusterCommand command)
    {
        byte[] bytes = JsonSerializer.SerializeToUtf8Bytes(command, MetadataJson.Default.ClusterCommand);
        byte[] answer = log.Apply(1, new ReadOnlySequence<byte>(bytes));
        return JsonSerializer.Deserialize(answer, MetadataJson.Default.CommandAnswer)!;
    }

    private sealed class Piece : ReadOnlySequenceSegment<byte>
    {
        public Piece(ReadOnlyMemory<byte> memory, long before)
        {
            Memory = memory;
            RunningIndex = before;
        }

        public Piece Then(ReadOnlyMemory<byte> memory)
        {
            var next = new Piece(memory, RunningIndex + Memory.Length);
            Next = next;
            return next;
        }
    }
}
