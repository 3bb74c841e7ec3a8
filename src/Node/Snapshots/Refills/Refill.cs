using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Uring;

namespace Ublk.Node.Snapshots.Refills;

/// <summary>
/// The volumes that one client is restoring. It lives in this daemon's memory and in one attachment of each
/// volume: writes that were not flushed may be lost with either, so its first failure is final. Thread-safe.
/// </summary>
internal sealed class Refill(ClusterAccess cluster) : IAsyncDisposable
{
    // Far below what a volume takes at once.
    private const int MaxRequests = 64;

    private static readonly TimeSpan s_requestLimit = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(250);

    private readonly Lock _lock = new();
    private readonly WriterLeases _writers = new(cluster, "a restore from a backup");
    private readonly List<RefillTarget> _targets = [];
    private readonly List<Task> _requests = [];
    private readonly TaskCompletionSource _isOver = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _usedAt = cluster.Time.GetTimestamp();
    private Task? _releasing;
    private string? _refusal;
    private bool _isClosed;

    /// <summary>Gives each volume a new writer on this node, which ends all earlier work on it.</summary>
    public async Task OpenAsync(RestoreRecord[] restores, CancellationToken ended)
    {
        VolumeRecord[] volumes = Array.ConvertAll(restores, restore =>
            cluster.Metadata.State.VolumeWithId(restore.Source.Volume) is { } volume &&
            volume.Restore?.Id == restore.Id ? volume : throw RefillTarget.TakenOver());
        WriterLease[] leases = Array.ConvertAll(volumes, one => _writers.Of(one with { Attachment = null }));
        _targets.AddRange(await Task.WhenAll(volumes.Zip(
            leases, (volume, lease) => RefillTarget.OpenAsync(cluster, volume, lease, _isOver.Task, ended))));
    }

    /// <summary>Runs a request for one of its volumes.</summary>
    public Task<T> UseAsync<T>(string volume, Func<RefillTarget, Task<T>> use, CancellationToken ended) =>
        RunAsync(() => use(_targets.Find(one => one.Name == volume) ??
            throw new CommandException(ExitCode.NotFound, $"this refill is not of volume {volume}")), ended);

    /// <summary>Makes the volumes usable, but none before all are durable.</summary>
    public async Task EndAsync(CancellationToken ended)
    {
        _ = await RunAsync(
            async () =>
            {
                await Task.WhenAll(_targets.Select(one => one.SaveAsync(ended)));
                await Task.WhenAll(_targets.Select(one => one.FinishAsync()));
                return true;
            },
            ended, isLast: true);

        // So that the client finds them detached.
        await ReleaseAsync();
        Close();
    }

    public void Renew()
    {
        lock (_lock)
        {
            _usedAt = cluster.Time.GetTimestamp();
        }
    }

    public void Close() => Volatile.Write(ref _isClosed, true);

    /// <summary>Waits until it has ended or failed, has been replaced, or has lost its client.</summary>
    public Task UntilOverAsync(CancellationToken ending)
    {
        bool IsAlive()
        {
            lock (_lock)
            {
                return !_isClosed && (_requests.Exists(one => !one.IsCompleted) ||
                    (cluster.Time.GetElapsedTime(_usedAt) < RefillApi.Lease &&
                        _targets.TrueForAll(one => one.IsWanted)));
            }
        }

        return Polling.WhileAsync(IsAlive, s_lookPause, cluster.Time, ending);
    }

    /// <summary>No write of it comes after those of the work that follows.</summary>
    public async ValueTask DisposeAsync()
    {
        Task[] running;
        lock (_lock)
        {
            _refusal ??= "it was given up";
            running = [.. _requests];
        }

        await Task.WhenAll(running).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _isOver.SetResult();
        _targets.ForEach(one => one.Dispose());
        await ReleaseAsync();
    }

    private Task ReleaseAsync()
    {
        lock (_lock)
        {
            return _releasing ??= _writers.DisposeAsync();
        }
    }

    // A request goes on if its client leaves, because a write cannot be taken back.
    private async Task<T> RunAsync<T>(Func<Task<T>> work, CancellationToken ended, bool isLast = false)
    {
        Task<T> request;
        lock (_lock)
        {
            _refusal ??= _requests.Find(one => one.IsFaulted || one.IsCanceled) is { } failed
                ? failed.Exception?.InnerException?.Message ?? "a request was interrupted" : null;
            _ = _requests.RemoveAll(one => one.IsCompletedSuccessfully);
            if (_refusal is not null || _requests.Count >= (isLast ? 1 : MaxRequests))
            {
                throw new CommandException(
                    ExitCode.Failure,
                    $"the restore cannot go on: {_refusal ?? "other requests are in flight"}");
            }

            _refusal = isLast ? "it is ending" : null;
            Renew();
            _requests.Add(request = work());
        }

        try
        {
            return await request.WaitAsync(s_requestLimit, cluster.Time, ended);
        }
        catch (TimeoutException)
        {
            throw new CommandException(ExitCode.TimedOut,
                $"the volumes have not answered for {s_requestLimit.TotalMinutes} minutes",
                "see 'qublk status'");
        }
    }
}
