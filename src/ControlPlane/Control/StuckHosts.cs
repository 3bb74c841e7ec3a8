using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>
/// Finds the hosts that have got a volume by a failover or with its service and cannot serve it, for
/// example because another program has its port, or its start hook fails. Has no clock.
/// </summary>
internal sealed class StuckHosts(NodeWatch watch, ControlOptions options)
{
    private readonly Dictionary<uint, HashSet<string>> _reported = [];

    // Both by the volume's ID.
    private readonly Dictionary<string, (uint Node, long SinceMs)> _stuck = new(StringComparer.Ordinal);
    private readonly Dictionary<string, HashSet<uint>> _failed = new(StringComparer.Ordinal);

    /// <summary>Records a heartbeat. A forecast replays many, so the usual one allocates nothing.</summary>
    public void Hear(Heartbeat beat)
    {
        _ = _reported.Remove(beat.Node);
        for (int i = 0; i < beat.Volumes.Count; i++)
        {
            if (beat.Volumes[i].IsStuck == true)
            {
                _ = _reported.TryAdd(beat.Node, new HashSet<string>(StringComparer.Ordinal));
                _ = _reported[beat.Node].Add(beat.Volumes[i].Volume);
            }
        }
    }

    /// <summary>Forgets the volumes, when this node does not lead.</summary>
    public void Clear()
    {
        _stuck.Clear();
        _failed.Clear();
    }

    /// <summary>The hosts that have failed since a volume was last served.</summary>
    public IReadOnlyCollection<uint> FailedFor(VolumeRecord volume) =>
        _failed.GetValueOrDefault(volume.Id) ?? [];

    /// <summary>Follows a volume. True if its host has had its time, and another is to be tried.</summary>
    public bool HasFailed(VolumeRecord volume, ControlMoment moment)
    {
        long nowMs = moment.NowMs;
        uint host = volume.Attachment?.Node ?? 0;
        if (volume.Attachment is not ({ Reason: not null } or { Service: not null }) ||
            (_failed.ContainsKey(volume.Id) && watch.BeatOf(host)?.Of(volume) is { IsServed: true }))
        {
            _ = _failed.Remove(volume.Id);
            _ = _stuck.Remove(volume.Id);
            return false;
        }

        bool Works(ReplicaRecord replica) => watch.IsThere(replica.Node, nowMs) &&
            watch.BeatOf(replica.Node)?.BadDisks?.Contains(replica.Disk, StringComparer.Ordinal) != true;

        // An NVMe host and a migration choose the node themselves. Without replicas, no node would do better.
        if (volume is not { Failover: FailoverPolicy.Auto, Sharing: null, Attachment.Nvme: null } ||
            !GetsNowhere(host, volume) || !watch.IsThere(host, nowMs) ||
            WriterNeeds.ShortageOf(volume, Works) is not null)
        {
            _ = _stuck.Remove(volume.Id);
            return false;
        }

        if (_stuck.GetValueOrDefault(volume.Id).Node != host)
        {
            _stuck[volume.Id] = (host, nowMs);
        }

        bool isDue = IsDeaf(host, volume) && FailoverRules.ProblemOf(volume, moment.UnixMs) is null;
        int limitMs = isDue ? options.DeafHostMs : options.StuckHostMs;
        if (nowMs - _stuck[volume.Id].SinceMs < limitMs)
        {
            return false;
        }

        _failed[volume.Id] = [.. FailedFor(volume), host];
        return true;
    }

    private bool GetsNowhere(uint host, VolumeRecord volume) =>
        _reported.GetValueOrDefault(host)?.Contains(volume.Name) == true || IsDeaf(host, volume);

    // A host that has not learned of the failover reports nothing of the volume.
    private bool IsDeaf(uint host, VolumeRecord volume) =>
        watch.BeatOf(host)?.Revision < volume.Failovers?.Revision;
}
