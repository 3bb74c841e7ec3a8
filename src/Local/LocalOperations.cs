using Ublk.Common;
using Ublk.Frontend.Ublk;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;

namespace Ublk.Local;

/// <summary>Operations on local devices that another process serves.</summary>
internal sealed class LocalOperations(IUblkDriver driver, RunDirectory run, TimeProvider time)
{
    private static readonly TimeSpan s_goneLimit = TimeSpan.FromSeconds(10);

    /// <summary>All ublk devices of the host.</summary>
    public List<DeviceReport> List()
    {
        var reports = new List<DeviceReport>();
        foreach (int id in driver.ListDevices())
        {
            // A device may be removed during the listing.
            if (driver.GetInfo(id, out UblkDeviceInfo info) == 0)
            {
                reports.Add(Report(info, withCounters: false));
            }
        }

        return reports;
    }

    public DeviceReport Show(int deviceId) =>
        Report(UblkSupport.Inspect(driver, deviceId), withCounters: true);

    /// <summary>Finds a device by its number, its path, or an attached image.</summary>
    /// <exception cref="CommandException">No device matches.</exception>
    public int Resolve(string text) => Find(text) ?? throw new CommandException(ExitCode.NotFound,
        $"{text} is neither a device number nor an attached image",
        "see 'qublk local list'");

    /// <summary>Like <see cref="Resolve"/>; null for an image that is not attached.</summary>
    public int? Find(string text)
    {
        const string Node = "ublkb";
        string name = text.StartsWith("/dev/", StringComparison.Ordinal) ? text[5..] : text;
        string digits = name.StartsWith(Node, StringComparison.Ordinal) ? name[Node.Length..] : name;
        if (int.TryParse(digits, out int id) && id >= 0)
        {
            return id;
        }

        string path = Path.GetFullPath(text);
        foreach (LocalDeviceState state in run.ReadAll())
        {
            bool isIts = state.Options.Image == path ||
                state.Options.Images.Contains(path, StringComparer.Ordinal);
            if (isIts && driver.GetInfo(state.DeviceId, out _) == 0)
            {
                return state.DeviceId;
            }
        }

        return null;
    }

    /// <summary>Stops a device, whichever process serves it, and waits until it is removed.</summary>
    public async Task DetachAsync(int deviceId, bool force)
    {
        UblkDeviceInfo info = UblkSupport.Inspect(driver, deviceId);
        if (info.ServerFlags != UblkDeviceOptions.Mark && !force)
        {
            throw new UblkException(UblkError.Foreign,
                $"device {deviceId} was not made by this program; use --force to remove it anyway");
        }

        bool hasServer = info.State == UblkDeviceState.Live; // In another PID namespace it has no PID.
        string? volume = run.Devices.VolumeOf(deviceId);
        if (volume is not null && hasServer && !force)
        {
            throw new CommandException(ExitCode.Busy,
                $"device {deviceId} belongs to volume {volume}, which the daemon serves",
                $"run 'qublk volume detach {volume}', or use --force to remove only its device");
        }

        UblkSupport.Stop(driver, deviceId, force);
        if (volume is not null)
        {
            DeviceLink.Remove(run.Devices.LinkOf(volume), KernelUblkDriver.BlockPath(deviceId));
        }

        // A running server removes the device itself when its last tag completes.
        if (!hasServer || !await IsGoneAsync(deviceId))
        {
            int result = UblkSupport.Delete(driver, deviceId);
            if (result < 0 && result != -Errno.ENODEV)
            {
                throw UblkException.ForCommand($"delete device {deviceId}", result);
            }

            _ = await IsGoneAsync(deviceId);
        }

        // Another server may have got the number meanwhile.
        if (driver.GetInfo(deviceId, out info) < 0 || info.State == UblkDeviceState.Dead)
        {
            run.Remove(deviceId);
        }
    }

    /// <summary>Changes the size of a device and of what is behind it: a file, or a mirror.</summary>
    public async Task ResizeAsync(int deviceId, long sizeBytes, bool mayShrink)
    {
        DeviceReport device = Show(deviceId);
        if (!device.IsOurs)
        {
            throw new UblkException(
                UblkError.Foreign, $"device {deviceId} was not made by this program");
        }

        bool isMirror = device.Replicas is not null;
        if (device.Image is null && !isMirror)
        {
            throw new CommandException(ExitCode.Usage,
                $"device {deviceId} serves no image",
                "only images and mirrors can be resized");
        }

        if (sizeBytes % device.BlockBytes != 0)
        {
            throw new CommandException(ExitCode.Usage,
                $"{ByteSize.Exact(sizeBytes)} is not a whole number of blocks of {device.BlockBytes} bytes");
        }

        if (sizeBytes < device.SizeBytes && isMirror)
        {
            throw new CommandException(ExitCode.Usage,
                $"{ByteSize.Exact(sizeBytes)} is smaller than the current size " +
                $"({ByteSize.Exact(device.SizeBytes)}): a mirror only grows");
        }

        if (sizeBytes < device.SizeBytes && !mayShrink)
        {
            throw new CommandException(ExitCode.Usage,
                $"{ByteSize.Exact(sizeBytes)} is smaller than the current size " +
                $"({ByteSize.Exact(device.SizeBytes)}): data beyond the new end would be lost",
                "shrink the filesystem first, then use --shrink");
        }

        // To grow, resize the backing store first, then the device. To shrink, do the reverse.
        UblkSupport.RequireResizable(driver, deviceId);
        bool isFile = device.Image is { } path && BlockImage.IsRegularFile(path);
        if (isFile && sizeBytes > device.SizeBytes)
        {
            BlockImage.Resize(device.Image!, sizeBytes);
        }
        else if (isMirror)
        {
            await MirrorControlSocket.GrowAsync(run.ControlPath(deviceId), sizeBytes, time);
        }

        UblkSupport.Resize(driver, deviceId, sizeBytes);
        if (isFile && sizeBytes < device.SizeBytes)
        {
            BlockImage.Resize(device.Image!, sizeBytes);
        }
    }

    /// <summary>The options to take a device over with.</summary>
    /// <param name="images">The image or mirror images that the operator named; may be empty.</param>
    /// <exception cref="CommandException">The device's state is unknown or does not match.</exception>
    public LocalOptions OptionsForRecovery(int deviceId, IReadOnlyList<string> images)
    {
        if (run.Devices.VolumeOf(deviceId) is { } volume)
        {
            throw new CommandException(ExitCode.Usage, $"device {deviceId} belongs to volume {volume}",
                "start the daemon, which takes the device over");
        }

        if (images.Count > 0)
        {
            return OptionsFor(deviceId, [.. images.Select(Path.GetFullPath)]);
        }

        LocalDeviceState state = run.Read(deviceId) ?? throw new CommandException(ExitCode.NotFound,
            $"nothing is known about what device {deviceId} served",
            $"name the image: qublk local recover {deviceId} --image PATH (for a mirror, once for each of " +
            "its images)");
        return state.Options.Target != LocalTargetKind.Memory
            ? state.Options
            : throw new CommandException(ExitCode.Failure,
                $"device {deviceId} served memory of a process that is gone; its data is lost",
                $"remove it with 'qublk local detach {deviceId}'");
    }

    /// <summary>Devices that wait for a local server; those of volumes wait for the daemon.</summary>
    public List<int> Orphans()
    {
        var orphans = new List<int>();
        foreach (int id in driver.ListDevices())
        {
            if (driver.GetInfo(id, out UblkDeviceInfo info) == 0 &&
                info.ServerFlags == UblkDeviceOptions.Mark &&
                info.State is UblkDeviceState.Quiesced or UblkDeviceState.FailIo &&
                run.Devices.VolumeOf(id) is null)
            {
                orphans.Add(id);
            }
        }

        return orphans;
    }

    /// <summary>
    /// The device of this image or mirror that waits for a server, if it may be taken over; otherwise null.
    /// </summary>
    /// <param name="mayTakeOver">Whether --take-over was given.</param>
    /// <exception cref="CommandException">
    /// One of the images belongs to a device that waits for a server. Its pending requests would overwrite
    /// data written to the image in the meantime.
    /// </exception>
    public int? OrphanOf(LocalOptions wanted, bool mayTakeOver)
    {
        HashSet<string> files = [.. wanted.Files.Select(LocalOptions.IdentityOf)];
        foreach (int id in Orphans())
        {
            if (TryRead(id)?.Options is not { } known ||
                known.Files.FirstOrDefault(one => files.Contains(LocalOptions.IdentityOf(one)))
                    is not { } shared)
            {
                continue;
            }

            if (mayTakeOver && known.Target == wanted.Target &&
                files.SetEquals(known.Files.Select(LocalOptions.IdentityOf)))
            {
                return id;
            }

            bool isMirror = known.Target == LocalTargetKind.Mirror;
            string images = string.Join(' ', known.Files.Select(ShellWord.Quote));
            string again = isMirror ? $"qublk local mirror --take-over {images}"
                : $"qublk local attach --take-over {images}";
            throw new CommandException(ExitCode.Busy,
                isMirror ? $"device {id} waits for the mirror that {shared} belongs to"
                    : $"device {id} waits for a server of {shared}",
                $"remove it with 'qublk local detach {id}', or take it over with " +
                $"'qublk local recover {id}' or: {again}");
        }

        return null;
    }

    private LocalOptions OptionsFor(int deviceId, string[] images)
    {
        LocalOptions? known = TryRead(deviceId)?.Options;
        bool isMirror = known?.Target == LocalTargetKind.Mirror;
        if (images.Length > 1)
        {
            return known is null || isMirror
                ? (known ?? LocalOptions.MirrorDefaults) with { Images = images }
                : throw new CommandException(ExitCode.Usage,
                    $"device {deviceId} served {known.Image}, not a mirror",
                    "name one image");
        }

        if (isMirror)
        {
            throw new CommandException(ExitCode.Usage,
                $"device {deviceId} served a mirror of {string.Join(", ", known!.Images)}, not an image");
        }

        if (known is null && ReplicaStore.TryReadSuperblock(images[0]) is { } replica)
        {
            throw new CommandException(ExitCode.Usage,
                $"{images[0]} is replica {replica.Identity.Replica} of a volume, and nothing is known " +
                $"about what device {deviceId} served. If that was a mirror, give --image for each of its " +
                $"images; if it was this image alone, move {ReplicaFormat.MetadataPath(images[0])} away " +
                "first");
        }

        return (known ?? new LocalOptions()) with { Image = images[0], Target = LocalTargetKind.Image };
    }

    private LocalDeviceState? TryRead(int deviceId)
    {
        try
        {
            return run.Read(deviceId);
        }
        catch (CommandException)
        {
            return null; // Damaged; the caller has what it needs from elsewhere.
        }
    }

    // A stopped device never starts again, so one that is not stopped is the next with that number.
    private Task<bool> IsGoneAsync(int deviceId) => Polling.AskAsync(
        () => driver.GetInfo(deviceId, out UblkDeviceInfo info) is var result &&
            (result == -Errno.ENODEV || (result == 0 && info.State != UblkDeviceState.Dead)),
        static isGone => !isGone, s_goneLimit, time);

    private DeviceReport Report(in UblkDeviceInfo info, bool withCounters)
    {
        int id = (int)info.DeviceId;
        _ = driver.GetParameters(id, out UblkParameters parameters);
        bool isOurs = info.ServerFlags == UblkDeviceOptions.Mark;
        LocalDeviceState? state = isOurs ? TryRead(id) : null;
        LocalOptions? options = state?.Options;
        List<long[]> loops = withCounters && isOurs ? UblkCounters.Read(run.CounterPath(id)) : [];
        const int SectorShift = 9;
        return new DeviceReport
        {
            Id = id,
            Path = KernelUblkDriver.BlockPath(id),
            State = UblkSupport.Name(info.State),
            SizeBytes = (long)parameters.DeviceSectors << SectorShift,
            BlockBytes = 1 << parameters.LogicalBlockShift,
            Queues = info.QueueCount,
            Depth = info.QueueDepth,
            Pid = info.ServerPid > 0 && info.State == UblkDeviceState.Live ? info.ServerPid : null,
            IsOurs = isOurs,
            DataPath = state?.DataPath ?? UblkDataPaths.Best(info.Flags).Name(),
            Target = options?.Target.ToString(),
            Image = options?.Target == LocalTargetKind.Image ? options.Image : null,
            Replicas = options?.Target == LocalTargetKind.Mirror ? Replicas(id, options) : null,
            Scrub = options?.Target == LocalTargetKind.Mirror ? run.ReadScrub(id) : null,
            Nbd = options?.Nbd?.Uri,
            Flags = info.Flags.ToString().Split(", "),
            HasVolatileCache =
                (parameters.Attributes & UblkParameters.AttributeVolatileCache) != 0,
            IsReadOnly = (parameters.Attributes & UblkParameters.AttributeReadOnly) != 0,
            Counters = loops.Count > 0 ? Sums(loops) : null,
            RequestsByLoop = loops.Count == 0 ? null
                : [.. loops.Select(loop => loop[(int)UblkCounter.Reads] + loop[(int)UblkCounter.Writes])],
        };
    }

    private List<ReplicaLine> Replicas(int deviceId, LocalOptions options) =>
        run.ReadReplicas(deviceId) ??
        [.. options.Images.Select(image => new ReplicaLine(
            image, Stage: null, 0, HasChecksums: false, Problem: null, Damage: null))];

    private static Dictionary<string, long> Sums(List<long[]> loops)
    {
        var counters = new Dictionary<string, long>(StringComparer.Ordinal);
        foreach (UblkCounter counter in Enum.GetValues<UblkCounter>())
        {
            string name = counter.ToString();
            counters[char.ToLowerInvariant(name[0]) + name[1..]] = loops.Sum(loop => loop[(int)counter]);
        }

        return counters;
    }
}
