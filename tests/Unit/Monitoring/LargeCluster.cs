using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.Tests.Unit.Monitoring;

/// <summary>
/// A generated cluster as its leader, node-01, sees it. Each volume has three replicas, and every 40th is
/// detached. With trouble, node-17 is dead: most of its volumes have failed over, and some wait for an
/// operator. Besides, some replicas resync, node-30's disk is nearly full, and node-40 is cordoned.
/// </summary>
internal sealed class LargeCluster
{
    public const string DeadNode = "node-17";

    private const uint Dead = 17;
    private const long Gibibyte = 1L << 30;

    private static readonly uint[] s_voters = [1, 2, 3];

    private readonly bool _hasTrouble;
    private readonly int _nodes;

    /// <summary>Generates the metadata and the nodes' reports.</summary>
    /// <param name="volumes">How many, named from vol-0000 on.</param>
    /// <param name="nodes">How many, named from node-01 on; at least 5.</param>
    /// <param name="hasTrouble">Whether anything is wrong.</param>
    /// <param name="change">Changes a volume, given with its number.</param>
    public LargeCluster(
        int volumes = 1000, int nodes = 50, bool hasTrouble = true,
        Func<VolumeRecord, int, VolumeRecord>? change = null)
    {
        (_hasTrouble, _nodes) = (hasTrouble, nodes);
        State = new ClusterState
        {
            Cluster = $"{0xc1:x32}", Revision = 1, Level = ClusterRules.Level,
            Nodes = [.. Enumerable.Range(1, nodes).Select(id => NodeOf((uint)id))],
            Volumes = [.. Enumerable.Range(0, volumes).Select(VolumeOf).Select(change ?? ((one, _) => one))],
        };
        Answers = new NodeReports(
            State.Nodes.Where(node => !IsDead(node.Id)).ToDictionary(node => node.Id, ReportOf),
            State.Nodes.Where(node => IsDead(node.Id)).ToDictionary(
                node => node.Id, node => $"node {node.Name} has not answered within 0.35 s"));
    }

    public static DateTimeOffset Now { get; } = new(2026, 3, 2, 12, 0, 0, TimeSpan.Zero);

    public ClusterState State { get; }

    public NodeReports Answers { get; }

    /// <summary>Gives a volume one snapshot for each of the last days, on all its replicas.</summary>
    public static VolumeRecord WithSnapshots(VolumeRecord volume, int days, DateTimeOffset now) => volume with
    {
        StoredSnapshots =
        [
            .. Enumerable.Range(1, days).Reverse().Select(day => new SnapshotRecord
            {
                Id = $"{day:x32}", Name = $"daily-{day}", TakenAt = now.AddDays(-day), Mark = "", Digest = "",
                SizeBytes = volume.Configuration.SizeBytes, IsScheduled = true,
                Copies = [.. volume.Replicas.Select(CopyPlace.Of)],
            }),
        ],
    };

    /// <summary>Gives a volume a good backup, and after it a failed one if there is a problem.</summary>
    public static VolumeRecord WithBackup(VolumeRecord volume, DateTimeOffset at, string? problem = null)
    {
        var good = new BackupResultRecord(at.ToUnixTimeMilliseconds(), "/mnt/backup");
        BackupResultRecord failure = good with { AtMs = good.AtMs + 3_600_000, Problem = problem };
        return volume with
        {
            Backups = new BackupHistory { LastGood = good, LastFailure = problem is null ? null : failure },
        };
    }

    /// <summary>A new snapshot, which has computed nothing yet.</summary>
    public ObservedCluster Snapshot() => new(
        new ClusterKnowledge(State, [.. s_voters.Select(AddressOf)], AddressOf(1), "node-01", Now), Answers);

    /// <summary>What 'qublk status' shows of a snapshot.</summary>
    public static ClusterView ViewOf(ObservedCluster snapshot) => new()
    {
        Cluster = snapshot.State.Cluster, Node = "node-01", Version = "0.1.0", Leader = snapshot.Leader,
        Nodes = snapshot.Nodes, Volumes = [.. snapshot.State.Volumes.Select(snapshot.ViewOf)], Jobs = [],
    };

    /// <summary>The leader's answer to 'qublk drill plan'.</summary>
    public WhatIfView Plan()
    {
        (ControlMoment moment, LiveNode[] live) = (Moment(), Live());
        ObservedCluster now = Snapshot();
        return NodeLossForecast.Of(now, without: null,
            lost => FailoverForecast.Of(moment, live, new ControlOptions(), lost, now.LeaderWithout(lost)));
    }

    public ControlMoment Moment() =>
        new(State, s_voters, Leads: true, 0, Now.ToUnixTimeMilliseconds()) { Leader = 1 };

    /// <summary>The heartbeats that the leader has.</summary>
    public LiveNode[] Live() =>
    [
        .. Answers.Reports.Values.Select(report => new LiveNode(
            new Heartbeat
            {
                Node = report.Node, Nonce = report.Node, HasDevices = true, IsPausing = false, Heard = [],
                Volumes =
                [
                    .. report.Attachments.Select(one => new HeldVolume(one.Volume, IsServed: true,
                    [
                        .. one.Places.Where(place => place.Stage == ReplicaStage.InSync)
                            .Select(place => place.Place),
                    ])),
                ],
            },
            AliveMs: 86_400_000)),
    ];

    private static string AddressOf(uint node) => $"10.0.{node / 250}.{node % 250}:7400";

    private bool IsDead(uint node) => _hasTrouble && node == Dead;

    private long? MissingOf(int volume, ReplicaRecord replica) =>
        _hasTrouble && volume % 97 == 3 && replica.Id == 3 ? 500 + 7 * volume : null;

    private NodeRecord NodeOf(uint id) => new()
    {
        Id = id, Name = $"node-{id:D2}", Address = AddressOf(id), Keys = [$"{id:x64}"], Version = 1,
        Standing = _hasTrouble && id == 40 ? NodeStanding.Cordoned : NodeStanding.Active,
    };

    private VolumeRecord VolumeOf(int number)
    {
        int apart = 1 + number / _nodes % ((_nodes - 1) / 2);
        ReplicaRecord[] replicas =
        [
            .. Enumerable.Range(0, 3).Select(place => new ReplicaRecord(
                (uint)place + 1, $"{place + 1:x32}", (uint)((number + place * apart) % _nodes) + 1, place)),
        ];
        bool isManual = _hasTrouble && (number % 500 == Dead - 1 || number % 211 == 5);
        bool hasMoved = IsDead(replicas[0].Node) && !isManual;
        uint host = replicas[hasMoved ? 1 : 0].Node;
        return new VolumeRecord
        {
            Name = $"vol-{number:D4}", Id = $"{number + 1:x32}", BlockBytes = 4096, Version = 1,
            Standing = VolumeStanding.Ready, Replicas = replicas, LastReplica = 3, InForce = 1, Epoch = 16,
            Failover = isManual ? FailoverPolicy.Manual : FailoverPolicy.Auto,
            Failovers = hasMoved ? new FailoverHistory(1, Now.AddMinutes(-5).ToUnixTimeMilliseconds()) : null,
            Configuration = new ConfigurationRecord
            {
                Number = 1, Group = new GroupRecord([1, 2, 3], 2),
                SizeBytes = (1 + number % 8) * 10 * Gibibyte,
            },
            Attachment = number % 40 == 39 ? null : new AttachmentRecord
            {
                Node = host, Nonce = host, Epoch = 1, IsDevice = true,
                Reason = hasMoved ? $"node {DeadNode} was silent" : null,
            },
        };
    }

    private NodeReport ReportOf(NodeRecord node) => new()
    {
        Node = node.Id, Version = "0.1.0", TotalBytes = 4096 * Gibibyte, PromisedBytes = 600 * Gibibyte,
        FreeBytes = (_hasTrouble && node.Id == 30 ? 200 : 1200 + node.Id * 37 % 20 * 100) * Gibibyte,
        CertificateExpiresAt = Now.AddYears(50), Orphans = [], HasDevices = true,
        Replicas =
        [
            .. State.Volumes.SelectMany((volume, number) => volume.Replicas
                .Where(replica => replica.Node == node.Id).Select(replica => new ReplicaStatus
                {
                    Name = new ReplicaName(volume.Id, replica.Id), IsOpen = true,
                    Image = $"/var/lib/qublk/replicas/{volume.Id}-{replica.Id}.img",
                    MissingRegions = MissingOf(number, replica) ?? 0,
                    AllocatedBytes = volume.Configuration.SizeBytes / 2,
                })),
        ],
        Attachments =
        [
            .. State.Volumes.Index().Where(one => one.Item.Attachment?.Node == node.Id)
                .Select(one => new AttachmentReport
                {
                    Volume = one.Item.Name, Epoch = 1, Stage = PrimaryStage.Serving, Configuration = 1,
                    IsSettled = true, SizeBytes = one.Item.Configuration.SizeBytes,
                    Device = $"/dev/ublkb{one.Index / _nodes}",
                    Places = [.. one.Item.Replicas.Select(replica => PlaceOf(one.Index, replica))],
                }),
        ],
    };

    private PlaceReport PlaceOf(int volume, ReplicaRecord replica)
    {
        if (IsDead(replica.Node))
        {
            return new PlaceReport(replica.Place, ReplicaStage.Closed, "no connection", null);
        }

        if (MissingOf(volume, replica) is not { } missing)
        {
            return new PlaceReport(replica.Place, ReplicaStage.InSync, null, null);
        }

        return new PlaceReport(replica.Place, ReplicaStage.Resyncing, null, null)
        {
            CountsWhereWhole = true, MissingRegions = missing, CopiedBytesPerSecond = 80 << 20,
        };
    }
}
