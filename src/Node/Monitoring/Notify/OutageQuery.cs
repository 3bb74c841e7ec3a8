using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Uring;

namespace Ublk.Node.Monitoring.Notify;

/// <summary>Finds the silent nodes for one sender. A burst of events shares one look.</summary>
internal sealed class OutageQuery(Func<CancellationToken, Task<Outages>> look, TimeProvider time)
{
    // A writer misses a replica sooner than the leader misses its node, which may need an election first, or
    // have announced a restart.
    private static readonly TimeSpan s_verdictLimit = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(500);

    private (Outages Outages, DateTimeOffset BeganAt)? _last;

    public static async Task<Outages> LookAsync(ClusterAccess cluster, CancellationToken ending)
    {
        ObservedCluster observed = await cluster.LookAsync(ending);
        NodeRecord[] away = [.. observed.State.Nodes.Where(node =>
            node is { Standing: not NodeStanding.Removed, Maintenance: null } &&
            !observed.ViewOf(node).IsRunning())];
        NodeRecord[] silent = Array.FindAll(away, observed.IsSilent);
        return new Outages(observed.State, silent, IsOpen: silent.Length < away.Length);
    }

    /// <summary>The outages as they are known after an event. It may wait some seconds for that.</summary>
    public async Task<Outages> AfterAsync(DateTimeOffset at, CancellationToken ending)
    {
        DateTimeOffset now = time.GetUtcNow();
        if (_last is var (known, beganAt) && beganAt >= at && (now - beganAt).Duration() < s_verdictLimit)
        {
            return known;
        }

        TimeSpan patience = now < at ? s_verdictLimit : s_verdictLimit - (now - at);
        _last = (await Polling.AskAsync(
            () => look(ending), outages => outages.IsOpen, s_lookPause, patience, time, ending), now);
        return _last.Value.Outages;
    }
}
