using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Operations;

/// <summary>
/// Finds the replicas of a detached volume that are stale or in doubt. A replica does not know what was
/// written in its absence, so their positions are compared. Only a writer can tell how much one lacks. Pure.
/// </summary>
internal sealed class DetachedLag
{
    private readonly ClusterState _state;
    private readonly VolumeRecord _volume;
    private readonly (ReplicaRecord Replica, ReplicaStatus Status)[] _open;
    private readonly (ulong? Epoch, ulong? Applied) _newest;

    /// <summary>Compares the reports of the replicas' nodes.</summary>
    public DetachedLag(ClusterState state, VolumeRecord volume, Func<ReplicaRecord, ReplicaStatus?> statusOf)
    {
        (_state, _volume) = (state, volume);
        _open =
        [
            .. from replica in volume.Replicas
               let status = statusOf(replica)
               where status is { IsOpen: true }
               select (replica, status),
        ];
        _newest = _open.Select(one => (one.Status.Epoch, one.Status.Applied)).DefaultIfEmpty().Max();
    }

    /// <summary>Whether all replicas answer, vote and are sure to lack nothing.</summary>
    public bool IsWhole => _open.Length == _volume.Replicas.Count && !_open.Any(Lags);

    /// <summary>The replicas that a writer could bring into sync, and into the group.</summary>
    public IEnumerable<ReplicaRecord> Usable => _open.Where(IsUsable).Select(one => one.Replica);

    /// <summary>
    /// Whether a writer would find every acknowledged write. Recovered metadata may have forgotten a writer
    /// that still runs, which only an operator may fence.
    /// </summary>
    public bool MayAttach =>
        (HasEnough(WriterNeeds.Of) || WriterNeeds.CanExcludeOthers(_volume, HasAll)) && !IsAheadOfMetadata;

    public bool IsAheadOfMetadata => _open.Any(
        one => one.Status.Epoch > _volume.Epoch || one.Status.Configuration > _volume.Configuration.Number);

    /// <summary>The highest epoch that an answering replica has seen.</summary>
    public ulong Epoch => _newest.Epoch ?? 0;

    /// <summary>Whether a writer may begin, and would help.</summary>
    public bool CanCatchUp => Lagging.Length > 0 && MayAttach;

    public ReplicaRecord[] Lagging => [.. _open.Where(IsUsable).Where(Lags).Select(one => one.Replica)];

    /// <summary>Adds what the comparison shows to the view of a replica.</summary>
    public ReplicaView Judge(ReplicaView view, ReplicaStatus? status)
    {
        if (status is not { IsOpen: true })
        {
            return view;
        }

        if (IsStale(status))
        {
            return view with
            {
                Stage = ReplicaStage.Behind,
                MissingRegions = IsOvertaken(status) ? null : status.MissingRegions,
                Problem = "it was not in sync when the volume was last attached",
            };
        }

        if (IsInDoubt(status))
        {
            return view with
            {
                MissingRegions = null, Problem = "it may have lost writes, and has not been compared yet",
            };
        }

        if (HasEnough(group => group.Rule().RecoveryQuorum))
        {
            return view;
        }

        return view with
        {
            MissingRegions = null, Problem = "too few replicas answer to tell whether it has every write",
        };
    }

    // Release 0.5 tells only of a voided one.
    private static bool IsInDoubt(ReplicaStatus status) => status.IsVoided || status.IsInDoubt == true;

    // A closed replica tells no position.
    private bool IsOvertaken(ReplicaStatus status) =>
        status.Epoch is not null && (status.Epoch, status.Applied) != _newest;

    private bool HasAll(ReplicaRecord replica) =>
        _open.Any(one => one.Replica == replica && one.Status is { IsVoided: false, MissingRegions: 0 });

    private bool IsStale(ReplicaStatus status) => status.MissingRegions > 0 || IsOvertaken(status);

    private bool Lags((ReplicaRecord Replica, ReplicaStatus Status) one) =>
        IsStale(one.Status) || IsInDoubt(one.Status) || _volume.IsExcluded(one.Replica.Id);

    private bool IsUsable((ReplicaRecord Replica, ReplicaStatus Status) one) =>
        _volume.IsWanted(one.Replica.Id) && _state.Node(one.Replica.Node) is { Maintenance: null };

    // A replica that has lost power may have forgotten writes, and counts only if no other can have them.
    private bool HasEnough(Func<GroupRecord, int> needed) =>
        new[] { _volume.Configuration.Group, _volume.Configuration.Next }.OfType<GroupRecord>().All(group =>
            _open.Count(one => group.Replicas.Contains(one.Replica.Id)) == group.Replicas.Count ||
            _open.Count(one => group.Replicas.Contains(one.Replica.Id) && !one.Status.IsVoided) >=
            needed(group));
}
