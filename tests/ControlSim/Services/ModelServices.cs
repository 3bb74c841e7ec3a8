using Ublk.Node.Services;
using Ublk.Node.Services.Host;

namespace Ublk.ControlSim;

/// <summary>Stands for a host's systemd and its addresses, which outlast the daemon.</summary>
internal sealed class ModelServices(Host host) : IServiceManager
{
    public const string NoFilesystem = "the volume has no filesystem, and is not known to be blank";

    // The kernel removes an expired address up to a second late.
    private const int LateMs = 1000;
    private const int GuardMs = 2000;

    private readonly HashSet<string> _installed = new(StringComparer.Ordinal);

    // Until when the daemon has let the units of each service run.
    private readonly Dictionary<string, long> _unitsEndMs = new(StringComparer.Ordinal);

    public Dictionary<string, ModelStart> Starts { get; } = new(StringComparer.Ordinal);

    public bool HasBrokenUnit { get; set; }

    public bool LacksUnit { get; set; }

    /// <summary>Whether a shell keeps its filesystems from being unmounted.</summary>
    public bool HasBusyMount { get; set; }

    /// <summary>Whether the stop of a running unit waits, as for a database's last checkpoint.</summary>
    public bool HasSlowStop { get; set; }

    /// <summary>Whether a unit that starts now hangs until it is killed.</summary>
    public bool HasHungStart { get; set; }

    public bool IsShuttingDown { get; set; }

    /// <summary>What happens while blkid reads a volume. It returns blkid's problem, or null.</summary>
    public Func<Task<string?>>? WhileProbing { get; set; }

    public IEnumerable<string> Installed => _installed;

    private World World => host.Cluster.World;

    private Daemon Daemon => host.Daemon!;

    public void Reboot()
    {
        Starts.Clear();
        _installed.Clear();
        IsShuttingDown = false;
    }

    public void OnDetached(string volume)
    {
        foreach (ModelStart start in Starts.Values)
        {
            start.HasVolumes &= start.Service.Definition.Volumes.All(one => one.Volume != volume);
        }
    }

    public LocalStart? StartOf(string service) => Starts.GetValueOrDefault(service) is { } start
        ? new(start.Service.PlacedAt, start.HasVolumes, start.AddressEndsMs > 0) : null;

    public Task<bool> IsShuttingDownAsync() => Task.FromResult(IsShuttingDown);

    public Task<string?> UnfitnessAsync(PeerServiceRequest request) =>
        Task.FromResult(LacksUnit || !host.HasDevices ? "lacks the unit or the driver" : null);

    public async Task<string?> PrepareAsync(ServiceVolume part, string? options, bool isBlank)
    {
        if (WhileProbing is not null && await WhileProbing() is { } problem)
        {
            return problem;
        }

        ServiceCheck check = World.Check<ServiceCheck>();
        if (isBlank)
        {
            check.OnFormatted(host, part.Volume);
        }

        return check.Unformatted.Contains(part.Volume) ? NoFilesystem : null;
    }

    public Task<string?> InstallAsync(string service, ServiceDefinition? definition)
    {
        _ = _installed.Remove(service);
        if (definition is not null)
        {
            _ = _installed.Add(service);
        }

        return Task.FromResult<string?>(null);
    }

    public async Task<string?> StartAsync(ServiceRecord service, CancellationToken over)
    {
        World.Check<ServiceCheck>().OnStarting(host, service);
        _ = _installed.Add(service.Name);
        if (Starts.TryAdd(service.Name, new(service)))
        {
            Guard(Starts[service.Name]);
        }

        // Like the holder's unit, it waits for the address.
        ModelStart start = Starts[service.Name];
        start.HoldsAddress = true;

        // The usual limit of a start is longer than a history.
        start.Hangs |= HasHungStart && !start.IsRunning && service.Definition.StartSeconds is not null;
        do
        {
            await WorkAsync(over);
        }
        while (!start.IsRunning && (start.Hangs || start.AddressEndsMs <= World.NowMs));

        start.IsRunning = !HasBrokenUnit && !LacksUnit && !start.HasDeadFilesystem;
        return start.IsRunning ? null : "its unit has failed";
    }

    public async Task<string?> StopUnitsAsync(string service, CancellationToken over)
    {
        if (Starts.GetValueOrDefault(service) is not { } start)
        {
            return null;
        }

        start.Hangs |= start.IsRunning && World.Random.OneIn(start.HasVolumes ? 20 : 2);
        start.StopBeganMs = World.NowMs;
        do
        {
            await WorkAsync(over);
        }
        while (start.Hangs || (HasSlowStop && start.IsRunning));

        (start.IsRunning, start.HoldsAddress) = (false, false);
        start.AddressEndsMs = Math.Min(start.AddressEndsMs, World.NowMs);
        return null;
    }

    public async Task<string?> StopAsync(string service, CancellationToken over)
    {
        _ = await StopUnitsAsync(service, over);
        if (HasBusyMount && Starts.GetValueOrDefault(service) is { HasVolumes: true })
        {
            return "a shell uses its mount";
        }

        _ = Starts.Remove(service);
        return null;
    }

    public Task<string?> KillAsync(string service)
    {
        if (Starts.GetValueOrDefault(service) is not (({ IsRunning: true } or { Hangs: true }) and var start))
        {
            return Task.FromResult<string?>(null);
        }

        World.Check<ServiceCheck>().OnKilling(host, start);
        (start.IsRunning, start.Hangs) = (false, false);
        return Task.FromResult<string?>("its unit");
    }

    public Task<ServiceTrouble?> CheckAsync(ServiceRecord service, CancellationToken over) => Task.FromResult(
        Starts.GetValueOrDefault(service.Name) switch
        {
            { HasDeadFilesystem: true } => new(TroubleKind.DeadFilesystem, "its filesystem has shut down"),
            { IsRunning: true } when !HasBrokenUnit => null,
            _ => new ServiceTrouble(TroubleKind.Down, "its unit has failed"),
        });

    public void Renew(string service, TimeSpan? units, TimeSpan? address)
    {
        if (units is { } lease)
        {
            _unitsEndMs[service] = World.NowMs + (long)lease.TotalMilliseconds;
        }

        if (address is { } time && Starts.GetValueOrDefault(service) is { HoldsAddress: true } start &&
            World.Check<ServiceCheck>().MayTakeAddress(host, service))
        {
            start.AddressEndsMs = World.NowMs + (long)time.TotalMilliseconds + LateMs;
            start.IsRestarting = time > AddressLease.Wait;
        }
    }

    // Like the guard's unit, it outlasts the daemon.
    private void Guard(ModelStart start) => World.Time.After(GuardMs, () =>
    {
        string service = start.Service.Name;
        if (Starts.GetValueOrDefault(service) != start)
        {
            return;
        }

        if (start.IsRunning && _unitsEndMs.GetValueOrDefault(service) + GuardMs < World.NowMs)
        {
            _ = World.Reached.Add(ServiceCheck.Guarded);
            (start.IsRunning, start.Hangs, start.HoldsAddress) = (false, false, false);
            start.AddressEndsMs = Math.Min(start.AddressEndsMs, World.NowMs);
        }

        Guard(start);
    });

    private Task WorkAsync(CancellationToken over) => Task.Delay(
        TimeSpan.FromMilliseconds(World.Random.Next(1, World.Random.Pick([50, 500, 4000]))), Daemon.Time,
        over);
}

internal sealed class ModelStart(ServiceRecord service)
{
    public ServiceRecord Service => service;

    public bool HasVolumes { get; set; } = true;

    public bool IsRunning { get; set; }

    /// <summary>Whether its start or its stop ends only with a kill.</summary>
    public bool Hangs { get; set; }

    public long StopBeganMs { get; set; }

    /// <summary>Only an unmount ends that.</summary>
    public bool HasDeadFilesystem { get; set; }

    /// <summary>Whether the unit of its address runs.</summary>
    public bool HoldsAddress { get; set; }

    /// <summary>0 if it has not had the address.</summary>
    public long AddressEndsMs { get; set; }

    /// <summary>Whether its address has the long lease of a daemon's restart.</summary>
    public bool IsRestarting { get; set; }
}
