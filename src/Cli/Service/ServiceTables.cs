using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;

namespace Ublk.Cli.Service;

/// <summary>Prints services as text.</summary>
internal static class ServiceTables
{
    public static void List(IReadOnlyList<ServiceView> services, Output output)
    {
        if (services.Count == 0)
        {
            output.Say("no services; see 'qublk service create --help'");
            return;
        }

        string[] titles = ["SERVICE", "STATE", "NODE", "SPARE NODES", "ADDRESS", "VOLUMES"];
        output.Table(titles, services.Select(one => new[]
        {
            one.Name, ValueWords.Of(one.State), one.Node ?? "-",
            $"{one.Spares.Count(spare => spare.Problem is null)}",
            string.Join(' ', one.Addresses().DefaultIfEmpty("-")),
            string.Join(' ', one.Volumes.Select(volume => volume.Volume)),
        }));
        foreach (Finding finding in services.SelectMany(ServiceCauses.Of).Where(IsProblem))
        {
            output.Say(finding.Text);
        }
    }

    /// <summary>The part of the cluster's status.</summary>
    public static void Status(IReadOnlyList<ServiceView>? services, Output output)
    {
        if (services is not null)
        {
            output.Say("");
            List(services, output);
        }
    }

    /// <summary>What a command has left the service doing, and what is wrong with it.</summary>
    public static void Outcome(ServiceView service, Output output)
    {
        Finding[] findings = [.. ServiceCauses.Of(service)];
        output.Say(findings[0].Text);
        foreach (Finding finding in findings.Skip(1))
        {
            output.Remark($"{finding.Severity}: {finding.Text}");
        }
    }

    public static void Explanation(ServiceExplanation explanation, Output output)
    {
        ServiceView service = explanation.Service;
        output.Row("service", $"{service.Name}: {ValueWords.Of(service.State)}");
        foreach ((string key, string text) in service.Describe())
        {
            string absent = key == "hosts" ? "all" : ServiceOptions.None;
            output.Row(key, text == "" ? absent : text);
        }

        output.Say("");
        AdminTables.Findings(explanation.Findings, output);
    }

    private static bool IsProblem(Finding finding) =>
        finding.Severity is Severity.Warning or Severity.Critical;
}
