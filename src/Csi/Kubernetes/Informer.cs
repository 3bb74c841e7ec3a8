using System.Collections.Immutable;
using System.Net;
using Microsoft.Extensions.Logging;

namespace Ublk.Csi.Kubernetes;

/// <summary>A copy of the objects of one kind, kept by a list and a watch.</summary>
/// <param name="isKept">Whether an object matters.</param>
internal sealed class Informer<T>(KubeKind<T> kind, Func<T, bool> isKept) where T : KubeObject
{
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_missingPause = TimeSpan.FromSeconds(10);

    private readonly TaskCompletionSource _listed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile ImmutableDictionary<string, T> _items = ImmutableDictionary<string, T>.Empty;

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
            try
            {
                (List<T> all, string version) = await api.ListAsync(kind, null, ending);
                _items = all.Where(isKept).ToImmutableDictionary(one => one.Key, StringComparer.Ordinal);
                failures.Clear();
                _ = _listed.TrySetResult();
                onChange();
                while (true)
                {
                    version = await api.WatchAsync(kind, version, Apply, ending);
                }
            }
            catch (KubeException failure)
            {
                // The kinds of snapshots may be installed later, or never. An expired watch is no trouble.
                bool isMissing = failure.Status == HttpStatusCode.NotFound;
                _ = isMissing && _listed.TrySetResult();
                if (!isMissing && failure.Status != HttpStatusCode.Gone)
                {
                    failures.Tell(failure.Message);
                }

                await Task.Delay(isMissing ? s_missingPause : s_pause, time, ending);
            }
        }

        void Apply(T one, bool isGone)
        {
            ImmutableDictionary<string, T> before = _items;
            _items = isGone || !isKept(one) ? before.Remove(one.Key) : before.SetItem(one.Key, one);
            if (_items != before)
            {
                onChange();
            }
        }
    }
}
