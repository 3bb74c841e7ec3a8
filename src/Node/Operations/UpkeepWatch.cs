using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;

namespace Ublk.Node.Operations;

/// <summary>
/// Begins the jobs that keep volumes as they were asked for, while this node leads the metadata: the steps of
/// <see cref="ReplicaUpkeep"/>, and scheduled scrubs.
/// </summary>
internal sealed class UpkeepWatch(
    ClusterAccess cluster, JobRegistry jobs, ReplicaService replicas, TimeProvider time)
{
    // After a job that has failed, 30 s; it doubles with each further one, up to about an hour.
    private const long FirstPauseMs = 30_000;
    private const int MostDoublings = 7;

    private static readonly TimeSpan s_round = TimeSpan.FromSeconds(3);

    // Since when each volume wants a replica on its attached node.
    private Dictionary<(string Volume, uint Node), long> _remoteSince = [];

    // Since when each disk does not work.
    private Dictionary<(uint Node, string Disk), long> _badSince = [];

    private long NowMs => time.GetUtcNow().ToUnixTimeMilliseconds();

    private ControlOptions Options => cluster.Node.Control.Options;

    private IEnumerable<JobRecord> Upkeep =>
        jobs.All.Where(job => job.Title.StartsWith(JobRecord.UpkeepTitle, StringComparison.Ordinal));

    /// <summary>Runs until it is cancelled.</summary>
    public Task RunAsync(CancellationToken ending) => Rounds.RepeatAsync(LookAsync, s_round, time, ending);

    private static bool IsScrub(JobRecord job) => job.Steps is [{ Kind: JobStepKind.Scrub }, ..];

    private async Task LookAsync(CancellationToken ending)
    {
        ClusterState state = cluster.Metadata.IsLeader ? cluster.Metadata.State : ClusterState.Empty;
        _remoteSince = state.Volumes.Where(ReplicaUpkeep.WantsLocal)
            .Select(volume => (volume.Id, volume.Attachment!.Node))
            .ToDictionary(key => key, key => _remoteSince.GetValueOrDefault(key, time.GetTimestamp()));
        uint[] lost = [.. state.Nodes.Select(node => node.Id).Where(cluster.Node.Control.IsLost)];
        (uint, string)[] bad = BadDisksOf(state);
        bool MayChange(VolumeRecord volume) =>
            (ReplicaUpkeep.MayBeDue(volume, lost, IsSettled(volume)) ||
                ReplicaUpkeep.MayLeaveDisk(state, volume, bad)) &&
            Upkeep.Count(job => job.IsRunning && !IsScrub(job)) < Options.MaxRebuilds && IsFree(volume);
        if (!state.Volumes.Any(volume => MayChange(volume) || MayScrub(volume)) ||
            !await cluster.Node.Levels.AllowsAsync(ClusterRules.JobsLevel, ending))
        {
            return;
        }

        ObservedCluster observed = await cluster.ReadAsync(ending);
        foreach (VolumeRecord volume in observed.State.Volumes.OrderBy(DueMsOf)
            .Where(volume => (MayChange(volume) || MayScrub(volume)) && MayWorkOn(volume, observed)))
        {
            if (MayChange(volume) && await StepOfAsync(volume, observed, lost, bad, ending) is { } step)
            {
                await BeginAsync(volume, replicas.JobOf(volume, step), ending);
            }
            else if (MayScrub(volume) && observed.ViewOf(volume).Replicas.All(replica => replica.IsWell()))
            {
                await ScrubAsync(volume, ending);
            }
        }
    }

    // Those that have not worked for the time of the setting 'rebuild'. A maintenance stops that clock.
    private (uint, string)[] BadDisksOf(ClusterState state)
    {
        _badSince = state.Nodes.Where(node => node is { IsMember: true, Maintenance: null })
            .SelectMany(node => cluster.Node.Control.BadDisksOf(node.Id), (node, disk) => (node.Id, disk))
            .ToDictionary(key => key, key => _badSince.GetValueOrDefault(key, time.GetTimestamp()));
        return [.. _badSince.Where(disk => Options.RebuildMs > 0 &&
            time.GetElapsedTime(disk.Value).TotalMilliseconds >= Options.RebuildMs).Select(disk => disk.Key)];
    }

    private static bool MayWorkOn(VolumeRecord volume, ObservedCluster observed) => volume.Attachment is null
        ? observed.LagOf(volume).MayAttach : observed.AttachmentOf(volume) is { Stage: PrimaryStage.Serving };

    private async Task<UpkeepStep?> StepOfAsync(
        VolumeRecord volume, ObservedCluster observed, uint[] lost, (uint, string)[] bad,
        CancellationToken ending)
    {
        // Beside a node of an older release, only the writer knows that a scrub has found no majority.
        if (observed.AttachmentOf(volume)?.Scrub is { BlocksNotRepaired: > 0 })
        {
            return null;
        }

        UpkeepStep? NextWith(uint[] withSnapshots) =>
            new ReplicaUpkeep(observed.State, observed.Rooms, volume, observed.ViewOf(volume))
            {
                Lost = lost, BadDisks = bad, IsSettled = IsSettled(volume), WithSnapshots = withSnapshots,
            }.Next();
        if (NextWith([]) is var step &&
            (step?.Leaving is not { } leaving || observed.ReportOf(leaving.Node) is null))
        {
            return step;
        }

        SnapshotInventory inventory = await SnapshotInventory.AskAsync(
            cluster, observed.State, volume.Id,
            node => observed.ReportOf(node.Id) is not null && volume.Replicas.Any(one => one.Node == node.Id),
            ending);
        return inventory.Unanswered.Count > 0 ? null
            : NextWith([.. inventory.Unrecorded.Select(found => found.Replica.Replica)]);
    }

    // A writer that has scrubbed before would report that result to the job.
    private async Task ScrubAsync(VolumeRecord volume, CancellationToken ending)
    {
        if (volume.Attachment is { } attachment)
        {
            await cluster.AskAsync(
                attachment.Node, NodeRpcs.Scrub, new PeerScrubRequest(volume.Name), ending);
        }

        await BeginAsync(
            volume, new(volume.Name, JobRecord.ScrubTitle + volume.Name, [new(JobStepKind.Scrub, volume.Id)]),
            ending);
    }

    // An operator may have changed the volume while its nodes were asked.
    private Task BeginAsync(VolumeRecord volume, JobRecord job, CancellationToken ending)
    {
        if (cluster.Metadata.State.Volume(volume.Name)?.Version != volume.Version || !IsFree(volume))
        {
            return Task.CompletedTask;
        }

        return jobs.BeginAsync(job, ending);
    }

    private long DueMsOf(VolumeRecord volume) =>
        volume.Policies.Scrub?.DueMs(volume.Id, NowMs) ?? long.MaxValue;

    // A scrub reads all of a replica, so a disk has one at a time.
    private bool MayScrub(VolumeRecord volume) =>
        DueMsOf(volume) <= NowMs && volume.WholeGroup.Replicas.Count > 1 && IsFree(volume) &&
        !jobs.All.Where(IsScrub).Any(job => cluster.Metadata.State.Volumes.Any(other =>
            other.Id == job.Steps[0].Volume &&
            other.Replicas.Any(theirs => volume.Replicas.Any(own => own.IsOn(theirs.Node, theirs.Disk)))));

    // The wait is that of a rebuild, because a former host that returns by then may get the volume back.
    private bool IsSettled(VolumeRecord volume) => volume.Attachment is { } attachment &&
        _remoteSince.TryGetValue((volume.Id, attachment.Node), out long since) &&
        time.GetElapsedTime(since).TotalMilliseconds >=
            (Options.RebuildMs > 0 ? Options.RebuildMs : new ControlOptions().RebuildMs);

    private bool IsFree(VolumeRecord volume) =>
        volume is { Standing: VolumeStanding.Ready, IsComplete: true, IsChanging: false, Sharing: null } &&
        volume is { Role: SiteRole.Standby } or { Attachment: not { IsTemporary: true } } &&
        !DrillVolume.Is(volume) && !jobs.All.Any(job => job.Steps.Any(step => step.Volume == volume.Id)) &&
        !IsPaused(volume);

    private bool IsPaused(VolumeRecord volume)
    {
        IEnumerable<JobRecord> newestFirst = Upkeep.Where(job => job.Subject == volume.Name).Reverse();
        return newestFirst.TakeWhile(job => job.ExitCode != 0).ToArray() is [var last, .. var earlier] &&
            Math.Abs(NowMs - last.BeganAtMs) < FirstPauseMs << Math.Min(earlier.Length, MostDoublings);
    }
}
