namespace Ublk.ControlSim;

/// <summary>The commands for services, and what happens to their hosts.</summary>
internal static class ServiceVerbs
{
    private static readonly Fault s_shutdown = new("shut down", disk =>
    {
        disk.Host.Kill();
        disk.Host.Services.Reboot();
        return disk.Host.Start;
    })
    {
        PrepareAsync = disk =>
        {
            disk.Host.Services.IsShuttingDown = true;
            return Fault.Stop.PrepareAsync(disk);
        },
    };

    private static readonly Fault s_brokenUnit =
        Fault.Switch("break a unit", (disk, isOn) => disk.Host.Services.HasBrokenUnit = isOn);

    private static readonly Fault s_busyMount =
        Fault.Switch("use a mount", (disk, isOn) => disk.Host.Services.HasBusyMount = isOn);

    private static readonly Fault s_slowStop =
        Fault.Switch("slow a stop", (disk, isOn) => disk.Host.Services.HasSlowStop = isOn);

    private static readonly Fault s_hungStart =
        Fault.Switch("hang a start", (disk, isOn) => disk.Host.Services.HasHungStart = isOn);

    public static Verb[] All { get; } =
    [
        new("service create", 1, CreateAsync),
        new("service create twice", 1, CreateTwiceAsync),
        new("service create beside an attach", 1, CreateBesideAttachAsync),
        new("service move", 3, MoveAsync),
        new("service stop", 1, step => ChangeAsync(
            step, ServiceApi.StopService, new(IsForced: step.Random.OneIn(2)), host => host is null)),
        new("service start", 2,
            step => ChangeAsync(step, ServiceApi.StartService, new(), host => host is not null)),
        new("service set", 1, SetAsync),
        new("service pause", 1, step => step.CallAsync(ServiceApi.PauseService.For(Any(step).Name))),
        new("service resume", 1, step => step.CallAsync(ServiceApi.ResumeService.For(Any(step).Name))),
        new("service delete", 1, step => step.CallAsync(ServiceApi.DeleteService.For(Any(step).Name))),
        new("service explain", 1, step => step.CallAsync(ServiceApi.ExplainService.For(Any(step).Name))),
        new("a service's host dies", 2, step => StrikeHostAsync(step, Fault.Kill)),
        new("a service's host is cut off", 2, step => StrikeHostAsync(step, Fault.Named("cut off"))),
        new("a service's daemon restarts", 2, step => StrikeHostAsync(step, Fault.Stop)),
        new("a service's host shuts down", 2, step => StrikeHostAsync(step, s_shutdown)),
        new("a service's unit breaks", 2, step => StrikeHostAsync(step, s_brokenUnit)),
        new("a service's filesystem dies", 1, KillFilesystemAsync),
        new("a service's start hangs", 1,
            step => Task.WhenAll(StrikeHostAsync(step, s_hungStart), SetAsync(step))),
        new("a shell stays in the mount", 2,
            step => Task.WhenAll(
                StrikeHostAsync(step, s_busyMount), step.Random.OneIn(3) ? SetAsync(step) : MoveAsync(step))),
        new("a service is slow to stop", 1,
            step => Task.WhenAll(StrikeHostAsync(step, s_slowStop, mostMs: 45_000), MoveAsync(step))),
    ];

    public static Fault[] Faults { get; } =
    [
        s_shutdown, s_brokenUnit, s_busyMount, Fault.Link, Fault.SlowLog,
        Fault.Switch("remove a unit", (disk, isOn) => disk.Host.Services.LacksUnit = isOn),
    ];

    /// <summary>Creates a service of one or two volumes, some of which may be new.</summary>
    public static async Task CreateAsync(Step step)
    {
        if (step.Random.OneIn(2))
        {
            await VolumeVerbs.CreateAsync(step);
        }

        VolumeRecord[] free = [.. step.State.Volumes.Where(one => step.State.ServiceOf(one.Name) is null)];
        uint? host = step.Random.Pick(free).Attachment?.Node;
        VolumeRecord[] volumes = [.. free.Where(one => (one.Attachment?.Node ?? host) == host).TakeLast(2)];
        _ = await step.CallAsync(ServiceApi.CreateService, RequestFor(volumes, step.Random.OneIn(2)));
        await step.World.Time.DelayAsync(step.Random.Next(4000));
    }

    // The second command arrives when the first has attached the blank volume, and has yet to format it.
    private static async Task CreateTwiceAsync(Step step)
    {
        await VolumeVerbs.CreateAsync(step);
        _ = step.World.Check<ServiceCheck>().Unformatted.Add(step.Name);
        ServiceRequest request = RequestFor([step.Volume]);
        Task first = step.CallAsync(ServiceApi.CreateService, request);
        await AwaitAttachmentAsync(step, first);
        string? problem = await ExitCodes.ProblemOfAsync(step.CallAsync(ServiceApi.CreateService, request));
        await first;
        if (problem?.Contains(ModelServices.NoFilesystem) == true && step.State.Level >= ClusterRules.Level)
        {
            step.World.Fail("asks for a filesystem that another command makes", request.Name);
        }
    }

    // The creation has seen a blank volume, but an operator may attach it too, and write to it.
    private static async Task CreateBesideAttachAsync(Step step)
    {
        await VolumeVerbs.CreateAsync(step);
        ServiceRequest request = RequestFor([step.Volume]) with { Node = step.Node.Name };
        Task creation = step.CallAsync(ServiceApi.CreateService, request);
        if (step.Random.OneIn(2))
        {
            await AwaitAttachmentAsync(step, creation);
        }

        await Task.WhenAll(creation, VolumeVerbs.AttachAsync(step, step.Name, takesOver: false));
    }

    private static async Task AwaitAttachmentAsync(Step step, Task creation)
    {
        while (!creation.IsCompleted && step.State.Volume(step.Name)?.Attachment is null)
        {
            _ = await Task.WhenAny(creation, step.Cluster.Committed.Next);
        }
    }

    private static ServiceRequest RequestFor(VolumeRecord[] volumes, bool hasLimits = false) => new()
    {
        Name = $"s-{volumes[0].Name}",
        Volumes = [.. volumes.Select(one => new ServiceVolume(one.Name, $"/srv/{one.Name}"))],
        Units = [$"s-{volumes[0].Name}"], Address = $"192.0.2.{volumes[0].Name[1..]}/24",
        StartSeconds = hasLimits ? 30 : null, StopSeconds = hasLimits ? 50 : null,
    };

    private static ServiceRecord Any(Step step) => step.Random.Pick(step.State.Services);

    private static Task MoveAsync(Step step) => ChangeAsync(
        step, ServiceApi.MoveService, new(step.Random.OneIn(2) ? step.Node.Name : null, step.Random.OneIn(4)),
        host => host is not null);

    private static Task ChangeAsync(
        Step step, Endpoint<ServiceMove, ServiceView> endpoint, ServiceMove request, Func<uint?, bool> isDone)
    {
        string name = Any(step).Name;
        return step.AchieveAsync(
            endpoint.For(name), request, state => isDone(state.Service(name)?.HostIn(state)));
    }

    private static async Task SetAsync(Step step)
    {
        ServiceRecord service = Any(step);
        string[] hosts = [.. step.State.Nodes.Where(_ => !step.Random.OneIn(4)).Select(node => node.Name)];
        _ = await step.CallAsync(
            ServiceApi.SetService.For(service.Name),
            step.Random.OneIn(4) ? service.Definition with { Hosts = hosts }
                : service.Definition with { Check = $"tcp:{step.Random.Next(1, 99)}" });
    }

    private static Task KillFilesystemAsync(Step step)
    {
        string name = Any(step).Name;
        foreach (ModelStart start in step.Cluster.Hosts
            .Select(host => host.Services.Starts.GetValueOrDefault(name)).OfType<ModelStart>())
        {
            start.HasDeadFilesystem = true;
        }

        return step.World.Time.DelayAsync(step.Random.Next(15_000));
    }

    private static Task StrikeHostAsync(Step step, Fault fault, int mostMs = 15_000) => fault.RunCountedAsync(
        step.Cluster.HostOf(Any(step).HostIn(step.State) ?? step.Node.Id).Disks[0], step.Random.Next(mostMs));
}
