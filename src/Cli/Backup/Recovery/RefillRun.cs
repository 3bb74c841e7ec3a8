using Ublk.Backups;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Backup.Recovery;

/// <summary>Gives existing volumes the contents of backups. It reads only what may differ.</summary>
internal sealed class RefillRun(RepositorySession session, AdminClient cluster, BackupRepository repository)
{
    private static readonly TimeSpan s_abandonLimit = TimeSpan.FromSeconds(10);

    private readonly List<string> _undo = [];

    /// <summary>The snapshots with the former contents, as rollbacks take them.</summary>
    public IReadOnlyList<string> Undo => _undo;

    /// <summary>
    /// Restores backups of one moment. A failure leaves all their volumes unusable, or unchanged.
    /// </summary>
    public Task RunAsync(Manifest[] moment, bool skipsUndo) =>
        session.AttendAsync("restoring", repository, LockKind.Read, async (attendance, _) =>
        {
            var request = new RefillRequest(
                [.. moment.Select(one => new RefilledVolume(one.Source.Volume, one.Id))])
            {
                SkipsUndo = skipsUndo,
            };
            RefillView refill = await cluster.CallAsync(RefillApi.BeginRefill, request, session.Ended);
            _undo.AddRange(refill.Undo is { } undo ? [undo] : []);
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

    private async Task CopyAsync(string backup, string refill, Action<double> show)
    {
        await using BackupImage image =
            await BackupImage.OpenAsync(repository, backup, session.Time, session.Ended);
        string volume = image.Manifest.Source.Volume;
        Task<IReadOnlyList<ByteRange>?> RangesAsync(string? since) => RangePage.CollectAsync(from =>
            cluster.CallAsync(RefillApi.RefillRanges.For(volume, refill), new(since, from), session.Ended));

        var target = new Target(cluster, volume, refill, image.BlockBytes, session.Ended);
        var restore = new VolumeRestore(image, target)
        {
            PiecesAtOnce = Math.Min(image.InFlight, 32), OnProgress = show,
        };
        var present = ((await RangesAsync(since: null))!, await RangesAsync($"{image.Mark}"));
        await restore.RunAsync(await restore.RangesAsync([present], session.Ended), session.Ended);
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
