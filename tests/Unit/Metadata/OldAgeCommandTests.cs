using Ublk.ControlPlane.Metadata;
using Xunit;
using static Ublk.Tests.Unit.Metadata.ClusterWorld;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>Removed nodes and deleted snapshots count for no limit.</summary>
public sealed class OldAgeCommandTests
{
    [Fact]
    public void NodesComeAndGoBeyondTheLimit()
    {
        ClusterState state = Of(3).State with { Tokens = [new("t", Hash("secret"), 1000, int.MaxValue)] };
        var book = new AddressBook(null, () => state);
        uint last = 3;
        for (int joined = 0; joined < 2 * ClusterRules.MaxNodes; joined++)
        {
            var admit = new AdmitNode("t", Hash("secret"), 1, Candidate("guest"));
            if (state.Nodes.Count == ClusterRules.MaxNodes)
            {
                Assert.Equal(CommandStatus.Refused, ClusterMachine.Apply(state, admit).Answer.Status);
                admit = admit with { ForgetsRemoved = true };
            }

            (state, CommandAnswer answer) = ClusterMachine.Apply(state, admit);
            Assert.True(answer.Number > last && ClusterRules.SlotOf(answer.Number) > 3);
            last = answer.Number;
            book.Merge([new NodeContact(last, "10.0.0.9:7450", null, ClusterRules.Level, 1)]);
            var remove = new ChangeNode(last, state.Node(last)!.Version) { Standing = NodeStanding.Removed };
            state = ClusterMachine.Apply(state, remove).State;
        }

        Assert.Equal(state.Nodes.Skip(3).Select(node => node.Id), book.Contacts.Select(one => one.Node));
    }

    [Fact]
    public void DeletedSnapshotsRefuseNoNewOne()
    {
        ClusterWorld world = WithVolume();
        SnapshotRecord Snapshot(int number) => new()
        {
            Id = Id((uint)number), Name = "s", TakenAt = default, SizeBytes = 4096, Mark = "", Digest = "",
            Copies = [new(3, 3)], IsDeleted = number <= SnapshotRecord.MaxOfCluster,
        };
        SnapshotRecord[] deleted = [.. Enumerable.Range(1, SnapshotRecord.MaxOfCluster).Select(Snapshot)];
        ClusterState state = world.State with { Volumes = [world.V with { StoredSnapshots = deleted }] };
        var record = new RecordSnapshots([new(world.V.Id, Snapshot(deleted.Length + 1))], IsAdoption: false);

        Assert.Equal(CommandStatus.Refused, ClusterMachine.Apply(state, record).Answer.Status);
        state = ClusterMachine.Apply(state, record with { IgnoresDeleted = true }).State;
        Assert.NotNull(state.Volumes[0].Snapshot("s"));
    }
}
