using System.Diagnostics;
using Ublk.Frontend.Targets;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Ublk;

/// <summary>
/// One ublk device that this process serves: created or taken over, then stopped or left for the next server.
/// Control commands block, so its methods run on the thread pool; the queues run on loops, see
/// <see cref="UblkQueueSet"/>. Release order: stop, wait for all tags, unmap the descriptors, close the
/// character device, return the withheld places of the buffer table, delete.
/// </summary>
public sealed class UblkDevice
{
    private static readonly TimeSpan s_nodeLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_drainLimit = TimeSpan.FromSeconds(30);

    private readonly IUblkDriver _driver;
    private readonly UblkServingLoop[] _loops;
    private readonly UblkDeviceOptions _options;
    private readonly TimeProvider _time;
    private readonly UblkQueueSet _queues;
    private IUblkCharDevice? _charDevice;
    private UblkDeviceInfo _info;

    private UblkDevice(
        IUblkDriver driver, Loop loop, IBlockTarget target, PayloadPool pool,
        UblkDeviceOptions options, UblkCounters counters, TimeProvider time)
    {
        _driver = driver;
        _loops = [new UblkServingLoop(loop, target, pool), .. options.OtherLoops];
        _options = options;
        _time = time;
        _queues = new UblkQueueSet(_loops, options.FetchLoops, counters, time);
        Counters = counters;
    }

    /// <summary>Number of the device.</summary>
    public int Id => (int)_info.DeviceId;

    /// <summary>Path of the block device.</summary>
    public string Path => KernelUblkDriver.BlockPath(Id);

    /// <summary>What the kernel granted.</summary>
    public UblkDeviceInfo Info => _info;

    /// <summary>How payload moves.</summary>
    public UblkDataPath DataPath => UblkDataPaths.ForExisting(_info.Flags, _options);

    /// <summary>Counters.</summary>
    public UblkCounters Counters { get; }

    /// <summary>Completes when the last tag has ended, and gives the reason.</summary>
    public Task<UblkEnd> Ended => _queues.Ended;

    /// <summary>Why the device faulted; null otherwise.</summary>
    public string? Fault => _queues.Fault;

    /// <summary>Creates a device and starts it.</summary>
    /// <param name="loop">The first loop that serves requests; the caller is not its thread.</param>
    /// <param name="target">The target, on that loop; the caller keeps ownership.</param>
    /// <param name="counters">Counters, with a page for each loop; the caller keeps ownership.</param>
    /// <exception cref="UblkException">Gives the cause and remedy; nothing is left behind.</exception>
    public static async Task<UblkDevice> CreateAsync(
        IUblkDriver driver, Loop loop, IBlockTarget target, PayloadPool pool,
        UblkDeviceOptions options, UblkCounters counters, TimeProvider time)
    {
        options.Validate();
        var device = new UblkDevice(driver, loop, target, pool, options, counters, time);
        device.CheckTarget();
        device.Add(UblkSupport.Require(driver));
        try
        {
            UblkParameters parameters = UblkParametersBuilder.Build(target.Limits,
                target.SizeBytes, (int)device._info.MaxIoBufferBytes, device.DataPath.Registers());
            Check(driver.SetParameters(device.Id, parameters), $"set the parameters of {device.Id}");
            await device.OpenAsync().ConfigureAwait(false);
            await device.FetchAsync().ConfigureAwait(false);
            Task<int> start =
                options.Start?.Invoke(device.Id) ??
                    Task.Run(() => driver.Start(device.Id, options.ServerPid));
            await device.GoLiveAsync($"start device {device.Id}", start).ConfigureAwait(false);
            return device;
        }
        catch
        {
            await device.AbandonAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Takes over a device whose server is gone.</summary>
    /// <param name="loop">As for <see cref="CreateAsync"/>.</param>
    /// <param name="target">The target; its size must be at least the device's.</param>
    /// <param name="options">Serving options; shape and limits come from the device.</param>
    /// <exception cref="UblkException">The device is foreign, alive, or does not fit.</exception>
    public static async Task<UblkDevice> RecoverAsync(
        IUblkDriver driver, int deviceId, Loop loop, IBlockTarget target, PayloadPool pool,
        UblkDeviceOptions options, UblkCounters counters, TimeProvider time)
    {
        UblkDeviceInfo info = UblkSupport.InspectForRecovery(driver, deviceId, target);
        UblkDeviceOptions actual = options with
        {
            DeviceId = deviceId,
            QueueCount = info.QueueCount,
            QueueDepth = info.QueueDepth,
            MaxTransferBytes = (int)info.MaxIoBufferBytes,
        };
        actual.Validate();
        var device = new UblkDevice(driver, loop, target, pool, actual, counters, time)
        {
            _info = info,
        };
        device.CheckTarget();
        await device.CheckPidNamespaceAsync().ConfigureAwait(false);
        await device.StartRecoveryAsync().ConfigureAwait(false);
        try
        {
            await device.OpenAsync().ConfigureAwait(false);
            await device.FetchAsync().ConfigureAwait(false);
            await device.GoLiveAsync($"take over device {deviceId}", device.EndRecoveryAsync())
                .ConfigureAwait(false);
            return device;
        }
        catch (Exception failure)
        {
            // The device stays as it is. QUIESCE_DEV would take the fetches back, but on a device that is not
            // live, the driver then gives new requests to the freed commands.
            await device.CloseAsync().ConfigureAwait(false);
            if (failure is UblkException refused && device._queues.HasFetched)
            {
                throw new UblkException(refused.Error,
                    $"{refused.Message}; its requests wait until the server is restarted");
            }

            throw;
        }
    }

    /// <summary>Stops and deletes the device.</summary>
    /// <param name="force">Stop even while the device is open: its users get errors.</param>
    /// <exception cref="UblkException">Busy, without force; or the driver does not answer.</exception>
    public async Task StopAsync(bool force)
    {
        await Task.Run(() => UblkSupport.Stop(_driver, Id, force)).ConfigureAwait(false);
        await DrainAsync(s_drainLimit).ConfigureAwait(false);
        await RemoveAsync().ConfigureAwait(false);
    }

    /// <summary>
    /// Call when the target is about to shut down and another server will take over. From now on, failed
    /// requests are reissued to that server instead of being reported to the device's users. Then call
    /// <see cref="QuiesceAsync"/>.
    /// </summary>
    public Task LeaveFailuresAsync() => _queues.LeaveFailuresAsync();

    /// <summary>
    /// Holds new requests back and answers those in flight; afterwards the process exits and the next server
    /// takes the device over. Without the feature (before 6.16) the driver reissues requests in flight to the
    /// next server.
    /// </summary>
    /// <returns>Whether every request in flight was answered in time.</returns>
    public async Task<bool> QuiesceAsync()
    {
        if (!_info.Flags.HasFlag(UblkFeatures.Quiesce))
        {
            return false;
        }

        _queues.IsQuiescing = true;
        int result = await Task.Run(() => _driver.Quiesce(Id, s_drainLimit)).ConfigureAwait(false);
        _queues.IsQuiescing = result >= 0;
        Check(result, $"quiesce device {Id}");
        // If every tag is busy the driver sends no notification, so poll our own count.
        int inFlight = await Polling.AskAsync(
            _queues.InFlightAsync, static count => count > 0, s_drainLimit, _time).ConfigureAwait(false);
        if (inFlight > 0)
        {
            return false;
        }

        _queues.EndQuiesced();
        return true;
    }

    /// <summary>
    /// Releases the device without stopping it. Once the loops are disposed as well, the device waits for the
    /// next server.
    /// </summary>
    public Task LetGoAsync() => CloseAsync();

    /// <summary>Frees a device that was stopped from outside, and deletes it if it is still there.</summary>
    public async Task RemoveAsync()
    {
        await CloseAsync().ConfigureAwait(false);
        int result = await Task.Run(() => UblkSupport.Delete(_driver, Id)).ConfigureAwait(false);
        if (result != -Errno.ENODEV)
        {
            Check(result, $"delete device {Id}");
        }
    }

    private void Add(UblkFeatures features)
    {
        bool isPlain = UblkDataPaths.ForNew(features, _options) == UblkDataPath.PlainCopy;
        _info = new UblkDeviceInfo
        {
            DeviceId = unchecked((uint)_options.DeviceId),
            QueueCount = (ushort)_options.QueueCount,
            QueueDepth = (ushort)_options.QueueDepth,
            MaxIoBufferBytes =
                (uint)(isPlain ? UblkTagMemory.TransferBytes(_options) : _options.MaxTransferBytes),
            Flags = UblkSupport.WantedFlags(features, _options),
            ServerFlags = UblkDeviceOptions.Mark,
        };
        string name = _options.DeviceId < 0 ? "a device" : $"device {_options.DeviceId}";
        int result = _driver.Add(ref _info);
        if (result < 0)
        {
            throw UblkException.ForAdd(name, result);
        }
    }

    private void CheckTarget()
    {
        foreach ((_, IBlockTarget target, _) in _loops)
        {
            if (target.Limits.MaxRequests < _options.RequiredTargetRequests)
            {
                throw new UblkException(UblkError.Mismatch,
                    $"the target takes {target.Limits.MaxRequests} requests at once, " +
                    $"the device needs {_options.RequiredTargetRequests}");
            }
        }
    }

    // The device node may appear late, and a killed server may still have it open.
    private async Task OpenAsync()
    {
        int result = await Polling.AskAsync(
            () => _driver.OpenDevice(Id, out _charDevice),
            static result => result is -Errno.ENOENT or -Errno.EBUSY, s_nodeLimit, _time)
            .ConfigureAwait(false);
        if (result < 0)
        {
            throw UblkException.ForNode(KernelUblkDriver.CharPath(Id), result);
        }
    }

    private Task FetchAsync()
    {
        var options = new UblkQueueOptions
        {
            Depth = _info.QueueDepth,
            MaxTransferBytes = (int)_info.MaxIoBufferBytes,
            DataPath = DataPath,
            HasAutoBuffers = _info.Flags.HasFlag(UblkFeatures.AutoBufferRegistration),
            FallsBack = _options.FallsBack,
            CopiesWrites = _options.CopiesWrites,
            RequestTimeout = _options.RequestTimeout,
        };
        return _queues.FetchAsync(_charDevice!, _info, options);
    }

    // The driver returns EBUSY until the old server is entirely gone.
    private async Task StartRecoveryAsync()
    {
        int result = await Polling.AskAsync(
            () => _driver.StartRecovery(Id), static result => result == -Errno.EBUSY,
            _options.RecoveryLimit, _time).ConfigureAwait(false);

        // Up to Linux 6.12, EINVAL means that an earlier attempt started recovery but did not fetch.
        bool isBegun = result == -Errno.EINVAL && _info.State == UblkDeviceState.Quiesced;
        Check(isBegun ? 0 : result, $"take over device {Id}");
    }

    // Some kernels before 7.0 refuse a server in another PID namespace, but only after its fetches, which
    // keep the device busy until this process ends. No feature tells them apart, so a new device is tried.
    private async Task CheckPidNamespaceAsync()
    {
        if (!_options.HasOwnPidNamespace || !_info.Flags.HasFlag(UblkFeatures.Quiesce) ||
            UblkSupport.Require(_driver).HasFlag(UblkFeatures.NoAutoPartitionScan))
        {
            return;
        }

        (Loop loop, _, PayloadPool pool) = _loops[0];
        var shape = new UblkDeviceOptions
        {
            QueueDepth = 1, MaxTransferBytes = 4096, HasOwnPidNamespace = true,
        };
        using var counters = new UblkCounters();

        // Nobody reads a device of size 0.
        NullTarget empty = await loop
            .InvokeAsync(() => new NullTarget(loop, sizeBytes: 0, shape.RequiredTargetRequests))
            .ConfigureAwait(false);
        try
        {
            UblkDevice trial =
                await CreateAsync(_driver, loop, empty, pool, shape, counters, _time).ConfigureAwait(false);
            await trial.StopAsync(force: true).ConfigureAwait(false);
        }
        catch (UblkException refused) when (refused.Error == UblkError.KernelTooOld)
        {
            throw UblkException.ForStart($"take over device {Id}", -Errno.EINVAL, hasOwnPidNamespace: true);
        }
        finally
        {
            await loop.InvokeAsync(empty.Dispose).ConfigureAwait(false);
        }
    }

    // Fetches cannot be taken back, so the command is repeated unless the driver has refused for good.
    private Task<int> EndRecoveryAsync() => Polling.AskAsync(
        () => Task.Run(TryEndRecovery),
        result => result is < 0 and not (-Errno.EINVAL or -Errno.ENODEV) && !_queues.Ended.IsCompleted,
        _options.RecoveryLimit, _time);

    private int TryEndRecovery()
    {
        try
        {
            // A command that has timed out may have been carried out since.
            int result = _driver.EndRecovery(Id, _options.ServerPid);
            return result < 0 && _driver.GetInfo(Id, out UblkDeviceInfo now) >= 0 &&
                now.State == UblkDeviceState.Live ? 0 : result;
        }
        catch (SystemCallException noRing)
        {
            return -noRing.Number;
        }
    }

    private async Task DrainAsync(TimeSpan limit)
    {
        if (!await _queues.DrainAsync(limit).ConfigureAwait(false))
        {
            throw new UblkException(UblkError.TimedOut,
                $"device {Id} was stopped, but the driver did not give all tags back");
        }
    }

    private async Task CloseAsync()
    {
        await _queues.LeaveAsync().ConfigureAwait(false);
        _charDevice?.Dispose();
        _charDevice = null;
        await _queues.CloseAsync().ConfigureAwait(false);
    }

    // Removes what exists of a device that never went live. The caller reports the original error.
    private async Task AbandonAsync()
    {
        try
        {
            await Task.Run(() => _driver.Stop(Id)).ConfigureAwait(false);
            await DrainAsync(s_nodeLimit).ConfigureAwait(false);
        }
        catch (UblkException)
        {
            // The delete below cleans up as far as possible.
        }

        await CloseAsync().ConfigureAwait(false);
        _ = await Task.Run(() => UblkSupport.Delete(_driver, Id)).ConfigureAwait(false);
    }

    // The driver waits until every tag is fetched, which never happens if it refused a fetch.
    private async Task GoLiveAsync(string what, Task<int> live)
    {
        await Task.WhenAny(live, _queues.Ended).ConfigureAwait(false);
        if (Fault is { } fault)
        {
            throw new UblkException(UblkError.Failed, $"device {Id}: {fault}");
        }

        int result = await live.ConfigureAwait(false);
        if (result < 0)
        {
            throw UblkException.ForStart(what, result, _options.HasOwnPidNamespace);
        }
    }

    [StackTraceHidden]
    private static void Check(int result, string what)
    {
        if (result < 0)
        {
            throw UblkException.ForCommand(what, result);
        }
    }
}
