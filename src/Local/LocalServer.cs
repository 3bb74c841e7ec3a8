using Ublk.Common;
using Ublk.Frontend.Nbd;
using Ublk.Frontend.Ublk;
using Ublk.Uring;

namespace Ublk.Local;

/// <summary>
/// The devices of a serving process. They share its loops, with their buffer tables and payload memory.
/// </summary>
internal sealed class LocalServer : IAsyncDisposable
{
    private static readonly TimeSpan s_takeOverLimit = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_leavingLimit = TimeSpan.FromMilliseconds(500);

    private readonly IUblkDriver _driver;
    private readonly RunDirectory _run;
    private readonly TimeProvider _time;
    private readonly LocalLoops _loops;
    private readonly List<LocalDevice> _devices = [];
    private ushort _nbdServices;

    private LocalServer(IUblkDriver driver, RunDirectory run, TimeProvider time, LocalLoops loops)
    {
        _driver = driver;
        _run = run;
        _time = time;
        _loops = loops;
    }

    /// <summary>The devices that are up.</summary>
    public IReadOnlyList<LocalDevice> Devices => _devices;

    /// <summary>0, or −errno when payload memory could not be locked.</summary>
    public int PoolLockResult => _loops.Serving.Min(serving => serving.Pool.LockResult);

    private Loop FirstLoop => _loops.Serving[0].Loop;

    /// <summary>Starts the loops of the first device.</summary>
    /// <param name="driver">The driver; the caller keeps ownership.</param>
    /// <param name="onFault">Called if a loop fails; the process must then exit.</param>
    public static async Task<LocalServer> StartAsync(
        IUblkDriver driver, RunDirectory run, LocalOptions options, TimeProvider time,
        Action<Exception> onFault)
    {
        run.Create();
        var loops = new LocalLoops(time, onFault);
        try
        {
            await loops.ProvideAsync(options);
            return new LocalServer(driver, run, time, loops);
        }
        catch
        {
            await loops.DisposeAsync();
            throw;
        }
    }

    /// <summary>Attaches a new device, or takes one over whose server is gone.</summary>
    /// <param name="recoverId">Device to take over; null makes a new one.</param>
    public async Task<LocalDevice> AddAsync(LocalOptions options, int? recoverId)
    {
        UblkDeviceOptions shape = recoverId is { } id ? ShapeOf(id, options) : ShapeOf(options);
        int requests = shape.TargetRequests(options.Loops, options.FetchLoops) +
            (options.Nbd is null ? 0 : NbdService.TargetRequests);
        await _loops.ProvideAsync(options);
        UblkCounters counters = UblkCounters.Create(_run.PendingCounterPath(), options.Loops);
        LocalBacking? backing = null;
        NbdService? nbd = null;
        var guests = new LocalGuests(_run, options.Nbd?.Address.SocketPath);
        LocalDevice local;
        try
        {
            backing = await LocalBacking.StartAsync(
                options with { TakenOverId = recoverId }, FirstLoop, _loops.Serving[0].Pool, _run, requests,
                LockLimit(recoverId is not null), _time);
            nbd = await BindNbdAsync(options, backing, guests);
            shape = await SpreadAsync(shape, options, backing);
            UblkDevice device = recoverId is { } known
                ? await UblkDevice.RecoverAsync(
                    _driver, known, FirstLoop, backing.Target, backing.Pool, shape, counters, _time)
                : await UblkDevice.CreateAsync(
                    _driver, FirstLoop, backing.Target, backing.Pool, shape, counters, _time);
            local = new LocalDevice(device, backing, counters, nbd, guests);
        }
        catch
        {
            if (nbd is not null)
            {
                await nbd.StopAsync(TimeSpan.Zero);
            }

            if (backing is not null)
            {
                await backing.StopAsync();
            }

            counters.Dispose();
            File.Delete(_run.PendingCounterPath());
            throw;
        }

        _devices.Add(local);
        guests.Begin([(options.Nbd?.Name ?? "", options)]);
        nbd?.Open();
        await LeaveWordAsync(local, options);
        return local;
    }

    /// <summary>Stops serving NBD clients after completing their requests in flight.</summary>
    public Task StopNbdAsync() => Task.WhenAll(_devices.Select(StopNbdAsync));

    /// <summary>Forgets a device that was stopped and removed.</summary>
    public async Task ForgetAsync(LocalDevice local)
    {
        _devices.Remove(local);
        await StopNbdAsync(local);
        local.Guests.End();
        await local.Backing.StopAsync();
        _run.RemoveOwn(local.Device.Id);
        local.Counters.Dispose();
    }

    /// <summary>Ends the loops; the devices are gone by now.</summary>
    public ValueTask DisposeAsync() => _loops.DisposeAsync();

    private static Task StopNbdAsync(LocalDevice local) =>
        local.Nbd?.StopAsync(NbdService.StopLimit) ?? Task.CompletedTask;

    private async Task<UblkDeviceOptions> SpreadAsync(
        UblkDeviceOptions shape, LocalOptions options, LocalBacking backing)
    {
        var others = new List<UblkServingLoop>();
        foreach ((Loop loop, PayloadPool pool) in _loops.Serving.Take(1..options.Loops))
        {
            others.Add(new(loop, await backing.ShareAsync(loop), pool));
        }

        return shape with { OtherLoops = others, FetchLoops = [.. _loops.Fetching.Take(options.FetchLoops)] };
    }

    private async Task<NbdService?> BindNbdAsync(
        LocalOptions options, LocalBacking backing, LocalGuests guests)
    {
        if (options.Nbd is not { } offer)
        {
            return null;
        }

        var export = new NbdExport(
            offer.Name, options.Subject, backing.Target, NbdService.TargetRequests, isReadOnly: true);
        return await NbdService.BindAsync(
            FirstLoop, backing.Pool, [export], offer, ++_nbdServices, _time, gate: guests.Gate);
    }

    // Writes the state that other commands and the device's next server read.
    private async Task LeaveWordAsync(LocalDevice local, LocalOptions options)
    {
        int id = local.Device.Id;
        File.Move(_run.PendingCounterPath(), _run.CounterPath(id), overwrite: true);
        _run.Write(new LocalDeviceState
        {
            DeviceId = id,
            Pid = Environment.ProcessId,
            Server = ServerProcess.Own,
            DataPath = local.Device.DataPath.Name(),
            Options = options with
            {
                DeviceId = id,
                SizeBytes = local.Backing.Target.SizeBytes,
                Nbd = local.Nbd is { } nbd ? options.Nbd! with { Address = nbd.Address } : null,
            },
        });
        if (local.Backing.Mirror is { } mirror)
        {
            await mirror.ReportAsync(id);
        }
    }

    private static UblkDeviceOptions ShapeOf(LocalOptions options) => new()
    {
        DeviceId = options.DeviceId,
        QueueCount = options.Queues,
        QueueDepth = options.Depth,
        UsesAutoBuffers = options.AutoBuffers,
        DataPath = options.DataPath,
        CopiesWrites = options.WriteCopy,
        RequestTimeout = TimeSpan.FromSeconds(options.RequestTimeoutSeconds),
    };

    // The driver, not the state file, knows how deep the device's queues are.
    private UblkDeviceOptions ShapeOf(int deviceId, LocalOptions options)
    {
        UblkDeviceInfo info = UblkSupport.Inspect(_driver, deviceId);

        // In a restarted container, this process may have the same PID as the dead server.
        if (info.State == UblkDeviceState.Live && info.ServerPid != Environment.ProcessId &&
            ServerProcess.IsAlive(info.ServerPid))
        {
            throw new UblkException(UblkError.Busy,
                $"device {deviceId} is served by process {info.ServerPid}");
        }

        return ShapeOf(options) with
        {
            QueueCount = info.QueueCount,
            QueueDepth = info.QueueDepth,
        };
    }

    // A killed server holds its lock until the kernel has finished its I/O, and a takeover waits for that.
    // Other callers wait only briefly, for a server that is just exiting.
    private static TimeSpan LockLimit(bool isTakeOver) => isTakeOver ? s_takeOverLimit : s_leavingLimit;
}

/// <summary>One device of a server, with its target.</summary>
/// <param name="Nbd">Its NBD export; null if it has none.</param>
internal sealed record LocalDevice(
    UblkDevice Device, LocalBacking Backing, UblkCounters Counters, NbdService? Nbd, LocalGuests Guests);
