using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Monitoring.Conditions;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Xunit;

namespace Ublk.Tests.Unit.Events;

/// <summary>Which events follow from what a node sees.</summary>
public sealed class ConditionTests
{
    private static readonly VolumeRecord s_volume = new()
    {
        Name = "db", Id = "1", BlockBytes = 4096, LastReplica = 4, InForce = 1, Version = 1,
        Replicas = [.. Enumerable.Range(1, 4).Select(i => new ReplicaRecord((uint)i, "", (uint)i, i - 1))],
        Configuration = new() { Number = 1, Group = new GroupRecord([1, 2, 3], 2), SizeBytes = 1 << 20 },
    };

    private static readonly ClusterState s_state = new() { Volumes = [s_volume] };

    // + is there, - is not, ? is unknown, and _ is not mentioned; ! tells, and . tells the end.
    [Theory]
    [InlineData("+-+?+", "     ")]
    [InlineData("++++--", " !  . ")]
    [InlineData("++??+?-", " !    .")]
    [InlineData("++_-++", " !   !")]
    public void ALastingConditionIsReportedOnce(string looks, string expected)
    {
        var book = new ConditionTracker(2, []);
        var trouble = new Condition(EventKinds.QuorumLost, "db");
        string told = "";
        foreach (char look in looks)
        {
            told += book.See(look == '_' ? [] : [new(trouble, look == '?' ? null : look == '+')])
                .SingleOrDefault()?.Kind.Name switch
            {
                "quorum-lost" => '!',
                "quorum-restored" => '.',
                _ => ' ',
            };

            // A restart of the daemon changes nothing for a trouble that was told.
            book = book.Open.Length > 0 ? new ConditionTracker(2, book.Open) : book;
        }

        Assert.Equal(expected, told);
    }

    // In sync, Closed, Behind, Resyncing, or resyncing and usable where Whole. The fourth is a learner.
    [Theory]
    [InlineData(true, "IIIC", "")]
    [InlineData(true, "IBIC", "replica-out-of-sync")]
    [InlineData(true, "IWCI", "replica-out-of-sync replica-out-of-sync")]
    [InlineData(true, "IRCI", "replica-out-of-sync replica-out-of-sync quorum-lost")]
    [InlineData(false, "BBCC", "")]
    [InlineData(false, "BCCB", "quorum-lost")]
    [InlineData(false, "", "")]
    public void TheWriterTellsOfReplicasAndQuorum(bool isServing, string places, string expected)
    {
        var writer = new AttachmentReport
        {
            Volume = "db", Epoch = 1, Configuration = 1, IsSettled = true, SizeBytes = 1 << 20,
            Stage = isServing ? PrimaryStage.Serving : PrimaryStage.Claiming,
            Places =
            [
                .. places.Select((stage, place) => new PlaceReport(place, stage switch
                {
                    'I' => ReplicaStage.InSync, 'C' => ReplicaStage.Closed, 'B' => ReplicaStage.Behind,
                    _ => ReplicaStage.Resyncing,
                }, null, null) { CountsWhereWhole = stage == 'W' }),
            ],
        };
        Assert.Equal(expected, KindsOf(VolumeConditions.Of(s_state, s_volume, writer)));
    }

    [Fact]
    public void ReplacingAReplicaClearsItsCondition()
    {
        Condition[] open =
            [new(EventKinds.ReplicaOutOfSync, "db", 9), new(EventKinds.ReplicaOutOfSync, "db", 1)];
        Assert.StartsWith("replica 9 of volume db is no longer needed",
            Assert.Single(
                new ConditionTracker(2, open).See(VolumeConditions.OfReplaced(s_state, open))).Text);
    }

    [Fact]
    public void AnExcludedReplicaKeepsItsOutOfSyncCondition()
    {
        VolumeRecord volume = s_volume with { Wanted = new GroupRecord([1, 2, 3, 4], 2) };
        ClusterState state = s_state with { Volumes = [volume] };
        Assert.Equal("replica-out-of-sync", KindsOf(VolumeConditions.Of(state, volume, writer: null)));
        Assert.Empty(VolumeConditions.OfReplaced(state, [new(EventKinds.ReplicaOutOfSync, "db", 4)]));
    }

    [Fact]
    public void ADiskAtAMarkTellsOnce() => Assert.Equal(
        "disk-nearly-full disk-full disk-not-full disk-has-room",
        KindsOf([.. ((long[])[500, 99, 101, 99, 0, 2, 0, 50, 110, 130])
            .Select(free => DiskConditions.OfSpace(
                new() { Node = "a", Name = "data", FreeBytes = free << 20, TotalBytes = 1000 << 20 }, []))]));

    [Fact]
    public void AReplicaThatFailsAgainAndAgainTellsOnce()
    {
        var open = new ReplicaStatus { Name = new("1", 1), Image = "", IsOpen = true };
        ReplicaStatus failed = open with { IsOpen = false, Fault = ReplicaFault.DiskFailed };
        ReplicaStatus damaged = open with { Damage = "1 block" };
        ReplicaStatus[] looks =
            [open, failed, open with { MissingRegions = 1 }, failed, open, damaged, damaged];
        Assert.Equal("replica-failed replica-recovered replica-damaged", KindsOf(
            [.. looks.Select(replica => DiskConditions.OfReplica("a", s_volume, replica))]));
    }

    [Theory]
    [InlineData("a", "")]
    [InlineData("b", "metadata-no-leader")]
    [InlineData("c", "")]
    public void WithoutALeaderOneOfTheSurvivorsTells(string self, string expected)
    {
        NodeView[] nodes =
        [
            .. "abc".Select(name => new NodeView
            {
                Id = name, Name = $"{name}", Address = "", Domain = "", Standing = default, IsVoter = true,
                IsReachable = name != 'a', IsLeader = false, Replicas = 0, Attachments = 0,
            }),
        ];
        Assert.Equal(expected, KindsOf([ClusterConditions.OfLeader(self, self == "a" ? "a" : null, nodes)]));
    }

    private static string KindsOf(params IEnumerable<ConditionObservation>[] looks)
    {
        var book = new ConditionTracker(1, []);
        return string.Join(' ', looks.SelectMany(book.See).Select(note => note.Kind));
    }
}
