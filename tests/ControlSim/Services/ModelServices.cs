using Ublk.Node.Services.Host;

namespace Ublk.ControlSim;

/// <summary>Stands for a host's systemd and its addresses, which outlast the daemon.</summary>
internal sealed class ModelServices(Host host) : IServiceManager
{
    public const string NoFilesystem = "the volume has no filesystem, and is not known to be blank";

    // The kernel removes an expired address up to a second late.
    private const int LateMs = 1000;

    private readonly HashSet<string> _installed = new(StringComparer.Ordinal);

    public Dictionary<string, ModelStart> Starts { get; } = new(StringComparer.Ordinal);

    public bool HasBrokenUnit { get; set; }

    public bool LacksUnit { get; set; }

    /// <summary>Whether a shell keeps its filesystems from being unmounted.</summary>
    public bool HasBusyMount { get; set; }

    /// <summary>Whether the stop of a running unit waits, as for a database's last checkpoint.</summary>
    public bool HasSlowStop { get; set; }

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

    public async Task<string?> PrepareAsync(ServiceVolume part, bool isBlank)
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

    public async Task<string?> StartAsync(ServiceRecord service, bool restarts, CancellationToken over)
    {
        World.Check<ServiceCheck>().OnStarting(host, service);
        _ = _installed.Add(service.Name);
        _ = Starts.TryAdd(service.Name, new(service));
        ModelStart start = Starts[service.Name];
        await WorkAsync(over);
        start.IsRunning = !HasBrokenUnit && !LacksUnit;
        return start.IsRunning ? null : "its unit has failed";
    }

    public async Task<string?> StopAsync(string service, CancellationToken over)
    {
        ModelStart start = Starts[service];
        start.Hangs |= start is { IsRunning: true, HasVolumes: false } && World.Random.OneIn(2);
        do
        {
            await WorkAsync(over);
        }
        while (start.Hangs || (HasSlowStop && start.IsRunning));

        (start.IsRunning, start.AddressEndsMs) = (false, 0);
        if (HasBusyMount && start.HasVolumes)
        {
            return "a shell uses its mount";
        }

        _ = Starts.Remove(service);
        return null;
    }

    public Task KillAsync(string service)
    {
        ModelStart start = Starts[service];
        World.Check<ServiceCheck>().OnKilling(host, start);
        (start.IsRunning, start.Hangs) = (false, false);
        return Task.CompletedTask;
    }

    public Task<ServiceTrouble?> CheckAsync(ServiceRecord service, CancellationToken over) => Task.FromResult(
        Starts.GetValueOrDefault(service.Name) is { IsRunning: true } && !HasBrokenUnit ? null
            : new ServiceTrouble("its unit has failed", TimeSpan.FromSeconds(1)));

    public void LeaseAddress(string service, TimeSpan time)
    {
        if (Starts.GetValueOrDefault(service) is { IsRunning: true } start &&
            World.Check<ServiceCheck>().MayTakeAddress(host, service))
        {
            start.AddressEndsMs = World.NowMs + (long)time.TotalMilliseconds + LateMs;
            start.IsRestarting = time > AddressLease.Wait;
        }
    }

    private Task WorkAsync(CancellationToken over) => Task.Delay(
        TimeSpan.FromMilliseconds(World.Random.Next(1, World.Random.Pick([50, 500, 4000]))), Daemon.Time,
        over);
}

internal sealed class ModelStart(ServiceRecord service)
{
    public ServiceRecord Service => service;

    public bool HasVolumes { get; set; } = true;

    public bool IsRunning { get; set; }

    /// <summary>Whether its stop ends only with a kill, because it has lost a volume.</summary>
    public bool Hangs { get; set; }

    /// <summary>0 if it has not had the address.</summary>
    public long AddressEndsMs { get; set; }

    /// <summary>Whether its address has the long lease of a daemon's restart.</summary>
    public bool IsRestarting { get; set; }
}
