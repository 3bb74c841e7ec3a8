using Ublk.Cli.Apply;
using Ublk.Cli.Backup;
using Ublk.Cli.Disk;
using Ublk.Cli.Service;
using Ublk.Cli.Snapshot;
using Ublk.Cli.Standby;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;

namespace Ublk.Cli;

/// <summary>Prints the cluster's state as human-readable text.</summary>
internal static class AdminTables
{
    private const string None = "-";

    public static void Status(ClusterView cluster, Output output)
    {
        if (cluster.Cluster is null)
        {
            output.Say("this node belongs to no cluster; create one with 'qublk node init --address HOST', " +
                "or join one with 'qublk node join - --address HOST'");
            return;
        }

        Heading(cluster, output);
        Nodes(cluster.Nodes, output);
        foreach (NodeView node in cluster.Nodes.Where(node => node.MaintenanceSince is not null))
        {
            output.Say($"node {node.Name} is in maintenance {Maintenance(node)}");
        }

        foreach (NodeView node in cluster.Nodes.Where(one => one is
            { IsWitness: true, IsVoter: true, IsReachable: false } && cluster.Leader is not null))
        {
            output.Say($"witness {node.Name} does not answer: if another voter fails, no volume can fail " +
                "over or go on without a replica; start its daemon");
        }

        if (HasSeveralVersions(cluster))
        {
            output.Say("the nodes run different versions; see 'qublk upgrade plan'");
        }

        foreach (NodeView node in cluster.Nodes.Where(node => node.CertificateProblem is not null))
        {
            output.Say($"the certificate of node {node.Name} expires on {node.CertificateExpiresAt:u}" +
                NotRenewed(node));
        }

        foreach (string problem in ProblemsOf(cluster))
        {
            output.Say(problem);
        }

        foreach (NodeView node in cluster.Nodes.Where(node => node.Orphans.Count > 0))
        {
            output.Say($"node {node.Name} uses {Bytes(node.OrphanBytes)} for orphans of " +
                $"{string.Join(", ", node.Orphans.Select(image => OwnerOf(image, cluster)))}; delete them " +
                $"with 'qublk node clean {node.Name}'");
        }

        output.Say("");
        Volumes(cluster.Volumes, output);
        if (cluster.Volumes.Count > 0)
        {
            output.Say("NEXT LOSS is what I/O does if one more replica fails; a write waits for W replicas");
        }

        foreach (VolumeView volume in cluster.Volumes.Where(PendingSettings.IsNotYetDurable))
        {
            output.Say($"warning: {PendingSettings.Describe(volume)}");
        }

        ScheduleTables.Warnings(cluster.Volumes, output);
        ServiceTables.Status(cluster.Services, output);
        StandbyTables.Status(cluster.Volumes, output);
        BackupTables.Status(cluster.Volumes, cluster.Nodes, output);
        Jobs(cluster.Jobs, output);
    }

    private static void Heading(ClusterView cluster, Output output)
    {
        if (cluster.Health is { } health)
        {
            Health(health, output);
        }

        output.Row("cluster", cluster.Cluster!);
        output.Row("this node", $"{cluster.Node}, version {cluster.Version}");
        output.Row("metadata", $"revision {cluster.Revision}, " +
            (cluster.Leader is { } leader ? $"led by {leader}"
                : "no leader: volumes keep running, but changes need a majority of the voters"));
        output.Row("overcommit", Overcommit(cluster.Overcommit));
        output.Say("");
    }

    private static void Health(HealthView health, Output output)
    {
        string word = health.Severity switch
        {
            Severity.Ok => "Healthy",
            Severity.Critical => "Critical",
            _ => "Warning",
        };
        output.Say($"{word}: {health.Text}");
        Findings(
            health.Problems.Select(
                one => new Finding("", one.Severity, $"{one.Subject}: {one.Text}", one.Command, one.RunOn)),
            output);
        output.Say("");
    }

    /// <summary>volume a; volumes a and b; volumes a, b, c and 9 more.</summary>
    public static string NamesOf(IEnumerable<string> volumes) =>
        volumes.Distinct(StringComparer.Ordinal).ToArray() is var names && names is [var only]
            ? $"volume {only}" : $"volumes {Phrase.Some(names, most: 3)}";

    private static bool HasSeveralVersions(ClusterView cluster) =>
        cluster.Nodes.Select(one => one.Version).OfType<string>().ToHashSet(StringComparer.Ordinal).Count > 1;

    /// <summary>Adds the jobs, if there are any, below other output.</summary>
    public static void Jobs(IReadOnlyList<JobView> jobs, Output output)
    {
        if (jobs.Count > 0)
        {
            output.Say("");
            JobList(jobs, output);
        }
    }

    public static void JobList(IReadOnlyList<JobView> jobs, Output output)
    {
        if (jobs.Count == 0)
        {
            output.Say("no jobs are running, and none has ended recently");
            return;
        }

        output.Table(["JOB", "WORK", "STATE", "STEP"], jobs.Select(job => new[]
        {
            job.Id.ToString(), job.Title, ValueWords.Of(job.Stage), Step(job),
        }));
    }

    /// <summary>A node's address, and its data address if it has one.</summary>
    public static string Addresses(NodeView node) =>
        node.Address + (node.DataAddress is { } data ? $", replication at {data}" : "");

    /// <summary>Says what an overcommit factor allows.</summary>
    public static string Overcommit(double factor) => factor == 1
        ? "the volumes must fit into the free space"
        : $"the volumes may be {factor:0.##} times as large as the free space";

    public static void Nodes(IReadOnlyList<NodeView> nodes, Output output)
    {
        if (nodes.Count == 0)
        {
            output.Say("no nodes; create a cluster with 'qublk node init --address HOST'");
            return;
        }

        output.Table(
            ["NODE", "ADDRESS", "STATE", "ROLE", "DOMAIN", "FREE", "REPLICAS", "ATTACHED", "USED",
                "PROMISED"],
            nodes.Select(node => new[]
            {
                node.Name, node.Address, State(node), RoleInList(node), Or(node.Domain),
                node.TotalBytes == 0 ? None : Sizes.Format(node.FreeBytes), node.Replicas.ToString(),
                node.Attachments.ToString(), Bytes(node.UsedBytes), Bytes(node.PromisedBytes),
            }));
    }

    public static void Node(NodeView node, Output output)
    {
        output.Row("node", $"{node.Name} (number {node.Id})");
        output.Row("address", Addresses(node));
        output.Row("state", State(node) + (node.Problem is { } problem ? $": {problem}" : ""));
        if (node.MaintenanceSince is not null)
        {
            output.Row("maintenance", Maintenance(node));
        }

        if (node.IsWitness)
        {
            output.Row("role", "witness: it stores no replica and serves no volume");
        }

        output.Row("metadata", Role(node) == None ? "not kept here" : Role(node));
        output.Row("domain", Or(node.Domain));
        output.Row("version", (node.Version ?? None) + (node.Level is { } level ? $", level {level}" : ""));
        output.Row("space", node.TotalBytes == 0 ? None
            : $"{Sizes.Format(node.FreeBytes)} of {Sizes.Format(node.TotalBytes)} free" +
            (node.PromisedBytes is { } promised ? $", {Sizes.Format(promised)} promised to replicas" : ""));
        output.Row("disk", node.Disk ?? None);
        if (node.Disks is { } disks and not [{ Name: DiskRecord.FirstName }])
        {
            IEnumerable<string> each = disks.Select(one => $"{one.Name} ({DiskCommands.StateOf(one)})");
            output.Row("disks", Or(string.Join(", ", each)));
        }

        output.Row("replicas", node.Replicas.ToString());
        output.Row("attached", node.Attachments.ToString());
        output.Row("certificate", node.CertificateExpiresAt is { } end
            ? $"until {end:u}{NotRenewed(node)}" : None);
        foreach (string warning in ProblemsOf(node))
        {
            output.Row("warning", warning);
        }

        foreach (string orphan in node.Orphans)
        {
            output.Row("orphan", $"{orphan}: this replica belongs to no volume");
        }
    }

    public static void Tokens(IReadOnlyList<TokenView> tokens, Output output)
    {
        if (tokens.Count == 0)
        {
            output.Say("no tokens; create one with 'qublk token create'");
            return;
        }

        output.Table(["TOKEN", "USES LEFT", "UNTIL"], tokens.Select(token => new[]
        {
            token.Id, token.UsesLeft.ToString(), $"{token.ExpiresAt:u}",
        }));
    }

    public static void Moves(IReadOnlyList<ReplicaMoveView> moves, Output output)
    {
        if (moves.Count == 0)
        {
            output.Say("no replica move would fill the nodes more evenly");
            return;
        }

        output.Table(["VOLUME", "REPLICA", "FROM", "TO", "SIZE"], moves.Select(move => new[]
        {
            move.Volume, $"{move.Replica}", Place(move.From, move.FromDisk), Place(move.To, move.ToDisk),
            Sizes.Format(move.SizeBytes),
        }));
        foreach (ReplicaMoveView move in moves.Where(one => one.LeavesHost == true))
        {
            output.Say($"volume {move.Volume} is attached to node {move.From}, and its reads will cross " +
                "the network; no other move evens out that node");
        }
    }

    public static void Volumes(IReadOnlyList<VolumeView> volumes, Output output)
    {
        if (volumes.Count == 0)
        {
            output.Say("no volumes; create one with 'qublk volume create NAME --size SIZE'");
            return;
        }

        output.Table(
            ["VOLUME", "SIZE", "HEALTH", "IN SYNC", "MISSING", "NEXT LOSS", "W", "FAILOVER", "ATTACHED"],
            volumes.Select(volume => new[]
            {
                volume.Name, Sizes.Format(volume.SizeBytes), volume.Health, InSync(volume),
                Missing(volume.Replicas), volume.NextLoss?.Replace('-', ' ') ?? None,
                volume.WriteQuorum.ToString(), ValueWords.Of(volume.Failover),
                AttachedTo(volume),
            }),
            "CLAIM", [.. volumes.Select(volume => ClaimLabels.ClaimOf(volume.Labels))]);
        foreach (VolumeView volume in volumes.Where(volume => Filling(volume) is not null))
        {
            output.Say($"volume {volume.Name} is {Filling(volume)}");
        }

        foreach (VolumeView[] same in volumes
            .Where(one => one is { WantedQuorum: not null, Standing: VolumeStanding.Ready })
            .GroupBy(LoneNodeOf, (_, group) => group.ToArray(), StringComparer.Ordinal))
        {
            output.Say($"{NamesOf(same.Select(one => one.Name))} {Exclusion(same[0], same.Length > 1)}");
        }

        if (volumes.Where(one => one.IsScrubOverdue == true).Select(one => one.Name).ToArray()
            is [var first, ..] overdue)
        {
            output.Say(
                $"the scheduled scrub of {NamesOf(overdue)} is overdue; see 'qublk volume explain {first}'");
        }
    }

    public static void Volume(VolumeView volume, Output output)
    {
        output.Row("volume", $"{volume.Name} ({volume.Id})");
        output.Row("health", volume.Health);
        if (volume.Outlook is { } outlook)
        {
            output.Row("until in sync", outlook);
        }
        else if (volume.WantedQuorum is not null)
        {
            output.Row("until in sync", $"it {Exclusion(volume)}");
        }

        if (Filling(volume) is { } filling)
        {
            output.Row("contents", filling);
        }

        output.Row("size", $"{Sizes.Format(volume.SizeBytes)} ({volume.SizeBytes} bytes)");
        output.Row("block", $"{volume.BlockBytes} bytes{(volume.HasChecksums ? ", checksums" : "")}");
        VolumeSetting.Show(volume, output);
        if (volume.WantedReplicas is { } wanted)
        {
            output.Row("replicas", $"the cluster keeps {wanted}");
        }

        if (volume.Service is { } service)
        {
            output.Row("service", service);
        }

        if (volume.Labels is not null)
        {
            output.Row("labels", VolumeLabelCommands.Describe(volume));
        }

        output.Row("configuration", $"{volume.Configuration}{(volume.IsChanging ? ", changing" : "")}");
        if (volume.Attachment is { } attachment)
        {
            output.Row("attached", $"{attachment.Node}: {Device(attachment)} " +
                $"({ValueWords.Of(attachment.Stage)}, epoch {attachment.Epoch})" +
                Because(attachment.Problem));
            if (attachment.Nvme is { } export)
            {
                NvmeOptions.Show(export, output);
            }
        }
        else
        {
            output.Row("attached", "nowhere" +
                (Filling(volume) is null ? $"; attach it with 'qublk volume attach {volume.Name}'" : ""));
        }

        if (volume.Sharing is { } sharing)
        {
            output.Row("shared", $"by {VolumeSharingCommands.Describe(sharing)}, since {sharing.Since:u}");
        }

        SnapshotTables.Protection(volume, output);
        output.Say("");
        output.Table(["REPLICA", "NODE", "STAGE", "MISSING", "NOTE"], volume.Replicas.Select(replica => new[]
        {
            replica.Id.ToString(), Place(replica.Node, replica.Disk),
            ValueWords.Of(replica.Stage) + QuorumNote(replica),
            Missing([replica]), Note(replica),
        }));
    }

    /// <summary>A volume in one line.</summary>
    public static string Summary(VolumeView volume) =>
        $"{volume.Name} has {Sizes.Format(volume.SizeBytes)} on " +
        string.Join(", ", volume.Replicas.Select(replica => replica.Node).Distinct(StringComparer.Ordinal)) +
        "; writes wait for " + Phrase.Count(volume.WriteQuorum, "replica") +
        (volume.IsOffGoal()
            ? $"; the cluster will bring it to {Phrase.Count(volume.GoalReplicas(), "replica")}" : "");

    /// <summary>Whether a volume can be used where it is attached.</summary>
    public static bool IsServed(AttachmentView attachment) => attachment.Stage == PrimaryStage.Serving;

    /// <summary>Describes where a volume is attached.</summary>
    public static string Attached(VolumeView volume) => volume.Attachment is { } attachment
        ? $"{volume.Name} is attached to {attachment.Node}: " + (IsServed(attachment)
            ? Device(attachment) : $"{ValueWords.Of(attachment.Stage)}, not served yet; see " +
                $"'qublk volume show {volume.Name}'") +
        Because(attachment.Problem)
        : $"{volume.Name} is not attached";

    public static void Explanation(Explanation explanation, Output output)
    {
        output.Say($"{explanation.Volume.Name}: {explanation.Volume.Health}");
        Findings(explanation.Findings, output);
    }

    public static void Findings(IEnumerable<Finding> findings, Output output)
    {
        foreach (Finding finding in findings)
        {
            output.Say($"{finding.Severity,-8} {finding.Text}");
            if (finding.Command is { } command)
            {
                string where = finding.RunOn is { } node ? $"on node {node}: " : "";
                output.Say($"{"",-8} -> {where}{command}");
            }
        }
    }

    // While the writer does not answer, no replica has a stage, although all of them may have every write.
    private static string InSync(VolumeView volume)
    {
        int count = volume.Replicas.Count(one => one.IsWell() && one.IsExcluded != true);
        return count == 0 && volume.Replicas.Any(one => one.Stage is null) ? "unknown"
            : $"{count} of {Math.Max(volume.Replicas.Count, volume.GoalReplicas())}";
    }

    // For several replicas: the total missing data, and the time until the last one is in sync.
    private static string Missing(IReadOnlyList<ReplicaView> replicas)
    {
        if (replicas.Any(one => one is { MissingRegions: null } or { Stage: null } && !one.IsWell()) &&
            !replicas.Any(replica => replica.MissingRegions > 0))
        {
            return "unknown";
        }

        if (replicas.All(replica => replica.MissingRegions is null))
        {
            return None;
        }

        return Sizes.Format((replicas.Sum(replica => replica.MissingRegions) ?? 0) << 20) +
            (replicas.Max(replica => replica.SecondsLeft) is { } left ? $", {Durations.Format(left)}" : "");
    }

    private static string AttachedTo(VolumeView volume) => volume switch
    {
        { Sharing: { } sharing } => $"shared by {VolumeSharingCommands.Describe(sharing)}",
        { Attachment: { } attachment } => $"{attachment.Node} {Device(attachment)}",
        _ => None,
    };

    private static string QuorumNote(ReplicaView replica) => replica switch
    {
        { Decides: true } => "",
        { IsExcluded: true } => ", excluded",
        _ => ", learning",
    };

    private static string Written(VolumeView volume) =>
        volume.FilledBytes is { } bytes ? $" ({Sizes.Format(bytes)} are written)" : "";

    private static string? Filling(VolumeView volume) => volume switch
    {
        { IsPaused: true } => PauseRules.StateOf(volume.Name),
        { Restore: { Problem: null } restore } =>
            $"getting the contents of snapshot {restore.Snapshot}{Written(volume)}",
        { Restore: { IsOfBackup: true } restore, Attachment: { } writer } when writer.IsOfJob() =>
            $"getting the contents of backup {restore.Snapshot}",
        { Restore: { } restore } =>
            $"left with a part of {(restore.IsOfBackup == true ? "backup" : "snapshot")} " +
            $"{restore.Snapshot}; see 'qublk volume explain {volume.Name}'",
        { Filling: null } => StandbyTables.RoleOf(volume),
        _ => $"not yet filled from {volume.Filling}{Written(volume)}; if its 'volume create' was cut off, " +
            $"repeat it, or give up: qublk volume delete {volume.Name}",
    };

    private static string? LoneNodeOf(VolumeView volume) =>
        volume.Replicas.Where(one => one.Decides).ToArray() is [{ } lone] ? lone.Node : null;

    private static string Exclusion(VolumeView volume, bool isPlural = false) =>
        (LoneNodeOf(volume) is { } node ? $"depend{(isPlural ? "" : "s")} on the disk of node {node} alone"
            : $"{(isPlural ? "have" : "has")} replicas that are excluded") +
        $"; see 'qublk volume explain {volume.Name}'";

    private static string OwnerOf(string image, ClusterView cluster) =>
        cluster.Volumes.FirstOrDefault(volume => image.Contains(volume.Id, StringComparison.Ordinal))?.Name ??
        $"an unknown volume ({Path.GetFileName(image)})";

    private static IEnumerable<string> ProblemsOf(ClusterView cluster) => cluster.Nodes
        .SelectMany(ProblemsOf).Concat(cluster.ExpiringAccesses?.Select(access => access.Describe()) ?? []);

    private static IEnumerable<string> ProblemsOf(NodeView node) => node.AllDisks()
        .Where(disk => disk.Problem is not null)
        .Select(disk => $"{disk.Title()} gets no new replicas ({disk.Problem})")
        .Prepend(node.LogProblem is { } problem ? $"node {node.Name} does not vote: {problem}" : null)
        .Prepend(node.SlowSyncMs is { } ms
            ? $"the disk under the data directory of node {node.Name} takes {ms} ms for a sync, so changes " +
                "are slow, and an election may fail; relieve or replace that disk"
            : null)
        .Concat((node.Unreached ?? []).Select(
            other => $"node {node.Name} does not reach node {other}, which is running; check the network"))
        .Prepend(node.Duplicate).OfType<string>();

    private static string Place(string node, string? disk) => disk is null ? node : $"{node}/{disk}";

    private static string State(NodeView node)
    {
        string state = node.MaintenanceSince is null ? ValueWords.Of(node.Standing) : "maintenance";
        if (!node.IsReachable)
        {
            return $"{state}, no answer";
        }

        return node.AllDisks().All(disk => disk.Problem is null) ? state : $"{state}, disk unwritable";
    }

    private static string Maintenance(NodeView node) =>
        $"since {node.MaintenanceSince:u}; end it with 'qublk node maintain {node.Name} --end'";

    private static string NotRenewed(NodeView node) =>
        node.CertificateProblem is { } problem ? $", and cannot be renewed: {problem}" : "";

    private static string Role(NodeView node) => node switch
    {
        { IsLeader: true } => "leader",
        { IsVoter: true, LogProblem: not null } => "failed voter",
        { IsVoter: true } => "voter",
        _ => None,
    };

    private static string RoleInList(NodeView node)
    {
        if (!node.IsWitness)
        {
            return Role(node);
        }

        return Role(node) == None ? "witness" : $"witness, {Role(node)}";
    }

    private static string Device(AttachmentView attachment) =>
        string.Join(", ", new[] { attachment.Device, attachment.Nbd, attachment.VhostUser }
            .OfType<string>().DefaultIfEmpty(attachment.Nvme is null ? None : "NVMe/TCP")) +
        (attachment.Requested?.IsReadOnly == true ? ", read-only" : "");

    private static string Note(ReplicaView replica) =>
        Or(string.Join("; ", new[] { replica.Problem, replica.Damage }.OfType<string>()));

    private static string Step(JobView job) =>
        job.Step +
        (job is { Stage: JobStage.Running, Progress: { } progress } ? $" ({progress:P0})" : "");

    private static string Because(string? problem) => problem is null ? "" : $": {problem}";

    private static string Bytes(long? bytes) => bytes is { } known ? Sizes.Format(known) : None;

    private static string Or(string text) => text.Length == 0 ? None : text;
}
