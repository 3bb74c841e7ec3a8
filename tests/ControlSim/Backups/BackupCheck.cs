using Ublk.Node.Snapshots.Scheduling;

namespace Ublk.ControlSim;

/// <summary>
/// Stands for the children of the real scheduler of backups: they take their time, and some fail. A node runs
/// one at a time, deletes no backups without rules, and reports no success without a new backup.
/// </summary>
internal sealed class BackupCheck(World world) : Check
{
    private readonly HashSet<Daemon> _working = [];
    private readonly List<(OrderedVolume Volume, long Began)> _made = [];
    private readonly Dictionary<ulong, long> _asked = [];

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        foreach (JobRecord job in cluster.State.Jobs.Where(one => one.Kind == JobKind.Backup))
        {
            _ = _asked.TryAdd(job.Id, world.NextStamp());
        }
    }

    /// <inheritdoc cref="BackupWorker"/>
    public async Task<BackupResult> WorkAsync(
        Daemon daemon, BackupOrder order, Action<BackupNews> tell, CancellationToken over)
    {
        if (order.Kind == BackupOrderKind.Probe)
        {
            return new();
        }

        if (!_working.Add(daemon) || order is { Kind: BackupOrderKind.Prune, Schedule.Keep: null })
        {
            world.Fail("wrong backup order", $"{daemon.Host.Name} is busy, or has no rules: {order.Kind}");
        }

        try
        {
            long began = world.NextStamp();
            tell(new() { Part = 0.5 });
            var lasts = TimeSpan.FromMilliseconds(world.Random.Next(4 * world.CopyMs));
            await Task.Delay(lasts, daemon.Time, over);
            if (world.Random.OneIn(5))
            {
                return new("the store has failed", IsRepositoryFull: world.Random.OneIn(2));
            }

            return order.Kind == BackupOrderKind.Run ? await RecordAsync(daemon, order, began) : new();
        }
        finally
        {
            _ = _working.Remove(daemon);
        }
    }

    /// <summary>A run that an operator has asked for has succeeded.</summary>
    /// <param name="owner">The volume whose schedule it is; null for the named one.</param>
    public void RequireBackup(JobView job, string? owner)
    {
        if (!_made.Exists(one => one.Began > _asked[job.Id] && (owner is null
            ? one.Volume.Schedule is not null : one.Volume.Name == owner)))
        {
            world.Fail("no new backup", $"the run of {owner ?? "the named schedule"} has made none");
        }
    }

    private async Task<BackupResult> RecordAsync(Daemon daemon, BackupOrder order, long began)
    {
        foreach (OrderedVolume volume in order.Groups.SelectMany(group => group))
        {
            _made.Add((volume, began));
            var outcome = new BackupOutcome
            {
                Repository = order.Schedule.Repository, Backup = $"{volume.Name}/{began}",
            };

            // A backup exists even if the cluster does not learn of it.
            await ((Task)daemon.CallAsync(SnapshotApi.RecordBackup.For(volume.Name), outcome))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return new();
    }
}
