using System.Text.Json.Nodes;
using Ublk.Backups;
using Ublk.Cli.Apply;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi;

namespace Ublk.Cli.Backup;

/// <summary>A volume's settings as a backup keeps them: with the keys and words of a volume file.</summary>
internal static class BackedUpSettings
{
    private const string HashedSerial = "serial hashed", Encrypted = "disks encrypted";

    // A copy is not the original's claim, whose namespace could otherwise restore all that is written to the
    // copy. An order to repair was meant for the original too.
    private static readonly string[] s_notInherited =
        [ClaimLabels.Namespace, ClaimLabels.Name, DriverNames.RepairLabel];

    public static IReadOnlyList<string> Of(VolumeView volume) =>
    [
        $"{VolumeKeys.Replicas} {volume.GoalReplicas()}", $"{VolumeKeys.Quorum} {volume.GoalQuorum()}",
        $"{VolumeKeys.Checksums} {(volume.HasChecksums ? "true" : "false")}",
        .. VolumeSetting.All.Where(one => one.IsExported(volume))
            .Select(one => $"{one.Key} {one.WordOf(volume)}"),
        .. volume.Labels?.Select(label => $"label {label.Key} {label.Value}") ?? [],
        .. volume.HasHashedSerial == true ? [HashedSerial] : (string[])[],
        .. volume.IsEncrypted == true ? [Encrypted] : (string[])[],
    ];

    public static bool WasEncrypted(BackupSource source) =>
        source.Settings.Contains(Encrypted, StringComparer.Ordinal);

    /// <summary>
    /// Whether a volume needs the hashed serial number to be the disk that its guest knows. Otherwise the
    /// order of the restores would decide which of two similar names gets the plain one.
    /// </summary>
    public static bool HasHashedSerial(BackupSource source, string name) =>
        source.Volume == name && source.Settings.Contains(HashedSerial, StringComparer.Ordinal);

    /// <summary>Completes what an operator has asked for. Keys of a later release are left out.</summary>
    public static VolumeSpec Under(VolumeSpec wanted, IReadOnlyList<string> lines)
    {
        var (json, labels) = (new JsonObject { [VolumeKeys.Name] = wanted.Name }, new JsonObject());
        foreach (var label in Manifest.LabelsOf(lines).Where(one => !s_notInherited.Contains(one.Key)))
        {
            labels[label.Key] = label.Value;
        }

        foreach (string[] words in lines.Select(line => line.Split(' ')))
        {
            if (words is [var known, var word] && (VolumeSetting.All.Any(one => one.Key == known) ||
                known is VolumeKeys.Replicas or VolumeKeys.Quorum or VolumeKeys.Checksums))
            {
                json[known] = word;
            }
        }

        json[VolumeKeys.Labels] = labels;
        foreach (VolumeSetting given in
            VolumeSetting.All.Where(one => one.WordOf(wanted.Settings) is not null))
        {
            json[given.Key] = given.WordOf(wanted.Settings);
        }

        VolumeSpec kept = VolumeFile.Parse(
            "the backup's settings",
            new JsonObject { [VolumeKeys.Volumes] = new JsonArray(json) }.ToJsonString()).Volumes[0];

        // The quorum, and whether it may degrade, suit only the former number of replicas.
        bool isCounted = wanted is not { Replicas: null, Nodes: null };
        return wanted with
        {
            Replicas = isCounted ? wanted.Replicas : kept.Replicas,
            WriteQuorum = wanted.WriteQuorum ?? (isCounted ? null : kept.WriteQuorum),
            HasChecksums = wanted.HasChecksums ?? kept.HasChecksums,
            Settings = isCounted ? kept.Settings with { Degrade = wanted.Settings.Degrade } : kept.Settings,
            Labels = wanted.Labels.UnionBy(kept.Labels, label => label.Key, StringComparer.Ordinal)
                .ToDictionary(StringComparer.Ordinal),
        };
    }
}
