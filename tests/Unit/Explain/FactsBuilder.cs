using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.Tests.Unit.Explain;

/// <summary>
/// Builds facts, starting from a healthy volume: "db" of 2 GiB with replicas on alpha, beta and gamma,
/// attached to alpha, which is queried. Each step returns a story with one more change.
/// </summary>
internal sealed record FactsBuilder(VolumeFacts Facts)
{
    public const long Gibibyte = 1L << 30;

    public static DateTimeOffset Now { get; } = new(2026, 3, 1, 12, 0, 0, TimeSpan.Zero);

    public static FactsBuilder Healthy { get; } = Of(3);

    /// <summary>The same with so many replicas, 1 to 7, and a majority for W.</summary>
    public static FactsBuilder Of(int replicas, int writeQuorum = 0)
    {
        int w = writeQuorum == 0 ? replicas / 2 + 1 : writeQuorum;
        string[] names = [.. NamesOf(Math.Max(replicas, 3))];
        var record = new VolumeRecord
        {
            Name = "db", Id = new string('d', 32), BlockBytes = 4096, WasCreatedWithChecksums = true,
            Acknowledges = Acknowledgement.Applied, Standing = VolumeStanding.Ready,
            Replicas = [.. Enumerable.Range(1, replicas).Select(i => Member((uint)i))],
            LastReplica = (uint)replicas,
            Configuration = new ConfigurationRecord
            {
                Number = 3,
                Group = new GroupRecord([.. Enumerable.Range(1, replicas).Select(i => (uint)i)], w),
                SizeBytes = 2 * Gibibyte,
            },
            InForce = 3, Epoch = 7, Version = 40,
            Attachment = new AttachmentRecord { Node = 1, Nonce = 5, Epoch = 7, IsDevice = true },
        };
        return new FactsBuilder(new VolumeFacts
        {
            Record = record, MetadataAnswer = true, AskedNode = "alpha",
            Nodes = [.. names.Select((name, i) => Machine(name, (uint)i + 1))],
            View = new VolumeView
            {
                Name = "db", Id = record.Id, SizeBytes = 2 * Gibibyte, BlockBytes = 4096, HasChecksums = true,
                Acknowledges = record.Acknowledges, OnQuorumLoss = record.OnQuorumLoss,
                Failover = record.Failover, Standing = record.Standing, WriteQuorum = w, Configuration = 3,
                IsChanging = false,
                Health = VolumeHealth.Unknown,
                Replicas = [.. Enumerable.Range(1, replicas).Select(i => Seen((uint)i, names[i - 1]))],
                Attachment = new AttachmentView
                {
                    Node = "alpha", Epoch = 7, Stage = PrimaryStage.Serving, Device = "/dev/ublkb0",
                },
            },
            Writer = new WriterFacts
            {
                Stage = PrimaryStage.Serving, Epoch = 7, SizeBytes = 2 * Gibibyte,
            },
            Now = Now,
        });
    }

    /// <summary>Adds the volume's own backup schedule, as its record has it.</summary>
    public static VolumeFacts WithBackups(VolumeFacts facts) => facts with
    {
        Backups = facts.Record.BackupSchedule is { } schedule ? [new(facts.Record, schedule)] : [],
    };

    public FactsBuilder With(Func<VolumeFacts, VolumeFacts> change) => new(WithBackups(change(Facts)));

    public FactsBuilder Record(Func<VolumeRecord, VolumeRecord> change) =>
        With(facts => facts with { Record = change(facts.Record) });

    public FactsBuilder Configuration(Func<ConfigurationRecord, ConfigurationRecord> change) =>
        Record(record => record with { Configuration = change(record.Configuration) });

    public FactsBuilder View(Func<VolumeView, VolumeView> change) =>
        With(facts => facts with { View = change(facts.View) });

    public FactsBuilder Writer(Func<WriterFacts, WriterFacts> change) =>
        With(facts => facts with { Writer = change(facts.Writer!) });

    public FactsBuilder Node(string name, Func<NodeView, NodeView> change) => With(facts => facts with
    {
        Nodes = [.. facts.Nodes.Select(node => node.Name == name ? change(node) : node)],
    });

    public FactsBuilder Replica(uint id, Func<ReplicaView, ReplicaView> change) => View(view => view with
    {
        Replicas = [.. view.Replicas.Select(replica => replica.Id == id ? change(replica) : replica)],
    });

    /// <summary>Sets what a replica's node reports about it.</summary>
    public FactsBuilder Said(uint id, Func<ReplicaFacts, ReplicaFacts> change) => With(facts => facts with
    {
        Replicas = [.. facts.Replicas, change(new ReplicaFacts { Id = id })],
    });

    /// <summary>A replica is closed on a node that answers.</summary>
    public FactsBuilder Closed(uint id, ReplicaFault fault, string problem) =>
        Replica(id, replica => replica with { Stage = ReplicaStage.Closed, Problem = problem })
            .Said(id, said => said with { Fault = fault });

    /// <summary>A replica is catching up, and counts for the regions that it has.</summary>
    public FactsBuilder Lagging(uint id, long regions, long bytesPerSecond = 40 << 20) =>
        Replica(id, replica => replica with
        {
            Stage = ReplicaStage.Resyncing, MissingRegions = regions,
            CopiedBytesPerSecond = bytesPerSecond,
            SecondsLeft = bytesPerSecond > 0 ? (regions << 20) / bytesPerSecond : null,
        }).Said(id, said => said with { CountsWhereWhole = true });

    /// <summary>A node does not answer. Its replica is closed, or unknown if there is no writer.</summary>
    public FactsBuilder Away(string name) => Node(name, node => node with
    {
        IsReachable = false, Problem = "connection refused", Version = null, FreeBytes = 0, TotalBytes = 0,
        CertificateExpiresAt = null,
    }).View(view => view with
    {
        Replicas = [.. view.Replicas.Select(replica => replica.Node == name
            ? replica with { Stage = ReplicaStage.Closed, Problem = "connection refused" } : replica)],
    });

    /// <summary>The cluster's metadata has no leader.</summary>
    public FactsBuilder NoLeader() => With(facts => facts with { MetadataAnswer = false });

    /// <summary>Attached nowhere.</summary>
    public FactsBuilder Detached() => With(facts => facts with { Writer = null })
        .Record(record => record with { Attachment = null })
        .View(view => view with
        {
            Attachment = null,
            Replicas = [.. view.Replicas.Select(replica => replica.Stage == ReplicaStage.InSync
                ? replica with { Stage = ReplicaStage.Open } : replica)],
        });

    /// <summary>Attached to alpha, which does not answer beta, and beta is asked.</summary>
    public FactsBuilder Silent() => Away("alpha")
        .With(facts => facts with { AskedNode = "beta", Writer = null })
        .View(view => view with
        {
            Attachment = view.Attachment! with { Stage = null, Device = null },
            Replicas = [.. view.Replicas.Select(replica => replica with
            {
                Stage = replica.Stage == ReplicaStage.Closed ? replica.Stage : null,
            })],
        });

    /// <summary>The writer is not serving yet.</summary>
    public FactsBuilder Beginning(PrimaryStage? stage, Func<WriterFacts, WriterFacts>? change = null) =>
        Writer(writer => (change ?? (same => same))(writer with
        {
            Stage = stage, Epoch = 8, SizeBytes = null,
        })).View(view => view with
        {
            Attachment = view.Attachment! with { Stage = stage, Device = null },
            Replicas = [.. view.Replicas.Select(replica => replica.Stage == ReplicaStage.InSync
                ? replica with { Stage = ReplicaStage.Behind } : replica)],
        });

    /// <summary>One more node, without a replica.</summary>
    public FactsBuilder Joined(string name, uint id) => With(facts => facts with
    {
        Nodes = [.. facts.Nodes, Machine(name, id) with { IsVoter = false, Replicas = 0 }],
    });

    /// <summary>One more replica, which does not count for the quorum.</summary>
    public FactsBuilder Learner(uint id, string node, uint nodeId, long left) => Record(record => record with
    {
        Replicas = [.. record.Replicas, new ReplicaRecord(id, new string('e', 32), nodeId, (int)id - 1)],
        LastReplica = id,
    }).View(view => view with
    {
        Replicas = [.. view.Replicas, Seen(id, node) with
        {
            Decides = false, MissingRegions = left,
            Stage = left > 0 ? ReplicaStage.Resyncing : ReplicaStage.InSync,
        }],
    });

    /// <summary>A membership change is in progress.</summary>
    public FactsBuilder Joint(params uint[] next) => Configuration(configuration => configuration with
    {
        Number = 4, Next = new GroupRecord(next, next.Length / 2 + 1),
    }).View(view => view with
    {
        Configuration = 4, IsChanging = true,
        Replicas = [.. view.Replicas.Select(
            replica => next.Contains(replica.Id) ? replica with { Decides = true } : replica)],
    });

    /// <summary>It may exclude replicas.</summary>
    public FactsBuilder Degrading() => Record(record => record with { Degrade = DegradePolicy.Auto });

    /// <summary>It goes on without a replica, and expects it back.</summary>
    public FactsBuilder Excluding(uint id)
    {
        GroupRecord whole = Facts.Record.Configuration.Group;
        uint[] left = [.. whole.Replicas.Where(other => other != id)];
        var group = new GroupRecord(left, Math.Min(whole.WriteQuorum, left.Length));
        return Record(record => record with { Wanted = whole })
            .Configuration(configuration => configuration with { Group = group })
            .View(view => view with { WriteQuorum = group.WriteQuorum, WantedQuorum = whole.WriteQuorum })
            .Replica(id, replica => replica with { Decides = false, IsExcluded = true });
    }

    private static IEnumerable<string> NamesOf(int count) =>
        new[] { "alpha", "beta", "gamma", "delta", "epsilon", "zeta", "eta" }.Take(count);

    private static ReplicaRecord Member(uint id) => new(id, new string('b', 32), id, (int)id - 1);

    private static ReplicaView Seen(uint id, string node) => new()
    {
        Id = id, Node = node, Decides = true, Stage = ReplicaStage.InSync, MissingRegions = 0,
    };

    private static NodeView Machine(string name, uint id) => new()
    {
        Id = id, Name = name, Address = $"{name}.example:7000", Domain = "", Standing = NodeStanding.Active,
        IsReachable = true, IsVoter = true, IsLeader = name == "beta", Version = "0.1.0",
        FreeBytes = 600 * Gibibyte, TotalBytes = 1000 * Gibibyte, Replicas = 1, Attachments = id == 1 ? 1 : 0,
        CertificateExpiresAt = Now.AddDays(60), Disk = "flushes",
    };
}
