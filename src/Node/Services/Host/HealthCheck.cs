using System.Net;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Services.Host;

/// <summary>Finds out whether clients can use one started service. One call at a time.</summary>
internal sealed class HealthCheck(Systemctl systemd, ServiceMounts mounts, TimeProvider time)
{
    /// <summary>Two checks in a row, so that a stop and a start by hand are no failure.</summary>
    public static readonly TimeSpan DownPatience = TimeSpan.FromSeconds(1);

    private const int MostRestarts = 2;

    private static readonly TimeSpan s_restartWindow = TimeSpan.FromMinutes(5);

    // systemd restarts a unit on its host first, if the unit asks for that.
    private static readonly TimeSpan s_checkPatience = TimeSpan.FromSeconds(30);

    // A link that is set up anew has no carrier for a few seconds.
    private static readonly TimeSpan s_linkPatience = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_connectLimit = TimeSpan.FromSeconds(3);

    // The counts of systemd that each unit has had within the window, oldest first.
    private readonly List<(string Unit, int Restarts, long At)> _seen = [];

    /// <param name="running">The units that must be active.</param>
    public async Task<ServiceTrouble?> RunAsync(
        ServiceDefinition service, string[] running, CancellationToken over)
    {
        Task<UnitFacts[]> shown = systemd.ShowAsync(running, over);
        if (await ExitCodes.ProblemOfAsync(shown) is { } unanswered)
        {
            return new($"this node {unanswered}", s_checkPatience);
        }

        // A target stays active whatever becomes of its parts. Those may end, and a job among them may fail.
        UnitFacts[] units = await shown;
        string[] targets = [.. units.Where(unit => unit.IsTarget).Select(unit => unit.Name)];
        UnitFacts[] parts = Array.FindAll(
            await systemd.PartsOfAsync(targets, over, unit => unit.IsTarget), part => !part.EndsAtOnce);
        if ((Array.Find(units, unit => unit.IsDown) ?? Array.Find(parts, unit => unit.HasFailed)) is { } down)
        {
            return new($"{down.Name} is {down.ActiveState}", DownPatience);
        }

        // No other node has what the units have written there, so the service must not move by itself.
        if (mounts.StrangerIn(service) is { } stranger)
        {
            return new($"this node {stranger}", Patience: null);
        }

        return TroubleOfRestarts([.. units, .. parts]) ?? TroubleOfAddress(service.Address) ??
            await TroubleOfCheckAsync(service, over) ?? TroubleOfChanges([.. units, .. parts]);
    }

    // A unit's own limit ends its start or its stop.
    private static ServiceTrouble? TroubleOfChanges(UnitFacts[] units)
    {
        if (Array.Find(units, unit => unit.AwaitsRestart) is { } ended)
        {
            return new($"{ended.Name} has ended, and systemd restarts it", s_checkPatience);
        }

        return Array.Find(units, unit => unit.ActiveState is "activating" or "deactivating") is { } busy
            ? new($"{busy.Name} is {busy.ActiveState}", Patience: null) : null;
    }

    private static ServiceTrouble? TroubleOfAddress(string? text)
    {
        if (text is null)
        {
            return null;
        }

        try
        {
            FloatingAddress address = FloatingAddress.Find(text);
            if (address.LinkProblem is { } noLink)
            {
                return new($"this node {noLink}", s_linkPatience) { IsOfNetwork = true };
            }

            return FloatingAddress.IsHere(address.Address) ? null
                : new($"this node lacks the address {address.Address}", s_linkPatience);
        }
        catch (CommandException noSubnet)
        {
            return new($"this node {noSubnet.Message}", s_linkPatience) { IsOfNetwork = true };
        }
    }

    private ServiceTrouble? TroubleOfRestarts(UnitFacts[] units)
    {
        _ = _seen.RemoveAll(one => time.GetElapsedTime(one.At) > s_restartWindow);
        foreach (UnitFacts unit in units)
        {
            // A start by hand sets the count back.
            _ = _seen.RemoveAll(one => one.Unit == unit.Name && one.Restarts > unit.Restarts);
            _seen.Add((unit.Name, unit.Restarts, time.GetTimestamp()));
            int recent = unit.Restarts - _seen.Find(one => one.Unit == unit.Name).Restarts;
            if (recent > MostRestarts)
            {
                return new(
                    $"systemd has restarted {unit.Name} {recent} times within " +
                    $"{s_restartWindow.TotalMinutes} minutes",
                    TimeSpan.Zero);
            }
        }

        return null;
    }

    private async Task<ServiceTrouble?> TroubleOfCheckAsync(ServiceDefinition service, CancellationToken over)
    {
        string? problem = null;
        if (service.CheckUnit() is { } unit)
        {
            ChildResult result =
                await systemd.RunAsync(["systemctl", "start", "--", unit], Systemctl.Limit, over);
            problem = result.ExitCode == 0 ? null : Systemctl.ComplaintOf(result);
        }
        else if (service.CheckPort() is { } port)
        {
            IPAddress address = ServiceRules.ParseAddress(service.Address)?.Address ?? IPAddress.Loopback;
            var place = new IPEndPoint(address, port);
            problem = await TcpProbe.RunAsync(place, s_connectLimit, time, over) == TcpAnswer.Accepted ? null
                : $"nothing accepts a connection at {place}";
        }

        return problem is null ? null : new($"its check fails: {problem}", s_checkPatience);
    }
}
