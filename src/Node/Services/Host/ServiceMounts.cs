using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Frontend.Ublk;
using Ublk.Node.Volumes;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Node.Services.Host;

/// <summary>
/// The filesystems of services. Only a child touches a mounted one, because that hangs without a quorum. A
/// nullable text says what is wrong.
/// </summary>
internal sealed class ServiceMounts(VolumeRunDirectory run, Systemctl programs, TimeProvider time)
{
    // udev opens a device for a moment after each unmount.
    private static readonly TimeSpan s_closeLimit = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_closePause = TimeSpan.FromMilliseconds(100);

    /// <summary>Whether a volume is attached here and, if it has a mount point, mounted there.</summary>
    public bool IsInPlace(ServiceVolume volume) => run.AttachmentTagOf(volume.Volume) is not null &&
        (volume.Mount is null || MountAt(volume.Mount)?.Source == (run.LinkedDeviceOf(volume.Volume) ?? ""));

    /// <summary>Which mount point has something else than its volume, to follow the node's name.</summary>
    public string? StrangerIn(ServiceDefinition service) => service.Volumes
        .Where(volume => volume.Mount is not null && !IsInPlace(volume))
        .Select(volume => $"has {MountAt(volume.Mount!)?.Source ?? "nothing"} mounted at {volume.Mount}, " +
            $"instead of volume {volume.Volume}")
        .FirstOrDefault();

    /// <summary>Which of some filesystems can write no more. It waits while a volume does.</summary>
    public async Task<string?> FindDeadAsync(string[] mounts)
    {
        foreach (string mount in mounts.Where(mount => MountAt(mount) is not null))
        {
            if (MountAt(mount) is { Options: ["rw", ..], FilesystemOptions: ["ro", ..] })
            {
                return $"the filesystem at {mount} has become read-only";
            }

            // The table of mounts shows neither a shutdown of XFS nor, on most kernels, one of ext4. The sync
            // of one directory fails then. Otherwise it costs at most the commit that was due anyway.
            ChildResult synced = await programs.RunAsync(["sync", "--", mount], Timeout.InfiniteTimeSpan);
            if (synced.Error.TrimEnd().Split(": ") is
                [.., ("Input/output error" or "Read-only file system") and var error])
            {
                return $"the filesystem at {mount} has shut down ({error})";
            }
        }

        return null;
    }

    public async Task<bool> HasXfsAsync(string volume, CancellationToken over) =>
        run.LinkedDeviceOf(volume) is { } device && TypeIn(await ProbeAsync(device, over)) == "xfs";

    /// <summary>Why a volume could not be mounted on this host, to follow the node's name.</summary>
    public string? UnfitnessOf(ServiceVolume volume, string? options)
    {
        if (volume.Mount is not { } mount)
        {
            return null;
        }

        if (MountAt(mount) is { } now)
        {
            return IsInPlace(volume) ? RefusalOf(options, volume.Volume, now.Type)
                : $"has {now.Source} mounted at {mount}";
        }

        // From the root down, and not into another mount below which the path may go on.
        string path = "";
        foreach (string part in mount.Split('/').Skip(1).TakeWhile(_ => path == "" || MountAt(path) is null))
        {
            path += $"/{part}";
            if (MountAt(path) is null && (new FileInfo(path).LinkTarget is not null || File.Exists(path)))
            {
                return $"has a file or a link at {path}, so it cannot mount at {mount}";
            }
        }

        return null;
    }

    /// <inheritdoc cref="IServiceManager.PrepareAsync"/>
    public async Task<string?> PrepareAsync(ServiceVolume part, string? options, bool isBlank)
    {
        (string volume, string? mount) = part;
        if (run.LinkedDeviceOf(volume) is not { } device)
        {
            return $"volume {volume} has no device; see 'qublk volume explain {volume}'";
        }

        if (MountInfo.All().FirstOrDefault(one => one.Source == device) is { } mounted)
        {
            return IsInPlace(part) ? null
                : $"volume {volume} is mounted at {mounted.Target}, not at {mount}; unmount it first";
        }

        const int NothingFound = 2;
        ChildResult probe = await ProbeAsync(device, CancellationToken.None);
        string[] found = probe.Output.Split('\n');
        bool isToFormat = probe.ExitCode == NothingFound && probe.Error == "" && isBlank;
        if (RefusalOf(options, volume, isToFormat ? "ext4" : TypeIn(probe)) is { } refusal)
        {
            return $"the kernel {refusal}";
        }

        if (isToFormat)
        {
            ChildResult made = await programs.RunAsync(
                ["mkfs.ext4", "-q", "-E", "nodiscard", device], NodeRpcs.PrepareFilesystem.Limit);
            return made.ExitCode == 0 ? null
                : $"volume {volume} could not be formatted: {Systemctl.ComplaintOf(made)}";
        }

        IEnumerable<string> types = found.Where(line => line.Contains("TYPE=", StringComparison.Ordinal));
        bool isFilesystem = found.Contains("USAGE=filesystem", StringComparer.Ordinal);
        return probe.ExitCode switch
        {
            0 when isFilesystem && found.Any(line => line.StartsWith("PTTYPE=", StringComparison.Ordinal)) =>
                $"volume {volume} has the signatures of both a filesystem and a partition table, so one is " +
                "stale; attach it, and list them with 'wipefs DEVICE'",
            0 when isFilesystem => null,
            0 => $"volume {volume} holds other data than a filesystem " +
                $"({string.Join(", ", types)}); " +
                "name it without a mount point, and let a unit open it",
            NothingFound => $"volume {volume} has no filesystem, but has been attached before, so it may " +
                "hold data; if it does not, attach it and make a filesystem yourself",
            _ => $"volume {volume} cannot be examined: {Systemctl.ComplaintOf(probe)}",
        };
    }

    /// <summary>Detaches the mounts of devices that are gone, even if processes still use them.</summary>
    public async Task DetachAsync(ServiceDefinition service)
    {
        foreach (string mount in service.Mounts().OrderDescending(StringComparer.Ordinal)
            .Where(mount => MountAt(mount) is not null))
        {
            _ = await programs.RunAsync(["umount", "--lazy", "--no-canonicalize", mount], Systemctl.Limit);
        }
    }

    /// <summary>What still uses a volume of a service whose units have stopped.</summary>
    public async Task<string?> HolderAsync(ServiceDefinition service, bool hasVolumes)
    {
        if (service.Mounts().FirstOrDefault(mount => MountAt(mount) is not null) is { } busy)
        {
            return $"{busy} cannot be unmounted: {DeviceOpeners.FindBelow(busy) ?? "something"} uses it";
        }

        string? OpenDevice() => service.Volumes.Select(one => run.LinkedDeviceOf(one.Volume)).OfType<string>()
            .FirstOrDefault(DeviceOpeners.Exist);
        return hasVolumes && await Polling.AskAsync(
            () => Task.Run(OpenDevice), open => open is not null, s_closePause, s_closeLimit, time, default)
            is { } device
            ? $"{device} is still in use by " +
                (DeviceOpeners.FindOther(device) ?? "another mount, or a device on top of it")
            : null;
    }

    private Task<ChildResult> ProbeAsync(string device, CancellationToken over) =>
        programs.RunAsync(["blkid", "--probe", "--output", "export", device], Systemctl.Limit, over);

    private static string? TypeIn(ChildResult probe) => probe.Output.Split('\n')
        .FirstOrDefault(line => line.StartsWith("TYPE=", StringComparison.Ordinal))?["TYPE=".Length..];

    private static string? RefusalOf(string? options, string volume, string? type) => type is not null &&
        options?.Split(',').FirstOrDefault(option => FilesystemOptions.IsRefused(type, option)) is { } wrong
            ? $"cannot mount the {type} of volume {volume} with the option '{wrong}'" : null;

    private static MountInfo? MountAt(string path) =>
        MountInfo.All().LastOrDefault(one => one.Target == path);
}
