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
        Description = $"Where other nodes reach this one; the port, and the two after it, are " +
            $"{NodePorts.Default} unless it is given",
        HelpName = "HOST[:PORT]",
        Required = true,
    };

    private readonly Option<string?> _name = new("--name")
    {
        Description = "What people call it; without it, the host's name",
    };

    private readonly Option<string> _domain = new("--domain")
    {
        Description = "What fails together with it, such as a rack; without it, nothing else does",
        DefaultValueFactory = _ => "",
    };

    /// <summary>The command group.</summary>
    public Command Build()
    {
        var node = new Command("node",
            "Nodes: make a cluster, join one, look at nodes, empty and remove them")
        {
            Init(), Join(), List(), Show(), Set(), Cordon(), Uncordon(), Drain(), Balance(), Remove(),
            Rotate(),
        };
        return node.AsksDaemon();
    }

    private Command Init() => new Command("init", "Make a cluster, with this node as its first")
    {
        _address, _name, _domain,
    }.Runs(session => BeginAsync(session, null));

    private Command Join()
    {
        var token = new Argument<string>("TOKEN")
        {
            Description = "The join token, from 'qublk token create'; - reads it from standard input, " +
                "where no list of processes shows it",
        };
        return new Command("join", "Have this node join a cluster") { token, _address, _name, _domain }
            .Runs(session => BeginAsync(session, ReadToken(session, session.Value(token))));
    }

    private static Command List() => new Command("list", "All nodes").Runs(async session =>
        session.Answer(
            await session.Cluster.NodesAsync(session.Ended).ConfigureAwait(false),
            AdminJson.Default.IReadOnlyListNodeView, AdminTables.Nodes));

    private Command Show()
    {
        Argument<string> name = Name();
        return new Command("show", "One node") { name }.Runs(async session => session.Answer(
            await session.Cluster.NodeAsync(session.Value(name), session.Ended).ConfigureAwait(false),
            AdminJson.Default.NodeView, AdminTables.Node));
    }

    private Command Set()
    {
        Argument<string> name = Name();
        var domain = new Option<string>("--domain")
        {
            Description = "What fails together with it, such as a rack; '' where nothing else does",
            Required = true,
        };
        return new Command("set",
            "Say where a node is. Replicas stay where they are; 'volume explain' tells which should move")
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
        "Have new replicas and attachments go to other nodes; what is there stays",
        (session, node) => session.Cluster.CordonAsync(node, true, session.Ended),
        node => $"{node.Name} is cordoned; take it back with 'qublk node uncordon {node.Name}'");

    private Command Uncordon() => Order("uncordon",
        "Have new replicas and attachments come to a node again",
        (session, node) => session.Cluster.CordonAsync(node, false, session.Ended),
        node => $"{node.Name} is used again");

    private Command Drain()
    {
        Argument<string> name = Name();
        return new Command("drain",
            "Move away what a node has, its attached volumes and its replicas, and give it nothing new")
        {
            name,
        }.BeginsWork().Runs(async session => await session.FollowAsync(
            await session.Cluster.DrainAsync(session.Value(name), session.Ended).ConfigureAwait(false))
            .ConfigureAwait(false));
    }

    private static Command Balance()
    {
        var plan = new Option<bool>("--plan") { Description = "Only tell which replicas would move" };
        return new Command("balance",
            "Move replicas, one after the other, from nodes with little room to nodes with more, while " +
            "their volumes are used")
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
            "Make a node that has nothing left a stranger; it cannot come back but as a new one")
        {
            name, AdminVerb.Yes,
        }.Runs(async session =>
        {
            string node = RequestRules.Node(session.Value(name));
            session.Confirm($"node {node} becomes a stranger to the cluster", "node", node);
            return session.Answer(
                await session.Cluster.RemoveNodeAsync(node, session.Ended).ConfigureAwait(false),
                AdminJson.Default.NodeView, (_, output) => output.Say($"{node} is removed"));
        });
    }

    private Command Rotate()
    {
        Argument<string?> name = new("NAME")
        {
            Description = "Name of the node; without it, this one",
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
                    (view.CertificateExpiresAt is { } end ? $", good until {end:u}" : "")));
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
            ? $"{node.Name} ({node.Address}) is the first node of a new cluster; for others make a token " +
            "with 'qublk token create'"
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
