using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Volumes.Devices;

/// <summary>The block device of an attached volume. It outlives the daemon. One call at a time.</summary>
internal interface IVolumeDevice
{
    /// <summary>Null until a started device ends without a call of this interface. Any thread.</summary>
    DeviceEnd? End { get; }

    /// <summary>Whether the recorded number still means the volume's own device.</summary>
    bool Exists(int number);

    /// <summary>Creates a device, or takes over the one that an earlier daemon has left.</summary>
    Task<DeviceNumber> StartAsync(int? left, Loop loop, IBlockTarget target, PayloadPool pool);

    /// <summary>
    /// Any thread. Returns the device's size if the kernel cannot change it; otherwise null.
    /// </summary>
    Task<long?> GrowAsync(long sizeBytes);

    /// <summary>Removes the device; requests in flight get a reply.</summary>
    /// <param name="isForced">Whether to remove it even while it is in use.</param>
    Task StopAsync(bool isForced);

    /// <summary>From now on, failed requests are not reported, but go to the next daemon.</summary>
    Task BeginLeaveAsync();

    /// <summary>Leaves the device to the next daemon.</summary>
    Task LeaveAsync();

    /// <summary>Removes a left device if it is still the volume's own; its users get errors.</summary>
    void Drop(int number);
}
