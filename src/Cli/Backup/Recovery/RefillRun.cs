using Ublk.Backups;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Backup.Recovery;

/// <summary>Gives existing volumes the contents of backups.</summary>
internal sealed class RefillRun(RepositorySession session, AdminClient cluster, BackupRepository repository)
{
    private static readonly TimeSpan s_abandonLimit = TimeSpan.FromSeconds(10);

    private readonly List<string> _undo = [];

    /// <summary>The snapshots with the former contents, as rollbacks take them.</summary>
    public IReadOnlyList<string> Undo => _undo;

    /// <summary>The volumes that it may have changed.</summary>
    public HashSet<string> Begun { get; } = new(StringComparer.Ordinal);

    /// <summary>
    /// Restores backups of one moment. A failure leaves all their volumes unusable, or unchanged.
    /// </summary>
    public Task RunAsync(Manifest[] moment, bool skipsUndo) =>
        session.AttendAsync("restoring", repository, LockKind.Read, async (attendance, _) =>
        {
            RefillView refill = await BeginAsync(moment, skipsUndo);
            Begun.UnionWith(moment.Select(one => one.Source.Volume));
            _undo.AddRange(refill.Undo is { } undo ? [undo] : []);

            // The store may stall.
            await using var renewal = new LeaseRenewal(
                RefillApi.Lease, over => cluster.CallAsync(RefillApi.RenewRefill.For(refill.Id), over),
                session.Time);
            try
            {
                foreach ((int place, Manifest backup) in moment.Index())
                {
                    await CopyAsync(
                        backup.Id, refill.Id, part => attendance.Progress((place + part) / moment.Length));
                }

                await cluster.CallAsync(RefillApi.EndRefill.For(refill.Id), session.Ended);
                return true;
            }
            catch (Exception failure)
            {
                using var limit = new CancellationTokenSource(s_abandonLimit, session.Time);
                await cluster.CallAsync(RefillApi.AbandonRefill.For(refill.Id), limit.Token)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                await session.RecordDamageAsync(failure);
                if (failure is DamageException { Loss.Backup: { } damaged })
                {
                    throw new DamageException($"{failure.Message}; {InPlaceChoice.EarlierThan(damaged)}");
                }

                throw;
            }
        });

    private async Task<RefillView> BeginAsync(Manifest[] moment, bool skipsUndo)
    {
        List<RefilledVolume> volumes = [];
        foreach (Manifest head in moment)
        {
            Manifest whole = await repository.ReadAsync(head.Id, session.Ended);
            volumes.Add(new(head.Source.Volume, head.Id) { DataBytes = whole.Layout.DataBytes });
        }

        return await cluster.CallAsync(
            RefillApi.BeginRefill, new(volumes) { SkipsUndo = skipsUndo }, session.Ended);
    }

    private async Task CopyAsync(string backup, string refill, Action<double> show)
    {
        await using BackupImage image =
            await BackupImage.OpenAsync(repository, backup, session.Time, session.Ended);
        string volume = image.Manifest.Source.Volume;
        var target = new Target(cluster, volume, refill, image.BlockBytes, session.Ended);
        var restore = new VolumeRestore(image, target)
        {
            PiecesAtOnce = Math.Min(image.InFlight, 32), OnProgress = show,
        };
        IReadOnlyList<ByteRange>? data = await RangePage.CollectAsync(from =>
            cluster.CallAsync(RefillApi.RefillRanges.For(volume, refill), new(null, from), session.Ended));

        // All data is compared, and not only what was written since: damage is a usual reason to restore.
        await restore.RunAsync(await restore.RangesAsync([(data!, null)], session.Ended), session.Ended);
    }

    private sealed record Target(
        AdminClient Cluster, string Volume, string Refill, int BlockBytes, CancellationToken Ended)
        : IRestoreTarget
    {
        public Task PutAsync(long offsetBytes, Memory<byte> wanted, bool isDamaged = false) =>
            Cluster.PutAsync(RefillApi.RefillBytes, Volume, Refill, offsetBytes, wanted, Ended);

        // The end of the refill flushes.
        public Task FlushAsync() => Task.CompletedTask;
    }
}
