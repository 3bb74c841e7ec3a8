using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots;
using Ublk.Tests.Unit.Explain;
using Xunit;

namespace Ublk.Tests.Unit.Snapshots;

public sealed class UndoExpiryTests
{
    private static readonly DateTimeOffset s_due = DateTimeOffset.UnixEpoch.AddYears(57);

    private static readonly VolumeRecord s_volume = FactsBuilder.Healthy.Facts.Record with
    {
        StoredSnapshots =
        [
            new SnapshotRecord
            {
                Id = "u", Name = "undo", TakenAt = default, SizeBytes = 0, Mark = "", Digest = "",
                Copies = [new(1, 1)], ExpiresAt = s_due,
            },
        ],
    };

    private static readonly SnapshotKey s_key = new(s_volume.Id, "u");
    private static readonly ClusterState s_state = new() { Cluster = "c", Volumes = [s_volume] };

    [Fact]
    public void ASnapshotThatWasKeptMeanwhileIsNeitherDeletedNorGivenATime()
    {
        ClusterCommand[] due =
            [.. UndoExpiry.DueIn(s_state, s_due), .. UndoExpiry.DueIn(s_state, s_due.AddYears(1))];
        ClusterState kept = ClusterMachine.Apply(s_state, new ChangeExpiry(s_key, null, null)).State;
        Assert.Equal([typeof(DeleteSnapshot), typeof(ChangeExpiry)], due.Select(one => one.GetType()));
        foreach (ClusterCommand one in due)
        {
            Assert.Equal(CommandStatus.Done, ClusterMachine.Apply(s_state, one).Answer.Status);
            Assert.Equal(CommandStatus.Refused, ClusterMachine.Apply(kept, one).Answer.Status);
        }
    }

    [Fact]
    public void ItStaysWhileItsRollbackIsUnfinished()
    {
        var failed = new RestoreRecord("1", new(s_volume.Id, "source"), "db@source") { Problem = "damaged" };
        ClusterState state = s_state with { Volumes = [s_volume with { Restore = failed }] };
        Assert.Empty(UndoExpiry.DueIn(state, s_due));
    }
}
