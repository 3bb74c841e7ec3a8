using Ublk.Uring.Native;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Ublk;

/// <summary>
/// What both servers and operators do with devices: probing, inspecting, stopping, deleting. Decisions
/// rest on what the driver grants, never on version numbers.
/// </summary>
public static class UblkSupport
{
    /// <summary>Asks for the features and refuses kernels that cannot serve us.</summary>
    /// <exception cref="UblkException">Too old, or not allowed.</exception>
    public static UblkFeatures Require(IUblkDriver driver)
    {
        int result = driver.GetFeatures(out UblkFeatures features);
        if (result is -Errno.EPERM or -Errno.EACCES or -Errno.ETIME)
        {
            throw UblkException.ForCommand("read the features of ublk", result);
        }

        // Linux 6.4 does not know the question, and looks for a device. Earlier kernels may do the same, but
        // then fail to add one.
        if (result >= 0)
        {
            return features;
        }

        if (result == -Errno.ENODEV)
        {
            return UblkFeatures.UserRecovery | UblkFeatures.UserRecoveryReissue;
        }

        throw UblkException.ForOldKernel();
    }

    /// <summary>The flags to ask for.</summary>
    /// <exception cref="UblkException">The kernel lacks the data path that is forced.</exception>
    public static UblkFeatures WantedFlags(UblkFeatures features, UblkDeviceOptions options)
    {
        const UblkFeatures Always = UblkFeatures.UserRecovery | UblkFeatures.UserRecoveryReissue |
            UblkFeatures.UpdateSize | UblkFeatures.Quiesce;
        return (Always & features) | UblkDataPaths.ForNew(features, options).Flags();
    }

    /// <summary>Checks that a device may be taken over and fits its target.</summary>
    /// <returns>The device's shape.</returns>
    /// <exception cref="UblkException">Foreign, alive, not recoverable, or too large.</exception>
    public static UblkDeviceInfo InspectForRecovery(
        IUblkDriver driver, int deviceId, IBlockTarget target)
    {
        UblkDeviceInfo info = Inspect(driver, deviceId);
        if (info.ServerFlags != UblkDeviceOptions.Mark)
        {
            throw new UblkException(
                UblkError.Foreign, $"device {deviceId} was not made by this program");
        }

        if (!info.Flags.HasFlag(UblkFeatures.UserRecovery) || info.State == UblkDeviceState.Dead)
        {
            throw new UblkException(UblkError.Failed,
                $"device {deviceId} cannot be taken over (it is {Name(info.State)}); remove it with " +
                $"'qublk local detach {deviceId}'");
        }

        UblkParameters parameters = ParametersOf(driver, deviceId);
        long deviceBytes = (long)parameters.DeviceSectors << UblkAbi.SectorShift;
        int blockBytes = 1 << parameters.LogicalBlockShift;
        if (deviceBytes > target.SizeBytes || blockBytes < target.Limits.LogicalBlockBytes)
        {
            throw new UblkException(UblkError.Mismatch,
                $"device {deviceId} has {ByteSize.Exact(deviceBytes)} in blocks of {blockBytes}, the " +
                $"image has {ByteSize.Exact(target.SizeBytes)} in blocks of " +
                $"{target.Limits.LogicalBlockBytes}: wrong image?");
        }

        return info;
    }

    /// <summary>Reads a device's size in bytes.</summary>
    public static long SizeOf(IUblkDriver driver, int deviceId) =>
        (long)ParametersOf(driver, deviceId).DeviceSectors << UblkAbi.SectorShift;

    /// <summary>Reads a device's state.</summary>
    /// <exception cref="UblkException">No such device.</exception>
    public static UblkDeviceInfo Inspect(IUblkDriver driver, int deviceId)
    {
        int result = driver.GetInfo(deviceId, out UblkDeviceInfo info);
        return result < 0 ? throw UblkException.ForCommand($"inspect device {deviceId}", result) : info;
    }

    /// <summary>Stops a device, whether this or another process serves it.</summary>
    /// <param name="force">Stop even while the device is open.</param>
    /// <exception cref="UblkException">Busy, or the driver does not answer.</exception>
    public static void Stop(IUblkDriver driver, int deviceId, bool force)
    {
        int result = -Errno.EOPNOTSUPP;
        if (!force)
        {
            result = driver.TryStop(deviceId);
            bool isUnknown = result is -Errno.EOPNOTSUPP or -Errno.EINVAL;
            if (result == -Errno.EBUSY || (isUnknown && driver.IsInUse(deviceId)))
            {
                throw new UblkException(UblkError.Busy,
                    $"{KernelUblkDriver.BlockPath(deviceId)} is in use; unmount it or close its users " +
                    "first, or use --force");
            }
        }

        if (result is -Errno.EOPNOTSUPP or -Errno.EINVAL)
        {
            result = driver.Stop(deviceId);
        }

        if (result < 0 && result != -Errno.ENODEV)
        {
            throw UblkException.ForCommand($"stop device {deviceId}", result);
        }
    }

    /// <summary>
    /// Deletes a stopped device, without waiting for other references if the kernel supports that (6.9).
    /// </summary>
    /// <returns>0 or −errno.</returns>
    public static int Delete(IUblkDriver driver, int deviceId)
    {
        int result = driver.Delete(deviceId, isAsync: true);
        return result is -Errno.EOPNOTSUPP or -Errno.EINVAL
            ? driver.Delete(deviceId, isAsync: false) : result;
    }

    /// <summary>Refuses a device whose size cannot be changed now.</summary>
    /// <exception cref="UblkException">The device is not live, or the kernel cannot resize it.</exception>
    public static void RequireResizable(IUblkDriver driver, int deviceId)
    {
        UblkDeviceInfo info = Inspect(driver, deviceId);
        // On a device that is not yet live, this command crashes kernels 6.16 to 6.18.
        if (info.State != UblkDeviceState.Live)
        {
            throw new UblkException(UblkError.Busy,
                $"device {deviceId} is {Name(info.State)}; only a live device can be resized");
        }

        if (!info.Flags.HasFlag(UblkFeatures.UpdateSize))
        {
            throw new UblkException(UblkError.KernelTooOld,
                "this kernel cannot resize a running ublk device (6.16 or later can); " +
                "detach, resize the image and attach again");
        }
    }

    /// <summary>Changes the size of a live device.</summary>
    /// <param name="sizeBytes">New size.</param>
    /// <exception cref="UblkException">The device is not live, or the kernel cannot resize it.</exception>
    public static void Resize(IUblkDriver driver, int deviceId, long sizeBytes)
    {
        RequireResizable(driver, deviceId);
        int result = driver.UpdateSize(deviceId, (ulong)sizeBytes >> UblkAbi.SectorShift);
        if (result < 0)
        {
            throw UblkException.ForCommand($"resize device {deviceId}", result);
        }
    }

    /// <summary>The human-readable name of a state.</summary>
    public static string Name(UblkDeviceState state) => state switch
    {
        UblkDeviceState.Dead => "stopped",
        UblkDeviceState.Live => "live",
        UblkDeviceState.Quiesced => "waiting for a server",
        UblkDeviceState.FailIo => "failing until a server comes",
        _ => $"in state {(ushort)state}",
    };

    private static UblkParameters ParametersOf(IUblkDriver driver, int deviceId)
    {
        int result = driver.GetParameters(deviceId, out UblkParameters parameters);
        return result >= 0 ? parameters
            : throw UblkException.ForCommand($"read the parameters of device {deviceId}", result);
    }
}
