using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>
/// The settings that a writer reads only when it begins, so that a volume in use may not obey them yet.
/// </summary>
internal static class PendingSettings
{
    public const string Remedy = "stop its users, detach it and attach it again";

    /// <summary>The volume with the values that its writer reports in place of those that are set.</summary>
    public static VolumeView InForce(this VolumeView volume) => volume with
    {
        Acknowledges = volume.Attachment?.Acknowledges ?? volume.Acknowledges,
        OnQuorumLoss = volume.Attachment?.OnQuorumLoss ?? volume.OnQuorumLoss,
    };

    /// <summary>Says what is set but does not apply yet, and what to do; null if there is nothing.</summary>
    public static string? Describe(VolumeView volume)
    {
        (string Now, string Next)[] pending =
            [.. OptionsOf(volume.InForce()).Zip(OptionsOf(volume)).Where(one => one.First != one.Second)];
        return pending is [] ? null
            : $"volume {volume.Name} still runs with {Phrase.And(pending.Select(one => one.Now))}; to " +
                $"apply {Phrase.And(pending.Select(one => one.Next))}, {Remedy}";
    }

    /// <summary>Whether its writes are less safe than its setting says.</summary>
    public static bool IsNotYetDurable(VolumeView volume) =>
        volume is { Acknowledges: Acknowledgement.Durable, Attachment.Acknowledges: Acknowledgement.Applied };

    private static string[] OptionsOf(VolumeView volume) =>
    [
        $"--ack {ValueWords.Of(volume.Acknowledges)}",
        $"--on-quorum-loss {ValueWords.Of(volume.OnQuorumLoss)}",
    ];
}
