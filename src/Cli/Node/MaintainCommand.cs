using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Node;

/// <summary>The verb that begins and ends a node's maintenance.</summary>
internal static class MaintainCommand
{
    /// <summary>The command.</summary>
    /// <param name="name">The argument that names the node.</param>
    public static Command Build(Argument<string> name)
    {
        var end = new Option<bool>("--end")
        {
            Description = "End the maintenance. Volumes do not move back",
        };
        var force = new Option<bool>("--force")
        {
            Description = "Begin even if the node's absence would stop a volume or the metadata",
        };
        return new Verb("maintain", "Prepare a node for a reboot or repair",
            "The cluster moves the node's attached volumes away and places nothing new on it. While the " +
            "node is down, its replicas are not rebuilt elsewhere.",
            examples: ["node maintain beta", "node maintain beta --end"])
        {
            name, end, force,
        }.Changes(session => (session.Value(end), session.Value(force)) switch
        {
            (true, true) => throw new CommandException(ExitCode.Usage, "use --end without --force"),
            (true, _) => EndAsync(session, session.Value(name)),
            (_, bool isForced) => BeginAsync(session, session.Value(name), isForced),
        });
    }

    private static async Task<int> BeginAsync(AdminSession session, string node, bool isForced)
    {
        NodeView? before =
            await session.BeforeAsync(() => session.Cluster.CallAsync(NodeApi.Node.For(node), session.Ended));
        JobView job = await session.Cluster
            .CallAsync(NodeApi.MaintainNode.For(node), new MaintenanceRequest(isForced), session.Ended);
        int code = await session.FollowAsync(
            job, before is not { MaintenanceSince: not null, Attachments: 0 });
        if (code != 0 && !session.Output.IsJson)
        {
            session.Output.Remark(
                $"node {node} is in maintenance, but may still serve volumes; 'qublk upgrade plan --node " +
                $"{node}' lists them, and 'qublk node maintain {node} --end' ends the maintenance");
        }

        return code;
    }

    private static async Task<int> EndAsync(AdminSession session, string name) => session.Answer(
        await session.BeforeAsync(() => session.Cluster.CallAsync(NodeApi.Node.For(name), session.Ended))
            is not { MaintenanceSince: null },
        await session.Cluster.CallAsync(NodeApi.EndMaintenance.For(name), session.Ended),
        AdminJson.Default.NodeView, (node, output) => output.Say($"{node.Name} is not in maintenance" +
            (node.Standing == NodeStanding.Active ? "" : $", and is still {ValueWords.Of(node.Standing)}") +
            (node.IsReachable ? "" : "; it does not answer, so its replicas are rebuilt if it stays away")));
}
