using System.ComponentModel;
using System.Diagnostics;
using System.Globalization;
using Ublk.Cli.Disk;
using Ublk.Common;
using Ublk.Csi.Mounting;
using Ublk.Uring;

namespace Ublk.Cli.Mounts;

/// <summary>
/// Mounts the filesystem of an NBD export read-only, through nbdfuse and a loop device. Both are held only by
/// the mount, so the kernel ends them when the operator unmounts it, and nothing has to be cleaned up.
/// </summary>
internal sealed class ImageMount(TimeProvider time) : IAsyncDisposable
{
    private const int SectorBytes = 512;
    private const UnixFileMode Private =
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;

    private static readonly TimeSpan s_startLimit = TimeSpan.FromSeconds(30);

    private readonly DiskPrograms _programs = new(time);
    private readonly string _folder =
        Directory.CreateDirectory($"/run/qublk-mount-{HexIds.NextText()[..12]}", Private).FullName;

    private Process? _nbdfuse;
    private Mount? _mount;

    /// <summary>Where the export is to listen.</summary>
    public string Socket => $"{_folder}/socket";

    private string FuseFolder => $"{_folder}/fuse";

    private string Staging => $"{_folder}/top";

    private string Image => $"{FuseFolder}/nbd";

    /// <summary>Returns the type of the filesystem.</summary>
    /// <param name="partition">Its number; null if the image has at most one.</param>
    public async Task<string> MountAsync(string directory, int? partition)
    {
        await ConnectAsync();
        (_, long offset, long length, string[] found) = await PartitionAsync(partition);
        string? type = found.FirstOrDefault(IsType)?[5..];
        if (type is null || !found.Contains("USAGE=filesystem", StringComparer.Ordinal))
        {
            throw new CommandException(ExitCode.BadImage,
                type is null ? "no filesystem was found in it"
                    : $"it holds {type}, which is not a filesystem",
                "restore it as a volume instead, see 'qublk volume create --help'");
        }

        // The device is writable, so that the kernel can replay a journal. Its small sectors suit every
        // filesystem.
        string loop = await _programs.RunAsync(
            "losetup", "--find", "--show", "--offset", $"{offset}", "--sizelimit", $"{length}", Image);
        try
        {
            _ = Directory.CreateDirectory(directory);

            // XFS refuses a second filesystem with the UUID of a mounted one.
            string options = type == "xfs" ? "nosuid,nodev,nouuid" : "nosuid,nodev";
            if (await IsBehindPrivateFolderAsync(directory))
            {
                _ = await _programs.RunAsync("mount", "-t", type, "-o", $"ro,{options}", loop, directory);
            }
            else
            {
                await MountClosedAsync(type, options, loop, directory);
            }

            _mount = Mount.At(directory);
        }
        finally
        {
            // A device that is in use ends with its last user.
            _ = await _programs.TryAsync("losetup", "--detach", loop);
        }

        await HideAsync();
        return type;
    }

    /// <summary>Completes when the filesystem is unmounted and nobody uses it any more.</summary>
    public Task EndedAsync(CancellationToken ended) => _nbdfuse!.WaitForExitAsync(ended);

    public async ValueTask DisposeAsync()
    {
        // After an unmount, another filesystem may have the directory and the number of the device.
        if (_nbdfuse is { HasExited: false } && _mount is { } mount &&
            Mount.At(mount.Target)?.Device == mount.Device)
        {
            _ = await _programs.TryAsync("umount", "--lazy", mount.Target);
        }

        await HideAsync();
        _nbdfuse?.Kill();
        _nbdfuse?.Dispose();
    }

    private async Task<bool> IsBehindPrivateFolderAsync(string path) =>
        Path.GetDirectoryName(path) is { } parent && new DirectoryInfo(parent).LinkTarget is null &&
        (await IsPrivateAsync(parent) || await IsBehindPrivateFolderAsync(parent));

    private async Task<bool> IsPrivateAsync(string folder) =>
        (File.GetUnixFileMode(folder) & (UnixFileMode.GroupExecute | UnixFileMode.OtherExecute)) ==
            UnixFileMode.None &&
        await _programs.RunAsync("stat", "--format=%u", folder) == "0";

    // The image's user numbers mean other people on this host. So its top directory is closed before
    // anybody else can reach it. That write goes no further than the overlay.
    private async Task MountClosedAsync(string type, string options, string loop, string directory)
    {
        _ = Directory.CreateDirectory(Staging);
        _ = await _programs.RunAsync("mount", "-t", type, "-o", options, loop, Staging);
        _ = await _programs.TryAsync("chown", "0:0", Staging);
        _ = await _programs.TryAsync("chmod", "0700", Staging);
        if (!await IsPrivateAsync(Staging))
        {
            throw new CommandException(ExitCode.Unsupported,
                $"its filesystem ({type}) cannot be closed to other users",
                "name a directory inside one that only root may enter, such as its home");
        }

        _ = await _programs.RunAsync("mount", "-o", "remount,ro,nosuid,nodev", Staging);
        _ = await _programs.RunAsync("mount", "--bind", Staging, directory);
    }

    private async Task ConnectAsync()
    {
        _ = Directory.CreateDirectory(FuseFolder);
        try
        {
            // A session of its own keeps the signals of the operator's terminal away.
            _nbdfuse = Process.Start(ChildProcess.Piped("setsid", "nbdfuse", FuseFolder, "--unix", Socket))!;
        }
        catch (Win32Exception failure)
        {
            throw new CommandException(
                ExitCode.Unsupported, $"setsid cannot be started: {ChildProcess.ReasonOf(failure)}",
                "install util-linux");
        }

        Task<string> errors = ChildProcess.TailAsync(_nbdfuse.StandardError, 1024, CancellationToken.None);
        await Polling.AskAsync(
            () => File.Exists(Image) || _nbdfuse.HasExited, isOver => !isOver, s_startLimit, time);
        if (!File.Exists(Image))
        {
            _nbdfuse.Kill();
            throw new CommandException(ExitCode.Unsupported,
                $"nbdfuse has not started: {(await errors).Trim().Split('\n')[0]}",
                "it needs /dev/fuse; its package is libnbd-bin on Debian and Ubuntu, and else nbdfuse");
        }
    }

    private async Task<Partition> PartitionAsync(int? wanted)
    {
        // A guest may have seen other sectors than the volume's, and an MBR does not say which it counts.
        List<Partition>[] readings = [await PartitionsAsync(SectorBytes), await PartitionsAsync(4096)];
        List<Partition> all = readings.MaxBy(
            reading => (reading.Count(one => one.Probe.Any(IsType)), reading.Count))!;
        if (all is [])
        {
            return wanted is null ? new Partition(0, 0, 0, await ProbeAsync(0))
                : throw new CommandException(ExitCode.Usage, "it has no partitions", "leave out --partition");
        }

        string[] names = [.. all.Select(one => $"{one.Number} ({Sizes.Format(one.LengthBytes)})")];
        return all.FindAll(one => wanted is null || one.Number == wanted) is [var only] ? only
            : throw new CommandException(
                ExitCode.Usage, $"it has the partitions {Phrase.And(names)}", "choose one with --partition");
    }

    private async Task<List<Partition>> PartitionsAsync(int sectorBytes)
    {
        // partx fails for an image without a partition table, and always prints sectors of 512 bytes.
        ChildResult table = await _programs.ResultAsync(
            "partx", ["-g", "--raw", "--sector-size", $"{sectorBytes}", "-o", "NR,START,SECTORS", Image]);
        List<Partition> all = [];
        foreach (string line in table.LastLines(int.MaxValue))
        {
            long[] numbers =
                Array.ConvertAll(line.Split(' '), word => long.Parse(word, CultureInfo.InvariantCulture));
            long offset = numbers[1] * SectorBytes;
            all.Add(new Partition(numbers[0], offset, numbers[2] * SectorBytes, await ProbeAsync(offset)));
        }

        return all;
    }

    private async Task<string[]> ProbeAsync(long offsetBytes) => (await _programs.ResultAsync(
        "blkid", ["--probe", "--offset", $"{offsetBytes}", "--output", "export", Image])).Output.Split('\n');

    private static bool IsType(string line) => line.StartsWith("TYPE=", StringComparison.Ordinal);

    private async Task HideAsync()
    {
        foreach (string own in Array.FindAll([Staging, FuseFolder], one => Mount.At(one) is not null))
        {
            _ = await _programs.RunAsync("umount", "--lazy", own);
        }

        if (Directory.Exists(_folder))
        {
            Directory.Delete(_folder, recursive: true);
        }
    }

    /// <param name="LengthBytes">0 for the whole image.</param>
    /// <param name="Probe">The lines that blkid prints for it.</param>
    private sealed record Partition(long Number, long OffsetBytes, long LengthBytes, string[] Probe);
}
