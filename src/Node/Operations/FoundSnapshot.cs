using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Storage;

namespace Ublk.Node.Operations;

/// <summary>A copy of a snapshot on a node that has answered.</summary>
internal sealed record FoundCopy(NodeRecord Node, StoredSnapshot Stored)
{
    public CopyPlace Place => new(Node.Id, Stored.Record.Replica.Replica);
}

/// <summary>A snapshot, and its copies on the nodes that have answered, in the order of its record.</summary>
/// <param name="Record">Made from the copies if the metadata lacks it.</param>
internal sealed record FoundSnapshot(
    VolumeRecord Volume, SnapshotRecord Record, IReadOnlyList<FoundCopy> Copies)
{
    /// <summary>Whether the copy beside a replica can be read now; null if nobody was asked.</summary>
    public Func<ReplicaRecord, bool>? IsReadable { get; init; }

    public bool IsRecorded => Volume.Snapshots.Any(one => one.Id == Record.Id);

    public SnapshotKey Key => new(Volume.Id, Record.Id);

    public string Title => $"{Volume.Name}@{Record.Name}";

    public SnapshotView ViewIn(ClusterState state)
    {
        FoundCopy? first = Copies is [var one, ..] ? one : null;
        SnapshotCopyView[] copies = [.. Record.CopiesIn(state).Select(place => new SnapshotCopyView(
            state.Node(place.Node)!.Name, place.Replica,
            Copies.FirstOrDefault(copy => copy.Place == place)?.Stored.OwnBytes)
        {
            IsDamaged = IsDamagedAt(place) ? true : null,
        })];
        return new SnapshotView
        {
            Volume = Volume.Name, Name = Record.Name, TakenAt = Record.TakenAt, SizeBytes = Record.SizeBytes,
            Node = first?.Node.Name ?? copies.FirstOrDefault()?.Node ?? "", Mark = Record.Mark,
            Method = first?.Stored.Record.Method ?? SnapshotMethod.Copy,
            OwnBytes = first?.Stored.OwnBytes ?? 0,
            Consistency = Record.IsFrozen ? SnapshotConsistency.Frozen : SnapshotConsistency.Crash,
            IsScheduled = Record.IsScheduled, Group = Record.Group, Copies = copies,
            ExpiresAt = Record.ExpiresAt,
            Rules = Record.Rules?.Select(rule => new SnapshotRuleView(rule.Schedule, rule.Period)).ToArray(),
            Digest = Record.Digest is "" ? null : Record.Digest,
            State = copies.Length == 0 ? SnapshotState.Lost : SafetyIn(state),
        };
    }

    private SnapshotState SafetyIn(ClusterState state) =>
        Record.IsSafe(state, Volume, IsReadable) && !Record.Copies.Any(IsDamagedAt)
            ? SnapshotState.Safe : SnapshotState.AtRisk;

    /// <summary>A node that answers knows more than the metadata.</summary>
    public bool IsDamagedAt(CopyPlace place) =>
        Copies.FirstOrDefault(copy => copy.Place == place)?.Stored.Record.IsDamaged ??
        Volume.Damage?.Any(found => found.Snapshot == Record.Id && found.Replica == place.Replica) == true;

    /// <summary>Refuses a source of which no copy is sound.</summary>
    public void RequireSound()
    {
        if (Record.Copies.Count > 0 && Record.Copies.All(IsDamagedAt))
        {
            throw new CommandException(ExitCode.BadImage,
                $"nothing was changed: every copy of snapshot {Title} is damaged",
                $"use another snapshot, or try to repair it: qublk volume scrub {Volume.Name}");
        }
    }

    /// <summary>Says why no copy was found.</summary>
    public CommandException Unreadable(ClusterState state) => ViewIn(state).Copies is [_, ..] copies
        ? new(ExitCode.TimedOut, $"snapshot {Title} is on no node that answers; it may be on " +
            string.Join(" or ", copies.Select(copy => copy.Node)))
        : new(ExitCode.NotFound, SnapshotCopies.Lost(Title));

    /// <summary>A restore from it.</summary>
    /// <exception cref="CommandException">
    /// The metadata does not have it. The reason is the one by which the command line copies it instead.
    /// </exception>
    public RestoreRecord NewRestore() => IsRecorded ? new(HexIds.NextText(), Key, Title)
        : throw new CommandException(ExitCode.Busy,
            $"nothing was changed: snapshot {Title} is not recorded in the metadata yet. Its nodes record " +
            "it as soon as the metadata has a leader",
            "repeat the command") { Reason = Reasons.OldProgram };
}
