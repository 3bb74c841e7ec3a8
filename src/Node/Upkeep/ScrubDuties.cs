using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;

namespace Ublk.Node.Upkeep;

/// <summary>
/// Says when the cluster scrubs a volume by itself: by its schedule, to repair what was found, and to fill in
/// checksums that a volume of release 0.5 never had, or that a replica has lost.
/// </summary>
internal sealed class ScrubDuties
{
    // A scrub that has not helped may do so later, when a replica is back or the data was written again.
    private const long RepairPauseMs = 86_400_000, ConversionPauseMs = 600_000;

    private Dictionary<(string Volume, DamageRecord Found), long> _triedUntilMs = [];
    private ClusterState _state = ClusterState.Empty;
    private long _nowMs, _unixMs;

    /// <summary>Begins a round.</summary>
    public void Follow(ClusterState state, long nowMs, long unixMs)
    {
        (_state, _nowMs, _unixMs) = (state, nowMs, unixMs);
        _triedUntilMs = _triedUntilMs.Where(tried => nowMs < tried.Value &&
            state.VolumeWithId(tried.Key.Volume)?.Damage?.Contains(tried.Key.Found) == true).ToDictionary();
    }

    /// <summary>Whether its nodes must be asked to learn if something is due.</summary>
    public bool MayBeDue(VolumeRecord volume) =>
        IsScheduled(volume) || HasNewDamage(volume) || AwaitsChecksums(volume);

    public bool IsDue(VolumeRecord volume, ObservedCluster observed)
    {
        if (!AwaitsChecksums(volume))
        {
            return IsScheduled(volume) || HasNewDamage(volume);
        }

        // A replica that has no checksum file yet would learn nothing from the scrub.
        bool wasJustScrubbed =
            volume.Policies.Scrub?.LastMs is { } lastMs && Math.Abs(_unixMs - lastMs) < ConversionPauseMs;
        return (IsScheduled(volume) || !wasJustScrubbed) &&
            volume.Replicas.All(replica => observed.StatusOf(volume, replica)?.HasAllChecksums is not null);
    }

    /// <summary>Whether all replicas have their checksums, and the metadata does not say so yet.</summary>
    public bool IsConverted(VolumeRecord volume, ObservedCluster observed) =>
        AwaitsChecksums(volume) && volume.Policies.Scrub is not null &&
        volume.Replicas.All(replica => observed.StatusOf(volume, replica)?.HasAllChecksums == true);

    public void OnBegun(VolumeRecord volume)
    {
        foreach (DamageRecord found in volume.Damage ?? [])
        {
            _triedUntilMs[(volume.Id, found)] = _nowMs + RepairPauseMs;
        }
    }

    // Blocks on which its replicas disagree stay without checksums.
    private bool AwaitsChecksums(VolumeRecord volume) =>
        _state.HasChecksumLevel && !volume.HasChecksums && volume.ImageDamage().All(IsOfReplica);

    private bool IsScheduled(VolumeRecord volume) => volume.Policies.Scrub is { } schedule
        ? schedule.DueMs(volume.Id, _unixMs) <= _unixMs : _state.HasChecksumLevel;

    // Without checksums, a majority may be wrong; so an operator decides about that scrub.
    private bool HasNewDamage(VolumeRecord volume) => volume.HasChecksums &&
        volume.Damage?.Any(found => IsOfReplica(found) && volume.IsWanted(found.Replica!.Value) &&
            !_triedUntilMs.ContainsKey((volume.Id, found))) == true;

    // The others are what a scrub has left.
    private static bool IsOfReplica(DamageRecord found) => found.Replica is not null;
}
