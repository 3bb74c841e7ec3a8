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
    // Two checks in a row, so that a stop and a start by hand are no failure.
    private static readonly TimeSpan s_downPatience = TimeSpan.FromSeconds(1);

    // systemd restarts a unit on its host first, if the unit asks for that.
    private static readonly TimeSpan s_checkPatience = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_connectLimit = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_probeLimit = TimeSpan.FromSeconds(1);

    private readonly Systemctl _systemd = new(time);
    private readonly ConcurrentDictionary<string, ServiceFiles> _files = new(StringComparer.Ordinal);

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

        ChildResult shown = await _systemd.RunAsync(
            ["systemctl", "show", "--property=ConsistsOf", "--value", "--", .. units], Systemctl.Limit);
        string[] parts = shown.Output.Split([' ', '\n'], StringSplitOptions.RemoveEmptyEntries);
        _ = await _systemd.RunAsync(
            ["systemctl", "kill", "--signal=KILL", "--", .. units, .. parts], Systemctl.Limit);
    }

    public async Task<ServiceTrouble?> CheckAsync(ServiceRecord service, CancellationToken over)
    {
        if (StartOf(service.Name) is null || RefusalOf(service.Definition) is not null)
        {
            return new("it was not started, or is no longer permitted", s_downPatience);
        }

        Task<UnitFacts[]> shown = _systemd.ShowAsync(UnitsOf(service.Name, service.Definition).Running, over);
        if (await ExitCodes.ProblemOfAsync(shown) is { } unanswered)
        {
            return new($"this node {unanswered}", s_checkPatience);
        }

        UnitFacts[] units = await shown;
        if (Array.Find(units, unit => unit.IsDown) is { } down)
        {
            return new($"{down.Name} is {down.ActiveState}", s_downPatience);
        }

        if (await ProblemOfAsync(RunCheckAsync(service.Definition, over)) is { } problem)
        {
            return new($"its check fails: {problem}", s_checkPatience);
        }

        // A unit's own limit ends its start or its stop, but not an endless series of restarts.
        if (Array.Find(units, unit => unit.IsRestarting) is { } restarting)
        {
            return new($"{restarting.Name} has ended, and systemd restarts it", s_checkPatience);
        }

        return Array.Find(units, unit => unit.ActiveState is "activating" or "deactivating") is { } busy
            ? new($"{busy.Name} is {busy.ActiveState}", Patience: null) : null;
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

        UnitFacts[] units =
            await _systemd.ShowAsync([.. service.AllUnits(), ServiceUnits.AfterDaemon], default);
        return units.Select(unit => UnfitnessOf(unit, unit.Name == service.CheckUnit(), mayRun))
            .OfType<string>().FirstOrDefault() ?? await UnfitnessOfAddressAsync(request);
    }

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

        if (StartOf(name) is null)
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
        await _systemd.OrderAsync("stop", restarts ? [.. definition.Units, .. units.Address] : [], over);

        // A unit that has failed too often would be refused. The command fails for one that is not loaded.
        _ = await _systemd.RunAsync(
            ["systemctl", "reset-failed", "--", .. units.Running], Systemctl.Limit, over);
        string[][] stages =
        [
            [units.Target, .. units.FilesystemChecks], units.Mounts,
            .. definition.Units.Select(unit => (string[])[unit]), units.Address,
        ];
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

        if (service.Mounts().Except(settings.ServiceMounts, StringComparer.Ordinal)
            .FirstOrDefault() is { } mount)
        {
            return $"does not permit the mount point {mount}; {Advice("service-mounts")}";
        }

        return service.Mounts().Any() && !hasDevices ? "has no driver for block devices" : null;
    }

    private async Task<string?> UnfitnessOfAddressAsync(PeerServiceRequest request)
    {
        if (request.Definition.Address is not { } text)
        {
            return null;
        }

        FloatingAddress address = FloatingAddress.Find(text);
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

    private async Task<string?> RunCheckAsync(ServiceDefinition service, CancellationToken over)
    {
        if (service.CheckUnit() is { } unit)
        {
            ChildResult result =
                await _systemd.RunAsync(["systemctl", "start", "--", unit], Systemctl.Limit, over);
            return result.ExitCode == 0 ? null : Systemctl.ComplaintOf(result);
        }

        if (service.CheckPort() is not { } port)
        {
            return null;
        }

        var place =
            new IPEndPoint(ServiceRules.ParseAddress(service.Address)?.Address ?? IPAddress.Loopback, port);
        return await TcpProbe.RunAsync(place, s_connectLimit, time, over) == TcpAnswer.Accepted ? null
            : $"nothing accepts a connection at {place}";
    }

    private ServiceFiles FilesOf(string service) =>
        _files.GetOrAdd(service, static (name, run) => new(run, name), settings.Run);

    private (string Path, string Text)[] FilesOf(string service, ServiceDefinition? definition) =>
        definition is null ? [] : [.. UnitsOf(service, definition).All()
            .Select(file => (Path.Combine(settings.UnitDirectory, file.Path), file.Text))];

    private ServiceUnits UnitsOf(string service, ServiceDefinition definition) =>
        new(service, definition, settings.Run);
}
