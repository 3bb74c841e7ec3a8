using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Node;

/// <summary>The verb that gives all volumes and services of a dead host to other nodes.</summary>
internal static class TakeoverCommand
{
    /// <param name="name">The argument that names the node.</param>
    public static Command Build(Argument<string> name, CompletionNames names)
    {
        var to = new Option<string?>("--to")
        {
            Description = "Node that gets them all (default: chosen as for an automatic failover)",
            HelpName = "NODE",
        };
        to.CompletionSources.Add(_ => names.Nodes);
        var plan = new Option<bool>("--plan") { Description = "Only show what would go where" };
        return new Verb("takeover", "Take over the volumes and services of a dead node",
            "The volumes keep their frontends, TLS and read-only. Those of Kubernetes and Proxmox VE are " +
            "left to them. The command refuses while the node answers.",
            examples: ["node takeover alpha", "node takeover alpha --to beta --plan"])
        {
            name, to, plan, AdminVerb.Yes,
        }.Changes(session => RunAsync(
            session, RequestRules.Node(session.Value(name)),
            TakeoverRequest.Checked(new(session.Value(to))), session.Value(plan)));
    }

    private static async Task<int> RunAsync(
        AdminSession session, string node, TakeoverRequest request, bool isPlan)
    {
        Task<TakeoverView> AskAsync(TakeoverRequest asked) =>
            session.Cluster.CallAsync(NodeApi.TakeOverNode.For(node), asked, session.Ended);

        TakeoverView view = await AskAsync(request with { IsPlan = true });
        if (isPlan)
        {
            return session.Answer(view, AdminJson.Default.TakeoverView, ShowPlan);
        }

        if (PartsOf(view).Any(one => one.Part.To is not null))
        {
            if (!session.Value(AdminVerb.Yes) && !session.Output.IsJson)
            {
                ShowPlan(view, session.Output);
            }

            session.Confirm(
                $"these volumes will be taken from node {node}; if it is only cut off, their users there " +
                $"get errors{(view.Services is [] ? "" : ", and the units of a paused service may run on")}",
                "node", node);
            view = await AskAsync(request);
        }

        Dictionary<string, VolumeView> taken = await SettleAsync(session, view);
        _ = session.Answer(
            PartsOf(view).Any(one => one.Part.To is not null), view, AdminJson.Default.TakeoverView,
            (done, output) => Show(done, output, (kind, part) => kind == "volume"
                ? $"volume {AdminTables.Attached(taken[part.Name])}"
                : $"service {part.Name} starts on node {part.To}"));
        return (int)(PartsOf(view).Any(one => one.Part.Problem is not null)
            ? ExitCode.Failure : ExitCode.Success);
    }

    private static async Task<Dictionary<string, VolumeView>> SettleAsync(
        AdminSession session, TakeoverView view)
    {
        using var wait = new CommandWait(session);
        Dictionary<string, VolumeView> taken = new(StringComparer.Ordinal);
        HashSet<string> names = [.. view.Volumes.Where(one => one.To is not null).Select(one => one.Name)];
        ClusterView cluster = await session.Cluster.CallAsync(ClusterApi.Status, session.Ended);
        foreach (VolumeView volume in cluster.Volumes.Where(one => names.Contains(one.Name)))
        {
            taken[volume.Name] = await session.SettleAsync(wait, volume, isAttached: true);
        }

        return taken;
    }

    private static void ShowPlan(TakeoverView view, Output output) =>
        Show(view, output, (kind, part) => $"{kind} {part.Name} goes to node {part.To}");

    private static void Show(TakeoverView view, Output output, Func<string, TakeoverPart, string> taken)
    {
        if (!PartsOf(view).Any())
        {
            output.Say($"node {view.Node} has no volume or service to take over");
        }

        foreach ((string kind, TakeoverPart part) in PartsOf(view).Where(one => one.Part.LeftTo is null))
        {
            output.Say(part.Problem is { } problem ? $"{kind} {part.Name} is not taken over: {problem}"
                : taken(kind, part));
        }

        foreach (IGrouping<string?, TakeoverPart> left in view.Volumes.Where(one => one.LeftTo is not null)
            .GroupBy(one => one.LeftTo, StringComparer.Ordinal))
        {
            output.Say($"left to {left.Key}: {Phrase.Some([.. left.Select(one => one.Name)])}");
        }
    }

    private static IEnumerable<(string Kind, TakeoverPart Part)> PartsOf(TakeoverView view) =>
        view.Services.Select(one => ("service", one)).Concat(view.Volumes.Select(one => ("volume", one)));
}
