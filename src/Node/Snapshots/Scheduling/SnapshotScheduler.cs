using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>A volume, and the rules of all its snapshot schedules.</summary>
internal sealed record ScheduledVolume(string Name, string Id, IReadOnlyList<RetentionRule> Rules);

/// <summary>What scheduled snapshots need of the cluster.</summary>
/// <param name="ListAsync">Lists a volume's scheduled snapshots.</param>
/// <param name="TakeAsync">Takes scheduled snapshots of one name and one moment, of these volumes.</param>
/// <param name="ExpireAsync">Deletes a volume's snapshot, unless somebody reads it.</param>
/// <param name="Tell">Publishes an event.</param>
internal sealed record SnapshotSchedulerContext(
    Func<string, CancellationToken, Task<IReadOnlyList<ScheduledSnapshot>>> ListAsync,
    Func<IReadOnlyDictionary<string, ScheduledSnapshot>, CancellationToken, Task> TakeAsync,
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
    private readonly List<(Member[] Members, Task Work)> _running = [];
    private volatile ScheduledVolume[] _latest = [];

    /// <summary>The rounds that are running.</summary>
    public IEnumerable<Task> Running => _running.Select(one => one.Work);

    /// <summary>Notes the rounds that have ended, and starts the due ones. One caller at a time.</summary>
    /// <param name="moments">
    /// The volumes whose schedules this node runs now, as they are cut together.
    /// </param>
    /// <param name="ending">Stops the rounds.</param>
    public async Task LookAsync(IReadOnlyList<ScheduledVolume[]> moments, CancellationToken ending)
    {
        _latest = [.. moments.SelectMany(moment => moment)];
        foreach (var ended in _running.FindAll(one => one.Work.IsCompleted))
        {
            _ = _running.Remove(ended);
            await ended.Work;
            Array.ForEach(ended.Members, member => _rounds[member.Volume.Id] = member.Round);
        }

        foreach (string id in
            _rounds.Keys.Except(_latest.Select(one => one.Id), StringComparer.Ordinal).ToArray())
        {
            _ = _rounds.Remove(id);
        }

        // Longest wait first, so that slow volumes cannot keep the others waiting for ever.
        DateTimeOffset now = time.GetUtcNow();
        SnapshotRound? LastOf(ScheduledVolume volume) => _rounds.GetValueOrDefault(volume.Id);
        HashSet<string> busy = [.. _running.SelectMany(one => one.Members, (_, member) => member.Volume.Id)];
        foreach (ScheduledVolume[] due in moments.Where(moment => !moment.Any(one => busy.Contains(one.Id)))
            .Select(moment => Array.FindAll(moment, one => LastOf(one)?.IsOver(one.Rules, now) != false))
            .Where(due => due is not []).OrderBy(due => LastOf(due[0])?.At)
            .Take(MaxRunning - _running.Count).ToArray())
        {
            Member[] members = Array.ConvertAll(due, one => new Member(one, LastOf(one), now));
            _running.Add((members, RoundAsync(members, now, ending)));
        }
    }

    private async Task RoundAsync(Member[] members, DateTimeOffset now, CancellationToken ending)
    {
        foreach (Member member in members)
        {
            member.Failure = await TryAsync(
                async () => member.Known = [.. await context.ListAsync(member.Volume.Name, ending)], ending);
        }

        Member[] listed = Array.FindAll(members, member => member.Failure is null);
        foreach (Member member in listed)
        {
            member.IsServed |= !member.Timetable.IsDue;
        }

        // Snapshots of different moments get different names.
        HashSet<string> taken = [.. listed.SelectMany(member => member.Known).Select(one => one.Name)];
        string NextName() => SnapshotRecord.FreeName(
            ScheduledSnapshot.Prefix, now.ToUniversalTime(), name => !taken.Add(name));
        Member[] due = Array.FindAll(listed, member => !member.IsServed);
        string? apart = null;
        foreach (Member[] some in TriesOf(due).TakeWhile(_ => !due.Any(member => member.IsServed)))
        {
            string? failure = await TakeAsync(some, NextName(), ending);
            apart ??= failure;
        }

        foreach (Member member in due.Where(member => !member.IsServed))
        {
            member.Failure = await TakeAsync([member], NextName(), ending);
            member.Apart = apart;
        }

        // Also after a failure: it may be space that is missing.
        foreach (Member member in listed)
        {
            string? failure = await TryAsync(() => ExpireAsync(member, ending), ending);
            member.Failure ??= failure;
        }

        Array.ForEach(members, Tell);
    }

    // One volume that cannot be cut must neither leave the others without snapshots, nor tear them apart.
    private static IEnumerable<Member[]> TriesOf(Member[] due)
    {
        Member[] sound = Array.FindAll(due, member => member.Last is not { IsServed: false });
        IEnumerable<Member[]> tries = sound.Length < due.Length ? [due, sound] : [due];
        return tries.Concat(sound.Select(left => Array.FindAll(sound, member => member != left)))
            .Where(some => some.Length > 1);
    }

    // Returns why it has failed, or null.
    private static async Task<string?> TryAsync(Func<Task> work, CancellationToken ending)
    {
        try
        {
            await work();
            return null;
        }
        catch (Exception failure) when (!ending.IsCancellationRequested)
        {
            return failure.Message;
        }
    }

    private Task<string?> TakeAsync(Member[] members, string name, CancellationToken ending) => TryAsync(
        async () =>
        {
            Dictionary<string, ScheduledSnapshot> next = members.ToDictionary(
                one => one.Volume.Name, one => one.Timetable.Next() with { Name = name },
                StringComparer.Ordinal);
            await context.TakeAsync(next, ending);
            foreach (Member member in members)
            {
                member.Known.Add(next[member.Volume.Name]);
                member.IsServed = true;
            }
        },
        ending);

    private void Tell(Member member)
    {
        string volume = member.Volume.Name;
        if (member.Problem is not null != member.Last is { Failures: > 0 })
        {
            context.Tell(member.Problem is { } problem ? new(EventKinds.SnapshotMissed, volume, problem)
                : new(EventKinds.SnapshotResumed, volume,
                    $"the snapshot schedule of volume {volume} works again"));
        }
    }

    // A copy may take hours, and rules that were withdrawn meanwhile must delete nothing.
    private bool IsCurrent(ScheduledVolume volume) => _latest.Any(
        one => (one.Name, one.Id) == (volume.Name, volume.Id) && one.Rules.SequenceEqual(volume.Rules));

    private async Task ExpireAsync(Member member, CancellationToken ending)
    {
        foreach (ScheduledSnapshot one in member.Timetable.Expired().TakeWhile(_ => IsCurrent(member.Volume)))
        {
            try
            {
                await context.ExpireAsync(member.Volume.Name, one.Name, ending);
            }
            catch (CommandException kept) when (kept.Code is ExitCode.NotFound or ExitCode.Busy)
            {
                // It is gone already, or somebody reads it; a later round sees to that.
            }
        }
    }

    /// <summary>One volume during a round.</summary>
    private sealed class Member(ScheduledVolume volume, SnapshotRound? last, DateTimeOffset now)
    {
        public ScheduledVolume Volume => volume;

        public SnapshotRound? Last { get; } = last;

        public List<ScheduledSnapshot> Known { get; set; } = [];

        public bool IsServed { get; set; } = last?.HasServed(volume.Rules, now) == true;

        public string? Failure { get; set; }

        /// <summary>Why it was not cut with the others; null if it was.</summary>
        public string? Apart { get; set; }

        public SnapshotTimetable Timetable => new(volume.Rules, Known, now);

        public SnapshotRound Round =>
            new(volume.Rules, now, IsServed, Problem is null ? 0 : (Last?.Failures ?? 0) + 1);

        public string? Problem => (Failure, IsServed, Apart) switch
        {
            ({ }, true, _) => $"old snapshots of volume {volume.Name} were not deleted: {Failure}",
            ({ }, false, _) => $"the scheduled snapshot of volume {volume.Name} was not taken: {Failure}",
            (_, _, { }) => $"the scheduled snapshot of volume {volume.Name} is not of one moment with " +
                $"the others: {Apart}",
            _ => null,
        };
    }
}
