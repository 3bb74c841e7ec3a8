using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.ControlPlane.Explain;

/// <summary>What runs on a volume: its service, or what its hook starts.</summary>
internal static class ServiceCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Hook, OfVolume];

    /// <summary>Whether the volume is served, but what is to use it has failed.</summary>
    public static bool HaveFailed(VolumeSituation s) =>
        s.Writer?.HookProblem is not null || s.Facts.Service?.State == ServiceState.Failed;

    public static IEnumerable<Finding> Of(ServiceView service)
    {
        string name = service.Name;
        yield return OfState(service);
        if (service.IsPaused && service.State != ServiceState.Stopped)
        {
            yield return Findings.Of(FindingCode.ServicePaused, Severity.Warning,
                $"service {name} is paused: the cluster does not check it, and does not fail it over.",
                OperatorCommand.Service("resume", name));
        }

        string[] unfit =
        [
            .. service.Spares.Where(one => one.Problem is not null)
                .Select(one => $"node {one.Node} {one.Problem}"),
        ];
        if (unfit.Length == service.Spares.Count && service.Node is not null)
        {
            yield return Findings.Of(FindingCode.ServiceNoSpare, Severity.Warning,
                $"no other node could take service {name} over: " +
                $"{string.Join("; ", unfit.DefaultIfEmpty(WhyAlone(service)))}.",
                OperatorCommand.ListNodes);
        }
        else if (unfit.Length > 0)
        {
            yield return Findings.Of(FindingCode.ServiceNodeUnfit, Severity.Note,
                $"not every node could run service {name}: {string.Join("; ", unfit)}.", advice: null);
        }

        foreach (string node in service.FailedOn.Where(node => node != service.Node))
        {
            yield return Findings.Of(FindingCode.ServiceFailedBefore, Severity.Warning,
                $"service {name} has failed on node {node} within the last hour, and may fail there again.",
                OperatorCommand.Journal(node));
        }
    }

    /// <summary>Why a service has no spare nodes at all.</summary>
    public static string WhyAlone(ServiceView service) =>
        service.Hosts is null ? "the cluster has no other data node" : "no other node is among its hosts";

    private static Finding OfState(ServiceView service)
    {
        (string name, string? node) = (service.Name, service.Node);
        string why = service.Problem is { } problem ? $": {Phrase.OneLine(problem).TrimEnd('.')}." : ".";
        return service.State switch
        {
            ServiceState.Running => Findings.Of(FindingCode.ServiceRunning, Severity.Ok,
                $"service {name} runs on node {node}" +
                (service.Address is null ? "." : $", at {Phrase.And(service.Addresses())}."), advice: null),
            ServiceState.Stopped => Findings.Of(FindingCode.ServiceStopped, Severity.Note,
                $"service {name} is stopped.", OperatorCommand.Service("start", name)),
            ServiceState.Failed => Findings.Of(FindingCode.ServiceFailed, Severity.Critical,
                $"service {name} has failed on node {node}{why}", OperatorCommand.Journal(node!)),
            ServiceState.Unknown => Findings.Of(FindingCode.ServiceNotRunning, Severity.Warning,
                $"service {name} may or may not run on node {node}{why}", OperatorCommand.Status),
            ServiceState.Paused => Findings.Of(FindingCode.ServiceNotRunning, Severity.Note,
                $"service {name} is on node {node}, where only systemd knows whether it runs.", advice: null),
            _ when node is null => Findings.Of(FindingCode.ServiceNotRunning, Severity.Warning,
                $"service {name} has no host yet{why}", OperatorCommand.Service("start", name)),
            _ => Findings.Of(FindingCode.ServiceNotRunning, Severity.Warning,
                $"service {name} is {ValueWords.Of(service.State)} on node {node}{why}",
                new Advice("systemctl list-jobs", node)),
        };
    }

    // The volume has an 'ok' of its own.
    private static IEnumerable<Finding> OfVolume(VolumeSituation s) =>
        s.Facts.Service is { } service ? Of(service).Where(one => one.Severity != Severity.Ok) : [];

    private static IEnumerable<Finding> Hook(VolumeSituation s) => s.Writer?.HookProblem is not { } problem
        ? []
        :
        [
            Findings.Of(FindingCode.HookFailed, Severity.Critical,
                $"volume {s.Volume} is served on node {s.AttachedNode}, but its users may not run: " +
                $"{Phrase.OneLine(problem).TrimEnd('.')}. The node repeats the hook.",
                OperatorCommand.Journal(s.AttachedNode!)),
        ];
}
