using System.CommandLine;
using Ublk.Cli.Backup;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Node;

/// <summary>The verbs for the nodes of the cluster.</summary>
internal sealed class NodeCommands(CompletionNames names)
{
    /// <summary>The command group.</summary>
    public Command Build()
    {
        var joins = new JoinCommands();
        var node = new Command("node", "Create or join a cluster, and manage its nodes")
        {
            joins.Init(), joins.Join(), List(), Show(), Set(), Cordon(), Uncordon(), Drain(), Balance(),
            MaintainCommand.Build(Name()), TakeoverCommand.Build(Name(), names), Clean(), Remove(), Rotate(),
        };
        return node.AsksDaemon();
    }

    private static Command List() => new Command("list", "List all nodes").Runs(async session =>
        session.Answer(
            await session.Cluster.CallAsync(NodeApi.Nodes, session.Ended),
            AdminJson.Default.IReadOnlyListNodeView, AdminTables.Nodes));

    private Command Show()
    {
        Argument<string> name = Name();
        return new Verb("show", "Show one node",
            examples: ["node show beta"])
        {
            name,
        }.Runs(async session => session.Answer(
            await session.Cluster.CallAsync(NodeApi.Node.For(session.Value(name)), session.Ended),
            AdminJson.Default.NodeView, AdminTables.Node));
    }

    private Command Set()
    {
        Argument<string> name = Name();
        var domain = new Option<string?>("--domain")
        {
            Description = "Failure domain, such as a rack; '' for none",
        };
        Option<string?> address = JoinCommands.Address(isRequired: false), data = JoinCommands.DataAddress();
        return new Verb("set", "Set a node's addresses or failure domain",
            "Replicas are not moved. 'volume explain' shows which of them should move.",
            examples: ["node set beta --domain rack2"])
        {
            name, domain, address, data,
        }.Changes(session => SetAsync(
            session, session.Value(name), new AddressChange(session.Value(address), session.Value(data)),
            session.Value(domain) is { } given ? RequestRules.Checked(new NodeChange(given)) : null));
    }

    private static async Task<int> SetAsync(
        AdminSession session, string name, AddressChange addresses, NodeChange? change)
    {
        NodeView? before = await BeforeAsync(session, name), node = null;
        var done = new List<string>();
        if (addresses is not (null, null))
        {
            node = await session.Cluster.CallAsync(NodeApi.MoveNode.For(name), addresses, session.Ended);
            done.Add($"at {AdminTables.Addresses(node)}");
        }

        if (change is not null)
        {
            node = await session.Cluster.CallAsync(NodeApi.ChangeNode.For(name), change, session.Ended);
            done.Add(node.Domain.Length == 0 ? "in no failure domain" : $"in failure domain {node.Domain}");
        }

        string pending = addresses is (null, null) ? ""
            : "\nnote: volumes in use keep their connections to its former address, until that fails or " +
                "its daemon is restarted; 'qublk upgrade plan' says whether a restart is safe";
        return session.Answer(
            Differ(before, node),
            node ?? throw new CommandException(
                ExitCode.Usage, "--domain, --address or --data-address is required"),
            AdminJson.Default.NodeView,
            (view, output) => output.Say($"{view.Name} is {string.Join(", ", done)}{pending}"));
    }

    private Command Clean()
    {
        var force = new Option<bool>("--force")
        {
            Description = "Also delete orphans whose volume is not healthy or is unknown; they may be the " +
                "last copy of its data",
        };
        Command command = Order(
            new Verb("clean", "Delete the replica files that no volume uses any more",
                "Such files are called orphans. The command deletes those of one node.",
                examples: ["node clean beta"]),
            (session, node) => session.Cluster.CallAsync(
                NodeApi.CleanNode.For(node), new CleanRequest(session.Value(force)), session.Ended),
            node => $"{node.Name} has no orphans; {Sizes.Format(node.FreeBytes)} are free");
        command.Options.Add(force);
        return command;
    }

    private Command Cordon() => Order(
        new Verb("cordon", "Stop placing new replicas and attachments on a node",
            "The existing ones stay on the node.",
            examples: ["node cordon beta"]),
        (session, node) => session.Cluster.CallAsync(NodeApi.CordonNode.For(node), session.Ended),
        node => $"{node.Name} is cordoned; undo this with 'qublk node uncordon {node.Name}'");

    private Command Uncordon() => Order(
        new Verb("uncordon", "Allow new replicas and attachments on a node again",
            examples: ["node uncordon beta"]),
        (session, node) => session.Cluster.CallAsync(NodeApi.UncordonNode.For(node), session.Ended),
        node => $"{node.Name} accepts new replicas and attachments again");

    private Command Drain()
    {
        Argument<string> name = Name();
        return new Verb("drain", "Move all attached volumes and replicas off a node",
            "The cluster places no new ones on the node.",
            examples: ["node drain beta"])
        {
            name, AdminVerb.DropSnapshots,
        }.Changes(async session =>
        {
            NodeView? before = await BeforeAsync(session, session.Value(name));
            var request = new DrainRequest(session.Value(AdminVerb.DropSnapshots));
            JobView job = await session.Cluster.CallAsync(
                NodeApi.DrainNode.For(session.Value(name)), request, session.Ended);
            await ScheduleNotice.TellAsync(session, session.Value(name));
            int code = await session.FollowAsync(
                job, before is not { Standing: NodeStanding.Draining, Replicas: 0, Attachments: 0 });
            if (code != 0 && !session.Output.IsJson)
            {
                session.Output.Remark($"qublk: node {session.Value(name)} is still draining, and takes no " +
                    $"new replicas or volumes; to undo that: qublk node uncordon {session.Value(name)}");
            }

            return code;
        });
    }

    private static Command Balance()
    {
        var plan = new Option<bool>("--plan") { Description = "Only show which replicas would move" };
        return new Verb("balance", "Spread the replicas evenly over the nodes",
            "Replicas move until all nodes have promised about the same share of their " +
            "space. The volumes stay in use.",
            examples: ["node balance --plan", "node balance"])
        {
            plan,
        }.Changes(async session =>
        {
            Task<IReadOnlyList<ReplicaMoveView>> PlanAsync() =>
                session.Cluster.CallAsync(NodeApi.BalancePlan, session.Ended);
            if (session.Value(plan))
            {
                return session.Answer(
                    await PlanAsync(), AdminJson.Default.IReadOnlyListReplicaMoveView,
                    AdminTables.Moves);
            }

            bool isChanged = await session.BeforeAsync(PlanAsync) is not [];
            return await session.FollowAsync(
                await session.Cluster.CallAsync(NodeApi.BalanceNodes, session.Ended), isChanged);
        });
    }

    private Command Remove()
    {
        Argument<string> name = Name();
        return new Verb("remove", "Remove an empty node from the cluster",
            "The host can only join again as a new node.",
            examples: ["node remove beta"])
        {
            name, AdminVerb.Yes, Idempotency.IfExists,
        }.Changes(async session =>
        {
            string node = RequestRules.Node(session.Value(name));
            session.Confirm($"node {node} will be removed from the cluster permanently", "node", node);
            NodeView? removed = null;
            _ = await session.RemoveAsync(
                async () =>
                    removed = await session.Cluster.CallAsync(NodeApi.RemoveNode.For(node), session.Ended),
                async () => (await session.Cluster.CallAsync(NodeApi.Nodes, session.Ended))
                    .Any(one => one.Name == node));
            if (removed is not null)
            {
                await TwoNodeNotice.TellOfRemovalAsync(session);
            }

            await ScheduleNotice.TellAsync(session, node);
            return removed is null ? session.Answer(isChanged: false, node, $"there is no node {node}")
                : session.Answer(
                    isChanged: true, removed, AdminJson.Default.NodeView,
                    (_, output) => output.Say($"{node} is removed"));
        });
    }

    private Command Rotate()
    {
        Argument<string?> name = new("NAME")
        {
            Description = "Name of the node (default: this node)",
            Arity = ArgumentArity.ZeroOrOne,
        };
        name.CompletionSources.Add(_ => names.Nodes);
        return new Verb("rotate", "Give a node a new key and certificate",
            "The cluster refuses the old ones from then on.",
            examples: ["node rotate beta"])
        {
            name,
        }.Changes(async session =>
        {
            string node = session.Parse.GetValue(name) ?? await ThisNodeAsync(session);
            return session.Answer(
                isChanged: true,
                await session.Cluster.CallAsync(NodeApi.RotateNode.For(node), session.Ended),
                AdminJson.Default.NodeView, (view, output) => output.Say(
                    $"{view.Name} has a new key and certificate" +
                    (view.CertificateExpiresAt is { } end ? $", valid until {end:u}" : "")));
        });
    }

    private Command Order(
        Verb verb, Func<AdminSession, string, Task<NodeView>> order, Func<NodeView, string> done)
    {
        Argument<string> name = Name();
        verb.Arguments.Add(name);
        return verb.Changes(async session =>
        {
            NodeView? before = await BeforeAsync(session, session.Value(name));
            NodeView after = await order(session, session.Value(name));
            return session.Answer(
                Differ(before, after), after, AdminJson.Default.NodeView,
                (node, output) => output.Say(done(node)));
        });
    }

    private static Task<NodeView?> BeforeAsync(AdminSession session, string node) =>
        session.BeforeAsync(() => session.Cluster.CallAsync(NodeApi.Node.For(node), session.Ended));

    private static bool Differ(NodeView? before, NodeView? after) =>
        (before?.Standing, before?.Domain, before?.Address, before?.DataAddress) !=
        (after?.Standing, after?.Domain, after?.Address, after?.DataAddress) ||
        (after is { IsReachable: true } && after.Orphans.Count < before?.Orphans.Count);

    private static async Task<string> ThisNodeAsync(AdminSession session) => session.Cluster.IsRemote
        ? throw new CommandException(ExitCode.Usage, "name the remote node: qublk node rotate NAME")
        : await session.OwnNodeAsync();

    private Argument<string> Name()
    {
        var name = new Argument<string>("NAME") { Description = "Name of the node" };
        name.CompletionSources.Add(_ => names.Nodes);
        return name;
    }
}
