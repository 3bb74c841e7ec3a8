using System.Globalization;
using Ublk.Common;
using Ublk.Uring;

namespace Ublk.Cli.Disk;

/// <summary>A block device that is to become a disk.</summary>
/// <param name="entry">The device's directory in /sys.</param>
internal sealed class DiskDevice(string path, DirectoryInfo entry)
{
    // A disk of any size is read in a few seconds, even if it spins.
    private const int HeadMebibytes = 16, Samples = 512, SampleBytes = 128 << 10;
    private const int Mebibyte = 1 << 20;

    // The offset of sb_inprogress in the superblock of XFS.
    private const int InProgressAt = 126;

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
    /// <param name="loops">The loop devices above it, which the kernel does not list as holders.</param>
    public (string Problem, string Advice)? ObstacleOf(
        string[] mounts, string[] loops, DiskSignature[] signatures)
    {
        string[] parts = [.. entry.EnumerateDirectories($"{entry.Name}*").Select(part => part.Name)];
        string[] holders = [.. entry.EnumerateDirectories("holders")
            .SelectMany(all => all.GetFileSystemInfos())
            .Select(holder => holder.Name), .. loops];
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

        if (!SeemsBlank())
        {
            return ("holds data of an unknown kind",
                "name a blank device, or make and mount a filesystem yourself, and add its directory");
        }

        return null;
    }

    /// <summary>Whether mkfs.xfs was interrupted on it. It must have the signature of XFS.</summary>
    public bool HasUnfinishedXfs() => !IsZeros(InProgressAt, 1);

    // Plain dm-crypt and raw databases have no signature, nor has a filesystem that begins at an offset.
    private bool SeemsBlank()
    {
        long sectors = long.Parse(File.ReadAllText($"{entry.FullName}/size"), CultureInfo.InvariantCulture);
        long mebibytes = sectors * 512 / Mebibyte;
        return IsZeros(0, HeadMebibytes * Mebibyte) &&
            IsZeros(Math.Max(0, (sectors * 512) - Mebibyte), Mebibyte) &&
            Enumerable.Range(0, Samples).Select(sample => sample * mebibytes / Samples * Mebibyte).Distinct()
                .All(offset => IsZeros(offset, SampleBytes));
    }

    private bool IsZeros(long offsetBytes, int lengthBytes)
    {
        using var device = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        byte[] bytes = new byte[lengthBytes];
        device.Position = offsetBytes;
        _ = device.ReadAtLeast(bytes, bytes.Length, throwOnEndOfStream: false);
        return !bytes.AsSpan().ContainsAnyExcept((byte)0);
    }
}
