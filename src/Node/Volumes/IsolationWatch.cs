using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Volumes;

/// <summary>
/// Decides when a host gives up a volume of which it can get no news, because the other nodes have probably
/// failed it over. One call at a time.
/// </summary>
/// <param name="isResumed">Whether the daemon has just started, as the others may have too.</param>
internal sealed class IsolationWatch(VolumeServices host, LocalWriter local, bool isResumed)
{
    private static readonly TimeSpan s_askLimit = TimeSpan.FromSeconds(1);

    private long? _leaselessAt;
    private bool _hasHadLease = !isResumed;

    /// <summary>Whether the last look has found no lease.</summary>
    public bool IsAlert => _leaselessAt is not null;

    /// <summary>Returns why the volume's users must stop; null if they may go on waiting.</summary>
    public async Task<string?> LookAsync(ClusterState state, VolumeRecord? volume, CancellationToken ending)
    {
        if (volume is null || !AttachmentRules.StopsWhenIsolated(state, volume))
        {
            _leaselessAt = null;
            return null;
        }

        if (await local.LeaseLeftAsync() > TimeSpan.Zero)
        {
            (_leaselessAt, _hasHadLease) = (null, true);
            return null;
        }

        _leaselessAt ??= host.Time.GetTimestamp();
        int limitMs = host.Control.IsolationMs + (_hasHadLease ? 0 : host.Control.PausingMs);
        if (host.Time.GetElapsedTime(_leaselessAt.Value).TotalMilliseconds < limitMs)
        {
            return null;
        }

        if (await host.TryReadAsync(s_askLimit, ending) is not null)
        {
            _leaselessAt = null;
            return null;
        }

        ending.ThrowIfCancellationRequested();
        return await local.LeaseLeftAsync() > TimeSpan.Zero ? null
            : $"volume {volume.Name} has had no lease for {limitMs / 1000} s, and this node reaches no " +
                "metadata leader, so another node may have the volume";
    }
}
