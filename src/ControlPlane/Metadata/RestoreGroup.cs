using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// The volumes that were restored together with one. Advice names all of them, because a database that gets
/// the log of another day is damaged.
/// </summary>
/// <param name="restore">The volume's restore, which may have ended.</param>
internal sealed class RestoreGroup(ClusterState state, VolumeRecord volume, RestoreRecord restore)
{
    private readonly (VolumeRecord Volume, RestoreRecord Restore)[] _members =
    [
        .. from one in state.Volumes
           let last = one.Restored is [.., var newest] ? newest.Restore : null
           let own = one.Id == volume.Id ? restore : one.Restore ?? last
           where one.Id == volume.Id || (restore.Group is not null && own?.Group == restore.Group)
           select (one, own),
    ];

    public IEnumerable<VolumeRecord> Volumes => _members.Select(member => member.Volume);

    /// <summary>The names of those that have the contents of their snapshots.</summary>
    public string[] Finished => [.. Volumes.Where(one => one.Restore is null).Select(one => one.Name)];

    /// <summary>The snapshots with the former contents, as a rollback takes them; null for none.</summary>
    public string? UndoWords => Undo is [] ? null : string.Join(' ', Undo
        .GroupBy(one => one.Name, one => one.Volume.Name, StringComparer.Ordinal)
        .Select(same => $"{string.Join(',', same)}@{same.Key}"));

    /// <summary>Whether all of those still exist.</summary>
    public bool CanBeUndone => Undo is not [] && Undo.All(one => one.Volume.Snapshot(one.Name) is not null);

    // A rollback that is repeated after a cancellation keeps a second snapshot of the volumes that had
    // finished. Only the oldest one shows all of them at one moment.
    private (VolumeRecord Volume, string Name)[] Undo => field ??=
    [
        .. (from member in _members
            let name = member.Restore.Undo
            where name is not null
            let kept = member.Volume.Snapshot(name)
            orderby kept?.TakenAt
            from one in state.Volumes
            where one.Id == member.Volume.Id || AreOfOneGroup(kept, one.Snapshot(name))
            select (Volume: one, Name: name)).DistinctBy(one => one.Volume.Id, StringComparer.Ordinal),
    ];

    /// <summary>How to undo the rollback, as a last clause; empty if there is nothing to undo.</summary>
    public string WayBack()
    {
        if (Undo is [] || Undo.Any(one => one.Volume.Snapshot(one.Name)?.Id == restore.Source.Snapshot))
        {
            return "";
        }

        if (Array.Find(Undo, one => one.Volume.Snapshot(one.Name) is not { Copies.Count: > 0 })
            is { Name: { } name, Volume: var owner })
        {
            return $"; that cannot be undone, because snapshot {owner.Name}@{name} is gone";
        }

        string limit = Undo.Min(one => one.Volume.Snapshot(one.Name)!.ExpiresAt) is { } at
            ? $"; the former contents stay until {at:u}, unless you run 'qublk snapshot keep {UndoWords}'"
            : "";
        return $"{limit}; to undo that: qublk snapshot rollback {UndoWords}";
    }

    /// <summary>What the restores have left when they are not finished, and the way back.</summary>
    public string Remains()
    {
        string[] partial = [.. Volumes.Select(one => one.Name).Except(Finished, StringComparer.Ordinal)];
        string finished = $"the copy to {Phrase.And(Finished)} has finished";
        if (partial is [])
        {
            return finished + WayBack();
        }

        return (Finished is [] ? "" : $"{finished}, but ") +
            $"{Phrase.And(partial)} may be partly written, and cannot be used; " +
            $"see 'qublk volume explain {partial[0]}'{WayBack()}";
    }

    private static bool AreOfOneGroup(SnapshotRecord? one, SnapshotRecord? other) =>
        one?.Group is { } group && other?.Group?.SequenceEqual(group, StringComparer.Ordinal) == true;
}
