using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Cli.Snapshot;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Uring.Native;

namespace Ublk.Cli.Disk;

/// <summary>The verb <c>disk add</c>.</summary>
internal static class DiskAddCommand
{
    private static readonly Argument<string> s_path = new("PATH")
    {
        Description = "A directory on a filesystem of its own; or a blank device or a new file, which " +
            "gets XFS and a line in /etc/fstab",
    };

    private static readonly Option<string?>
        s_name = Text("--name", "NAME", "Name of the disk (default: the last part of PATH)"),
        s_class = Text("--class", "NAME",
            "Class of the disk, such as nvme, for 'volume create --class'; or none"),
        s_mount = Text("--mount-at", "DIR",
            $"Where a device or file is mounted (default: {DiskSetup.MountRoot}/NAME)"),
        s_key = Text("--key-file", "FILE", "Encrypt or unlock with this key (default: a new key in /etc)"),
        s_replaces = Text("--replaces", "DISK", "Then drain this disk of the node, and take over its class");

    private static readonly Option<long?> s_size = new("--size")
    {
        Description = "Make the disk in a file of this size at PATH, or grow that file", HelpName = "SIZE",
        CustomParser = result => ArgumentParsers.Size(result),
    };

    private static readonly Option<bool> s_encrypt = new("--encrypt")
    {
        Description = "Encrypt the device or file with LUKS2, and add a line to /etc/crypttab",
    };

    public static Command Build() => new Verb("add", "Add a disk to this node",
        "If the node has the disk already, the command sets its class and ends its drain. A device or " +
        "file that the command has formatted before is mounted again, and keeps its data.",
        examples:
        [
            "disk add /mnt/nvme1 --class nvme", "disk add /dev/sdb --encrypt",
            $"disk add {PodDisk.FilePath} --size 200G --replaces data",
        ])
    {
        s_path, s_name, s_class, s_mount, s_size, s_encrypt, s_key, s_replaces,
    }.Changes(AddAsync);

    private static Option<string?> Text(string name, string value, string help) =>
        new(name) { HelpName = value, Description = help };

    private static async Task<int> AddAsync(AdminSession session)
    {
        DiskRequest request = DiskRequest.Checked(new DiskRequest
        {
            Path = session.Value(s_path) is { Length: > 0 } given ? Path.GetFullPath(given) : "",
            Name = session.Value(s_name),
            Class = session.Value(s_class)?.ToLowerInvariant() switch { "none" => "", var other => other },
        });
        DiskSetup? setup = session.Cluster.IsRemote ? null : SetupOf(session, request.Path);
        IReadOnlyList<DiskView> before = await DiskCommands.DisksOfAsync(session, node: null);
        DiskView? replaced = await ReplacedAsync(session, before);
        request = request with { Class = request.Class ?? replaced?.Class };
        bool grows = session.Value(s_size) > FileFacts.At(request.Path)?.SizeBytes;
        Task<DiskView> AskDaemonAsync(DiskRequest mounted) => replaced?.Path == mounted.Path
            ? throw RequestRules.Wrong($"disk {replaced.Name} cannot replace itself")
            : session.Cluster.CallAsync(DiskApi.AddDisk, mounted, session.Ended);

        DiskView disk;
        if (setup is null)
        {
            disk = await AskDaemonAsync(request);
        }
        else
        {
            await using FileStream turn = TakeTurn(session);
            disk = await setup.AddAsync(session, request, before, AskDaemonAsync);
        }

        FullCopyNotice.Tell(session.Output, [disk]);
        string text = $"node {disk.Node} stores replicas on disk {disk.Name} at {disk.Path}" +
            (disk.Class is null ? "" : $", of class {disk.Class}") +
            (grows ? $"; it has {Sizes.Format(disk.TotalBytes)} now" : "") +
            (disk.Findings is null || grows ? "" : $"\n{disk.Findings}");
        bool isChanged = grows || !before.Any(one => !one.IsDraining && one.IsDead() == disk.IsDead() &&
            (one.Name, one.Path, one.Class) == (disk.Name, disk.Path, disk.Class));
        if (replaced is not null)
        {
            session.Output.Say(text);
            return await DiskCommands.DrainAsync(session, disk.Node, replaced.Name, new(), isChanged);
        }

        return session.Answer(isChanged, disk, AdminJson.Default.DiskView, (_, output) => output.Say(text));
    }

    // Null for a directory.
    private static DiskSetup? SetupOf(AdminSession session, string path)
    {
        var layout = new DiskLayout(
            TablePath(session.Value(s_mount)), session.Value(s_size),
            session.Value(s_encrypt) || session.Value(s_key) is not null, TablePath(session.Value(s_key)));
        bool isFile = FileFacts.At(path)?.IsRegular ?? layout.SizeBytes is not null;
        if (layout.SizeBytes is not null && !isFile)
        {
            throw RequestRules.Wrong($"--size needs the path of a file, and {path} is none");
        }

        if (layout.SizeBytes < DiskFile.MinBytes || layout.SizeBytes % 4096 > 0)
        {
            throw RequestRules.Wrong(
                $"--size must be at least {Sizes.Format(DiskFile.MinBytes)}, and a multiple of 4 KiB");
        }

        if (!isFile && DiskDevice.At(path) is null)
        {
            return layout is { MountAt: null, IsEncrypted: false } ? null : throw RequestRules.Wrong(
                $"{(layout.IsEncrypted ? s_encrypt.Name : s_mount.Name)} needs a block device, or a file " +
                $"with --size, and {path} is neither");
        }

        if (ContainerLayer.IsPresent && !PodDisk.IsMountedAtStart(path, layout))
        {
            throw CommandException.Unchanged($"the next container would not mount {path}",
                "mount a filesystem on the host and add its directory, or use the chart's daemon.diskFile");
        }

        return new DiskSetup(
            isFile ? TablePath(DiskSetup.RealPathOf(path))! : path, layout, new(session.Context.Time));
    }

    // A path as fstab and crypttab can hold it.
    private static string? TablePath(string? given)
    {
        string? path =
            given is null or "" ? given : Path.TrimEndingDirectorySeparator(Path.GetFullPath(given));
        if (path == "" || path?.Any(letter => char.IsWhiteSpace(letter) || letter == '\\') == true)
        {
            throw CommandException.Unchanged(
                $"'{path}' is empty, or has a blank or a backslash", "choose another path");
        }

        return path;
    }

    // Two commands must not both find a device blank, or a name unused.
    private static FileStream TakeTurn(AdminSession session)
    {
        try
        {
            return new FileStream($"{AdminVerb.PathOf(session.Parse)}.disk-lock", FileMode.OpenOrCreate,
                FileAccess.Write, FileShare.None);
        }
        catch (IOException taken) when (taken.HResult == Errno.EAGAIN)
        {
            throw CommandException.Unchanged(
                "another 'disk add' is running on this host", "wait until it has ended");
        }
    }

    private static async Task<DiskView?> ReplacedAsync(AdminSession session, IReadOnlyList<DiskView> disks)
    {
        string? name = session.Value(s_replaces);
        if (disks.FirstOrDefault(disk => disk.Name == name) is not { } replaced)
        {
            // Every node has had a disk of the first name, so that is no typing error.
            return name is null or DiskRecord.FirstName ? null : throw new CommandException(
                ExitCode.NotFound, $"nothing was changed: this node has no disk {name}",
                "see 'qublk disk list'");
        }

        if (session.Value(s_size) is { } sizeBytes)
        {
            // Otherwise the drain would send them to other nodes. XFS keeps a part for itself.
            double factor = (await session.Cluster.CallAsync(ClusterApi.Status, session.Ended)).Overcommit;
            long bytes = (await session.Cluster.CallAsync(VolumeApi.Volumes, session.Ended))
                .Where(volume => volume.Replicas.Any(one => one.IsOn(replaced)))
                .Sum(volume => volume.SizeBytes);
            long needed = (long)(bytes / factor * 1.05) + (128 << 20);
            if (sizeBytes < needed)
            {
                throw CommandException.Unchanged(
                    $"the replicas on disk {name} have {Sizes.Format(bytes)}, and would not fit",
                    $"give at least --size {(needed >> 30) + 1}G");
            }
        }

        return replaced;
    }
}
