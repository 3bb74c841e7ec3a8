using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Store;

namespace Ublk.ControlPlane.Explain;

/// <summary>How much data replicas are missing, the time to resync, and the risk until then.</summary>
internal static class Outlook
{
    /// <summary>One sentence; null if the volume is not served, or is whole and in sync.</summary>
    public static string? Of(VolumeSituation s)
    {
        List<string> parts =
        [
            .. s.Deciding.Where(replica => replica is { IsInSync: false, IsExcluded: false }).Select(
                one => Missing(s, one) is { } missing ? $"{one.Label}: {missing}" : one.Away),
            .. s.Excluded.Select(one => $"{one.Label} is excluded: {ExclusionCauses.Return(s, one)}"),
        ];
        if (s.Phase != VolumePhase.Serving || parts.Count == 0)
        {
            return null;
        }

        parts.Add(s is { CanServe: true, Spare: < 0 }
            ? $"writes to missing regions wait until those are copied, and {Meanwhile(s)}" : Meanwhile(s));
        return string.Join("; ", parts);
    }

    /// <summary>Describes the effect of the next loss, or says that writes have stopped.</summary>
    /// <param name="s">The volume; it is served.</param>
    public static string Meanwhile(VolumeSituation s)
    {
        string stands = s.CanServe ? ""
            : (s.Facts.OnQuorumLoss == QuorumLossPolicy.Suspend ? "writes wait" : "writes fail") +
                " because too few replicas are in sync";
        return s.NextLoss is { } next && (s.CanServe || next.Outcome == LossOutcome.LosesData)
            ? $"{stands}{(s.CanServe ? "" : ", and ")}{next.Describe(s)}" : stands;
    }

    /// <summary>What a volume risks while one replica is all that it has, as a clause.</summary>
    public static string Alone(VolumeSituation s, ReplicaStanding lone) =>
        s.Facts.Acknowledges == Acknowledgement.Durable || s.Phase == VolumePhase.Detached
        ? $"the loss of the disk of node {lone.Node} loses the volume"
        : $"a power cut of node {lone.Node} loses the writes that were not flushed, and the loss of its " +
            "disk loses the volume";

    /// <summary>How much a replica is missing, and the copy rate; null if unknown.</summary>
    public static string? Missing(VolumeSituation s, ReplicaStanding replica)
    {
        if (replica.View?.MissingRegions is not { } regions)
        {
            return null;
        }

        long size = s.Writer?.SizeBytes ?? s.Facts.Record.Configuration.SizeBytes;
        long missing = Math.Min(regions * StoreFormat.RegionBytes, size);
        return $"{Sizes.Format(missing)} of {Sizes.Format(size)} missing" + replica.View switch
        {
            { SecondsLeft: { } left, CopiedBytesPerSecond: { } rate } =>
                $", {Sizes.Format(rate)}/s copied, {Durations.Format(left)} left",
            { CopiedBytesPerSecond: 0 } => ", nothing copied in the last few seconds",
            _ => "",
        };
    }
}
