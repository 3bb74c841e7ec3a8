using System.Net;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Services.Host;

/// <summary>Finds out whether clients can use one started service. One call at a time.</summary>
internal sealed class HealthCheck(Systemctl systemd, ServiceMounts mounts, TimeProvider time)
{
    private static readonly TimeSpan s_restartWindow = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan s_connectLimit = TimeSpan.FromSeconds(3);

    // A slow filesystem is not dead. A later check takes its answer.
    private static readonly TimeSpan s_probeLimit = TimeSpan.FromSeconds(3);

    // The counts of systemd that each unit has had within the window, oldest first.
    private readonly List<(string Unit, int Restarts, long At)> _seen = [];

    // The parts that it has seen running.
    private readonly HashSet<string> _started = new(StringComparer.Ordinal);

    /// <summary>The last look at the mounts. Until that ends, its child keeps them busy.</summary>
    public Task<string?>? Probe { get; private set; }

    /// <param name="running">The units that must be active.</param>
    public async Task<ServiceTrouble?> RunAsync(
        ServiceDefinition service, string[] running, CancellationToken over)
    {
        Task<UnitFacts[]> shown = systemd.ShowWithPartsAsync(running, over, unit => unit.IsUmbrella);
        if (await ExitCodes.ProblemOfAsync(shown) is { } unanswered)
        {
            return new(TroubleKind.NotServing, $"this node {unanswered}");
        }

        // A job among the parts may end, and may fail.
        UnitFacts[] all = await shown, units = all[..running.Length];
        UnitFacts[] parts = [.. all.Skip(running.Length).Where(part => !part.EndsAtOnce)];
        UnitFacts[] filesystems = Array.FindAll(units, unit => unit.Where != "");

        // These two come first, because the units fail with them, and a restart does not mend them.
        if (await FindDeadAsync([.. filesystems.Select(unit => unit.Where)], over) is { } dead)
        {
            return new(TroubleKind.DeadFilesystem, dead);
        }

        if (!Array.Exists(filesystems, unit => unit.IsDown) && mounts.StrangerIn(service) is { } stranger)
        {
            return new(TroubleKind.OtherDisk, $"this node {stranger}");
        }

        _started.UnionWith(parts.Where(part => !part.IsDown && !part.IsOnDemand).Select(part => part.Name));
        if ((Array.Find(units, unit => unit.IsDown) ?? Array.Find(parts, part => IsLost(part, all)))
            is { } down)
        {
            return new(TroubleKind.Down, $"{down.Name} is {down.ActiveState}");
        }

        return TroubleOfRestarts([.. units, .. parts], service) ??
            service.Addresses().Select(TroubleOfAddress).FirstOrDefault(trouble => trouble is not null) ??
            await TroubleOfCheckAsync(service, over) ?? TroubleOfChanges([.. units, .. parts]);
    }

    private static ServiceTrouble? TroubleOfChanges(UnitFacts[] units)
    {
        if (Array.Find(units, unit => unit.AwaitsRestart) is { } ended)
        {
            return new(TroubleKind.NotServing, $"{ended.Name} has ended, and systemd restarts it");
        }

        return Array.Find(units, unit => unit.ActiveState is "activating" or "deactivating") is { } busy
            ? new(TroubleKind.Changing, $"{busy.Name} is {busy.ActiveState}") : null;
    }

    private static ServiceTrouble? TroubleOfAddress(string text) =>
        FloatingAddress.TryFind(text, out string noSubnet) switch
        {
            null => new(TroubleKind.NoLink, $"this node {noSubnet}"),
            { LinkProblem: { } noLink } => new(TroubleKind.NoLink, $"this node {noLink}"),
            { WasHere: false, Address: var address } =>
                new(TroubleKind.NoAddress, $"this node lacks the address {address}"),
            _ => null,
        };

    // A service may have parts that never run on this host, as the NFS server has for Kerberos.
    private bool IsLost(UnitFacts part, UnitFacts[] all) => (part.IsDown && _started.Contains(part.Name)) ||
        (part.HasFailed && Array.Exists(
            all, unit => unit.Type == ".target" && unit.Parts.Contains(part.Name, StringComparer.Ordinal)));

    private async Task<string?> FindDeadAsync(string[] mountPoints, CancellationToken over)
    {
        Task<string?> probe = Probe ??= mounts.FindDeadAsync(mountPoints);
        await probe.WaitAtMostAsync(s_probeLimit, time, over);
        if (!probe.IsCompleted)
        {
            return null;
        }

        Probe = null;
        return await probe;
    }

    private ServiceTrouble? TroubleOfRestarts(UnitFacts[] units, ServiceDefinition service)
    {
        _ = _seen.RemoveAll(one => time.GetElapsedTime(one.At) > s_restartWindow);
        foreach (UnitFacts unit in units)
        {
            // A start by hand sets the count back.
            _ = _seen.RemoveAll(one => one.Unit == unit.Name && one.Restarts > unit.Restarts);
            _seen.Add((unit.Name, unit.Restarts, time.GetTimestamp()));
            int recent = unit.Restarts - _seen.Find(one => one.Unit == unit.Name).Restarts;
            if (recent > (service.MaxRestarts ?? ServiceDefinition.UsualMaxRestarts))
            {
                return new(TroubleKind.TooManyRestarts,
                    $"systemd has restarted {unit.Name} {Phrase.Count(recent, "time")} within " +
                    $"{s_restartWindow.TotalMinutes} minutes");
            }
        }

        return null;
    }

    private async Task<ServiceTrouble?> TroubleOfCheckAsync(ServiceDefinition service, CancellationToken over)
    {
        string? problem = null;
        if (service.CheckUnit() is { } unit)
        {
            problem = await ProblemOfUnitAsync(unit, over);
        }
        else if (service.CheckPort() is { } port)
        {
            IPAddress address = ServiceAddress.Parse(service.Address)?.Address ?? IPAddress.Loopback;
            var place = new IPEndPoint(address, port);
            problem = await TcpProbe.RunAsync(place, s_connectLimit, time, over) == TcpAnswer.Accepted ? null
                : $"nothing accepts a connection at {place}";
        }

        return problem is null ? null : new(TroubleKind.CheckFails, $"its check fails: {problem}");
    }

    private async Task<string?> ProblemOfUnitAsync(string unit, CancellationToken over)
    {
        ChildResult? result = null;
        try
        {
            result = await systemd.RunAsync(["systemctl", "start", "--", unit], Systemctl.Limit, over);
            return result.ExitCode == 0 ? null : Systemctl.ComplaintOf(result);
        }
        finally
        {
            // The next check would join one that hangs, and an unmount would find its files open.
            if (result?.ExitCode is null)
            {
                _ = await ExitCodes.ProblemOfAsync(systemd.KillAsync([unit]));
            }
        }
    }
}
