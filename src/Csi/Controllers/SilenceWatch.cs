using Ublk.ControlPlane.Contracts;

namespace Ublk.Csi.Controllers;

/// <summary>Tells the nodes that have been silent for long from those that only answer late.</summary>
internal sealed class SilenceWatch(TimeProvider time)
{
    private static readonly TimeSpan s_long = TimeSpan.FromSeconds(10);

    private Dictionary<uint, long> _silentSince = [];

    public bool IsAnySilent => _silentSince.Count > 0;

    /// <summary>Returns the names of those that have not run in any call for ten seconds.</summary>
    public HashSet<string> LongSilentOf(IReadOnlyList<NodeView> nodes)
    {
        long now = time.GetTimestamp();
        NodeView[] silent = [.. nodes.Where(node => !node.IsRunning())];
        _silentSince =
            silent.ToDictionary(node => node.Id, node => _silentSince.GetValueOrDefault(node.Id, now));
        return [.. silent.Where(node => time.GetElapsedTime(_silentSince[node.Id], now) >= s_long)
            .Select(node => node.Name)];
    }
}
