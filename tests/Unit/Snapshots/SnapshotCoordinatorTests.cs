using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots;
using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.Snapshots;
using Ublk.Tests.Unit.Events;
using Xunit;

namespace Ublk.Tests.Unit.Snapshots;

/// <summary>The coordinator's order of steps, with nodes that fail at each.</summary>
public sealed class SnapshotCoordinatorTests
{
    private static readonly NodeRecord s_node =
        new() { Id = 1, Name = "a", Address = "a", Keys = [], Version = 1 };

    private readonly Nodes _nodes = new();
    private int _replicas = 1;

    [Fact]
    public async Task EachStepEndsForAllVolumesBeforeTheNextBegins()
    {
        await TakeAsync("db", "log");
        Assert.Equal(
            "freeze freeze position position cut cut release release thaw thaw confirm confirm " +
            "save save keep keep", string.Join(' ', _nodes.Steps));
    }

    [Fact]
    public async Task OneVolumeIsNotHeldAndMayBeCutLater()
    {
        _nodes.LateCuts = 1;
        await TakeAsync("db");
        Assert.Equal("freeze position cut thaw confirm save keep", string.Join(' ', _nodes.Steps));
        Assert.Equal([new StreamPoint(1, 8)], _nodes.Confirmed);
        Assert.Empty(_nodes.Held);
    }

    // The second volume's request is carried out, and its answer is lost.
    [Theory]
    [InlineData("freeze")]
    [InlineData("position")]
    [InlineData("cut")]
    [InlineData("release")]
    [InlineData("thaw")]
    [InlineData("confirm")]
    [InlineData("save")]
    [InlineData("keep")]
    public async Task AFailureAtAnyStepLeavesNothing(string step)
    {
        _nodes.Failing = step;
        Assert.Equal(
            step, (await Assert.ThrowsAsync<CommandException>(() => TakeAsync("db", "log"))).Message);
        Assert.Empty(_nodes.Frozen);
        Assert.Empty(_nodes.Cuts);
        Assert.DoesNotContain("db", _nodes.Held, StringComparer.Ordinal);
    }

    [Theory]
    [InlineData(1, 0)]
    [InlineData(0, 1)]
    public async Task AGroupOfWhichAWriterWentOnIsCutAgain(int lateCuts, int lateReleases)
    {
        (_nodes.LateCuts, _nodes.LateReleases) = (lateCuts, lateReleases);
        await TakeAsync("db", "log");
        Assert.Equal((4, 2), (_nodes.Steps.Count(step => step == "cut"), _nodes.Cuts.Count));
    }

    [Fact]
    public async Task AGroupThatIsNeverHeldIsGivenUp()
    {
        _nodes.LateReleases = int.MaxValue;
        Assert.Equal(
            ExitCode.Busy, (await Assert.ThrowsAsync<CommandException>(() => TakeAsync("a", "b"))).Code);
        Assert.Equal(2 * SnapshotCoordinator.MostAttempts, _nodes.Steps.Count(step => step == "cut"));
        Assert.Empty(_nodes.Cuts);
    }

    [Fact]
    public async Task ACutAfterTheThawIsNoSnapshot()
    {
        _nodes.HasThawed = true;
        _ = await Assert.ThrowsAsync<CommandException>(() => TakeAsync("db"));
        Assert.Empty(_nodes.Cuts);
    }

    // The second replica's request is carried out, and its answer is lost.
    [Theory]
    [InlineData("cut")]
    [InlineData("save")]
    [InlineData("digest")]
    public async Task AReplicaThatFailsDropsOut(string step)
    {
        (_replicas, _nodes.Failing) = (3, step);
        await TakeAsync("db");
        Assert.Equal((2, 2), (_nodes.Steps.Count(one => one == "keep"), _nodes.Cuts.Count));
    }

    [Fact]
    public async Task OnlyTheCutsAtOnePositionAreKept()
    {
        (_replicas, _nodes.LateCuts) = (3, 1);
        await TakeAsync("db");
        Assert.Equal([new StreamPoint(1, 7)], _nodes.Confirmed);
        Assert.Equal((2, 0), (_nodes.Cuts.Count, _nodes.Held.Count));
    }

    [Fact]
    public async Task OnlyTheMajoritysBytesAreKept()
    {
        (_replicas, _nodes.Rotten) = (3, 1);
        await TakeAsync("db");
        Assert.Equal(2, _nodes.Cuts.Count);
        (_replicas, _nodes.Rotten) = (2, 1);
        Assert.Contains(
            "volume scrub", (await Assert.ThrowsAsync<CommandException>(() => TakeAsync("db"))).Message);
        Assert.Equal(2, _nodes.Cuts.Count);
    }

    private async Task TakeAsync(params string[] volumes)
    {
        var cut = new SnapshotCoordinator(
            _nodes,
            [.. volumes.Select(name => new CutMember(
                new(name, name), s_node,
                [.. Enumerable.Range(1, _replicas).Select(replica => new CutSource(s_node, (uint)replica))],
                Freezes: true) { Needed = (_replicas / 2) + 1 })],
            "one", new InstantTimerClock());
        await cut.CutAsync(CancellationToken.None);
        _ = await cut.KeepAsync(isScheduled: false, copies: null, CancellationToken.None);
    }

    private sealed class Nodes : IRpcClient
    {
        public List<string> Steps { get; } = [];

        public List<string> Frozen { get; } = [];

        public List<string> Held { get; } = [];

        public List<string> Cuts { get; } = [];

        public List<StreamPoint> Confirmed { get; } = [];

        public Task ReadAsync(
            NodeRecord node, string path, string source, long offsetBytes, Memory<byte> buffer,
            CancellationToken cancellationToken) => throw new NotSupportedException();

        public string? Failing { get; set; }

        public int LateCuts { get; set; }

        public int LateReleases { get; set; }

        public int Rotten { get; set; }

        public bool HasThawed { get; set; }

        public Task<TAnswer> AskAsync<TOrder, TAnswer>(
            NodeRecord node, Rpc<TOrder, TAnswer> question, TOrder order,
            CancellationToken cancellationToken)
        {
            string step = question.Path.Split('/')[^1];
            Steps.Add(step);
            var answer = (TAnswer)AnswerTo(step, order!)!;
            return step == Failing && Steps.Count(one => one == step) == 2
                ? Task.FromException<TAnswer>(new CommandException(ExitCode.TimedOut, step))
                : Task.FromResult(answer);
        }

        private object? AnswerTo(string step, object order)
        {
            switch (step, order)
            {
                case ("freeze", PeerFreezeRequest freeze):
                    Frozen.Add(freeze.Volume.Name);
                    return null;
                case ("thaw", PeerFreezeRequest thaw):
                    return Frozen.Remove(thaw.Volume.Name) && !HasThawed;
                case (_, PeerPositionRequest position):
                    Held.AddRange(position.Holds ? [position.Volume.Name] : []);
                    return new StreamPoint(1, 7);
                case (_, PeerCutRequest cut):
                    Cuts.Add(cut.Id);
                    return new HoldFacts(cut.Id, new StreamPoint(1, LateCuts-- > 0 ? 8u : 7u), 512, 512, "");
                case ("release", PeerPointRequest release):
                    return Held.Remove(release.Volume.Name) && LateReleases-- <= 0;
                case ("confirm", PeerPointRequest confirm):
                    Confirmed.Add(confirm.Point);
                    return null;
                case ("discard", string id):
                    _ = Cuts.Remove(id);
                    return null;
                case ("digest", _):
                    return Rotten-- > 0 ? "rotten" : "sound";
                default:
                    return step == "save" ? true : null;
            }
        }
    }
}
