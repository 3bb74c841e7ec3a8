using Ublk.Frontend.Ublk;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Volumes.Devices;

/// <summary>A volume as /dev/ublkbN.</summary>
internal sealed class UblkVolumeDevice(IUblkDriver driver, string countersPath, TimeProvider time)
    : IVolumeDevice
{
    private UblkDevice? _device;
    private UblkCounters? _counters;
    private long _sizeBytes;

    public static UblkDeviceOptions Shape { get; } = new();

    public bool Exists(int number) => UblkSupport.Exists(driver, number);

    public async Task<DeviceNumber> StartAsync(int? left, Loop loop, IBlockTarget target, PayloadPool pool)
    {
        _counters = UblkCounters.Create(countersPath);

        // The volume may have grown while no daemon served the device.
        _sizeBytes = left is null ? target.SizeBytes : UblkSupport.SizeOf(driver, left.Value);
        _device = left is not null
            ? await UblkDevice.RecoverAsync(driver, left.Value, loop, target, pool, Shape, _counters, time)
            : await UblkDevice.CreateAsync(driver, loop, target, pool, Shape, _counters, time);
        return new DeviceNumber(_device.Id, IsNbd: false);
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
        await _device!.StopAsync(isForced);
        _counters!.Dispose();
    }

    public Task BeginLeaveAsync() => _device!.LeaveFailuresAsync();

    public Task LeaveAsync() => _device!.QuiesceAsync();

    public void Drop(int number)
    {
        UblkSupport.Stop(driver, number, force: true);
        _ = UblkSupport.Delete(driver, number);
    }
}
