using System.ComponentModel;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Uring;

namespace Ublk.Cli.Disk;

/// <summary>
/// Makes a disk of a block device that holds nothing, with the system's programs. The command does this, not
/// the daemon, so that no request can format anything.
/// </summary>
/// <param name="entry">The device's directory in /sys.</param>
internal sealed class BlankDevice(string path, DirectoryInfo entry, TimeProvider time)
{
    public const string MountRoot = "/var/lib/qublk-disks";

    // A host boots without the disk after 10 s, and unmounts it only after the daemon has stopped.
    private const string MountOptions = "nofail,x-systemd.device-timeout=10s,x-systemd.before=qublk.service";

    // The variable is that of mount(8).
    private static string Fstab => Environment.GetEnvironmentVariable("LIBMOUNT_FSTAB") ?? "/etc/fstab";

    /// <summary>The block device at a path; null if it is something else.</summary>
    public static BlankDevice? At(string path, TimeProvider time) =>
        PathStatus.BlockDeviceAt(path) is { } number &&
        Directory.ResolveLinkTarget($"/sys/dev/block/{number}", returnFinalTarget: true) is { } entry
            ? new BlankDevice(path, new DirectoryInfo(entry.FullName), time) : null;

    /// <summary>Formats and mounts it, unless it is a disk already, and names its directory.</summary>
    /// <param name="mount">Where to mount it; null for the usual place.</param>
    /// <param name="disks">The disks of this node.</param>
    /// <exception cref="CommandException">It is not blank, or the cluster would not take it.</exception>
    public async Task<DiskRequest> PrepareAsync(
        AdminSession session, DiskRequest request, string? mount, IReadOnlyList<DiskView> disks)
    {
        string[] mounts = [.. (await RunAsync("findmnt", "-ln", "-o", "TARGET", "-S", path)).LastLines(99)];
        if (disks.FirstOrDefault(disk => mounts.Contains(disk.Path, StringComparer.Ordinal)) is { } known)
        {
            return request with { Path = known.Path!, Name = request.Name ?? known.Name };
        }

        if (await ObstacleAsync(mounts) is var (obstacle, advice))
        {
            throw Refusal($"{path} {obstacle}", advice);
        }

        string name = request.Name ?? entry.Name;
        request = DiskRequest.Checked(
            request with { Name = name, Path = Path.GetFullPath(mount ?? Path.Combine(MountRoot, name)) });
        _ = await session.Cluster.CallAsync(DiskApi.AddDisk, request with { IsDryRun = true }, session.Ended);
        if (disks.Any(disk => disk.Name == name))
        {
            throw Refusal($"this node has a disk {name} already", "choose another --name");
        }

        RequireUnused(request.Path);
        await FormatAsync(request.Path, session.Output);
        return request;
    }

    private static CommandException Refusal(string problem, string advice) =>
        new(ExitCode.Busy, $"nothing was changed: {problem}", advice);

    private static void RequireUnused(string directory)
    {
        if (directory.Any(letter => char.IsWhiteSpace(letter) || letter == '\\'))
        {
            throw Refusal($"'{directory}' has a blank or a backslash", "choose another --mount-at");
        }

        if (File.Exists(directory) || (Directory.Exists(directory) &&
            (Directory.EnumerateFileSystemEntries(directory).Any() ||
                PathStatus.DeviceOf(directory) != PathStatus.DeviceOf(directory + "/.."))))
        {
            throw Refusal($"{directory} is in use", "choose another --mount-at");
        }

        if (File.Exists(Fstab) && File.ReadLines(Fstab).Any(line => !line.TrimStart().StartsWith('#') &&
            line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries) is [_, var at, ..] &&
            at == directory))
        {
            throw Refusal($"{Fstab} has a line for {directory}", "delete that, or choose another --mount-at");
        }
    }

    private async Task<(string Problem, string Advice)?> ObstacleAsync(string[] mounts)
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

        if (entry.Name.StartsWith("ublkb", StringComparison.Ordinal))
        {
            return ("is a ublk device", "name a real disk");
        }

        if (Required(await RunAsync("wipefs", "--no-act", "--noheadings", "--output", "TYPE", path))
            .LastLines(99).Distinct(StringComparer.Ordinal).ToArray() is [_, ..] found)
        {
            return ($"has a signature: {Phrase.And(found)}",
                $"name a blank device, or see what it holds: wipefs {path}");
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

    // Ctrl-C does not end this half way.
    private async Task FormatAsync(string directory, Output output)
    {
        string uuid = Guid.Parse(HexIds.NextText()).ToString();
        await using (var fstab = new FileStream(Fstab, FileMode.Append, FileAccess.Write))
        {
            _ = Directory.CreateDirectory(directory);

            // Without -f it opens the device exclusively, and looks for signatures once more.
            _ = Required(await RunAsync("mkfs.xfs", "-q", "-m", $"reflink=1,uuid={uuid}", path));
            await fstab.WriteAsync(System.Text.Encoding.UTF8.GetBytes(
                $"\nUUID={uuid} {directory} xfs {MountOptions} 0 0\n"));
            fstab.Flush(flushToDisk: true);
        }

        output.Remark($"qublk: {path} has XFS now, and a line in {Fstab}");
        _ = Required(
            await RunAsync("mount", path, directory), $"mount it, then run: qublk disk add {directory}");
    }

    private static ChildResult Required(ChildResult result, string? advice = null) =>
        result.ExitCode == 0 ? result
        : throw new CommandException(ExitCode.Failure, result.Error.Split('\n')[0], advice);

    private async Task<ChildResult> RunAsync(string program, params string[] arguments)
    {
        try
        {
            return await ChildProcess.Piped(program, arguments)
                .RunAsync(
                    default, ChildProcess.AllOutput, Timeout.InfiniteTimeSpan, time, CancellationToken.None);
        }
        catch (Win32Exception failure)
        {
            throw new CommandException(ExitCode.Failure,
                $"{program} cannot be started: {ChildProcess.ReasonOf(failure)}",
                "run the command as root, with the packages xfsprogs and util-linux installed");
        }
    }
}
