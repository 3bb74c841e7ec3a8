using System.Text.Json;

namespace Ublk.ControlSim;

/// <summary>A node's state is the log's at that revision, and an upgrade shuts no node out.</summary>
internal sealed class MetadataCheck(World world) : Check
{
    private const string Changes = "metadata as changes", Whole = "metadata as a whole";
    private const string Joined = "failovers in one command", Raised = "level raised";

    private readonly Dictionary<Cluster, ulong> _highest = [];

    /// <summary>What some histories must reach.</summary>
    public static string[] Paths { get; } = [Changes, Whole, Joined, Raised];

    /// <param name="received">Null if the node has refused the changes.</param>
    public void OnReceived(Daemon daemon, ViewReply reply, ClusterState? received, ClusterState committed)
    {
        _ = world.Reached.Add(reply.Changes is null ? Whole : Changes);
        string what = $"revision {committed.Revision} on {daemon.Host.Name}";
        if (received is null)
        {
            world.Fail("changes do not fit", $"they do not make {what}");
        }
        else if (!JsonOf(received).SequenceEqual(JsonOf(committed.WithoutSecrets())))
        {
            world.Fail("wrong metadata", $"{what} differs from the log's");
        }
    }

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        if (command is FailOverVolumes { Parts.Count: > 1 } or RaiseLevel)
        {
            _ = world.Reached.Add(command is RaiseLevel ? Raised : Joined);
        }

        // Nodes take a state only by its revision.
        ulong revision = cluster.State.Revision;
        if (revision <= _highest.GetValueOrDefault(cluster))
        {
            world.Fail("a revision names two states", $"{command.GetType().Name} gets {revision} again");
        }

        _highest[cluster] = revision;
        int needed = CommandLevels.IsNew(command) ? ClusterRules.Level : cluster.State.Level;
        if (cluster.Hosts.Find(host => host.IsMember && host.Level < needed) is { } older)
        {
            world.Fail("older node shut out", $"{older.Name} cannot follow {command.GetType().Name}");
        }

        // Below this release's level, only the title tells these.
        if (command is BeginJob { Job: { StoredKind: not null, BackupNode: null } job } &&
            (ReleasedTexts.KindOfJob(job.Title), ReleasedTexts.ReplicaOfJob(job.Title)) !=
            (job.Kind, job.Replica))
        {
            world.Fail("misleading title", $"'{job.Title}' is not that of a job of the kind {job.Kind}");
        }
    }

    public override IEnumerable<Failure> Unsettled(Cluster cluster) =>
        cluster.State.Level < ClusterRules.Level && cluster.Hosts.Where(host => host.IsMember)
            .All(host => host is { Level: ClusterRules.Level, IsLost: false, Unreached.Count: 0 })
            ? [new("level never rises", "all nodes are upgraded")] : [];

    private static byte[] JsonOf(ClusterState state) =>
        JsonSerializer.SerializeToUtf8Bytes(state, MetadataJson.Default.ClusterState);
}
