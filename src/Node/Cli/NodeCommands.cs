using System.CommandLine;
using Ublk.Node.Common;
using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <summary>The verbs for the nodes of the cluster.</summary>
/// <param name="names">Names that can be completed.</param>
internal sealed class NodeCommands(CompletionNames names)
{
    private readonly Option<string> _address = new("--address")
    {
        Description = "Address at which other nodes reach this node. It uses PORT (default: " +
            $"{NodePorts.Default}) and the next two ports",
        HelpName = "HOST[:PORT]",
        Required = true,
    };

    private readonly Option<string?> _name = new("--name")
    {
        Description = "Name of the node (default: the host name)",
    };

    private readonly Option<string> _domain = new("--domain")
    {
        Description = "Failure domain: a name for nodes that can fail together, such as a rack",
        DefaultValueFactory = _ => "",
    };

    /// <summary>The command group.</summary>
    public Command Build()
    {
        var node = new Command("node",
            "Nodes: create or join a cluster; list, drain and remove nodes")
        {
            Init(), Join(), List(), Show(), Set(), Cordon(), Uncordon(), Drain(), Balance(), Remove(),
            Rotate(),
        };
        return node.AsksDaemon();
    }

    private Command Init() => new Command("init", "Create a cluster with this node as its first node")
    {
        _address, _name, _domain,
    }.Runs(session => BeginAsync(session, null));

    private Command Join()
    {
        var token = new Argument<string>("TOKEN")
        {
            Description = "Join token from 'qublk token create'; - reads it from standard input, which " +
                "keeps it out of the process list",
        };
        return new Command("join", "Join this node to a cluster") { token, _address, _name, _domain }
            .Runs(session => BeginAsync(session, ReadToken(session, session.Value(token))));
    }

    private static Command List() => new Command("list", "List all nodes").Runs(async session =>
        session.Answer(
            await session.Cluster.NodesAsync(session.Ended).ConfigureAwait(false),
            AdminJson.Default.IReadOnlyListNodeView, AdminTables.Nodes));

    private Command Show()
    {
        Argument<string> name = Name();
        return new Command("show", "Show one node") { name }.Runs(async session => session.Answer(
            await session.Cluster.NodeAsync(session.Value(name), session.Ended).ConfigureAwait(false),
            AdminJson.Default.NodeView, AdminTables.Node));
    }

    private Command Set()
    {
        Argument<string> name = Name();
        var domain = new Option<string>("--domain")
        {
            Description = "Failure domain, such as a rack; '' for none",
            Required = true,
        };
        return new Command("set",
            "Set a node's failure domain. Replicas are not moved; 'volume explain' shows which should move")
        {
            name, domain,
        }.Runs(async session => session.Answer(
            await session.Cluster.ChangeNodeAsync(
                session.Value(name), new NodeChange(session.Value(domain)!), session.Ended)
                .ConfigureAwait(false),
            AdminJson.Default.NodeView, (node, output) => output.Say(
                $"{node.Name} is in {(node.Domain.Length == 0 ? "no failure domain"
                    : $"failure domain {node.Domain}")}")));
    }

    private Command Cordon() => Order("cordon",
        "Stop placing new replicas and attachments on a node; existing ones stay",
        (session, node) => session.Cluster.CordonAsync(node, true, session.Ended),
        node => $"{node.Name} is cordoned; undo this with 'qublk node uncordon {node.Name}'");

    private Command Uncordon() => Order("uncordon",
        "Allow new replicas and attachments on a node again",
        (session, node) => session.Cluster.CordonAsync(node, false, session.Ended),
        node => $"{node.Name} accepts new replicas and attachments again");

    private Command Drain()
    {
        Argument<string> name = Name();
        return new Command("drain",
            "Move all attached volumes and replicas off a node, and place no new ones on it")
        {
            name,
        }.BeginsWork().Runs(async session => await session.FollowAsync(
            await session.Cluster.DrainAsync(session.Value(name), session.Ended).ConfigureAwait(false))
            .ConfigureAwait(false));
    }

    private static Command Balance()
    {
        var plan = new Option<bool>("--plan") { Description = "Only show which replicas would move" };
        return new Command("balance",
            "Move replicas, one at a time, from nodes with little free space to nodes with more; their " +
            "volumes stay in use")
        {
            plan,
        }.BeginsWork().Runs(async session => session.Value(plan)
            ? session.Answer(
                await session.Cluster.PlanBalanceAsync(session.Ended).ConfigureAwait(false),
                AdminJson.Default.IReadOnlyListReplicaMoveView, AdminTables.Moves)
            : await session.FollowAsync(
                await session.Cluster.BalanceAsync(session.Ended).ConfigureAwait(false))
                .ConfigureAwait(false));
    }

    private Command Remove()
    {
        Argument<string> name = Name();
        return new Command("remove",
            "Remove an empty node from the cluster; it can only join again as a new node")
        {
            name, AdminVerb.Yes,
        }.Runs(async session =>
        {
            string node = RequestRules.Node(session.Value(name));
            session.Confirm($"node {node} will be removed from the cluster permanently", "node", node);
            return session.Answer(
                await session.Cluster.RemoveNodeAsync(node, session.Ended).ConfigureAwait(false),
                AdminJson.Default.NodeView, (_, output) => output.Say($"{node} is removed"));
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
        return new Command("rotate", "Give a node a new key and certificate; the old ones are refused")
        {
            name,
        }.Runs(async session =>
        {
            string node = session.Parse.GetValue(name) ??
                await ThisNodeAsync(session).ConfigureAwait(false);
            return session.Answer(
                await session.Cluster.RotateAsync(node, session.Ended).ConfigureAwait(false),
                AdminJson.Default.NodeView, (view, output) => output.Say(
                    $"{view.Name} has a new key and certificate" +
                    (view.CertificateExpiresAt is { } end ? $", valid until {end:u}" : "")));
        });
    }

    private Command Order(
        string verb, string description, Func<AdminSession, string, Task<NodeView>> order,
        Func<NodeView, string> done)
    {
        Argument<string> name = Name();
        return new Command(verb, description) { name }.Runs(async session => session.Answer(
            await order(session, session.Value(name)).ConfigureAwait(false),
            AdminJson.Default.NodeView, (node, output) => output.Say(done(node))));
    }

    private async Task<int> BeginAsync(AdminSession session, string? token)
    {
        var request = new NodeRequest
        {
            Name = session.Value(_name),
            Address = session.Value(_address)!,
            Domain = session.Value(_domain)!,
            Token = token,
        };
        NodeView node = await session.Cluster.BeginNodeAsync(request, session.Ended).ConfigureAwait(false);
        return session.Answer(node, AdminJson.Default.NodeView, (_, output) => output.Say(token is null
            ? $"{node.Name} ({node.Address}) is the first node of a new cluster; to add nodes, create a " +
            "token with 'qublk token create'"
            : $"{node.Name} ({node.Address}) is node {node.Id} of the cluster"));
    }

    private static string ReadToken(AdminSession session, string token)
    {
        if (token != "-")
        {
            return token;
        }

        return session.Around.Input.ReadLine()?.Trim() is { Length: > 0 } line ? line
            : throw new CommandException(ExitCode.Usage, "there is no token on standard input");
    }

    private static async Task<string> ThisNodeAsync(AdminSession session) =>
        (await session.Cluster.StatusAsync(session.Ended).ConfigureAwait(false)).Node ??
        throw new CommandException(ExitCode.NotFound,
            "this node belongs to no cluster, so it has no key; see 'qublk node init' and 'qublk node join'");

    private Argument<string> Name()
    {
        var name = new Argument<string>("NAME") { Description = "Name of the node" };
        name.CompletionSources.Add(_ => names.Nodes);
        return name;
    }
}
