using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>The remedy for a replica that does not recover automatically.</summary>
internal static class ReplicaRemedy
{
    /// <summary>
    /// Suggests replacement if that loses no data and can take effect; otherwise says what to do first.
    /// </summary>
    /// <returns>A sentence, and a command.</returns>
    public static (string Text, Advice Command) Of(VolumeSituation s, ReplicaStanding replica)
    {
        if (replica is { Decides: false, IsExcluded: false })
        {
            return ("It does not count toward the quorum yet.", OperatorCommand.Show(s.Volume));
        }

        (string first, Advice command) = Shortfall.BringBack(s, except: replica);
        int quorum = s.Facts.Record.Wanted?.WriteQuorum ?? s.Groups[0].WriteQuorum;
        return s.ReplacementOf(replica) switch
        {
            Replacement.Safe when !s.HasPlaceFor(replica) => (
                "The other replicas have every acknowledged write, but no node is free for a replacement. " +
                $"If you add a disk to node {replica.Node}, replace-replica can rebuild the replica there. " +
                "Otherwise, once its own disk works, remove this replica, which deletes its files, and " +
                $"rebuild it with {OperatorCommand.AddReplica(s.Volume, replica.Node, quorum)}.",
                OperatorCommand.RemoveReplica(s.Volume, replica.Id)),
            Replacement.Safe => (
                "The other replicas have every acknowledged write, so this one can be replaced.",
                OperatorCommand.Replace(s.Volume, replica.Id)),
            Replacement.LosesWrites when s.FirstToReturn(replica) is null => (
                TooFew(s, replica) + ": it must be restored" +
                (s.Deciding.Any(other => other != replica && other.IsDamaged)
                    ? ", or a scrub must repair the other replicas first." : "."),
                OperatorCommand.ShowNode(replica.Node)),
            Replacement.LosesWrites => (
                TooFew(s, replica) + $"; {first}.", command),
            Replacement.InDoubt => (
                "The last scrub left blocks that differ, and this replica may have the correct data: " +
                "restore it and scrub again before you replace it.",
                OperatorCommand.ShowNode(replica.Node)),
            Replacement.LacksQuorum when s.FirstToReturn(replica) is null => (
                "The other replicas have every acknowledged write, but are too few for a write quorum, so " +
                "no replica can be replaced until this one is back or its loss is accepted.",
                OperatorCommand.ShowNode(replica.Node)),
            Replacement.LacksQuorum => (
                "The other replicas are too few for a write quorum, so no replica can be replaced; " +
                $"{first}.", command),
            _ => (NotNow(s), NotNowCommand(s, replica)),
        };
    }

    /// <summary>A space and what to do if a silent node stays away; empty if nothing is safe.</summary>
    public static string IfNodeIsLost(VolumeSituation s, ReplicaStanding replica) =>
        s.ReplacementOf(replica) != Replacement.Safe ? IfDiskIsLeft(replica)
        : " If the node never returns, the other replicas have every acknowledged write: " +
            (s.HasSpareNode ? "" : "once another node has joined, ") +
            $"{OperatorCommand.Replace(s.Volume, replica.Id)} replaces this one. If the host has lost its " +
            $"disk, get a token with {OperatorCommand.CreateToken} and run " +
            $"{OperatorCommand.JoinInPlaceOf(replica.Node)} on that host.";

    /// <summary>Describes how the volume is affected while this replica is unavailable.</summary>
    public static string Meanwhile(VolumeSituation s, ReplicaStanding replica)
    {
        if (!replica.Decides)
        {
            return "no write depends on it";
        }

        if (s.Phase != VolumePhase.Serving)
        {
            if (s.HasEveryWrite)
            {
                return "the volume can be attached without it";
            }

            if (s.CanRecover)
            {
                return "the volume can be attached, perhaps without writes that were not flushed";
            }

            return "the volume cannot be attached now";
        }

        return s.CanServe ? $"until it is back in sync, {Outlook.Meanwhile(s)}" : Outlook.Meanwhile(s);
    }

    private static string IfDiskIsLeft(ReplicaStanding replica) =>
        replica.Disk is not { Name: not DiskRecord.FirstName } disk ? ""
            : $" If the host has lost its data directory but disk {disk.Name} is intact, run " +
                $"{OperatorCommand.JoinInPlaceOf(replica.Node)} there, and add that disk again.";

    private static string TooFew(VolumeSituation s, ReplicaStanding replica) =>
        s.Deciding.Any(other => other != replica)
            ? "Too few other replicas are in sync and undamaged, so replacing this one could lose " +
            "acknowledged writes"
            : "It is the only replica, so replacing it would lose all data";

    private static string NotNow(VolumeSituation s)
    {
        if (!s.IsCurrent)
        {
            return "It can be replaced only when the metadata is available.";
        }

        if (s.Phase != VolumePhase.Serving)
        {
            return "Whether it can be replaced is known once the volume is served.";
        }

        return "Another change of the volume is in progress: the replica can be replaced only after that.";
    }

    private static Advice NotNowCommand(VolumeSituation s, ReplicaStanding replica) =>
        !s.IsCurrent ? OperatorCommand.Status
        : OperatorCommand.ShowNode(replica.Node);
}
