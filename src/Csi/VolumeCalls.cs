using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Protocol;

namespace Ublk.Csi;

/// <summary>What several parts of the driver ask the daemon about a volume.</summary>
internal static class VolumeCalls
{
    public static bool IsWell(this VolumeView volume) => volume.Health is "healthy" or "detached";

    /// <summary>From the daemon's own copy of the metadata, which may be old.</summary>
    public static Task<VolumeView> VolumeAsync(this AdminClient daemon, string id, CancellationToken ended) =>
        daemon.CallAsync(VolumeApi.Volume.For(CsiErrors.VolumeOf(id)), ended);

    /// <param name="value">Empty removes the label.</param>
    /// <param name="expected">The value that it must have now; null for any.</param>
    public static Task<VolumeView> LabelAsync(
        this AdminClient daemon, string volume, string key, string value, string? expected,
        CancellationToken ended)
    {
        LabelChange change = new() { Labels = Of(value), Expected = expected is null ? null : Of(expected) };
        return daemon.CallAsync(VolumeApi.LabelVolume.For(volume), change, ended);

        Dictionary<string, string> Of(string text) => new(StringComparer.Ordinal) { [key] = text };
    }

    /// <summary>If the volume is not well, in the words of 'volume explain'.</summary>
    public static async Task<VolumeCondition> ConditionAsync(
        this AdminClient daemon, VolumeView volume, CancellationToken ended)
    {
        if (volume.IsWell())
        {
            return new VolumeCondition { Message = $"volume {volume.Name} is {volume.Health}" };
        }

        Explanation explanation = await daemon.CallAsync(VolumeApi.ExplainVolume.For(volume.Name), ended);
        (_, _, string text, string? command, string? node) = explanation.Findings[0];
        string advice = command is null ? "" : $" Run{(node is null ? "" : $" on node {node}")}: {command}";
        return new VolumeCondition { Abnormal = true, Message = text + advice };
    }
}
