using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.ControlPlane.Client;

/// <summary>
/// A snapshot, or a temporary cut of a volume, read through the admin API of a local or remote daemon. It
/// renews its lease until it is disposed. Thread-safe; about four reads in flight hide their round trips.
/// </summary>
internal sealed class SnapshotReading : IFrozenImage
{
    // After that the lease ends the reading.
    private static readonly TimeSpan s_closeLimit = TimeSpan.FromSeconds(5);

    private readonly AdminClient _cluster;
    private readonly TimeProvider _time;
    private readonly LeaseRenewal _renewal;
    private int _disposals;

    /// <summary>Takes over a reading that has just been opened.</summary>
    public SnapshotReading(AdminClient cluster, ReadingView view, TimeProvider time)
    {
        (_cluster, View, _time) = (cluster, view, time);
        Mark = SnapshotRules.Mark(view.Mark);
        _renewal = new(
            TimeSpan.FromSeconds(Math.Max(1, view.LeaseSeconds)),
            over => cluster.CallAsync(DataApi.RenewReading.For(view.Id), over), time);
    }

    /// <summary>What is read, from where, and of which time.</summary>
    public ReadingView View { get; }

    /// <inheritdoc cref="LeaseRenewal.HasLapsed"/>
    public bool HasLapsed => _renewal.HasLapsed;

    public long SizeBytes => View.SizeBytes;

    public int BlockBytes => View.BlockBytes;

    public ChangeMark Mark { get; }

    /// <summary>Opens a reading. Dispose of it before the client, which frees its room at once.</summary>
    /// <param name="request">What to read; see <see cref="SnapshotRules.Source"/>.</param>
    /// <exception cref="CommandException">The daemon refuses, or cannot be reached.</exception>
    public static async Task<SnapshotReading> OpenAsync(
        AdminClient cluster, ReadingRequest request, TimeProvider time,
        CancellationToken cancellationToken) =>
        new(cluster, await cluster.CallAsync(DataApi.OpenReading, request, cancellationToken), time);

    public async ValueTask ReadAsync(
        long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        try
        {
            await _cluster.ReadAsync(View.Id, offsetBytes, buffer, cancellationToken);
        }
        catch (CommandException failure)
        {
            throw Unreadable(failure.Message, failure);
        }
    }

    public async Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        await RangesAsync(since: null, cancellationToken) ??
        throw Unreadable("the daemon does not say where its data is");

    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        RangesAsync(since.ToString(), cancellationToken);

    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Increment(ref _disposals) > 1)
        {
            return;
        }

        await _renewal.DisposeAsync();
        using var limit = new CancellationTokenSource(s_closeLimit, _time);
        await _cluster.CallAsync(DataApi.CloseReading.For(View.Id), limit.Token)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task<IReadOnlyList<ByteRange>?> RangesAsync(
        string? since, CancellationToken cancellationToken)
    {
        try
        {
            return await RangePage.CollectAsync(from => _cluster.CallAsync(
                DataApi.ReadingRanges.For(View.Id), new RangeRequest(since, from), cancellationToken));
        }
        catch (CommandException failure)
        {
            throw Unreadable(failure.Message, failure);
        }
    }

    private IOException Unreadable(string why, Exception? cause = null) => new(
        $"cannot read {View.Volume}{(View.Snapshot is { } name ? $"@{name}" : "")} on node " +
        $"{View.Node}: {why}", cause);
}
