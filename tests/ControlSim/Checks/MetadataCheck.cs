using System.Text.Json;

namespace Ublk.ControlSim;

/// <summary>A node's state is the log's at that revision, and no failover shuts a node out.</summary>
internal sealed class MetadataCheck(World world) : Check
{
    private const string Changes = "metadata as changes", Whole = "metadata as a whole";
    private const string Joined = "failovers in one command";

    /// <summary>What some histories must reach.</summary>
    public static string[] Paths { get; } = [Changes, Whole, Joined];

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
        if (command is not FailOverVolumes)
        {
            return;
        }

        _ = world.Reached.Add(Joined);
        if (cluster.Hosts.Find(host => host.IsMember && host.Level < cluster.State.Level) is { } older)
        {
            world.Fail("older node shut out", $"{older.Name} does not know the command of a failover");
        }
    }

    private static byte[] JsonOf(ClusterState state) =>
        JsonSerializer.SerializeToUtf8Bytes(state, MetadataJson.Default.ClusterState);
}
