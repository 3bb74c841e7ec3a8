using Ublk.Replication.Checksums;
using Ublk.Replication.Snapshots;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire;

namespace Ublk.Replication.Runtime;

/// <summary>
/// A replica's image at one position of its stream, kept by copy-before-write until it is disposed or the
/// replica closes. Use it only after <see cref="VolumeTarget.ConfirmAsync"/>. Any thread.
/// </summary>
public sealed partial class ReplicaCut : IFrozenImage
{
    private readonly CutDriver _driver;
    private readonly ChangeTable _table;
    private readonly SemaphoreSlim _reads = new(CutDriver.MaxReads);

    private ReplicaCut(CutDriver driver) => (_driver, _table) = (driver, driver.Overlay.Table);

    /// <summary>Its position.</summary>
    public StreamPoint Point => new(Mark.Epoch, Mark.Sequence);

    /// <summary>The room that the old contents of changed blocks take.</summary>
    public long SavedBytes => _driver.SavedBytes;

    /// <summary>Why it was dropped; null while it can be read.</summary>
    public string? Problem => _driver.Problem;

    /// <inheritdoc/>
    public long SizeBytes => _table.SizeBytes;

    /// <inheritdoc/>
    public int BlockBytes => _table.BlockBytes;

    /// <inheritdoc/>
    public ChangeMark Mark => _table.Mark;

    private Loop Loop => _driver.Replica.Loop;

    /// <inheritdoc/>
    public async ValueTask ReadAsync(
        long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        DataRanges.CheckRead(this, offsetBytes, buffer.Length);
        int fits = IFrozenImage.MaxReadBytes - (int)(offsetBytes % BlockChecksum.BlockBytes);
        if (buffer.Length > fits)
        {
            await ReadAsync(offsetBytes + fits, buffer[fits..], cancellationToken).ConfigureAwait(false);
            buffer = buffer[..fits];
        }

        await _reads.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            Task<bool> read = await OnLoopAsync(() => _driver.ReadAsync(offsetBytes, buffer))
                .ConfigureAwait(false);
            if (!await read.ConfigureAwait(false))
            {
                throw Dropped();
            }
        }
        finally
        {
            _ = _reads.Release();
        }
    }

    /// <inheritdoc/>
    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        ListDataAsync(verified: null);

    /// <inheritdoc/>
    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        Task.Run<IReadOnlyList<ByteRange>?>(
            () => Problem is null ? _table.ChangedSince(since) : throw Dropped(), cancellationToken);

    /// <summary>Whether the volume is sure to have lost writes that it had at an earlier moment.</summary>
    public bool HasLost(ChangeMark mark) => _table.HasLost(mark);

    /// <summary>Gives the cut up, and frees its room. Reads then fail.</summary>
    /// <param name="why">The cause, for its readers.</param>
    public void Drop(string why) => Background.Start("end of a cut", DropAsync(why));

    /// <inheritdoc/>
    public async ValueTask DisposeAsync() => await DropAsync("it was closed").ConfigureAwait(false);

    internal static async Task<ReplicaCut> BeginAsync(
        Loop loop, LocalReplica replica, StreamPoint after, string sidePath, long roomBytes)
    {
        BlockImage side = await Task.Run(() => OpenSide(sidePath)).ConfigureAwait(false);
        CutDriver? driver = null;
        try
        {
            Task<bool> opened = await loop.InvokeAsync(() =>
            {
                driver = replica is { IsOpen: true, Driver: { IsStopped: false } open }
                    ? new CutDriver(open, side, roomBytes)
                    : throw new SnapshotException($"the replica is not open: {replica.Problem}");
                return driver.BeginAsync(after);
            }).ConfigureAwait(false);
            return await opened.ConfigureAwait(false)
                ? new ReplicaCut(driver!) : throw new SnapshotException(driver!.Problem!);
        }
        catch (Exception failure) when (driver is null)
        {
            side.Dispose();
            throw new SnapshotException(failure.Message);
        }
    }

    // Without a name, it cannot outlast this process. Without the page cache, a failed write is seen at once.
    private static BlockImage OpenSide(string path)
    {
        try
        {
            SnapshotWriter.Create(path, []).Dispose();
            try
            {
                return BlockImage.Open(path, readOnly: false, DirectMode.Auto);
            }
            finally
            {
                File.Delete(path);
            }
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            throw new SnapshotException($"cannot create the side file of a snapshot: {failure.Message}");
        }
    }

    // Nobody reads the holes, so one that should hold data is listed, and its reader learns of the damage.
    // The holes are verified within some ranges, or for null everywhere.
    private async Task<IReadOnlyList<ByteRange>> ListDataAsync(List<ByteRange>? verified)
    {
        Task<bool> synced = await OnLoopAsync(_driver.SyncChecksumsAsync).ConfigureAwait(false);
        if (!await synced.ConfigureAwait(false))
        {
            throw Dropped();
        }

        // In this order: a grain that has become a hole was saved before.
        List<ByteRange> data = await UseImageAsync(image =>
        {
            List<ByteRange> written = _table.Written(), stored = DataRanges.Stored(image, written);
            List<ByteRange>? lost = _driver.Replica.Files.Checksums?.WhileOpen(
                sums => HoleSearch.LostIn(sums, [.. DataRanges.Without(verified ?? written, stored)]));
            return lost is null or [] ? stored : DataRanges.Union(stored, lost);
        }).ConfigureAwait(false);
        return DataRanges.Union(data, await OnLoopAsync(_driver.Overlay.Changed).ConfigureAwait(false));
    }

    private async Task DropAsync(string why)
    {
        // A cut that nobody drops would fill its room.
        while (Problem is null)
        {
            try
            {
                await Loop.InvokeAsync(() => _driver.Drop(why)).ConfigureAwait(false);
                return;
            }
            catch (LoopFullException)
            {
                await Task.Yield();
            }
            catch (ObjectDisposedException)
            {
                return;
            }
        }
    }

    private SnapshotException Dropped() => new($"the snapshot was dropped: {Problem}");

    private async Task<T> OnLoopAsync<T>(Func<T> function)
    {
        try
        {
            return await Loop.InvokeAsync(() => Problem is null ? function() : throw Dropped())
                .ConfigureAwait(false);
        }
        catch (Exception failure) when (failure is LoopFullException or ObjectDisposedException)
        {
            throw new SnapshotException($"the replica's node is overloaded or stopping: {failure.Message}");
        }
    }

    // Runs on another thread, as it may block.
    // What an image lacks that was cut short meanwhile would pass for holes.
    private async Task<T> UseImageAsync<T>(Func<FileHandle, T> use)
    {
        try
        {
            return await Task.Run(() =>
            {
                T result = _driver.Replica.Image.WhileOpen(use);
                return _driver.Replica.Files.Watch.LookAtPaths() is { } loss
                    ? throw new SnapshotException(loss) : result;
            }).ConfigureAwait(false);
        }
        catch (ObjectDisposedException)
        {
            throw Dropped();
        }
    }
}
