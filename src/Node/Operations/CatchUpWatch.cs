using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>
/// Begins a job for each detached volume that has a stale replica, while this node leads the metadata.
/// </summary>
internal sealed class CatchUpWatch(ClusterAccess cluster, JobRegistry jobs, TimeProvider time)
{
    // The pause, in rounds, for a volume that is whole; also the longest between two attempts that fail.
    private const int MaxPauseRounds = 128;

    private static readonly TimeSpan s_round = TimeSpan.FromSeconds(5);

    private Dictionary<string, NextLook> _looks = new(StringComparer.Ordinal);
    private long _round;

    private bool HasTurn => jobs.CatchUps.Count() < cluster.Node.Control.Options.MaxRebuilds;

    /// <summary>Runs until it is cancelled.</summary>
    public Task RunAsync(CancellationToken ending) => Rounds.RepeatAsync(LookAsync, s_round, time, ending);

    private async Task LookAsync(CancellationToken ending)
    {
        _round++;
        VolumeRecord[] unused = !cluster.Metadata.IsLeader ? [] :
        [
            .. cluster.Metadata.State.Volumes.Where(volume => !DrillVolume.Is(volume) && volume is
                {
                    Standing: VolumeStanding.Ready, IsComplete: true,
                    Attachment: null or { IsTemporary: true },
                }),
        ];
        _looks = unused.ToDictionary(volume => volume.Id, NextLookAt, StringComparer.Ordinal);
        if (!unused.Any(IsDue))
        {
            return;
        }

        ObservedCluster observed = await cluster.ReadAsync(ending);
        foreach (VolumeRecord volume in observed.State.Volumes.Where(IsDue))
        {
            DetachedLag lag = observed.LagOf(volume);
            if (lag.IsWhole)
            {
                _looks[volume.Id] = new NextLook(volume.Version, _round + MaxPauseRounds, PauseRounds: 1);
            }
            else if (lag.CanCatchUp && HasTurn &&
                await cluster.Node.Levels.AllowsAsync(ClusterRules.JobsLevel, ending))
            {
                int pause = Math.Min(2 * _looks[volume.Id].PauseRounds, MaxPauseRounds);
                _looks[volume.Id] = new NextLook(volume.Version, _round + pause, pause);
                _ = await jobs.BeginAsync(JobRecord.CatchUp(volume), ending);
            }
        }
    }

    // A volume that has just changed is left alone: it may be on its way to another node.
    private NextLook NextLookAt(VolumeRecord volume)
    {
        NextLook look = _looks.GetValueOrDefault(volume.Id, new NextLook(0, 0, PauseRounds: 1));
        return look.Version == volume.Version ? look
            : look with { Version = volume.Version, Round = _round + look.PauseRounds };
    }

    private bool IsDue(VolumeRecord volume) =>
        volume.Attachment is null && _looks.TryGetValue(volume.Id, out NextLook look) &&
        look.Version == volume.Version && look.Round <= _round &&
        !jobs.All.Any(job => job.Steps.Any(step => step.Volume == volume.Id));

    /// <summary>The round in which a volume's replicas are compared, if its record stays as it is.</summary>
    private readonly record struct NextLook(ulong Version, long Round, int PauseRounds);
}
