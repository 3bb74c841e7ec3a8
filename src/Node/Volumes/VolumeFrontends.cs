using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Frontend.Nbd;
using Ublk.Frontend.Ublk;
using Ublk.Frontend.VhostUser;
using Ublk.Node.Volumes.Devices;
using Ublk.Node.Volumes.Nvme;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Volumes;

/// <summary>
/// The frontends of an attached volume: a block device, an NBD export, both, a guest's socket, an NVMe host's
/// subsystem, or none.
/// </summary>
internal sealed class VolumeFrontends(
    VolumeServices host, PeerAttachRequest request, NvmeFrontend? nvme = null)
{
    /// <summary>All exports of a loop share it. Group 1 is for the sessions with other nodes.</summary>
    public const ushort NbdBufferGroup = 2;

    private static readonly TimeSpan s_probeLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_probePause = TimeSpan.FromMilliseconds(100);

    private readonly SerialQueue _ends = new();
    private IVolumeDevice? _device;
    private string? _devicePath;
    private DeviceEnd? _reportedEnd;
    private NbdService? _nbd;
    private GuestSocket? _guest;

    /// <summary>NBD clients resend what is not answered within this time to the next daemon.</summary>
    public static TimeSpan LeaveLimit { get; } = TimeSpan.FromMilliseconds(100);

    /// <summary>Maximum requests in flight to the volume. A guest is alone, and needs fewer.</summary>
    public static int MaxRequests =>
        UblkVolumeDevice.Shape.RequiredTargetRequests + NbdService.TargetRequests;

    /// <summary>Path of the device; null for none, or if it has ended.</summary>
    public string? Device => DeviceEnd is null ? _devicePath : null;

    /// <summary>Null unless the device has ended without the daemon's doing.</summary>
    public DeviceEnd? DeviceEnd => _device?.End ?? _reportedEnd;

    /// <summary>The device's size, if the kernel could not grow it with the volume; otherwise null.</summary>
    public long? StuckDeviceBytes { get; private set; }

    /// <summary>URI of the NBD export; null for none.</summary>
    public string? NbdUri => _nbd?.Address.OnNode(host.Address)
        .UriOf(request.Volume, hasTls: request.SecureNbd is not null);

    /// <summary>Path of the vhost-user socket; null for none.</summary>
    public string? VhostUser => _guest is null ? null : VhostUserPathOf(request);

    /// <summary>Whether an earlier daemon has left a device or a guest.</summary>
    public bool HasLeftUsers => host.Run.DeviceOf(request.Volume) is not null ||
        File.Exists(host.Run.GuestOf(request.Volume)) || NbdGuests.Waiting is not null;

    private NbdGuests NbdGuests => field ??= new(
        host.Run.NbdGuestsOf(request.Volume), host.Run.StaleGuests, NbdTextOf(request),
        process => host.Tell(request.Volume, EventKinds.Outdated, RefusalOf(process)));

    /// <summary>Whether another order asks for the same frontends.</summary>
    public bool AreAs(PeerAttachRequest other) => other.IsDevice == request.IsDevice &&
        other.IsReadOnly == request.IsReadOnly && VhostUserPathOf(other) == VhostUserPathOf(request) &&
        NbdTextOf(other) == NbdTextOf(request) && TlsOf(other) == TlsOf(request) && IsNvmeAs(other);

    /// <summary>Checks that the frontends can be started, without changing anything.</summary>
    /// <exception cref="CommandException">A frontend cannot be started.</exception>
    public void Check()
    {
        if (nvme is not null && !host.Nvme.IsOn)
        {
            throw NvmeFrontend.IsOff(host.Metadata.State.Node(host.Node.Value)?.Name);
        }

        // A takeover that failed later would leave no attachment from which the next one could inherit.
        if (Address() is { } address && request.TakesOver)
        {
            host.Run.Create();
            NbdService.RequireFree(address);
        }

        if (VhostUserPathOf(request) is { } path)
        {
            _ = SocketPath.EndPointOf(path);
        }

        if (TlsOf(request) is { } files)
        {
            ExportTls.Check(files);
        }

        if (request.IsDevice)
        {
            _ = NewDevice();
        }
    }

    /// <summary>
    /// Starts the frontends; takes over a device left by an earlier daemon. After a failure, another call
    /// starts the rest.
    /// </summary>
    public Task StartAsync(Loop loop, IBlockTarget target, PayloadPool pool) => _ends.RunAsync(async () =>
    {
        host.Run.Create();
        if (_nbd is null && Address() is { } address)
        {
            var export = new NbdExport(
                request.Volume, request.Volume, target, NbdService.TargetRequests, request.IsDevice);
            var offer = new NbdOffer { Address = address, Name = request.Volume, Tls = TlsOf(request) };
            _nbd = await NbdService.BindAsync(loop, pool, [export], offer, NbdBufferGroup, host.Time,
                text => VolumeLog.Said(host.Log, LogLevel.Information, request.Volume, "tls-files", text),
                text => VolumeLog.Said(host.Log, LogLevel.Information, request.Volume, "nbd-client", text),
                address.SocketPath is null ? null : NbdGuests);
        }

        if (request.IsDevice && _device is null)
        {
            await StartDeviceAsync(loop, target, pool);
        }

        if (_guest is null && VhostUserPathOf(request) is { } path)
        {
            string serial = host.Metadata.State.Volume(request.Volume) is { } volume
                ? SerialNumbers.Of(volume) : request.Volume;
            var export = new VhostUserExport(
                target, pool, serial, warning => VolumeLog.Warned(host.Log, request.Volume, warning));
            _guest = await GuestSocket.StartAsync(
                path, host.Run.GuestOf(request.Volume), loop, export, host.Time);
        }

        if (nvme is not null)
        {
            await nvme.StartAsync();
        }

        _nbd?.Open();
    });

    /// <summary>The device that an earlier daemon left; null if the kernel no longer has it.</summary>
    public DeviceNumber? LeftDevice() =>
        host.Run.DeviceOf(request.Volume) is { } left && DeviceOf(left.IsNbd)?.Exists(left.Number) == true
            ? left : null;

    /// <summary>Removes the record and link of a left device that no longer exists.</summary>
    public void ForgetDeadDevice()
    {
        (DeviceOf(isNbd: false) as UblkVolumeDevice)?.DropUnfinished();

        // A daemon that cannot open the driver leaves an existing device to one that can.
        if (host.Run.DeviceOf(request.Volume) is { } left &&
            !(DeviceOf(left.IsNbd)?.Exists(left.Number) ?? File.Exists(left.Path)))
        {
            host.Run.ForgetDevice(request.Volume);
        }
    }

    /// <summary>Reports once that the device has ended, and frees a removed one.</summary>
    public async Task ReapDeviceAsync()
    {
        if (_reportedEnd is not null || DeviceEnd is not { } end)
        {
            return;
        }

        _reportedEnd = end;
        host.Tell(request.Volume, EventKinds.DeviceEnded,
            $"volume {request.Volume} has no working device: {end.Reason}; {end.AdviceFor(request.Volume)}");
        if (end.IsRemoved)
        {
            await _ends.RunAsync(FreeRemovedDeviceAsync);
        }
    }

    /// <summary>Why a second node would corrupt what is used here; null if nothing is known.</summary>
    public string? DangerOfSharing()
    {
        if (_guest is { Server.HasOutdatedGuest: true })
        {
            return $"the guest of volume {request.Volume} has stale caches, because the volume was " +
                "detached or written elsewhere; restart the guest before you migrate it";
        }

        if (NbdGuests.Stale is > 0 and int process)
        {
            return RefusalOf(process);
        }

        bool IsOnDevice(MountInfo mount) =>
            mount.Source == Device || mount.Source.StartsWith($"{Device}p", StringComparison.Ordinal);
        return Device is not null && MountInfo.All().FirstOrDefault(IsOnDevice) is { } mounted
            ? $"volume {request.Volume} is mounted at {mounted.Target}, and a second node would corrupt " +
                "that filesystem; sharing is only for a guest's live migration. Unmount it, and use " +
                $"'qublk volume move {request.Volume} NODE'"
            : null;
    }

    /// <summary>Reserves the NBD export for its client if it has one, and returns how many it has.</summary>
    public Task<int> ReserveExportAsync() => _nbd?.ReserveAsync() ?? Task.FromResult(0);

    /// <summary>Grows the device to the volume's new size, if the kernel can.</summary>
    public async Task ResizeAsync(long sizeBytes)
    {
        if (_device is { End: null } device && StuckDeviceBytes is null)
        {
            StuckDeviceBytes = await device.GrowAsync(sizeBytes);
        }
    }

    /// <summary>Stops the frontends; requests in flight get a reply.</summary>
    /// <param name="isForced">Stop even if they are in use.</param>
    /// <exception cref="UblkException">The device is in use; nothing was stopped.</exception>
    /// <exception cref="CommandException">Clients are connected; nothing was stopped.</exception>
    public Task StopAsync(bool isForced) => _ends.RunAsync(async () =>
    {
        if (!isForced && _nbd is not null && await _nbd.ConnectionCountAsync() is > 0 and int count)
        {
            throw new CommandException(ExitCode.Busy,
                $"{count} NBD clients use volume {request.Volume}", "disconnect them first, or use --force");
        }

        // After a restart of the daemon, an idle QEMU has not reconnected yet.
        if (!isForced && !request.IsReadOnly && NbdGuests.Waiting is { } process)
        {
            throw process == NbdGuests.Unseen.Id
                ? new CommandException(ExitCode.Busy,
                    $"a client of volume {request.Volume} may have yet to reconnect",
                    "if it has ended, connect to the socket once, as with nbdinfo, and repeat the command")
                : new CommandException(ExitCode.Busy,
                    $"process {process} uses volume {request.Volume}, and has yet to reconnect",
                    "stop it first, or use --force");
        }

        if (!isForced && _guest is { Server.IsConnected: true })
        {
            throw new CommandException(ExitCode.Busy,
                $"a guest uses volume {request.Volume} through {VhostUser}", "stop it first, or use --force");
        }

        if (!isForced && _guest is { Server.IsInUse: true })
        {
            throw new CommandException(ExitCode.Busy,
                $"the guest of volume {request.Volume} has gone, but its last requests have not ended",
                $"see 'qublk volume explain {request.Volume}', or use --force");
        }

        if (nvme is not null)
        {
            await nvme.StopAsync(isForced);
        }

        if (request.VhostUser is not null)
        {
            await StopGuestAsync();
            host.Run.ForgetDevice(request.Volume);
        }

        if (_device is not null)
        {
            await _device.StopAsync(isForced);
            (_device, _devicePath) = (null, null);
            host.Run.ForgetDevice(request.Volume);
        }

        await StopNbdAsync(isForced ? TimeSpan.Zero : NbdService.StopLimit);
        NbdGuests.Fence();
    });

    /// <summary>
    /// Like an unforced <see cref="StopAsync"/>, but waits a while for the device to be closed. When a guest
    /// closes it, udev opens it to look for filesystems, and on a shared volume that waits for the turn.
    /// </summary>
    public Task StopWhenClosedAsync() =>
        new Retry(s_probePause, host.Time) { Limit = s_probeLimit }.CallAsync(
            () => StopAsync(isForced: false),
            busy => ExitCodes.Of(busy) == ExitCode.Busy && _device is not null, CancellationToken.None);

    /// <summary>
    /// Prepares for daemon shutdown, before the volume stops. From now on, failed requests are not reported
    /// to users but reissued to the next daemon. Call <see cref="LeaveAsync"/> next.
    /// </summary>
    public Task BeginLeaveAsync() => _ends.RunAsync(async () =>
    {
        if (_device is { } device)
        {
            await device.BeginLeaveAsync();
        }

        if (_nbd is { } nbd)
        {
            await nbd.BeginStopAsync();
        }

        if (nvme is not null)
        {
            await nvme.BeginStopAsync(isForced: true);
        }

        if (_guest is { } guest)
        {
            await guest.Server.BeginLeaveAsync();
        }
    });

    /// <summary>The device waits for the next daemon, and so do NBD clients and a guest.</summary>
    public Task LeaveAsync() => _ends.RunAsync(async () =>
    {
        if (_device is { } device)
        {
            await device.LeaveAsync();
        }

        if (nvme is not null)
        {
            await nvme.StopAsync(isForced: true);
        }

        (_device, _devicePath) = (null, null);
        await StopNbdAsync(LeaveLimit);
        await StopGuestAsync();
    });

    /// <summary>Ends the device and the guests that an earlier daemon left of a lost volume.</summary>
    public async Task DropAsync()
    {
        NbdGuests.Fence();
        if (host.Run.DeviceOf(request.Volume) is { } left && DeviceOf(left.IsNbd) is { } device)
        {
            await Task.Run(() => device.Drop(left.Number));
        }

        host.Run.ForgetDevice(request.Volume);
    }

    /// <summary>The paths and the NBD URI, for messages.</summary>
    public string Describe() => ((Device ?? VhostUser) is { } device ? $", at {device}" : "") +
        (NbdUri is { } uri ? $", at {uri}" : "") +
        (request.Nvme is { } order ? $", for NVMe host {order.Host}" : "");

    private static ExportTlsFiles? TlsOf(PeerAttachRequest wanted) =>
        wanted.SecureNbd is { } tls ? new ExportTlsFiles(tls.Certificate, tls.Key, tls.Authority) : null;

    private string RefusalOf(int process) => NbdGuests.RefusalOf(process, $"volume {request.Volume}");

    private bool IsNvmeAs(PeerAttachRequest other) => nvme is null ? other.Nvme is null
        : host.Metadata.State.Volume(request.Volume) is { } volume &&
            NvmeRules.Continues(volume, other.Nvme, other.IsReadOnly);

    private string? NbdTextOf(PeerAttachRequest wanted) => (wanted.SecureNbd?.Address ?? wanted.Nbd) switch
    {
        "" => host.Run.SocketOf(wanted.Volume),
        var text => text,
    };

    private string? VhostUserPathOf(PeerAttachRequest wanted) =>
        wanted.VhostUser is "" ? host.Run.VhostUserSocketOf(wanted.Volume) : wanted.VhostUser;

    private NbdAddress? Address()
    {
        if (NbdTextOf(request) is not { } text)
        {
            return null;
        }

        if (!NbdAddress.TryParse(text, out NbdAddress? address, out string? problem))
        {
            throw new CommandException(ExitCode.Usage, problem!);
        }

        return address;
    }

    private IVolumeDevice? DeviceOf(bool isNbd)
    {
        if (isNbd)
        {
            return NbdDriver.Open() is { } nbd ? new NbdVolumeDevice(nbd, host, request.Volume) : null;
        }

        return host.Driver is { } ublk ? new UblkVolumeDevice(ublk, host, request.Volume) : null;
    }

    private IVolumeDevice NewDevice()
    {
        try
        {
            if (host.Driver is { } ublk)
            {
                _ = UblkSupport.Require(ublk);
            }
        }
        catch (UblkException old) when (
            old.Error == UblkError.KernelTooOld && DeviceOf(isNbd: true) is { } nbd)
        {
            return nbd;
        }

        return DeviceOf(isNbd: host.Driver is null) ?? throw new CommandException(ExitCode.Unsupported,
            "this kernel has no ublk driver",
            "load it with 'modprobe ublk_drv' or, before Linux 6.5, 'modprobe nbd', or see 'qublk doctor'. " +
            $"To serve NBD clients instead: qublk volume attach {request.Volume} --node " +
            $"{host.Metadata.State.Node(host.Node.Value)?.Name} --nbd" +
            (request.IsReadOnly ? " --read-only" : "") +
            (request.TakesOver ? " --takeover" : ""));
    }

    private async Task StartDeviceAsync(Loop loop, IBlockTarget target, PayloadPool pool)
    {
        DeviceNumber? left = LeftDevice();
        IVolumeDevice device = left is null ? NewDevice() : DeviceOf(left.Value.IsNbd)!;
        DeviceNumber number = await device.StartAsync(left?.Number, loop, target, pool);
        (_device, _devicePath) = (device, number.Path);
        if (left is null && !target.Limits.HasVolatileCache)
        {
            host.Run.KeepWriteThrough(request.Volume);
        }

        host.Run.KeepDevice(request.Volume, number);
    }

    // The link goes first, because the kernel gives the number to the next device once this one is freed.
    private async Task FreeRemovedDeviceAsync()
    {
        if (_device is not { } device)
        {
            return;
        }

        host.Run.ForgetDevice(request.Volume);
        (_device, _devicePath) = (null, null);
        try
        {
            await device.StopAsync(isForced: true);
        }
        catch (UblkException failure)
        {
            VolumeLog.Warned(host.Log, request.Volume, failure.Message);
        }
    }

    private async Task StopGuestAsync()
    {
        if (Interlocked.Exchange(ref _guest, null) is { } guest)
        {
            await guest.StopAsync();
        }
    }

    private async Task StopNbdAsync(TimeSpan limit)
    {
        if (_nbd is { } nbd)
        {
            _nbd = null;
            await nbd.StopAsync(limit);
        }
    }
}
