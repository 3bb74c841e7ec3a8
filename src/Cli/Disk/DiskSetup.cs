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

    // The commands that take back what this run has attached, unlocked and mounted.
    private readonly Stack<string[]> _undo = new();

    /// <summary>
    /// Options of mkfs.xfs above a file or LUKS: it discards nothing, and writes its log in whole blocks of
    /// what lies below. Direct I/O of 512 bytes stays possible.
    /// </summary>
    public static string[] LayeredXfs => ["-K", "-s", "size=4096"];

    public static bool HasSystemd =>
        Directory.Exists("/run/systemd/system") && BootTable.Fstab.FilePath == "/etc/fstab";

    /// <summary>Follows links, because systemd knows mounts only by their real paths.</summary>
    public static string RealPathOf(string path) => Mount.Resolved(
        new FileInfo(path).LinkTarget is null ? path : File.ResolveLinkTarget(path, true)!.FullName);

    /// <summary>Does all that. A refused disk stays unmounted, and gets no line for the boot.</summary>
    /// <param name="disks">The disks of this node.</param>
    /// <param name="add">Asks the daemon to add the mounted filesystem.</param>
    public async Task<DiskView> AddAsync(
        AdminSession session, DiskRequest request, IReadOnlyList<DiskView> disks,
        Func<DiskRequest, Task<DiskView>> add)
    {
        DiskView? DiskAt(string[] mounts) =>
            disks.FirstOrDefault(disk => mounts.Contains(disk.Path, StringComparer.Ordinal));
        string[] mounts = _device is null ? [] : await programs.MountsOfAsync(path);
        if (!layout.IsEncrypted && DiskAt(mounts) is { Path: { } at } known && !await LacksLineAsync(at))
        {
            return await add(request with { Path = at, Name = request.Name ?? known.Name });
        }

        string name = request.Name ?? _device?.Name ??
            RequestRules.Name("disk", Path.GetFileNameWithoutExtension(path).ToLowerInvariant());
        bool isNew = await IsBlankAsync(mounts);
        long sizeBytes = layout.SizeBytes ?? new FileInfo(path).Length;
        ClusterView cluster = await session.Cluster.CallAsync(ClusterApi.Status, session.Ended);
        _file?.RequireSpace(sizeBytes, disks, cluster.Overcommit);
        if (isNew)
        {
            request = request with { Name = name, Path = DirectoryFor(name) };
            if (disks.Any(disk => disk.Name == name))
            {
                throw CommandException.Unchanged(
                    $"this node has a disk {name} already", "choose another --name");
            }

            _ = await session.Cluster.CallAsync(
                DiskApi.AddDisk, request with { IsDryRun = true }, session.Ended);
            await FormatAsync(name, sizeBytes, session.Output);
        }

        (Layers layers, string directory, DiskView added) = await UndoingAsync(async () =>
        {
            Layers opened = await OpenAsync(name, isNew);
            if (!isNew && DiskAt(await programs.MountsOfAsync(opened.Device)) is null)
            {
                await new DiskOwner(path, cluster, programs)
                    .RequireOwnAsync(opened.Device, $"{AdminVerb.PathOf(session.Parse)}.disk-check");
            }

            string mounted = await MountAndGrowAsync(opened, name, sizeBytes);
            if (!ContainerLayer.IsPresent && BootTable.Fstab.LineOf(1, mounted) is null)
            {
                BootTable.Fstab.RequireWritable();
            }

            return (opened, mounted, await add(request with { Path = mounted }));
        });
        await KeepMountedAsync(layers, directory);
        if (isNew)
        {
            session.Output.Remark($"qublk: {path} has XFS now, and a line in {BootTable.Fstab.FilePath}");
        }

        return added;
    }

    /// <summary>Mounts what 'disk add' has formatted, and returns the directory.</summary>
    public async Task<string> MountAsync(string name)
    {
        Layers layers = await OpenAsync(name, isNew: false);
        string directory = await MountDeviceAsync(layers.Device, layers.Source, name);
        await KeepMountedAsync(layers, directory);
        return directory;
    }

    private static void RequireUnused(string directory, string? source = null)
    {
        if (File.Exists(directory) || (Directory.Exists(directory) &&
            (Directory.EnumerateFileSystemEntries(directory).Any() ||
                PathStatus.DeviceOf(directory) != PathStatus.DeviceOf(directory + "/.."))))
        {
            throw CommandException.Unchanged($"{directory} is in use", "choose another --mount-at");
        }

        if (BootTable.Fstab.LineOf(1, directory) is [var other, ..] && other != source)
        {
            throw CommandException.Unchanged($"{BootTable.Fstab.FilePath} has a line for {directory}",
                "delete that, or choose another --mount-at");
        }
    }

    private string DirectoryFor(string name) => layout.MountAt ?? Path.Combine(MountRoot, name);

    private CommandException ForeignFile() => CommandException.Unchanged(
        $"{path} exists, and is not a disk that 'disk add' has made", "name a file that does not exist");

    // A command was interrupted before its last step.
    private async Task<bool> LacksLineAsync(string directory) =>
        BootTable.Fstab.LineOf(1, directory) is null &&
        await programs.SignaturesOfAsync(path) is [{ IsOwn: true }];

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
                throw CommandException.Unchanged($"{path} is a disk without encryption",
                    "add another disk with --encrypt, and name this one in --replaces");
            }

            return false;
        }

        if ((_device ?? throw ForeignFile()).ObstacleOf(mounts, await programs.LoopsOfAsync(path), signatures)
            is var (obstacle, advice))
        {
            throw CommandException.Unchanged($"{path} {obstacle}", advice);
        }

        return true;
    }

    private async Task FormatAsync(string name, long sizeBytes, Output output)
    {
        string directory = DirectoryFor(name);
        RequireUnused(directory);
        if ($"{path}/".StartsWith($"{directory}/", StringComparison.Ordinal))
        {
            throw CommandException.Unchanged($"{path} would be hidden by its own mount at {directory}",
                "name another file, such as one that ends in .img");
        }

        DiskEncryption? luks = layout.IsEncrypted ? new(name, null, layout.KeyFile, programs) : null;
        luks?.RequireKeyApart(path);
        luks?.RequirePossible(isNew: true);
        if (BootTable.Fstab.LineOf(0, luks?.Device ?? path) is [var source, ..])
        {
            throw CommandException.Unchanged(
                $"{BootTable.Fstab.FilePath} has a line for {source}", "delete that first");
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

    private async Task<T> UndoingAsync<T>(Func<Task<T>> work)
    {
        try
        {
            return await work();
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not (null or ExitCode.TimedOut))
        {
            // A daemon that has not answered may have taken the disk. A busy layer needs those below it.
            foreach (string[] command in _undo)
            {
                if (!await programs.TryAsync(command[0], command[1..]))
                {
                    break;
                }
            }

            throw;
        }
    }

    private async Task<Layers> OpenAsync(string name, bool isNew)
    {
        if (await programs.SignaturesOfAsync(path) is not [{ IsOwn: true } signature])
        {
            throw ForeignFile();
        }

        string uuid = $"UUID={signature.Uuid}", raw = path;
        DiskEncryption? luks = signature.IsEncrypted
            ? new(name, BootTable.Crypttab.LineOf(1, uuid), layout.KeyFile, programs) : null;
        luks?.RequirePossible(isNew: false);
        if (_file is not null)
        {
            bool wasAttached = await programs.LoopsOfAsync(path) is not [];
            raw = await _file.AttachAsync();
            if (!wasAttached)
            {
                _undo.Push(["losetup", "--detach", raw]);
            }
        }

        if (luks is null)
        {
            return new(signature, raw, null, _file is null ? uuid : path);
        }

        if (await luks.OpenAsync(raw))
        {
            _undo.Push(luks.CloseCommand);
        }

        // Under another label, a filesystem that is not recognised may just be damaged.
        if (signature.Label == DiskSignature.UnfinishedLabel)
        {
            await luks.FinishAsync(raw, isNew);
        }

        return new(signature, raw, luks, luks.Device);
    }

    private async Task<string> MountAndGrowAsync(Layers layers, string name, long sizeBytes)
    {
        if (_file is not null)
        {
            _file.Allocate(sizeBytes);
            _ = await programs.RunAsync("losetup", "--set-capacity", layers.Raw);
        }

        string directory = await MountDeviceAsync(layers.Device, layers.Source, name);
        if (layout.SizeBytes is not null)
        {
            if (layers.Luks is { } luks)
            {
                await luks.GrowAsync();
            }

            _ = await programs.RunAsync("xfs_growfs", "-d", directory);
        }

        return directory;
    }

    private async Task<string> MountDeviceAsync(string device, string source, string name)
    {
        string[] mounts = await programs.MountsOfAsync(device);
        string directory =
            BootTable.Fstab.LineOf(0, source)?[1] ?? mounts.FirstOrDefault() ?? DirectoryFor(name);
        string? number = PathStatus.BlockDeviceAt(device);
        if (layout.MountAt is { } wanted && wanted != directory && PathStatus.DeviceOf(wanted) != number)
        {
            throw CommandException.Unchanged($"{path} has the mount point {directory}",
                $"leave out --mount-at, or unmount it and delete its line from {BootTable.Fstab.FilePath}");
        }

        if (PathStatus.DeviceOf(directory) != number)
        {
            RequireUnused(directory, source);
            _ = Directory.CreateDirectory(directory);
            _ = await programs.RunAsync("mount", "-t", "xfs", device, directory);
            _undo.Push(["umount", directory]);
        }

        return directory;
    }

    private async Task KeepMountedAsync(Layers layers, string directory)
    {
        (DiskSignature signature, string raw, DiskEncryption? luks, string source) = layers;
        if (ContainerLayer.IsPresent)
        {
            // The kernel delays this until the mount ends with the container.
            _ = await programs.RunAsync("losetup", "--detach", raw);
            return;
        }

        luks?.UnlockAtBoot(signature);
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

    /// <param name="Raw">The device, or the loop device of the file.</param>
    /// <param name="Source">What names the filesystem in fstab.</param>
    private sealed record Layers(DiskSignature Signature, string Raw, DiskEncryption? Luks, string Source)
    {
        public string Device => Luks?.Device ?? Raw;
    }
}
