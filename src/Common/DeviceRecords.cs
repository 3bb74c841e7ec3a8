namespace Ublk.Common;

/// <summary>
/// Decides whose ublk device a number means. Volumes and local servers record their device by its number,
/// which the kernel gives out again. So a file beside each record holds the disk's sequence number, which the
/// kernel uses once in a boot.
/// </summary>
/// <param name="root">The run directory of the program.</param>
internal sealed class DeviceRecords(string root)
{
    /// <summary>The record that holds the number of a volume's device.</summary>
    public string OfVolume(string volume) => Path.Combine(root, "volumes", $"{volume}.device");

    /// <summary>The record that says what a local device serves.</summary>
    public string OfLocal(int deviceId) => Path.Combine(root, "local", $"{deviceId}.json");

    public string LinkFolder => Path.Combine(root, "devices");

    /// <summary>The path at which a volume's device is found, whatever its number.</summary>
    public string LinkOf(string volume) => Path.Combine(LinkFolder, volume);

    /// <summary>Binds a record that was just written to the disk that has its number now.</summary>
    public static void Bind(string record, int deviceId)
    {
        if (SequenceOf(deviceId) is { } sequence)
        {
            WholeFile.Write(BindingOf(record), $"{VersionOf(record)} {sequence}");
        }
    }

    public static void Delete(string record)
    {
        File.Delete(record);
        File.Delete(BindingOf(record));
    }

    /// <summary>Whether a record with this number is of the device that has the number now.</summary>
    public bool IsCurrent(string record, int deviceId)
    {
        string? sequence = SequenceOf(deviceId);
        if (BoundSequenceOf(record) is { } bound)
        {
            return bound == sequence;
        }

        // Its server has died before it bound the record, or was of a release before 0.5, whose records last
        // until a reboot. Each server writes its own, so the newest one is the owner's.
        return RecordsOf(deviceId).All(other => other == record || (BoundSequenceOf(other) is { } its
            ? its != sequence : VersionOf(other) < VersionOf(record)));
    }

    /// <summary>The volume that a device belongs to; null for none.</summary>
    public string? VolumeOf(int deviceId) => Path.GetFileNameWithoutExtension(
        RecordsOf(deviceId).FirstOrDefault(
            record => record != OfLocal(deviceId) && IsCurrent(record, deviceId)));

    /// <summary>Whether any record has this number.</summary>
    public bool IsRecorded(int deviceId) => RecordsOf(deviceId).Any();

    /// <summary>The sequence number of the disk at a path; null if there is none.</summary>
    public static string? SequenceOf(string device) =>
        WholeFile.Read($"/sys/block/{Path.GetFileName(device)}/diskseq");

    private static string BindingOf(string record) => $"{record}.diskseq";

    private static long VersionOf(string record) => File.GetLastWriteTimeUtc(record).Ticks;

    private static string? SequenceOf(int deviceId) => SequenceOf($"ublkb{deviceId}");

    // A server that dies after it has replaced a record leaves the former binding behind.
    private static string? BoundSequenceOf(string record) =>
        WholeFile.Read(BindingOf(record))?.Split(' ') is [var version, var sequence] &&
        version == $"{VersionOf(record)}" ? sequence : null;

    private IEnumerable<string> RecordsOf(int deviceId)
    {
        string volumes = Path.GetDirectoryName(OfVolume(""))!;
        string[] all = Directory.Exists(volumes) ? Directory.GetFiles(volumes, "*.device") : [];
        return all.Where(record => WholeFile.Read(record) == $"{deviceId}").Append(OfLocal(deviceId))
            .Where(File.Exists);
    }
}
