using System.Collections.Immutable;
using System.Net;
using Microsoft.Extensions.Logging;
using Ublk.Wire;

namespace Ublk.Csi.Kubernetes;

/// <summary>A copy of the objects of one kind, kept by a list and a watch.</summary>
/// <param name="isKept">Whether an object matters.</param>
internal sealed class Informer<T>(KubeKind<T> kind, Func<T, bool> isKept) where T : KubeObject
{
    private static readonly TimeSpan s_missingPause = TimeSpan.FromSeconds(10);
    private static readonly Backoff s_backoff = new(TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(16));

    private readonly TaskCompletionSource _listed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile ImmutableDictionary<string, T> _items = ImmutableDictionary<string, T>.Empty;
    private int _failures;

    // From where the watch continues; null if a list is needed first.
    private string? _version;

    /// <summary>By <see cref="KubeObject.Key"/>. The result never changes.</summary>
    public IReadOnlyDictionary<string, T> Items => _items;

    /// <summary>Completes when the copy was whole for the first time.</summary>
    public Task Listed => _listed.Task;

    public async Task RunAsync(
        KubeClient api, Action onChange, ILogger log, TimeProvider time, CancellationToken ending)
    {
        var failures = new FailureLog(log, $"the {kind.Plural} are not watched");
        while (true)
        {
            long began = time.GetTimestamp();
            try
            {
                _version ??= await ListAsync();
                began = time.GetTimestamp();
                while (true)
                {
                    _version = await api.WatchAsync(kind, _version, Apply, ending);
                }
            }
            catch (KubeException missing) when (missing.Status == HttpStatusCode.NotFound)
            {
                // The kinds of snapshots may be installed later, or never.
                _version = null;
                _ = _listed.TrySetResult();
                await Task.Delay(s_missingPause, time, ending);
            }
            catch (KubeException failure)
            {
                if (_version is not null && time.GetElapsedTime(began) > s_backoff.Longest)
                {
                    _failures = 0;
                    failures.Clear();
                }

                // An expired watch is no trouble.
                if (failure.Status != HttpStatusCode.Gone)
                {
                    failures.Tell(failure.Message);
                }

                await Task.Delay(NoteFailure(failure), time, ending);
            }
        }

        async Task<string> ListAsync()
        {
            (List<T> all, string listed) = await api.ListAsync(kind, null, ending);
            _items = all.Where(isKept).ToImmutableDictionary(one => one.Key, StringComparer.Ordinal);
            _ = _listed.TrySetResult();
            onChange();
            return listed;
        }

        void Apply(T one, bool isGone)
        {
            _version = one.Metadata.ResourceVersion;
            ImmutableDictionary<string, T> before = _items;
            _items = isGone || !isKept(one) ? before.Remove(one.Key) : before.SetItem(one.Key, one);
            if (_items != before)
            {
                onChange();
            }
        }
    }

    // Returns the pause. A broken watch costs the server little, and a failover may wait for its return.
    private TimeSpan NoteFailure(KubeException failure)
    {
        if (failure.Status is null && _version is not null)
        {
            return s_backoff.First;
        }

        if (failure.Status != HttpStatusCode.TooManyRequests)
        {
            _version = null;
        }

        TimeSpan pause = s_backoff.After(++_failures);
        return failure.RetryAfter > pause ? failure.RetryAfter : pause;
    }
}
