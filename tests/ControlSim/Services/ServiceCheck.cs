namespace Ublk.ControlSim;

/// <summary>
/// A service's volumes stay together, it starts only where they are served, no two hosts have its address,
/// and after the faults it runs on its host alone.
/// </summary>
internal sealed class ServiceCheck(World world) : Check
{
    public const string Guarded = "service stopped by its guard";

    private const string Evicted = "service moved after a failure", Refused = "departure called off";
    private const string Killed = "hung unit killed";

    /// <summary>What some histories must reach.</summary>
    public static string[] Paths { get; } = [Evicted, Refused, Killed, Guarded];

    /// <summary>The names of volumes that lack a filesystem. All others count as having one.</summary>
    public HashSet<string> Unformatted { get; } = new(StringComparer.Ordinal);

    public void OnFormatted(Host host, string volume)
    {
        _ = Unformatted.Remove(volume);
        if (host.Daemon!.Volumes.Find(volume) is
            { Volume.Epoch: > ClusterRules.EpochsAtOnce } or { HasOtherUser: true })
        {
            world.Fail("formats a used volume", $"{volume} was attached before");
        }
    }

    public void OnStarting(Host host, ServiceRecord service)
    {
        world.Trace?.Invoke($"  {host.Name} starts service {service.Name}");
        if (service.Definition.Volumes.Any(
            one => host.Daemon!.Volumes.Find(one.Volume) is not { IsServed: true }))
        {
            world.Fail("starts without its volumes", $"service {service.Name} on {host.Name}");
        }
    }

    public void OnKilling(Host host, ModelStart start)
    {
        long limitMs = 1000 * (start.Service.Definition.StopSeconds ?? ServiceDefinition.UsualStopSeconds);
        if (start.HasVolumes && world.NowMs - start.StopBeganMs < limitMs)
        {
            world.Fail("kills a unit that has time to stop", $"service {start.Service.Name} on {host.Name}");
        }

        if (start.Hangs)
        {
            _ = world.Reached.Add(Killed);
        }
    }

    // Only a host that restarts while it is cut off keeps the address longer. The next one asks its
    // neighbours.
    public bool MayTakeAddress(Host host, string service)
    {
        ModelStart? other = host.Cluster.Hosts.Where(one => one != host)
            .Select(one => one.Services.Starts.GetValueOrDefault(service))
            .FirstOrDefault(start => start?.AddressEndsMs > world.NowMs);
        if (other is { IsRestarting: false })
        {
            world.Fail("two hosts have the address", $"{host.Name} takes that of service {service}");
        }

        return other is null;
    }

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        foreach (ServiceRecord service in cluster.State.Services)
        {
            if (service.VolumesIn(cluster.State).Select(volume => volume?.Attachment)
                .Select(one => one?.Service is null ? 0 : one.Node).Distinct().Count() > 1)
            {
                world.Fail("service is split", $"the volumes of {service.Name} part after {command}");
            }
        }

        // A node that is replaced gives up its name before its services have left it.
        if (cluster.State.Services.FirstOrDefault(one =>
            cluster.State.Node(one.HostIn(cluster.State) ?? 0) is { } host && !one.Definition.Allows(host) &&
            before.Service(one.Name)?.HostIn(before) != host.Id) is { } stray)
        {
            world.Fail("service on a forbidden host", $"{stray.Name} after {command}");
        }

        if (command is ChangeService { Refusal: not null })
        {
            _ = world.Reached.Add(Refused);
        }

        if (command is PlaceService { HasLeftInOrder: true } placed &&
            before.Service(placed.Service) is { } old)
        {
            if (cluster.HostOf(old.HostIn(before)!.Value).Services.Starts.ContainsKey(old.Name))
            {
                world.Fail("moved before its stop", $"service {old.Name} still runs on its host");
            }

            if (old.Departure?.Failure is not null)
            {
                _ = world.Reached.Add(Evicted);
            }
        }
    }

    public override IEnumerable<Failure> Unsettled(Cluster cluster)
    {
        foreach (Host host in cluster.Hosts.Where(one => one is { IsLost: false, IsMember: true }))
        {
            foreach (string name in host.Services.Starts.Keys.Where(
                name => cluster.State.Service(name)?.HostIn(cluster.State) != host.Id))
            {
                yield return new("service never stops", $"{name} on {host.Name}");
            }
        }

        foreach (ServiceRecord service in cluster.State.Services)
        {
            Host? host = service.HostIn(cluster.State) is { } node ? cluster.HostOf(node) : null;
            bool isServed = service.Definition.Volumes.All(
                one => host?.Daemon?.Volumes.Find(one.Volume) is { Writer.HasLease: true });
            if (service.Departure is not null)
            {
                yield return new("departure never ends", $"service {service.Name}");
            }
            else if (isServed && !(host!.Services.Starts.GetValueOrDefault(service.Name) is
                { IsRunning: true, HasDeadFilesystem: false } start && start.AddressEndsMs > world.NowMs))
            {
                yield return new("service never runs", $"{service.Name} on {host.Name}");
            }
        }
    }

    public override Task RemedyAsync(Step step) => Task.WhenAll(
        step.State.Services.Where(one => one.IsPaused && one.HostIn(step.State) is not null)
            .Select(one => step.CallAsync(ServiceApi.ResumeService.For(one.Name))));
}
