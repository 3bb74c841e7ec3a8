using System.Collections.Concurrent;
using System.Net;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;

namespace Ublk.Node.Services.Host;

/// <summary>What a node's settings say about services.</summary>
/// <param name="File">Where an operator changes them.</param>
internal sealed record ServiceSettings(
    string Run, string UnitDirectory, IReadOnlyList<string> ServiceUnits, IReadOnlyList<string> ServiceMounts,
    string File);

/// <summary>
/// Runs services through this host's systemd. Any thread; one change of a service at a time.
/// </summary>
/// <param name="hasDevices">Whether this node can create block devices.</param>
internal sealed class SystemdManager(ServiceSettings settings, bool hasDevices, TimeProvider time)
    : IServiceManager
{
    private static readonly TimeSpan s_probeLimit = TimeSpan.FromSeconds(1);

    // The directories that systemd reads after /run/systemd/system.
    private static readonly string[] s_weakerUnits =
    [
        "/run/systemd/system.attached/", "/run/systemd/generator/", "/usr/", "/lib/",
        "/run/systemd/generator.late/",
    ];

    private readonly Systemctl _systemd = new(time);
    private readonly ConcurrentDictionary<string, ServiceFiles> _files = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, HealthCheck> _checks = new(StringComparer.Ordinal);

    public IEnumerable<string> Installed => ServiceFiles.NamesIn(settings.Run);

    private ServiceMounts Mounts => field ??= new(new VolumeRunDirectory(settings.Run), _systemd, time);

    public LocalStart? StartOf(string service) => FilesOf(service).Start;

    public async Task<bool> IsShuttingDownAsync() =>
        (await _systemd.RunAsync(["systemctl", "show", "--property=SystemState", "--value"], Systemctl.Limit))
            .Output.Trim() == "stopping";

    public Task<string?> UnfitnessAsync(PeerServiceRequest request) =>
        ProblemOfAsync(FindUnfitnessAsync(request));

    public Task<string?> PrepareAsync(ServiceVolume part, bool isBlank) => Mounts.PrepareAsync(part, isBlank);

    public Task<string?> InstallAsync(string service, ServiceDefinition? definition) =>
        ProblemOfAsync(WriteUnitsAsync(service, definition));

    public Task<string?> StartAsync(ServiceRecord service, bool restarts, CancellationToken over) =>
        ProblemOfAsync(StartUnitsAsync(service, restarts, over));

    public Task<string?> StopAsync(string service, CancellationToken over) =>
        ProblemOfAsync(StopUnitsAsync(service, over));

    public async Task KillAsync(string service)
    {
        if (FilesOf(service).Installed.Read()?.Units is not [_, ..] units)
        {
            return;
        }

        string[] all = await WithPartsAsync([.. units], default);
        _ = await _systemd.RunAsync(["systemctl", "kill", "--signal=KILL", "--", .. all], Systemctl.Limit);
    }

    public async Task<ServiceTrouble?> CheckAsync(ServiceRecord service, CancellationToken over)
    {
        if (StartOf(service.Name) is null || RefusalOf(service.Definition) is not null)
        {
            return new("it was not started, or is no longer permitted", HealthCheck.DownPatience);
        }

        HealthCheck check = _checks.GetOrAdd(service.Name, new HealthCheck(_systemd, Mounts, time));
        return await check.RunAsync(
            service.Definition, UnitsOf(service.Name, service.Definition).Running, over);
    }

    public void LeaseAddress(string service, TimeSpan time)
    {
        try
        {
            FilesOf(service).KeepLease(time);
        }
        catch (IOException)
        {
            // The run directory is full. The address then expires, which is safe.
        }
    }

    // The work may return its problem, or throw it.
    private static async Task<string?> ProblemOfAsync(Task<string?> work) =>
        await ExitCodes.ProblemOfAsync(work) ?? await work;

    private static string? UnfitnessOf(UnitFacts unit, bool isCheck, bool mayRun) => unit switch
    {
        { Name: ServiceUnits.AfterDaemon, LoadState: "loaded" } => null,
        { LoadState: "not-found" } => $"lacks the unit {unit.Name}",
        { LoadState: not "loaded" } => $"cannot load the unit {unit.Name}, which is {unit.LoadState}",
        _ when isCheck => unit.EndsAtOnce ? null
            : $"cannot use {unit.Name} as a check, because it needs Type=oneshot without RemainAfterExit",
        { EndsAtOnce: true } => $"cannot keep {unit.Name} active, because it lacks RemainAfterExit=yes",
        { UnitFileState: "enabled" or "enabled-runtime" } =>
            $"would start {unit.Name} at each boot, because that unit is enabled; disable it there",
        { IsDown: false } when !mayRun => $"runs {unit.Name} without the volumes; stop that unit there",
        _ => null,
    };

    private async Task<string?> FindUnfitnessAsync(PeerServiceRequest request)
    {
        ServiceDefinition service = request.Definition;
        if ((RefusalOf(service) ??
            service.Volumes.Select(Mounts.UnfitnessOf).OfType<string>().FirstOrDefault())
            is { } problem)
        {
            return problem;
        }

        // A service that is in place may be adopted while it runs.
        bool mayRun = service.Volumes.All(Mounts.IsInPlace) || StartOf(request.Service) is not null;

        string[] mounts = UnitsOf(request.Service, service).Mounts;
        UnitFacts[] units =
            await _systemd.ShowAsync([.. mounts, .. service.AllUnits(), ServiceUnits.AfterDaemon], default);
        if (units.Take(mounts.Length).FirstOrDefault(OverridesOurs) is { } foreign)
        {
            return $"would use {foreign.File} instead of mounting the volume; remove that file there, and " +
                "run 'systemctl daemon-reload'";
        }

        return mounts is not [] && !hasDevices ? "has no driver for block devices"
            : units.Skip(mounts.Length)
                .Select(unit => UnfitnessOf(unit, unit.Name == service.CheckUnit(), mayRun))
                .OfType<string>().FirstOrDefault() ?? await UnfitnessOfAddressAsync(request);
    }

    private bool OverridesOurs(UnitFacts mount) =>
        mount.File != "" && mount.File != Path.Combine(settings.UnitDirectory, mount.Name) &&
        !s_weakerUnits.Any(directory => mount.File.StartsWith(directory, StringComparison.Ordinal));

    private async Task<string?> WriteUnitsAsync(string service, ServiceDefinition? definition)
    {
        KeptValue<ServiceDefinition> kept = FilesOf(service).Installed;
        ServiceDefinition? installed = kept.Read();
        (string Path, string Text)[] wanted = FilesOf(service, definition);
        string[] outdated = [.. FilesOf(service, installed).Select(one => one.Path)
            .Except(wanted.Select(one => one.Path), StringComparer.Ordinal)];
        if (outdated.Length == 0 && (definition is null || installed?.IsSameAs(definition) == true) &&
            wanted.All(one => File.Exists(one.Path) && File.ReadAllText(one.Path) == one.Text))
        {
            return null;
        }

        Array.ForEach(Array.FindAll(outdated, File.Exists), File.Delete);
        if (definition is null)
        {
            kept.Forget();
        }
        else
        {
            kept.Keep(definition);
        }

        foreach ((string path, string text) in wanted)
        {
            _ = Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            WholeFile.Write(path, text);
        }

        try
        {
            _ = await _systemd.AskAsync(["daemon-reload"]);
            return null;
        }
        catch (CommandException) when (wanted is [var first, ..])
        {
            File.Delete(first.Path); // So that the next call tries again.
            throw;
        }
    }

    private async Task<string?> StartUnitsAsync(ServiceRecord service, bool restarts, CancellationToken over)
    {
        (string name, ServiceDefinition definition) = (service.Name, service.Definition);
        if (RefusalOf(definition) is { } refusal)
        {
            return $"this node {refusal}";
        }

        bool isNew = StartOf(name) is null;
        if (isNew)
        {
            // Something may have been started or mounted by hand.
            if ((await UnfitnessAsync(new(name, definition, ProbesAddress: false)) ??
                await InstallAsync(name, definition)) is { } problem)
            {
                return $"this node {problem}";
            }

            FilesOf(name).KeepStart(service);
        }

        ServiceUnits units = UnitsOf(name, definition);
        if (restarts)
        {
            await StopPartsAsync(definition, units, over);
            await _systemd.OrderAsync("stop", [.. definition.Units, .. units.Address], over);
        }

        _ = _checks.TryRemove(name, out _);

        // A unit that has failed too often would be refused. The command fails for one that is not loaded.
        string[] all = await WithPartsAsync(units.Running, over);
        _ = await _systemd.RunAsync(["systemctl", "reset-failed", "--", .. all], Systemctl.Limit, over);
        await _systemd.OrderAsync("start", [units.Target, .. units.FilesystemChecks], over);
        await _systemd.OrderAsync("start", units.Mounts, over);

        // If all run there already, a failure would move the service away from what they have written.
        if (Mounts.StrangerIn(definition) is { } stranger &&
            (isNew || (await _systemd.ShowAsync([.. definition.Units], over)).Any(unit => unit.IsDown)))
        {
            return $"this node {stranger}";
        }

        string[][] stages = [.. definition.Units.Select(unit => (string[])[unit]), units.Address];
        foreach (string[] stage in stages)
        {
            await _systemd.OrderAsync("start", stage, over);
        }

        return null;
    }

    private async Task<string?> StopUnitsAsync(string service, CancellationToken over)
    {
        ServiceFiles files = FilesOf(service);

        // If the definition is lost, the target still ends all that requires it.
        ServiceDefinition definition = files.Installed.Read() ?? new() { Volumes = [] };
        ServiceUnits units = UnitsOf(service, definition);
        await StopPartsAsync(definition, units, over);

        // The target's stop ends last, also if the stop of another unit has failed.
        await _systemd.OrderAsync("stop", [units.Target], over);
        bool hasVolumes = files.Start!.HasVolumes;
        if (!hasVolumes)
        {
            await Mounts.DetachAsync(definition);
        }

        if (await Mounts.HolderAsync(definition, hasVolumes) is { } holder)
        {
            return holder;
        }

        await _systemd.OrderAsync("stop", [.. (await _systemd.ShowAsync(units.Running, over))
            .Where(unit => !unit.IsDown).Select(unit => unit.Name)], over);
        files.ForgetStart();
        return null;
    }

    // The record comes from the cluster, where a remote access can write it.
    private string? RefusalOf(ServiceDefinition service)
    {
        string Advice(string setting) =>
            $"add it to \"{setting}\" in {settings.File} there, and restart the daemon";
        if (service.AllUnits().Except(settings.ServiceUnits, StringComparer.Ordinal)
            .FirstOrDefault() is { } unit)
        {
            return $"does not permit the unit {unit}; {Advice("service-units")}";
        }

        return service.Mounts().Except(settings.ServiceMounts, StringComparer.Ordinal).FirstOrDefault()
            is { } mount ? $"does not permit the mount point {mount}; {Advice("service-mounts")}" : null;
    }

    private async Task<string?> UnfitnessOfAddressAsync(PeerServiceRequest request)
    {
        if (request.Definition.Address is not { } text)
        {
            return null;
        }

        FloatingAddress address = FloatingAddress.Find(text);
        if (address.LinkProblem is { } noLink)
        {
            return noLink;
        }

        ServiceFiles files = FilesOf(request.Service);
        if (files.Start is not null && files.Installed.Read()?.Address == text)
        {
            return null;
        }

        if (FloatingAddress.IsHere(address.Address))
        {
            return $"has the address {address.Address} already";
        }

        if (!request.ProbesAddress)
        {
            return null;
        }

        long began = time.GetTimestamp();

        // A machine whose firewall drops the connection has still answered the kernel's question for it.
        var place = new IPEndPoint(address.Address, request.Definition.CheckPort() ?? TcpProbe.UnusedPort);
        return await TcpProbe.RunAsync(place, s_probeLimit, time, default) != TcpAnswer.None ||
            address.HasAnsweredWithin(time.GetElapsedTime(began) + (s_probeLimit / 2))
            ? $"finds another machine at {address.Address}; choose a free address" : null;
    }

    // Nothing orders the parts of a unit among the other units, and systemd would unmount while they run.
    private async Task StopPartsAsync(ServiceDefinition service, ServiceUnits units, CancellationToken over)
    {
        if (await _systemd.PartsOfAsync([.. service.Units], over) is [])
        {
            return;
        }

        foreach (string unit in service.Units.Concat(units.Address).Reverse())
        {
            string[] all = await WithPartsAsync([unit], over);
            _ = await _systemd.RunAsync(["systemctl", "stop", "--", .. all], Timeout.InfiniteTimeSpan, over);
        }
    }

    private async Task<string[]> WithPartsAsync(string[] units, CancellationToken over) =>
        [.. units, .. (await _systemd.PartsOfAsync(units, over)).Select(part => part.Name)];

    private ServiceFiles FilesOf(string service) =>
        _files.GetOrAdd(service, static (name, run) => new(run, name), settings.Run);

    private (string Path, string Text)[] FilesOf(string service, ServiceDefinition? definition) =>
        definition is null ? [] : [.. UnitsOf(service, definition).All()
            .Select(file => (Path.Combine(settings.UnitDirectory, file.Path), file.Text))];

    private ServiceUnits UnitsOf(string service, ServiceDefinition definition) =>
        new(service, definition, settings.Run);
}
