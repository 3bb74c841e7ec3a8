using Ublk.Common;
using Ublk.Frontend.Nbd;
using Ublk.Frontend.Ublk;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Volumes.Devices;

/// <summary>
/// A volume as /dev/nbdN, for a kernel without ublk: the kernel's NBD client uses an export of its own.
/// </summary>
internal sealed class NbdVolumeDevice(NbdDriver driver, VolumeServices host, string volume) : IVolumeDevice
{
    private static readonly TimeSpan s_reconnectPause = TimeSpan.FromMilliseconds(100);

    private readonly TaskCompletionSource _ending = new(TaskCreationOptions.RunContinuationsAsynchronously);

    // Also the name by which the kernel knows whose device it is.
    private readonly string _socket = host.Run.DeviceSocketOf(volume);
    private NbdService? _service;
    private Task _reconnecting = Task.CompletedTask;
    private DeviceNumber _device;
    private long _sizeBytes;

    public DeviceEnd? End { get; private set; }

    public bool Exists(int number) => NbdDriver.IsOf(number, _socket);

    public async Task<DeviceNumber> StartAsync(int? left, Loop loop, IBlockTarget target, PayloadPool pool)
    {
        NbdAddress address = NbdAddress.TryParse(_socket, out NbdAddress? parsed, out string? problem)
            ? parsed! : throw new CommandException(ExitCode.Usage, problem!);
        _service = await NbdService.BindAsync(
            loop, pool,
            [new NbdExport(volume, volume, target, UblkVolumeDevice.Shape.RequiredTargetRequests)],
            new NbdOffer { Address = address, Name = volume }, VolumeFrontends.NbdBufferGroup, host.Time);
        _service.Open();
        try
        {
            _device = new DeviceNumber(
                await ConnectAsync(left, target.Limits.LogicalBlockBytes), IsNbd: true);
        }
        catch
        {
            await _service.StopAsync(TimeSpan.Zero);
            throw;
        }

        _reconnecting = Background.WatchAsync($"watch of {_device.Path}", ReconnectAsync());
        return _device;
    }

    public async Task<long?> GrowAsync(long sizeBytes)
    {
        if (sizeBytes > _sizeBytes)
        {
            await Task.Run(() => driver.Resize(_device.Number, sizeBytes, _socket));
            _sizeBytes = sizeBytes;
        }

        return null;
    }

    public async Task StopAsync(bool isForced)
    {
        if (!isForced && End is null && await Task.Run(() => DeviceOpeners.ExistForSure(_device.Path)))
        {
            throw new CommandException(ExitCode.Busy,
                $"{_device.Path} is in use", "unmount it or close its users first, or use --force");
        }

        await EndReconnectingAsync();
        await Task.Run(() => Drop(_device.Number));
        await _service!.StopAsync(TimeSpan.Zero);
    }

    public async Task BeginLeaveAsync()
    {
        await EndReconnectingAsync();
        await _service!.BeginStopAsync();
    }

    public Task LeaveAsync() => _service!.StopAsync(VolumeFrontends.LeaveLimit);

    public void Drop(int number)
    {
        if (Exists(number))
        {
            driver.Disconnect(number);
        }
    }

    private Task<int> ConnectAsync(int? number, int blockBytes) => Task.Run(() =>
    {
        NbdHandshake export = NbdHandshake.Connect(_service!.Address, volume);
        using (export.Socket)
        {
            if (number is null)
            {
                _sizeBytes = export.SizeBytes;
                return driver.Connect(export, blockBytes, _socket);
            }

            driver.Reconnect(number.Value, export, _socket);
            return number.Value;
        }
    });

    // Never before the old connection's requests have ended: the kernel sends them again, and the first of
    // two equal writes could otherwise land after a newer one.
    private async Task ReconnectAsync()
    {
        while (await Task.WhenAny(_ending.Task, _service!.ConnectionsEndedAsync()) != _ending.Task)
        {
            await Task.Delay(s_reconnectPause, host.Time);
            if (!Exists(_device.Number))
            {
                End = new DeviceEnd($"another program has disconnected {_device.Path}", IsRemoved: true);
                return;
            }

            try
            {
                _ = await ConnectAsync(_device.Number, blockBytes: 0);
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                VolumeLog.Warned(host.Log, volume, failure.Message);
            }
        }
    }

    private Task EndReconnectingAsync()
    {
        _ = _ending.TrySetResult();
        return _reconnecting;
    }
}
