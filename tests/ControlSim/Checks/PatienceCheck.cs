namespace Ublk.ControlSim;

/// <summary>The cluster rebuilds no replica before the time 'rebuild', or during its maintenance.</summary>
internal sealed class PatienceCheck(World world) : Check
{
    // Silence counts from the last heartbeat, and a decision may be under way when a maintenance begins.
    private const int SlackMs = 3000;

    private readonly Dictionary<MaintenanceRecord, long> _maintainedAtMs = [];
    private long? _firstFaultMs;

    public override void OnFault(Cluster cluster) => _firstFaultMs ??= world.NowMs;

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        if (command is BeginMaintenance begun)
        {
            _ = _maintainedAtMs.TryAdd(cluster.State.Node(begun.Node)!.Maintenance!, world.NowMs);
        }

        if (command is not BeginJob { Job: { Kind: JobKind.Rebuild } job })
        {
            return;
        }

        if (world.NowMs - _firstFaultMs is null or < Cluster.RebuildMs - SlackMs)
        {
            world.Fail("rebuilt too early", job.Title);
        }

        if (before.Node(job.Steps[0].Leaving!.Node)?.Maintenance is { } maintenance &&
            _maintainedAtMs.TryGetValue(maintenance, out long sinceMs) &&
            world.NowMs > Math.Max(sinceMs + SlackMs, world.ConfusedUntilMs))
        {
            world.Fail("rebuilt in maintenance", job.Title);
        }
    }
}
