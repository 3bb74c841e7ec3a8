using Ublk.Frontend.Ublk;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Volumes.Devices;

/// <summary>A volume as /dev/ublkbN.</summary>
internal sealed class UblkVolumeDevice(IUblkDriver driver, VolumeServices host, string volume)
    : IVolumeDevice
{
    private UblkDevice? _device;
    private UblkCounters? _counters;
    private long _sizeBytes;
    private volatile bool _isStopping;

    public static UblkDeviceOptions Shape { get; } = new();

    public DeviceEnd? End => _device switch
    {
        { Fault: { } fault } => new($"{_device.Path} has failed: {fault}", IsRemoved: false),
        { Ended.IsCompleted: true } when !_isStopping =>
            new($"another program has removed {_device.Path}", IsRemoved: true),
        _ => null,
    };

    public bool Exists(int number) => driver.GetInfo(number, out UblkDeviceInfo info) >= 0 &&
        info is { ServerFlags: UblkDeviceOptions.Mark, State: not UblkDeviceState.Dead } &&
        host.Run.IsUblkDeviceOf(volume, number);

    public async Task<DeviceNumber> StartAsync(int? left, Loop loop, IBlockTarget target, PayloadPool pool)
    {
        _counters = UblkCounters.Create(host.Run.CountersOf(volume));
        TimeProvider time = host.Time;

        // The volume may have grown while no daemon served the device.
        _sizeBytes = left is null ? target.SizeBytes : UblkSupport.SizeOf(driver, left.Value);
        _device = left is not null
            ? await UblkDevice.RecoverAsync(driver, left.Value, loop, target, pool, Shape, _counters, time)
            : await UblkDevice.CreateAsync(
                driver, loop, target, pool, Shape with { Start = StartNewAsync }, _counters, time);
        return new DeviceNumber(_device.Id, IsNbd: false);

        Task<int> StartNewAsync(int number)
        {
            host.Run.KeepNewDevice(volume, number);
            return UblkStart.RunAsync(driver, number, time);
        }
    }

    public async Task<long?> GrowAsync(long sizeBytes)
    {
        try
        {
            if (sizeBytes > _sizeBytes)
            {
                await Task.Run(() => UblkSupport.Resize(driver, _device!.Id, sizeBytes));
                _sizeBytes = sizeBytes;
            }

            return null;
        }
        catch (UblkException refused) when (refused.Error == UblkError.KernelTooOld)
        {
            return _sizeBytes;
        }
    }

    public async Task StopAsync(bool isForced)
    {
        _isStopping = true;
        try
        {
            await _device!.StopAsync(isForced);
        }
        catch
        {
            _isStopping = false;
            throw;
        }

        _counters!.Dispose();
    }

    public Task BeginLeaveAsync() => _device!.LeaveFailuresAsync();

    public async Task LeaveAsync()
    {
        bool hasEnded = _device!.Ended.IsCompleted;
        _isStopping = true;
        if (!hasEnded)
        {
            await _device.QuiesceAsync();
        }
    }

    public void Drop(int number)
    {
        if (Exists(number))
        {
            Remove(number);
        }
    }

    /// <summary>Removes the device that an earlier daemon was starting when it died.</summary>
    public void DropUnfinished()
    {
        if (host.Run.TakeNewDevice(volume) is not { } number ||
            driver.GetInfo(number, out UblkDeviceInfo info) < 0 || info.ServerFlags != UblkDeviceOptions.Mark)
        {
            return;
        }

        // Each command for such a device would hang, and a deletion would block the whole driver.
        if (info.State == UblkDeviceState.Live)
        {
            VolumeLog.Warned(host.Log, volume,
                "the last daemon died while the kernel read the partitions of " +
                $"{KernelUblkDriver.BlockPath(number)}, which hangs until the host is rebooted; the volume " +
                "gets another device");
            return;
        }

        try
        {
            Remove(number);
        }
        catch (UblkException failure)
        {
            VolumeLog.Warned(host.Log, volume, failure.Message);
        }
    }

    private void Remove(int number)
    {
        UblkSupport.Stop(driver, number, force: true);
        _ = UblkSupport.Delete(driver, number);
    }
}
