using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Meters;
using Ublk.Replication.Primary;

namespace Ublk.ControlPlane.Control;

/// <summary>
/// Measures failovers, from the lost host's last heartbeat until the volume is served again. Has no clock:
/// the caller passes monotonic milliseconds. Any thread.
/// </summary>
internal sealed class FailoverTimes
{
    private readonly Lock _lock = new();
    private readonly DurationHistogram _ended = new();

    // When the host of each volume that is not served yet was last heard, by the volume's ID.
    private readonly Dictionary<string, long> _open = new(StringComparer.Ordinal);

    public bool IsAnyOpen
    {
        get
        {
            lock (_lock)
            {
                return _open.Count > 0;
            }
        }
    }

    /// <summary>The failovers that have ended.</summary>
    public Latencies Durations
    {
        get
        {
            lock (_lock)
            {
                return Latencies.Of(_ended);
            }
        }
    }

    /// <summary>Records a failover. If the new host dies before it serves, the first loss counts.</summary>
    /// <param name="volume">The volume's ID.</param>
    /// <param name="heardMs">When its lost host was last heard.</param>
    public void Begin(string volume, long heardMs)
    {
        lock (_lock)
        {
            _ = _open.TryAdd(volume, heardMs);
        }
    }

    /// <summary>The volumes to look at. Forgets those that were detached or deleted meanwhile.</summary>
    public IReadOnlyList<VolumeRecord> OpenIn(ClusterState state)
    {
        lock (_lock)
        {
            VolumeRecord[] open =
                [.. state.Volumes.Where(one => one.Attachment is not null && _open.ContainsKey(one.Id))];
            foreach (string gone in _open.Keys.Except(open.Select(one => one.Id), StringComparer.Ordinal)
                .ToArray())
            {
                _ = _open.Remove(gone);
            }

            return open;
        }
    }

    /// <summary>Ends a volume's failover if clients can use it again.</summary>
    /// <param name="report">What its new host says; null if that does not answer, or has not begun.</param>
    public void See(VolumeRecord volume, AttachmentReport? report, long nowMs)
    {
        bool isServed = report is { Stage: PrimaryStage.Serving } && volume.Attachment is { } attachment &&
            (!attachment.IsDevice || report.Device is not null) &&
            (attachment.VhostUser is null || report.VhostUser is not null) &&
            (attachment.NbdAddress is null || report.Nbd is not null);
        lock (_lock)
        {
            if (isServed && _open.Remove(volume.Id, out long heardMs))
            {
                _ended.Add((nowMs - heardMs) * 1_000_000);
            }
        }
    }
}
