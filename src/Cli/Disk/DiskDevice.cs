using Ublk.Common;
using Ublk.Uring;

namespace Ublk.Cli.Disk;

/// <summary>A block device that is to become a disk.</summary>
/// <param name="entry">The device's directory in /sys.</param>
internal sealed class DiskDevice(string path, DirectoryInfo entry)
{
    /// <summary>The kernel's name for it.</summary>
    public string Name => entry.Name;

    public bool IsUblk => Name.StartsWith("ublkb", StringComparison.Ordinal);

    /// <summary>The block device at a path; null if it is something else.</summary>
    public static DiskDevice? At(string path) =>
        PathStatus.BlockDeviceAt(path) is { } number &&
        Directory.ResolveLinkTarget($"/sys/dev/block/{number}", returnFinalTarget: true) is { } entry
            ? new DiskDevice(path, new DirectoryInfo(entry.FullName)) : null;

    public bool IsHeldBy(DiskDevice other) => Path.Exists($"{entry.FullName}/holders/{other.Name}");

    /// <summary>Why it must not be formatted; null if it is blank.</summary>
    public (string Problem, string Advice)? ObstacleOf(string[] mounts, DiskSignature[] signatures)
    {
        string[] parts = [.. entry.EnumerateDirectories($"{entry.Name}*").Select(part => part.Name)];
        string[] holders = [.. entry.EnumerateDirectories("holders")
            .SelectMany(all => all.GetFileSystemInfos())
            .Select(holder => holder.Name)];
        if (mounts is [var at, ..])
        {
            return ($"is mounted at {at}", $"to use that filesystem: qublk disk add {at}");
        }

        if (parts.Length > 0)
        {
            return ($"has partitions: {Phrase.And(parts)}", "name a blank device");
        }

        if (holders.Length > 0)
        {
            return ($"is in use by {Phrase.And(holders)}", "name a blank device");
        }

        if (IsUblk)
        {
            return ("is a ublk device", "name a real disk");
        }

        if (signatures.Length > 0)
        {
            return ($"has a signature: {Phrase.And([.. signatures.Select(one => one.Type)])}",
                signatures is [{ Type: "xfs" or "ext4" }] ? "to use it, mount it and add its directory"
                    : $"name a blank device, or see what it holds: wipefs {path}");
        }

        if (!BeginsWithZeros())
        {
            return ("holds data of an unknown kind",
                "name a blank device, or make and mount a filesystem yourself, and add its directory");
        }

        return null;
    }

    // Plain dm-crypt and raw databases have no signature.
    private bool BeginsWithZeros()
    {
        using var device = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        byte[] bytes = new byte[1 << 20];
        _ = device.ReadAtLeast(bytes, bytes.Length, throwOnEndOfStream: false);
        return !bytes.AsSpan().ContainsAnyExcept((byte)0);
    }
}
