using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>A volume, and the rules of all its snapshot schedules.</summary>
internal sealed record ScheduledVolume(string Name, string Id, IReadOnlyList<RetentionRule> Rules);

/// <summary>What scheduled snapshots need of the cluster.</summary>
/// <param name="ListAsync">Lists a volume's scheduled snapshots.</param>
/// <param name="TakeAsync">Takes a snapshot that is marked as scheduled.</param>
/// <param name="ExpireAsync">Deletes a volume's snapshot, unless somebody reads it.</param>
/// <param name="Tell">Publishes an event.</param>
internal sealed record SnapshotSchedulerContext(
    Func<string, CancellationToken, Task<IReadOnlyList<ScheduledSnapshot>>> ListAsync,
    Func<string, ScheduledSnapshot, CancellationToken, Task> TakeAsync,
    Func<string, string, CancellationToken, Task> ExpireAsync, Action<ControlNote> Tell);

/// <summary>
/// Takes and deletes the scheduled snapshots of all volumes. Only the metadata leader runs it: unlike a
/// volume's writer, there is one also while the volume is detached.
/// </summary>
internal sealed class SnapshotScheduler(SnapshotSchedulerContext context, TimeProvider time)
{
    // Without reflinks a snapshot is a copy, and many at once would starve the replicas.
    private const int MaxRunning = 2;

    private readonly Dictionary<string, SnapshotRound> _rounds = new(StringComparer.Ordinal);
    private readonly Dictionary<string, Task<SnapshotRound>> _running = new(StringComparer.Ordinal);
    private volatile IReadOnlyList<ScheduledVolume> _latest = [];

    /// <summary>The rounds that are running.</summary>
    public IEnumerable<Task> Running => _running.Values;

    /// <summary>Notes the rounds that have ended, and starts the due ones. One caller at a time.</summary>
    /// <param name="volumes">The volumes whose schedules this node runs now.</param>
    /// <param name="ending">Stops the rounds.</param>
    public async Task LookAsync(IReadOnlyList<ScheduledVolume> volumes, CancellationToken ending)
    {
        _latest = volumes;
        foreach ((string id, Task<SnapshotRound> round) in
            _running.Where(one => one.Value.IsCompleted).ToArray())
        {
            _ = _running.Remove(id);
            _rounds[id] = await round;
        }

        foreach (string id in
            _rounds.Keys.Except(volumes.Select(one => one.Id), StringComparer.Ordinal).ToArray())
        {
            _ = _rounds.Remove(id);
        }

        // Longest wait first, so that slow volumes cannot keep the others waiting for ever.
        DateTimeOffset now = time.GetUtcNow();
        SnapshotRound? LastOf(ScheduledVolume volume) => _rounds.GetValueOrDefault(volume.Id);
        foreach (ScheduledVolume volume in volumes
            .Where(one => !_running.ContainsKey(one.Id) &&
                LastOf(one)?.IsOver(one.Rules, now) != false)
            .OrderBy(one => LastOf(one)?.At).Take(MaxRunning - _running.Count).ToArray())
        {
            _running[volume.Id] = RoundAsync(volume, LastOf(volume), now, ending);
        }
    }

    private async Task<SnapshotRound> RoundAsync(
        ScheduledVolume volume, SnapshotRound? last, DateTimeOffset now, CancellationToken ending)
    {
        bool isServed = last?.HasServed(volume.Rules, now) == true;
        string? problem = null;
        try
        {
            List<ScheduledSnapshot> known = [.. await context.ListAsync(volume.Name, ending)];
            var timetable = new SnapshotTimetable(volume.Rules, known, now);
            try
            {
                if (!isServed && timetable.IsDue)
                {
                    ScheduledSnapshot next = timetable.Next();
                    await context.TakeAsync(volume.Name, next, ending);
                    known.Add(next);
                }

                isServed = true;
            }
            finally
            {
                // Also after a failure: it may be space that is missing.
                await ExpireAsync(volume, new SnapshotTimetable(volume.Rules, known, now).Expired(), ending);
            }
        }
        catch (Exception failure) when (!ending.IsCancellationRequested)
        {
            problem = isServed ? $"old snapshots of volume {volume.Name} were not deleted: {failure.Message}"
                : $"the scheduled snapshot of volume {volume.Name} was not taken: {failure.Message}";
        }

        if (problem is not null != last is { Failures: > 0 })
        {
            context.Tell(problem is not null
                ? new ControlNote(EventKinds.SnapshotMissed, volume.Name, problem)
                : new ControlNote(EventKinds.SnapshotResumed, volume.Name,
                    $"the snapshot schedule of volume {volume.Name} works again"));
        }

        return new(volume.Rules, now, isServed, problem is null ? 0 : (last?.Failures ?? 0) + 1);
    }

    // A copy may take hours, and rules that were withdrawn meanwhile must delete nothing.
    private bool IsCurrent(ScheduledVolume volume) => _latest.Any(
        one => (one.Name, one.Id) == (volume.Name, volume.Id) && one.Rules.SequenceEqual(volume.Rules));

    private async Task ExpireAsync(
        ScheduledVolume volume, IReadOnlyList<ScheduledSnapshot> expired, CancellationToken ending)
    {
        foreach (ScheduledSnapshot one in expired.TakeWhile(_ => IsCurrent(volume)))
        {
            try
            {
                await context.ExpireAsync(volume.Name, one.Name, ending);
            }
            catch (CommandException kept) when (kept.Code is ExitCode.NotFound or ExitCode.Busy)
            {
                // It is gone already, or somebody reads it; a later round sees to that.
            }
        }
    }
}
