using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;

namespace Ublk.Node.Services.Host;

/// <summary>What a node's settings say about services.</summary>
internal sealed record ServiceSettings(string Run, string UnitDirectory, ServicePermits Permits);

/// <summary>
/// Runs services through this host's systemd. Any thread; one change of a service at a time.
/// </summary>
/// <param name="hasDevices">Whether this node can create block devices.</param>
internal sealed class SystemdManager(ServiceSettings settings, bool hasDevices, TimeProvider time)
    : IServiceManager
{
    private readonly Systemctl _systemd = new(time);
    private readonly ConcurrentDictionary<string, ServiceFiles> _files = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, HealthCheck> _checks = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, bool> _hasXfs = new(StringComparer.Ordinal);

    public IEnumerable<string> Installed => ServiceFiles.NamesIn(settings.Run);

    private ServiceMounts Mounts => field ??= new(new VolumeRunDirectory(settings.Run), _systemd, time);

    public LocalStart? StartOf(string service) => FilesOf(service).Start;

    public async Task<bool> IsShuttingDownAsync() =>
        (await _systemd.RunAsync(["systemctl", "show", "--property=SystemState", "--value"], Systemctl.Limit))
            .Output.Trim() == "stopping";

    public Task<string?> UnfitnessAsync(PeerServiceRequest request) => ProblemOfAsync(
        new HostFitness(settings, hasDevices, _systemd, Mounts, time)
            .FindProblemAsync(request, FilesOf(request.Service)));

    public Task<string?> PrepareAsync(ServiceVolume part, string? options, bool isBlank) =>
        Mounts.PrepareAsync(part, options, isBlank);

    public Task<string?> InstallAsync(string service, ServiceDefinition? definition) =>
        ProblemOfAsync(WriteUnitsAsync(service, definition));

    public Task<string?> StartAsync(ServiceRecord service, CancellationToken over) =>
        ProblemOfAsync(StartAllAsync(service, over));

    public Task<string?> StopUnitsAsync(string service, CancellationToken over) =>
        ExitCodes.ProblemOfAsync(StopInTurnAsync(service, over));

    public Task<string?> StopAsync(string service, CancellationToken over) =>
        ProblemOfAsync(StopAllAsync(service, over));

    public async Task<string?> KillAsync(string service)
    {
        Task<string[]> killed = _systemd.KillAsync([.. FilesOf(service).Definition.Units]);
        return await ExitCodes.ProblemOfAsync(killed) is null && await killed is [_, ..] units
            ? Phrase.And(units) : null;
    }

    public async Task<ServiceTrouble?> CheckAsync(ServiceRecord service, CancellationToken over)
    {
        if (settings.Permits.RefusalOf(service.Definition) is { } refusal)
        {
            return new(TroubleKind.NotPermitted, $"this node {refusal}");
        }

        if (StartOf(service.Name) is null)
        {
            return new(TroubleKind.Down, "it was not started");
        }

        HealthCheck check = _checks.GetOrAdd(service.Name, new HealthCheck(_systemd, Mounts, time));
        return await check.RunAsync(
            service.Definition, UnitsOf(service.Name, service.Definition).Running, over);
    }

    public void Renew(string service, TimeSpan? units, TimeSpan? address)
    {
        try
        {
            FilesOf(service).Renew(units, address);
        }
        catch (IOException)
        {
            // The run directory is full. The leases then end, which is safe.
        }
    }

    // The work may return its problem, or throw it.
    private static async Task<string?> ProblemOfAsync(Task<string?> work) =>
        await ExitCodes.ProblemOfAsync(work) ?? await work;

    private async Task<string?> WriteUnitsAsync(string service, ServiceDefinition? definition)
    {
        KeptValue<ServiceDefinition> kept = FilesOf(service).Installed;
        ServiceDefinition? installed = kept.Read();
        string[] units = [.. definition?.Units ?? []];
        string[] parts =
        [
            .. (await _systemd.ShowWithPartsAsync(units, default)).Skip(units.Length)
                .Where(part => part.IsLateService).Select(part => part.Name).Order(StringComparer.Ordinal),
        ];
        (string Path, string Text)[] wanted = TextsOf(service, definition, parts);
        string[] outdated = [.. TextsOf(service, installed, []).Select(one => one.Path)
            .Except(wanted.Select(one => one.Path), StringComparer.Ordinal)];
        if (outdated.Length == 0 && (definition is null || installed?.IsSameAs(definition) == true) &&
            wanted.All(one => File.Exists(one.Path) && File.ReadAllText(one.Path) == one.Text))
        {
            return null;
        }

        Array.ForEach(Array.FindAll(outdated, File.Exists), File.Delete);
        if (definition is null)
        {
            FilesOf(service).Forget();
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

    private async Task<string?> StartAllAsync(ServiceRecord service, CancellationToken over)
    {
        (string name, ServiceDefinition definition) = (service.Name, service.Definition);
        bool isNew = StartOf(name) is null;
        foreach (ServiceVolume part in definition.Volumes.Where(
            one => one.Mount is not null && !Mounts.IsInPlace(one)))
        {
            _hasXfs[part.Volume] = await Mounts.HasXfsAsync(part.Volume, over);
        }

        // Something may have been started or mounted by hand.
        string? unfitness = isNew ? await UnfitnessAsync(new(name, definition, ProbesAddress: false))
            : settings.Permits.RefusalOf(definition);
        if ((unfitness ?? await InstallAsync(name, definition)) is { } problem)
        {
            return $"this node {problem}";
        }

        over.ThrowIfCancellationRequested();
        if (isNew)
        {
            FilesOf(name).KeepStart(service);
        }

        // A unit that has failed too often would be refused. The command fails for one that is not loaded.
        ServiceUnits units = UnitsOf(name, definition);
        UnitFacts[] before = await _systemd.ShowWithPartsAsync(units.Running, over);
        _ = await _systemd.RunAsync(
            ["systemctl", "reset-failed", "--", .. before.Select(unit => unit.Name)], Systemctl.Limit, over);
        await _systemd.OrderAsync("start", [units.Target, .. units.FilesystemChecks], over);
        await _systemd.OrderAsync("start", units.Mounts, over);

        // If all run there already, a failure would move the service away from what they have written.
        if (Mounts.StrangerIn(definition) is { } stranger && (isNew ||
            before.Any(unit => unit.IsDown && definition.Units.Contains(unit.Name, StringComparer.Ordinal))))
        {
            return $"this node {stranger}";
        }

        // The address comes first, so that a unit can bind it.
        foreach (string unit in (string[])[.. units.Address, .. units.Guard, .. definition.Units])
        {
            await _systemd.OrderAsync("start", [unit], over);
        }

        return null;
    }

    // A unit's stop does not wait for its parts, and nothing orders those among the other units.
    private async Task StopInTurnAsync(string service, CancellationToken over)
    {
        _ = _checks.TryRemove(service, out _);

        // Units that this host has not started, or may not start again, are left running.
        ServiceDefinition definition = FilesOf(service).Definition;
        if (StartOf(service) is null || settings.Permits.RefusalOf(definition) is not null)
        {
            return;
        }

        foreach (string unit in UnitsOf(service, definition).Address.Concat(definition.Units).Reverse())
        {
            string[] all = [.. (await _systemd.ShowWithPartsAsync([unit], over)).Select(one => one.Name)];
            _ = await _systemd.RunAsync(["systemctl", "stop", "--", .. all], Timeout.InfiniteTimeSpan, over);
        }
    }

    private async Task<string?> StopAllAsync(string service, CancellationToken over)
    {
        ServiceFiles files = FilesOf(service);
        if (files.Start is null)
        {
            return null;
        }

        // The target's stop ends all that requires it, also if the definition is lost. It ends last, also if
        // the stop of another unit has failed.
        Task probe = _checks.GetValueOrDefault(service)?.Probe ?? Task.CompletedTask;
        _ = await ExitCodes.ProblemOfAsync(StopInTurnAsync(service, over));
        await probe.WaitAsync(over);
        ServiceDefinition definition = FilesOf(service).Definition;
        ServiceUnits units = UnitsOf(service, definition);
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

    private ServiceFiles FilesOf(string service) =>
        _files.GetOrAdd(service, static (name, run) => new(run, name), settings.Run);

    private (string Path, string Text)[] TextsOf(
        string service, ServiceDefinition? definition, string[] parts) => definition is null ? [] :
        [
            .. new ServiceUnits(service, definition, settings.Run)
                {
                    Parts = parts, HasXfs = volume => _hasXfs.GetValueOrDefault(volume),
                }
                .All().Select(file => (Path.Combine(settings.UnitDirectory, file.Path), file.Text)),
        ];

    private ServiceUnits UnitsOf(string service, ServiceDefinition definition) =>
        new(service, definition, settings.Run);
}
