using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Mounting;
using Ublk.Node.Disks;
using Ublk.Uring;

namespace Ublk.Cli.Disk;

/// <summary>What the operator wants of a device or a file.</summary>
/// <param name="MountAt">Null for the usual place.</param>
/// <param name="SizeBytes">That of a file; null keeps it.</param>
internal sealed record DiskLayout(string? MountAt, long? SizeBytes, bool IsEncrypted, string? KeyFile);

/// <summary>
/// Turns a device or a file into a filesystem that is mounted, now and at each boot. Each step skips what is
/// done, so the same command continues after an interruption, grows a file, and brings a disk to another
/// host. The command does this, not the daemon, so that no request can format anything.
/// </summary>
internal sealed class DiskSetup(string path, DiskLayout layout, DiskPrograms programs)
{
    public const string MountRoot = "/var/lib/qublk-disks";

    private readonly DiskDevice? _device = DiskDevice.At(path);
    private readonly DiskFile? _file = DiskDevice.At(path) is null ? new(path, programs) : null;

    /// <summary>
    /// Options of mkfs.xfs above a file or LUKS: it discards nothing, and writes its log in whole blocks of
    /// what lies below. Direct I/O of 512 bytes stays possible.
    /// </summary>
    public static string[] LayeredXfs => ["-K", "-s", "size=4096"];

    public static bool HasSystemd =>
        Directory.Exists("/run/systemd/system") && BootTable.Fstab.FilePath == "/etc/fstab";

    public static CommandException Refusal(string problem, string advice) =>
        new(ExitCode.Busy, $"nothing was changed: {problem}", advice);

    /// <summary>Follows links, because systemd knows mounts only by their real paths.</summary>
    public static string RealPathOf(string path) => Mount.Resolved(
        new FileInfo(path).LinkTarget is null ? path : File.ResolveLinkTarget(path, true)!.FullName);

    /// <summary>Does all that, and returns the request that adds the mounted filesystem.</summary>
    /// <param name="disks">The disks of this node.</param>
    /// <param name="replaced">The one of them whose replicas will move here.</param>
    public async Task<DiskRequest> PrepareAsync(
        AdminSession session, DiskRequest request, IReadOnlyList<DiskView> disks, DiskView? replaced)
    {
        string[] mounts = _device is null ? [] : await programs.MountsOfAsync(path);
        if (!layout.IsEncrypted &&
            disks.FirstOrDefault(disk => mounts.Contains(disk.Path, StringComparer.Ordinal)) is { } known)
        {
            return request with { Path = known.Path!, Name = request.Name ?? known.Name };
        }

        string name = request.Name ?? _device?.Name ??
            RequestRules.Name("disk", Path.GetFileNameWithoutExtension(path).ToLowerInvariant());
        bool isNew = await IsBlankAsync(mounts);
        long sizeBytes = layout.SizeBytes ?? new FileInfo(path).Length;
        _file?.RequireSpace(sizeBytes, disks, replaced);
        if (isNew)
        {
            request = request with { Name = name, Path = DirectoryFor(name) };
            if (disks.Any(disk => disk.Name == name))
            {
                throw Refusal($"this node has a disk {name} already", "choose another --name");
            }

            _ = await session.Cluster.CallAsync(
                DiskApi.AddDisk, request with { IsDryRun = true }, session.Ended);
            await FormatAsync(name, sizeBytes, session.Output);
        }

        _file?.Allocate(sizeBytes);
        string directory = await MountAsync(name);
        if (isNew)
        {
            session.Output.Remark($"qublk: {path} has XFS now, and a line in {BootTable.Fstab.FilePath}");
        }

        return request with { Path = directory };
    }

    /// <summary>Mounts what 'disk add' has formatted, and returns the directory.</summary>
    public async Task<string> MountAsync(string name)
    {
        if (await programs.SignaturesOfAsync(path) is not [{ IsOwn: true } signature])
        {
            throw ForeignFile();
        }

        string uuid = $"UUID={signature.Uuid}";
        DiskEncryption? luks = signature.IsEncrypted
            ? new(name, BootTable.Crypttab.LineOf(1, uuid), layout.KeyFile, programs) : null;
        luks?.RequirePossible(isNew: false);
        string raw = _file is null ? path : await _file.AttachAsync();
        if (luks is not null)
        {
            await luks.OpenAsync(raw, signature);
        }

        string source = luks?.Device ?? (_file is null ? uuid : path);
        string directory = await MountDeviceAsync(luks?.Device ?? raw, source, name);
        if (ContainerLayer.IsPresent)
        {
            // The kernel delays this until the mount ends with the container.
            _ = await programs.RunAsync("losetup", "--detach", raw);
        }
        else
        {
            await MountAtBootAsync(source, directory, luks);
        }

        if (layout.SizeBytes is not null)
        {
            if (luks is not null)
            {
                await luks.GrowAsync();
            }

            _ = await programs.RunAsync("xfs_growfs", "-d", directory);
        }

        return directory;
    }

    private static void RequireUnused(string directory, string? source = null)
    {
        if (File.Exists(directory) || (Directory.Exists(directory) &&
            (Directory.EnumerateFileSystemEntries(directory).Any() ||
                PathStatus.DeviceOf(directory) != PathStatus.DeviceOf(directory + "/.."))))
        {
            throw Refusal($"{directory} is in use", "choose another --mount-at");
        }

        if (BootTable.Fstab.LineOf(1, directory) is [var other, ..] && other != source)
        {
            throw Refusal($"{BootTable.Fstab.FilePath} has a line for {directory}",
                "delete that, or choose another --mount-at");
        }
    }

    private string DirectoryFor(string name) => layout.MountAt ?? Path.Combine(MountRoot, name);

    private CommandException ForeignFile() => Refusal(
        $"{path} exists, and is not a disk that 'disk add' has made", "name a file that does not exist");

    // False for a disk that this command has made before. Anything else is refused.
    private async Task<bool> IsBlankAsync(string[] mounts)
    {
        if (!Path.Exists(path))
        {
            return true;
        }

        DiskSignature[] signatures = await programs.SignaturesOfAsync(path);
        if (signatures is [{ IsOwn: true } own] && _device?.IsUblk != true)
        {
            if (layout.IsEncrypted && !own.IsEncrypted)
            {
                throw Refusal($"{path} is a disk without encryption",
                    "add another disk with --encrypt, and name this one in --replaces");
            }

            return false;
        }

        if ((_device ?? throw ForeignFile()).ObstacleOf(mounts, signatures) is var (obstacle, advice))
        {
            throw Refusal($"{path} {obstacle}", advice);
        }

        return true;
    }

    private async Task FormatAsync(string name, long sizeBytes, Output output)
    {
        string directory = DirectoryFor(name);
        RequireUnused(directory);
        if ($"{path}/".StartsWith($"{directory}/", StringComparison.Ordinal))
        {
            throw Refusal($"{path} would be hidden by its own mount at {directory}",
                "name another file, such as one that ends in .img");
        }

        DiskEncryption? luks = layout.IsEncrypted ? new(name, null, layout.KeyFile, programs) : null;
        luks?.RequirePossible(isNew: true);
        if (BootTable.Fstab.LineOf(0, luks?.Device ?? path) is [var source, ..])
        {
            throw Refusal($"{BootTable.Fstab.FilePath} has a line for {source}", "delete that first");
        }

        _ = await programs.RunAsync("mkfs.xfs", "-V");
        if (!ContainerLayer.IsPresent)
        {
            BootTable.Fstab.RequireWritable();
        }

        Task WriteAsync(string target) => luks?.FormatAsync(target, output) ??
            programs.MakeXfsAsync(target, _file is null ? [] : LayeredXfs);
        await (_file?.CreateAsync(sizeBytes, WriteAsync) ?? WriteAsync(path));
    }

    private async Task<string> MountDeviceAsync(string device, string source, string name)
    {
        string[] mounts = await programs.MountsOfAsync(device);
        string directory =
            BootTable.Fstab.LineOf(0, source)?[1] ?? mounts.FirstOrDefault() ?? DirectoryFor(name);
        string? number = PathStatus.BlockDeviceAt(device);
        if (layout.MountAt is { } wanted && wanted != directory && PathStatus.DeviceOf(wanted) != number)
        {
            throw Refusal($"{path} has the mount point {directory}",
                $"leave out --mount-at, or unmount it and delete its line from {BootTable.Fstab.FilePath}");
        }

        if (PathStatus.DeviceOf(directory) != number)
        {
            RequireUnused(directory, source);
            _ = Directory.CreateDirectory(directory);
            _ = await programs.RunAsync("mount", "-t", "xfs", device, directory);
        }

        return directory;
    }

    private async Task MountAtBootAsync(string source, string directory, DiskEncryption? luks)
    {
        if (BootTable.Fstab.LineOf(1, directory) is null)
        {
            // A host boots without the disk, and unmounts it only after the daemon has stopped.
            string options = (_file, luks is not null) switch
            {
                (null, false) => "x-systemd.device-timeout=10s",
                (null, true) => "x-systemd.device-timeout=60s",
                ({ } file, false) => $"loop,x-systemd.requires={file.Unit}",
                ({ } file, true) => $"x-systemd.requires={file.Unit}",
            };
            BootTable.Fstab.Append(
                $"{source} {directory} xfs nofail,{options},x-systemd.before=qublk.service 0 0");
        }

        // The next shutdown then keeps the order, and a unit that would fail at the boot fails now.
        if (HasSystemd)
        {
            _ = await programs.RunAsync("systemctl", "daemon-reload");
            _ = await programs.RunAsync("systemctl", "start", RealPathOf(directory));
            if (luks is not null)
            {
                _ = await programs.RunAsync("systemctl", "start", luks.Unit);
            }
        }
    }
}
