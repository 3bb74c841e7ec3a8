using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.Tests.Unit.Explain;

/// <summary>
/// Facts built from choices, which may contradict each other. The first option of each choice is the healthy
/// one, so that a failure shrinks towards a healthy volume.
/// </summary>
/// <param name="choices">What is chosen, in turn; 0 when they are used up.</param>
internal sealed class RandomFacts(int[] choices)
{
    private static readonly ReplicaStage?[] s_stages =
    [
        ReplicaStage.InSync, ReplicaStage.Closed, null, ReplicaStage.Resyncing,
        ReplicaStage.Behind, ReplicaStage.Open,
    ];

    private int _next;

    public VolumeFacts Make()
    {
        int replicas = 1 + (Pick(8) + 2) % 7;
        FactsBuilder story = FactsBuilder.Of(replicas, Math.Min(replicas, Pick(8)));
        story = Among(0, 1) == 0 ? story : story.Joined("spare", 9);
        story = Among(0, 0, 1) == 0 ? story : story.Learner(8, "spare", 9, Pick(50));
        story = Among(0, 1) == 0 ? story : story.Degrading();
        story = replicas == 1 || Among(0, 0, 1) == 0 ? story : story.Excluding(2);
        VolumeFacts facts = story.Facts;
        facts = facts with
        {
            MetadataAnswer = Among(true, true, false), AskedNode = Among("alpha", "beta", "spare"),
            HasLostIt = Among(false, false, true), Control = Among(null, "it is\nmoved", ""),
            WithOtherNvmeSecret = Among<string[]>([], ["web"]),
            Nodes = [.. facts.Nodes.Select(Node)],
            View = View(facts.View),
            Record = Record(facts.Record),
            Replicas = [.. facts.Record.Replicas.Select(replica => Said(replica.Id))],
            Writer = Writer(facts.Writer!),
        };
        facts = Among(0, 0, 0, 1) == 0 ? facts : new FactsBuilder(facts).Detached().Facts;
        facts = facts with
        {
            Nodes = [.. facts.Nodes.Select(node => node with { MaintenanceSince = Since() })],
            View = facts.View with
            {
                Sharing = Since() is not { } since ? null : new SharingView(
                    since, new("alpha", IsWriter: true),
                    new("beta", IsWriter: false, Problem: Among(null, "no\nanswer"))),
                Snapshots = Since() is { } newest
                    ? new(5, Pick(3), Pick(3), newest, 0) { Damaged = Pick(2) } : null,
                ScheduledSnapshots = Pick(4) > 0 ? null : new(3, 24, IsOverdue: Among(false, true))
                {
                    NewestAt = Since(), Shortfall = Among(null, "few fit"),
                    Fit = Pick(2) == 0 ? null : new("beta", 1, 2, Pick(3)),
                },
            },
            Record = facts.Record with
            {
                Damage = Pick(8) > 0 ? null : [new(Among<uint?>(null, 1, 99), "it differs")],
                Filling = Among(null, null, "/an  image"),
                IsPaused = Pick(8) == 7 && facts.Record.Attachment is null,
                Restore = Among(0, 0, 0, 1) == 0 ? null : new("1", default, "db@monday")
                {
                    Undo = Among(null, "undo-1"), Problem = Among(null, "it is\ndamaged"),
                },
                StoredPolicies = Since() is not { } asked ? null : new VolumePolicies
                {
                    Goal = Among<ReplicaGoal?>(null, new(2, 2), new(5, 3)), Local = LocalPolicy.Follow,
                    Scrub = new(3600, asked.ToUnixTimeMilliseconds(), null), Limits = new(100, 0, 0),
                    Class = Among(null, "nvme"),
                },
                BackupSchedule = Since() is not { } set ? null : new BackupScheduleRecord
                {
                    Repository = Among("/repo", "s3://b"), MinuteOfDay = 0, Node = Among(1u, 2u, 77u),
                    SinceMs = set.ToUnixTimeMilliseconds(), Trial = Among(new TrialSettings(), null),
                },
                Backups = new BackupHistory
                {
                    LastGood = Result(), LastRun = Result(), LastTrial = Result(),
                    Damaged = Result() is { } bad ? [bad with { Id = "db/1", Problem = "it\nrots" }] : null,
                },
            },
        };
        facts = FactsBuilder.WithBackups(facts);
        return WithRole(facts, Among(SiteRole.Primary, SiteRole.Primary, SiteRole.Standby, SiteRole.Demoted));
    }

    private VolumeFacts WithRole(VolumeFacts facts, SiteRole role) => facts with
    {
        Record = facts.Record with { Role = role },
        View = facts.View with
        {
            IsDemoted = role == SiteRole.Demoted,
            Standby = role != SiteRole.Standby ? null : StandbyScenarios.Following with
            {
                IsBehind = Among(false, true), AgeSeconds = Among<double?>(40, null),
                Problem = Among(null, "the link is\ndown"), Diverged = Among(null, "diverged-1"),
                IsSwitching = Among<bool?>(null, true),
            },
        },
    };

    private BackupResultRecord? Result() => Since() is not { } at ? null
        : new(at.ToUnixTimeMilliseconds(), "/repo") { Problem = Among("no  room", null) };

    private DateTimeOffset? Since() =>
        Among<DateTimeOffset?>(null, null, FactsBuilder.Now.AddMinutes(-2), FactsBuilder.Now.AddDays(-3));

    private NodeView Node(NodeView node) => node with
    {
        IsReachable = Among(true, true, true, false), Problem = Among(null, "no route\nto  host", ""),
        Standing = Among(NodeStanding.Active, NodeStanding.Active, NodeStanding.Active, NodeStanding.Cordoned,
            NodeStanding.Draining, NodeStanding.Removed),
        Domain = Among("", "", "rack-1", "rack-2"), IsVoter = Among(true, false),
        IsWitness = Among(false, false, true),
        Version = Among("0.1.0", "0.1.0", "0.2.0", null),
        FreeBytes = Among(600L, 600, 90, 0, 1) * FactsBuilder.Gibibyte,
        TotalBytes = Among(1000L, 1000, 1, 0) * FactsBuilder.Gibibyte,
        CertificateExpiresAt = Among<DateTimeOffset?>(
            FactsBuilder.Now.AddDays(60), null, FactsBuilder.Now.AddDays(2), FactsBuilder.Now.AddDays(-2)),
        CertificateProblem = Among(null, null, "nobody\nanswers"),
        LogProblem = Among(null, null, null, "it is\ndamaged"),
        IsLagging = Among<bool?>(null, null, null, null, true),
        Duplicate = Among(null, null, "two\ndaemons"),
        Unreached = Among<string[]?>(null, null, null, null, ["alpha"]),
        DiskProblem = Among(null, null, "no\ninode"),
        Orphans = Among<string[]>([], [], ["a.img"], ["a.img", "b\n.img"]),
    };

    private VolumeView View(VolumeView view) => view with
    {
        Replicas = [.. view.Replicas.Select(replica => replica with
        {
            Stage = Among(0, 0, 1) == 0 ? replica.Stage : s_stages[Pick(s_stages.Length)],
            Problem = Among(null, null, "it is\nso", " "), MissingRegions = Among<long?>(0, 5, null),
            CopiedBytesPerSecond = Among<long?>(null, 0, 1 << 20), SecondsLeft = Among<long?>(null, 5),
            Damage = Among(null, null, null, "bits differ"), Node = Among(replica.Node, replica.Node, "beta"),
        }).Where(_ => Among(true, true, true, true, true, false))],
        Attachment = Among(0, 0, 1) == 1 ? null : view.Attachment! with
        {
            Node = Among("alpha", "alpha", "beta", "nobody"), Device = Among("/dev/ublkb0", null),
            Nbd = Among(null, "nbd"), Problem = Among(null, "no driver"),
            Nvme = Pick(4) < 3 ? null
                : NvmeScenarios.ViewOf(Among(2000, 0), (NvmePathState)Pick(5), (NvmePathState)Pick(5)) with
                {
                    RefusedAddress = Among(null, "192.0.2.2"),
                    SecretRefusal = Among(null, NvmeScenarios.WrongSecret),
                    SecretFingerprint = Among(null, "1"),
                },
            OnQuorumLoss = Among<QuorumLossPolicy?>(null, QuorumLossPolicy.Suspend, QuorumLossPolicy.Error),
        },
    };

    private VolumeRecord Record(VolumeRecord record) => record with
    {
        Standing = Among(VolumeStanding.Ready, VolumeStanding.Ready, VolumeStanding.Ready,
            VolumeStanding.Creating, VolumeStanding.Deleting),
        WasCreatedWithChecksums = Among(true, false),
        Acknowledges = Among(Acknowledgement.Applied, Acknowledgement.Durable),
        OnQuorumLoss = Among(QuorumLossPolicy.Suspend, QuorumLossPolicy.Error),
        Failover = Among(FailoverPolicy.Manual, FailoverPolicy.Auto),
        InForce = Among(3u, 3u, 2u), IsLatched = Among(false, false, true),
        Configuration = record.Configuration with
        {
            SizeBytes = Among(2L, 3L) * FactsBuilder.Gibibyte,
            Next = Among<GroupRecord?>(null, null, new([1, 2, 8], 2), new([1], 1), new([], 1)),
        },
        Attachment = Among(0, 0, 1) == 1 ? null : record.Attachment! with
        {
            Node = Among(1u, 1u, 2u, 99u), IsDevice = Among(true, false),
            Nbd = Among(null, "/run/db.sock", "/run/d b", "alpha:10809"),
            Reason = Among(null, "node beta\n was silent"),
        },
    };

    private ReplicaFacts Said(uint id) => new()
    {
        Id = id, IsVoided = Among(false, false, false, true), Image = Among(null, "/data/db", "/data/d b"),
        AllocatedBytes = Among<long?>(null, 0, 1L << 40), CountsWhereWhole = Among(false, true),
        CrowdingSnapshotBytes = id == 2 ? 1L << 30 : null,
        SlowLinkBytesPerSecond = id == 3 ? 1L << 20 : null,
        Fault = Among(0, 0, 1) == 0 ? ReplicaFault.None : (ReplicaFault)Pick(6),
    };

    private WriterFacts? Writer(WriterFacts writer) => Among(0, 0, 0, 1) == 1 ? null : writer with
    {
        Stage = Among<PrimaryStage?>(
        [
            PrimaryStage.Serving, PrimaryStage.Serving, PrimaryStage.Serving, PrimaryStage.Claiming,
            PrimaryStage.Claiming, null, .. Enum.GetValues<PrimaryStage>(),
        ]),
        Problem = Among(null, "it is so", "two\nlines"), HasRestarted = Among(false, true),
        SizeBytes = Among<long?>(2L << 30, null),
        Scrub = Among(0, 0, 1) == 0 ? null : new ScrubReport
        {
            BlocksRepaired = Pick(3), BlocksNotRepaired = Pick(3), RegionsNotCompared = Pick(3),
            IsBrokenOff = Among(false, true),
        },
        LacksLease = Among(false, false, false, true), IsLimited = Among(false, true),
    };

    private int Pick(int below) => _next < choices.Length ? choices[_next++] % below : 0;

    private T Among<T>(params T[] values) => values[Pick(values.Length)];
}
