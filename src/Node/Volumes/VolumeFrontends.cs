using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Frontend.Nbd;
using Ublk.Frontend.Ublk;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Volumes;

/// <summary>The frontends of an attached volume: a ublk device, an NBD export, both, or neither.</summary>
internal sealed class VolumeFrontends(VolumeServices host, PeerAttachRequest request)
{
    // All exports of a loop share one group. Group 1 is for the sessions with other nodes.
    private const ushort NbdBufferGroup = 2;

    private static readonly UblkDeviceOptions s_shape = new();

    // Clients resend requests that are not answered within this time to the next daemon.
    private static readonly TimeSpan s_leaveLimit = TimeSpan.FromMilliseconds(100);

    private static readonly TimeSpan s_probeLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_probePause = TimeSpan.FromMilliseconds(100);

    private readonly SerialQueue _ends = new();
    private UblkDevice? _device;
    private UblkCounters? _counters;
    private NbdService? _nbd;
    private long _deviceBytes;

    /// <summary>Maximum requests in flight to the volume, over all frontends.</summary>
    public static int MaxRequests => s_shape.RequiredTargetRequests + NbdService.TargetRequests;

    /// <summary>Path of the device; null for none.</summary>
    public string? Device => _device?.Path;

    /// <summary>The device's size, if the kernel could not grow it with the volume; otherwise null.</summary>
    public long? StuckDeviceBytes { get; private set; }

    /// <summary>URI of the NBD export; null for none.</summary>
    public string? NbdUri => _nbd?.Address.OnNode(host.Address)
        .UriOf(request.Volume, hasTls: request.SecureNbd is not null);

    /// <summary>Whether another order asks for the same frontends.</summary>
    public bool AreAs(PeerAttachRequest other) => other.IsDevice == request.IsDevice &&
        other.IsReadOnly == request.IsReadOnly &&
        NbdTextOf(other) == NbdTextOf(request) && TlsOf(other) == TlsOf(request);

    /// <summary>Checks that the frontends can be started, without changing anything.</summary>
    /// <exception cref="CommandException">A frontend cannot be started.</exception>
    public void Check()
    {
        _ = Address();
        if (TlsOf(request) is { } files)
        {
            ExportTls.Check(files);
        }

        if (request.IsDevice)
        {
            _ = UblkSupport.Require(Driver());
        }
    }

    /// <summary>Starts the frontends; takes over a device left by an earlier daemon.</summary>
    public Task StartAsync(Loop loop, IBlockTarget target, PayloadPool pool) => _ends.RunAsync(async () =>
    {
        host.Run.Create();
        if (Address() is { } address)
        {
            var export = new NbdExport(request.Volume, request.Volume, target, NbdService.TargetRequests);
            var offer = new NbdOffer { Address = address, Name = request.Volume, Tls = TlsOf(request) };
            _nbd = await NbdService.BindAsync(loop, pool, [export], offer, NbdBufferGroup, host.Time,
                warning => VolumeLog.Warned(host.Log, request.Volume, warning),
                text => VolumeLog.Said(host.Log, LogLevel.Information, request.Volume, "tls-files", text));
        }

        if (request.IsDevice)
        {
            await StartDeviceAsync(loop, _nbd?.ShareTarget() ?? target, pool);
        }

        _nbd?.Open();
    });

    /// <summary>The device that an earlier daemon left; null if the kernel has none.</summary>
    public int? LeftDevice() =>
        host.Run.DeviceOf(request.Volume) is { } left && UblkSupport.Exists(Driver(), left) ? left : null;

    /// <summary>Reserves the NBD export for its client if it has one, and returns how many it has.</summary>
    public Task<int> ReserveExportAsync() => _nbd?.ReserveAsync() ?? Task.FromResult(0);

    /// <summary>Grows the device to the volume's new size, if the kernel can.</summary>
    public async Task ResizeAsync(long sizeBytes)
    {
        if (_device is not { } device || sizeBytes <= _deviceBytes || StuckDeviceBytes is not null)
        {
            return;
        }

        try
        {
            await Task.Run(() => UblkSupport.Resize(Driver(), device.Id, sizeBytes));
            _deviceBytes = sizeBytes;
        }
        catch (UblkException refused) when (refused.Error == UblkError.KernelTooOld)
        {
            StuckDeviceBytes = _deviceBytes;
        }
    }

    /// <summary>Stops the frontends; requests in flight get a reply.</summary>
    /// <param name="isForced">Stop even if they are in use.</param>
    /// <exception cref="UblkException">The device is in use; nothing was stopped.</exception>
    /// <exception cref="CommandException">NBD clients are connected; nothing was stopped.</exception>
    public Task StopAsync(bool isForced) => _ends.RunAsync(async () =>
    {
        if (!isForced && _nbd is not null && await _nbd.ConnectionCountAsync() is > 0 and int count)
        {
            throw new CommandException(ExitCode.Busy,
                $"{count} NBD clients use volume {request.Volume}; disconnect them first, or use --force");
        }

        if (_device is not null)
        {
            await _device.StopAsync(isForced);
            _device = null;
            Forget();
        }

        await StopNbdAsync(isForced ? TimeSpan.Zero : NbdService.StopLimit);
    });

    /// <summary>
    /// Like an unforced <see cref="StopAsync"/>, but waits a while for the device to be closed. When a guest
    /// closes it, udev opens it to look for filesystems, and on a shared volume that waits for the turn.
    /// </summary>
    public async Task StopWhenClosedAsync()
    {
        long start = host.Time.GetTimestamp();
        while (true)
        {
            try
            {
                await StopAsync(isForced: false);
                return;
            }
            catch (UblkException busy) when (
                busy.Error == UblkError.Busy && host.Time.GetElapsedTime(start) < s_probeLimit)
            {
                await Task.Delay(s_probePause, host.Time);
            }
        }
    }

    /// <summary>
    /// Prepares for daemon shutdown, before the volume stops. From now on, failed requests are not reported
    /// to users but reissued to the next daemon. Call <see cref="LeaveAsync"/> next.
    /// </summary>
    public Task BeginLeaveAsync() => _ends.RunAsync(async () =>
    {
        await (_device?.LeaveFailuresAsync() ?? Task.CompletedTask);
        await (_nbd?.BeginStopAsync() ?? Task.CompletedTask);
    });

    /// <summary>The device waits for the next daemon, and so do NBD clients.</summary>
    public Task LeaveAsync() => _ends.RunAsync(async () =>
    {
        if (_device is not null)
        {
            _ = await _device.QuiesceAsync();
            _device = null;
        }

        await StopNbdAsync(s_leaveLimit);
    });

    /// <summary>Removes the device that an earlier daemon left of a lost volume, if any.</summary>
    public async Task DropAsync()
    {
        if (host.Run.DeviceOf(request.Volume) is { } left && host.Driver is { } driver)
        {
            await Task.Run(() =>
            {
                UblkSupport.Stop(driver, left, force: true);
                _ = UblkSupport.Delete(driver, left);
            });
        }

        Forget();
    }

    /// <summary>The device path and NBD URI, for messages.</summary>
    public string Describe() => (Device is { } device ? $", at {device}" : "") +
        (NbdUri is { } uri ? $", at {uri}" : "");

    private static ExportTlsFiles? TlsOf(PeerAttachRequest wanted) =>
        wanted.SecureNbd is { } tls ? new ExportTlsFiles(tls.Certificate, tls.Key, tls.Authority) : null;

    private string? NbdTextOf(PeerAttachRequest wanted) => (wanted.SecureNbd?.Address ?? wanted.Nbd) switch
    {
        "" => host.Run.SocketOf(wanted.Volume),
        var text => text,
    };

    private NbdAddress? Address() => NbdTextOf(request) is not { } text ? null
        : NbdAddress.TryParse(text, out NbdAddress? address, out string? problem) ? address
        : throw new CommandException(ExitCode.Usage, problem!);

    private IUblkDriver Driver() => host.Driver ?? throw new CommandException(ExitCode.Unsupported,
        "this kernel has no ublk driver; load it with 'modprobe ublk_drv', or see 'qublk doctor'. To serve " +
        $"NBD clients instead: qublk volume attach {request.Volume} --node " +
        $"{host.Metadata.State.Node(host.Node.Value)?.Name} --nbd" +
            (request.IsReadOnly ? " --read-only" : "") + (request.TakesOver ? " --takeover" : ""));

    private async Task StartDeviceAsync(Loop loop, IBlockTarget target, PayloadPool pool)
    {
        _counters = UblkCounters.Create(host.Run.CountersOf(request.Volume));
        int? left = LeftDevice();

        // The volume may have grown while no daemon served the device.
        _deviceBytes = left is null ? target.SizeBytes : UblkSupport.SizeOf(Driver(), left.Value);
        _device = left is not null
            ? await UblkDevice.RecoverAsync(
                Driver(), left.Value, loop, target, pool, s_shape, _counters, host.Time)
            : await UblkDevice.CreateAsync(Driver(), loop, target, pool, s_shape, _counters, host.Time);
        host.Run.KeepDevice(request.Volume, _device.Id);
    }

    private async Task StopNbdAsync(TimeSpan limit)
    {
        if (_nbd is { } nbd)
        {
            _nbd = null;
            await nbd.StopAsync(limit);
        }
    }

    private void Forget()
    {
        host.Run.ForgetDevice(request.Volume);
        _counters?.Dispose();
        _counters = null;
    }
}
