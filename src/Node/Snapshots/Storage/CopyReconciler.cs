using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>What <see cref="CopyReconciler"/> needs of a <see cref="SnapshotStore"/>.</summary>
internal interface ICopyStore
{
    string NodeName { get; }

    KeptCopy[] Copies { get; }

    Task Changed { get; }

    bool IsKnown(VolumeRecord volume, uint? replica);

    Task DropAsync(string id, EventKind kind, string what);

    void Tell(string volume, EventKind kind, string text);
}

/// <summary>Does the steps of <see cref="CopyUpkeep"/>: for each volume one at a time.</summary>
internal sealed class CopyReconciler(
    ICopyStore store, ICopyMaker maker, IClusterMetadata metadata, uint node, TimeProvider time)
{
    // A job waits for a copy until it has failed so often.
    private const int PatientFailures = 3;

    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_retryPause = TimeSpan.FromSeconds(1);
    private static readonly Backoff s_backoff = new(s_retryPause, TimeSpan.FromMinutes(1));
    private static readonly Backoff s_afterDrops = new(TimeSpan.FromSeconds(15), TimeSpan.FromDays(1));

    private readonly KeyedRunner<Upkeep> _volumes = new(time);

    /// <summary>Runs until it is cancelled.</summary>
    public async Task RunAsync(CancellationToken ending)
    {
        while (!ending.IsCancellationRequested)
        {
            using var woken = CancellationTokenSource.CreateLinkedTokenSource(ending);
            ClusterState state = metadata.State;
            Task changed = Task.WhenAny(
                store.Changed, metadata.ChangedAsync(state.Revision, woken.Token));
            bool isLeft = await StartDueAsync(state, ending);
            await changed.WaitAtMostAsync(isLeft ? s_retryPause : Timeout.InfiniteTimeSpan, time, ending);
            await woken.CancelAsync();
            await Task.Delay(s_lookPause, time, ending)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    public async Task<int> PendingAsync(string id, CancellationToken ended)
    {
        ClusterState state = await metadata.ReadAsync(ended);
        Upkeep upkeep = _volumes.LastOf(id)?.State ?? new();
        int count = 0;
        if (state.VolumeWithId(id) is { } volume)
        {
            foreach (CopyAction step in StepsOf(state, volume, store.Copies).Where(
                step => upkeep.Failures.GetValueOrDefault(KeyOf(step)).Count < PatientFailures))
            {
                count += await IsPossibleAsync(volume, step, upkeep) ? 1 : 0;
            }
        }

        return count;
    }

    /// <summary>
    /// Is told before a copy is dropped for space. It can count for more than its fetch writes, if snapshots
    /// share blocks out of their order in time. So the next fetch waits, and longer after each drop.
    /// </summary>
    public void NoteDrop(KeptCopy copy) => _volumes.LastOf(copy.Key.Volume)?.State.Drops.AddOrUpdate(
        copy.Key.Snapshot, (time.GetTimestamp(), 1), (_, last) => (time.GetTimestamp(), last.Count + 1));

    private static string KeyOf(CopyAction step) => step switch
    {
        CopyAction.Fetch fetch => fetch.Snapshot.Id,
        CopyAction.Adopt adopt => adopt.Copy.Snapshot,
        CopyAction.Delete delete => delete.Copy.Snapshot,
        _ => "",
    };

    // Returns whether any work is left.
    private async Task<bool> StartDueAsync(ClusterState state, CancellationToken ending)
    {
        ILookup<string, KeptCopy> own =
            store.Copies.ToLookup(copy => copy.Key.Volume, StringComparer.Ordinal);
        var concerned = state.Volumes.Where(volume => volume.Standing == VolumeStanding.Ready &&
            (volume.StoredSnapshots is not null || own.Contains(volume.Id)))
            .ToDictionary(volume => volume.Id, StringComparer.Ordinal);
        await _volumes.DropAsync(run => !run.IsRunning && !concerned.ContainsKey(run.Key));
        bool isLeft = false;
        foreach ((string id, VolumeRecord volume) in concerned)
        {
            KeyedRun<Upkeep>? last = _volumes.LastOf(id);
            Upkeep upkeep = last?.State ?? new();
            if (last is { IsRunning: true } || upkeep.Settled is not var (record, copies) ||
                !ReferenceEquals(record, volume) || !own[id].SequenceEqual(copies))
            {
                isLeft = true;
                _volumes.Start(
                    id, upkeep,
                    _ => Background.WatchAsync("upkeep of snapshots", WorkAsync(id, upkeep, ending), ending),
                    ending);
            }
        }

        return isLeft;
    }

    private IEnumerable<CopyAction> StepsOf(ClusterState state, VolumeRecord volume, KeptCopy[] copies) =>
        new CopyUpkeep(state, volume, node,
        [
            .. copies.Where(copy => copy.Key.Volume == volume.Id).Select(copy => new LocalCopy(
                copy.Key.Snapshot, copy.Record.Replica.Replica,
                copy.KeptAt is { } at && time.GetElapsedTime(at) < SnapshotRpcs.Lease)),
        ])
        {
            IsKnown = replica => store.IsKnown(volume, replica),
        }.Steps();

    private async Task WorkAsync(string id, Upkeep upkeep, CancellationToken ending)
    {
        upkeep.Settled = null;
        while (metadata.State is var state && state.VolumeWithId(id) is { } volume)
        {
            foreach (string gone in upkeep.Drops.Keys.Where(one => state.Snapshot(new(id, one)) is null))
            {
                _ = upkeep.Drops.TryRemove(gone, out _);
            }

            KeptCopy[] copies = [.. store.Copies.Where(copy => copy.Key.Volume == id)];
            CopyAction[] steps = [.. StepsOf(state, volume, copies)];
            CopyAction? next = null;
            foreach (CopyAction step in
                steps.Where(step => !IsPaused(upkeep.Failures, s_backoff, step)).TakeWhile(_ => next is null))
            {
                next = await IsPossibleAsync(volume, step, upkeep) ? step : null;
            }

            if (next is null)
            {
                // A new copy, or a disk that cannot be read now, may need a step later.
                bool isSettled = steps.Length == 0 && store.IsKnown(volume, replica: null) &&
                    copies.All(copy => state.Snapshot(copy.Key) is not null);
                upkeep.Settled = isSettled ? (volume, copies) : null;
                return;
            }

            await TryAsync(volume, next, copies, upkeep, ending);
        }
    }

    private bool IsPaused(Setbacks setbacks, Backoff backoff, CopyAction step) =>
        setbacks.TryGetValue(KeyOf(step), out (long At, int Count) last) &&
        time.GetElapsedTime(last.At) < backoff.After(last.Count);

    // The image comes first. Without spare room, even a copy that shares all its blocks would be dropped at
    // once. One that did not fit is tried again only when there is more room.
    private async Task<bool> IsPossibleAsync(VolumeRecord volume, CopyAction step, Upkeep upkeep) =>
        step is not CopyAction.Fetch fetch || (store.IsKnown(volume, fetch.Replica) &&
            !IsPaused(upkeep.Drops, s_afterDrops, step) &&
            await maker.SpareBytesAsync(new(volume.Id, fetch.Replica)) is > 0 and long spare &&
            (upkeep.TooFewBytes is not { } few || spare > few + (few / 8) + (1 << 20)));

    private async Task TryAsync(
        VolumeRecord volume, CopyAction step, KeptCopy[] copies, Upkeep upkeep, CancellationToken ending)
    {
        KeptCopy KeptOf(LocalCopy local) => copies.First(
            copy => copy.Key.Snapshot == local.Snapshot && copy.Record.Replica.Replica == local.Replica);
        try
        {
            await (step switch
            {
                CopyAction.Delete delete =>
                    store.DropAsync(KeptOf(delete.Copy).Files.Id, EventKinds.SnapshotDeleted, "was deleted"),
                CopyAction.Report report => ReportAsync(volume, report.Command, ending),
                CopyAction.Adopt adopt => AdoptAsync(volume, KeptOf(adopt.Copy), ending),
                _ => maker.FetchAsync(volume, (CopyAction.Fetch)step, ending),
            });
            _ = upkeep.Failures.TryRemove(KeyOf(step), out _);
            upkeep.TooFewBytes = step is CopyAction.Fetch ? null : upkeep.TooFewBytes;
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            int count = upkeep.Failures.GetValueOrDefault(KeyOf(step)).Count + 1;
            upkeep.Failures[KeyOf(step)] = (time.GetTimestamp(), count);
            bool isNews = failure is NoRoomException ? upkeep.TooFewBytes is null : count == PatientFailures;
            upkeep.TooFewBytes = (failure as NoRoomException)?.AvailableBytes ?? upkeep.TooFewBytes;
            if (isNews && step is CopyAction.Fetch fetch)
            {
                store.Tell(volume.Name, EventKinds.SnapshotNotCopied,
                    $"node {store.NodeName} has no copy of snapshot {volume.Name}@{fetch.Snapshot.Name}, " +
                    $"and tries again: {failure.Message}");
            }
        }
    }

    private async Task ReportAsync(VolumeRecord before, ReportCopies report, CancellationToken ending)
    {
        await ExecuteAsync(report, ending);
        ClusterState state = metadata.State;
        foreach (SnapshotRecord lost in report.Gone.Select(id => state.Snapshot(new(before.Id, id)))
            .OfType<SnapshotRecord>().Where(one => one.Copies.Count == 0))
        {
            store.Tell(before.Name, EventKinds.SnapshotLost,
                $"snapshot {before.Name}@{lost.Name} is lost: its last copy, on node {store.NodeName}, is " +
                "gone");
        }
    }

    private async Task AdoptAsync(VolumeRecord volume, KeptCopy copy, CancellationToken ending)
    {
        if (copy.Record.Digest is null)
        {
            await maker.AddDigestAsync(copy, ending);
        }

        SnapshotRecord snapshot =
            copy.Record.ToSnapshot(copy.Key.Snapshot, [new(node, copy.Record.Replica.Replica)]);
        if (store.Copies.Contains(copy))
        {
            await ExecuteAsync(new RecordSnapshots([new(volume.Id, snapshot)], IsAdoption: true), ending);
            store.Tell(volume.Name, EventKinds.SnapshotAdopted,
                $"snapshot {volume.Name}@{snapshot.Name} on node {store.NodeName} is recorded in the " +
                "metadata");
        }
    }

    // The next step must see the effect, or it would be the same again.
    private async Task ExecuteAsync(ClusterCommand command, CancellationToken ending)
    {
        CommandAnswer answer = await metadata.ExecuteAsync(command, ending);
        if (answer.Status != CommandStatus.Done || metadata.State.Revision < answer.Revision)
        {
            throw new CommandException(ExitCode.Busy, answer.Problem ?? "this node's metadata lags");
        }
    }

    // What is remembered of one volume.
    private sealed class Upkeep
    {
        // The record and the copies for which nothing was left to do.
        public (VolumeRecord Record, KeptCopy[] Copies)? Settled { get; set; }

        // The room in which the last copy did not fit.
        public long? TooFewBytes { get; set; }

        public Setbacks Failures { get; } = [];

        public Setbacks Drops { get; } = [];
    }

    // For each snapshot, when something last went wrong with it, and how often.
    private sealed class Setbacks()
        : ConcurrentDictionary<string, (long At, int Count)>(StringComparer.Ordinal);
}
