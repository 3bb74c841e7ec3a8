using Grpc.Core;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Csi.Mounting;

/// <summary>
/// The right to format a volume. It comes from a label that is set at the creation and removed before the
/// first use, and never from a look at the first blocks, which a read error or a stray write would deceive.
/// </summary>
/// <param name="Value">The label's value while this node formats.</param>
internal sealed record FormatPermit(AdminClient Daemon, string Volume, string Value)
{
    private const string Label = DriverNames.UnformattedLabel;

    /// <summary>Null if the volume, which is attached here, must not be formatted.</summary>
    public static async Task<FormatPermit?> ClaimAsync(
        AdminClient daemon, VolumeView volume, CancellationToken ended)
    {
        if (volume.Label(Label) is not { } found)
        {
            return null;
        }

        // With the ID, the label means nothing in a restored backup. With the epoch, a node that has lost the
        // volume cannot end its successor's permit.
        string begun = $"formatting-{volume.Id}-", own = $"{begun}{volume.Attachment!.Epoch}";

        // Only a format that was interrupted may have written. Other data is from an operator, or a source.
        bool isUsed = !found.StartsWith(begun, StringComparison.Ordinal) &&
            await HoldsDataAsync(daemon, volume, ended);
        _ = await daemon.LabelAsync(volume.Name, Label, isUsed ? "" : own, expected: found, ended);
        return isUsed ? null : new FormatPermit(daemon, volume.Name, own);
    }

    /// <summary>Call it when the format is on stable media.</summary>
    public Task EndAsync(CancellationToken ended) => Daemon.LabelAsync(Volume, Label, "", Value, ended);

    private static async Task<bool> HoldsDataAsync(
        AdminClient daemon, VolumeView volume, CancellationToken ended)
    {
        BenchSurvey survey = await daemon.CallAsync(VolumeApi.SurveyVolume.For(volume.Name), ended);
        bool holdsData = survey.Replicas.Any(one => one.HoldsData == true);
        return holdsData || survey.Replicas.Count(one => one.HoldsData is null) < volume.WriteQuorum
            ? holdsData : throw CsiErrors.Fail(StatusCode.Unavailable,
                $"volume {volume.Name} is not formatted yet: too few replicas confirm that it is empty");
    }
}
