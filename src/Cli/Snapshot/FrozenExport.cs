using Ublk.Cli.Mounts;
using Ublk.Common;
using Ublk.Frontend.Nbd;
using Ublk.Local;
using Ublk.Replication.Snapshots;
using Ublk.Uring;

namespace Ublk.Cli.Snapshot;

/// <summary>What has changed in an image.</summary>
internal sealed record Changes(ChangeMark Since, IReadOnlyList<ByteRange> Ranges);

/// <summary>Serves a frozen image to NBD clients.</summary>
internal static class FrozenExport
{
    private const long MemoryBytes = 64L << 20;

    // For the last replies, above all the error that says that the image is lost.
    private static readonly TimeSpan s_stopLimit = TimeSpan.FromSeconds(2);

    /// <summary>Serves until it is cancelled.</summary>
    /// <param name="changes">What the bitmap shows; null for none.</param>
    /// <param name="announce">Is told the export's URI, once clients are served.</param>
    /// <param name="ended">Ends the export.</param>
    /// <param name="overlay">Makes the export writable.</param>
    /// <exception cref="IOException">The image is lost; the clients are disconnected.</exception>
    public static async Task ServeAsync(
        IFrozenImage image, Changes? changes, NbdOffer offer, Action<string> announce, TimeProvider time,
        CancellationToken ended, ScratchOverlay? overlay = null)
    {
        // Holes are not shown beneath an overlay, and finding them would read all of a backup's indexes.
        IReadOnlyList<ByteRange> data = overlay is null ? await image.DataAsync(ended) : [];
        var fault = new TaskCompletionSource<Exception>(TaskCreationOptions.RunContinuationsAsynchronously);
        var loops = new LocalLoops(time, failure => fault.TrySetResult(failure));
        try
        {
            await loops.ProvideAsync(new LocalOptions { PoolBytes = MemoryBytes });
            (Loop loop, PayloadPool pool) = loops.Serving[0];
            using var reads = new CancellationTokenSource();
            using var target = new FrozenTarget(image, data, overlay, loop, reads.Token);
            var export = new NbdExport(offer.Name, $"mark {image.Mark}", target, NbdService.TargetRequests)
            {
                Bitmap = changes is null ? null : new NbdBitmap(
                    changes.Since.ToString(), at => ImagePieces.RunAt(changes.Ranges, at, image.SizeBytes)),
            };
            var guests = new LocalGuests(new RunDirectory(), offer.Address.SocketPath);
            NbdService service =
                await NbdService.BindAsync(loop, pool, [export], offer, 1, time, gate: guests.Gate);
            guests.Begin(overlay is null ? $"{image.Mark}" : HexIds.NextText());
            service.Open();
            announce((offer with { Address = service.Address }).Uri);
            await ((Task)Task.WhenAny(target.Lost, fault.Task)).WaitAsync(ended)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!fault.Task.IsCompleted)
            {
                await service.BeginStopAsync();
                await reads.CancelAsync();
                await service.StopAsync(s_stopLimit);
                guests.End();
            }

            if (Task.WhenAny(target.Lost, fault.Task) is { IsCompleted: true } failed)
            {
                Exception why = await failed.Unwrap();
                throw new IOException($"{why.Message}; the export has ended", why);
            }
        }
        finally
        {
            // A loop that has failed does nothing more.
            if (!fault.Task.IsCompleted)
            {
                await loops.DisposeAsync();
            }
        }
    }
}
