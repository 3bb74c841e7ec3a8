using System.Net;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Services.Host;

/// <summary>Finds out why this host cannot run a service. Each text follows the node's name.</summary>
/// <param name="hasDevices">Whether this node can create block devices.</param>
internal sealed class HostFitness(
    ServiceSettings settings, bool hasDevices, Systemctl systemd, ServiceMounts mounts, TimeProvider time)
{
    private const string Generated = "/run/systemd/generator/";

    private static readonly TimeSpan s_probeLimit = TimeSpan.FromSeconds(1);

    // What the daemon starts after.
    private static readonly string[] s_earlyTargets =
        ["local-fs-pre.target", "local-fs.target", "cryptsetup.target", "sysinit.target", "basic.target"];

    // The directories that systemd reads after /run/systemd/system.
    private static readonly string[] s_weakerUnits =
        ["/run/systemd/system.attached/", Generated, "/usr/", "/lib/", "/run/systemd/generator.late/"];

    /// <exception cref="Common.CommandException">With the problem as its text.</exception>
    public async Task<string?> FindProblemAsync(PeerServiceRequest request, ServiceFiles files)
    {
        ServiceDefinition service = request.Definition;
        IEnumerable<string?> ofMounts =
            service.Volumes.Select(volume => mounts.UnfitnessOf(volume, service.MountOptions));
        if (ofMounts.Prepend(settings.Permits.RefusalOf(service)).OfType<string>().FirstOrDefault()
            is { } problem)
        {
            return problem;
        }

        // A service that is in place may be adopted while it runs.
        bool mayRun = service.Volumes.All(mounts.IsInPlace) || files.Start is not null;

        string[] own = [.. service.Mounts().Select(ServiceRules.MountUnitOf)];
        UnitFacts[] units =
            await systemd.ShowAsync([.. own, .. service.AllUnits(), ServiceUnits.AfterDaemon], default);
        if (units.Take(own.Length).FirstOrDefault(OverridesOurs) is { } foreign)
        {
            return $"would use {foreign.File} instead of mounting the volume; remove that file there, and " +
                "run 'systemctl daemon-reload'";
        }

        if (own is not [] && !hasDevices)
        {
            return "has no driver for block devices";
        }

        return units.Skip(own.Length)
            .Select(unit => ProblemOf(unit, unit.Name == service.CheckUnit(), mayRun))
            .OfType<string>().FirstOrDefault() ?? await FindStragglerAsync(units) ??
            (await Task.WhenAll(service.Addresses().Select(text => ProblemOfAsync(text, request, files))))
                .OfType<string>().FirstOrDefault();
    }

    private static string? ProblemOf(UnitFacts unit, bool isCheck, bool mayRun) => unit switch
    {
        { Name: ServiceUnits.AfterDaemon, LoadState: "loaded" } => null,
        { LoadState: "not-found" } => $"lacks the unit {unit.Name}",
        { LoadState: not "loaded" } => $"cannot load the unit {unit.Name}, which is {unit.LoadState}",
        _ when isCheck => unit.EndsAtOnce ? null
            : $"cannot use {unit.Name} as a check, because it needs Type=oneshot without RemainAfterExit",
        { EndsAtOnce: true } => $"cannot keep {unit.Name} active, because it lacks RemainAfterExit=yes",
        { IsEnabled: true } =>
            $"would start {unit.Name} at each boot, because that unit is enabled; disable it there",

        // No drop-in takes back that order, which would keep the daemon from stopping at a shutdown.
        _ when (unit.Type == ".service" || unit.File.StartsWith(Generated, StringComparison.Ordinal)) &&
            unit.Before.Intersect(s_earlyTargets, StringComparer.Ordinal).FirstOrDefault() is { } early =>
            $"would not shut down in order, because {unit.Name} comes before {early}; if it is from " +
            "/etc/fstab or /etc/crypttab, add 'nofail' there, and run 'systemctl daemon-reload'",
        { IsDown: false } when !mayRun => $"runs {unit.Name} without the volumes; stop that unit there",
        _ => null,
    };

    // What a target, socket or timer starts but does not stop would go on running after a move.
    private async Task<string?> FindStragglerAsync(UnitFacts[] units)
    {
        foreach (UnitFacts unit in units.Where(unit => unit.Type is ".target" or ".socket" or ".timer"))
        {
            string[] others =
            [
                .. unit.Starts.Where(name => Path.GetExtension(name) == ".service").Except(
                    [.. unit.Parts, .. unit.Dependents, .. units.Select(one => one.Name)],
                    StringComparer.Ordinal),
            ];
            if (others is [])
            {
                continue;
            }

            UnitFacts[] parts = await systemd.ShowWithPartsAsync(unit.Parts, default);
            if (Array.Find(await systemd.ShowAsync(others, default), one =>
                one is { LoadState: "loaded", IsLateService: true, EndsAtOnce: false, IsEnabled: false } &&
                !Array.Exists(parts, part => part.Name == one.Name)) is { } straggler)
            {
                return $"would not stop {straggler.Name} with {unit.Name}; give it PartOf={unit.Name} there";
            }
        }

        return null;
    }

    private bool OverridesOurs(UnitFacts mount) =>
        mount.File != "" && mount.File != Path.Combine(settings.UnitDirectory, mount.Name) &&
        !s_weakerUnits.Any(directory => mount.File.StartsWith(directory, StringComparison.Ordinal));

    private async Task<string?> ProblemOfAsync(string text, PeerServiceRequest request, ServiceFiles files)
    {
        FloatingAddress address = FloatingAddress.Find(text);
        if (address.LinkProblem is { } noLink)
        {
            return noLink;
        }

        if (files.Start is not null && files.Installed.Read()?.Addresses()
            .Any(held => ServiceAddress.Parse(held)!.Address.Equals(address.Address)) == true)
        {
            return null;
        }

        if (address.WasHere)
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
}
