using System.CommandLine;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Cli;

/// <summary>The verbs that make this host a node.</summary>
internal sealed class JoinCommands
{
    private readonly Option<string?> _name = new("--name")
    {
        Description = "Name of the node (default: the host name)",
    };

    private readonly Option<string> _domain = new("--domain")
    {
        Description = "Failure domain: a name for nodes that can fail together, such as a rack",
        DefaultValueFactory = _ => "",
    };

    private readonly Option<string?> _dataAddress = DataAddress();

    /// <summary>The option for a node's address.</summary>
    public static Option<string?> Address(bool isRequired) => new("--address")
    {
        Description = "Address at which other nodes reach the node. It uses PORT (default: " +
            $"{NodePorts.Default}) and the next two ports",
        HelpName = "HOST[:PORT]",
        Required = isRequired,
    };

    /// <summary>The option for a node's data address.</summary>
    public static Option<string?> DataAddress() => new("--data-address")
    {
        Description = "Address of the node on a network for replication, which falls back to --address if " +
            "that network fails; '' for none",
        HelpName = "HOST",
    };

    public Command Init()
    {
        Option<string?> address = Address(isRequired: true);
        return new Command("init", "Create a cluster with this node as its first node")
        {
            address, _dataAddress, _name, _domain,
        }.Runs(async session => session.Answer(
            await session.Cluster.BeginNodeAsync(RequestOf(session, address), session.Ended)
                .ConfigureAwait(false),
            AdminJson.Default.NodeView, (node, output) => output.Say(
                $"{node.Name} ({node.Address}) is the first node of a new cluster; to add nodes, create a " +
                "token with 'qublk token create'")));
    }

    public Command Join()
    {
        var token = new Argument<string>("TOKEN")
        {
            Description = "Join token from 'qublk token create'; - reads it from standard input, which " +
                "keeps it out of the process list",
        };
        var replaces = new Option<string?>("--replaces")
        {
            Description = "Take the place of a node that has lost its disk: its name, failure domain, " +
                "volumes and replicas, and by default its address",
            HelpName = "NODE",
        };
        Option<string?> address = Address(isRequired: false);
        var command = new Command("join", "Join this node to a cluster")
        {
            token, address, _dataAddress, _name, _domain, replaces,
        };
        command.Validators.Add(result =>
        {
            if (result.GetResult(address) is null && result.GetResult(replaces) is null)
            {
                result.AddError("Option '--address' is required.");
            }
        });
        return command.BeginsWork().Runs(session => JoinAsync(session, RequestOf(session, address) with
        {
            Token = ReadToken(session, session.Value(token)), Replaces = session.Value(replaces),
        }));
    }

    private static async Task<int> JoinAsync(AdminSession session, NodeRequest request)
    {
        NodeView node = await session.Cluster.BeginNodeAsync(request, session.Ended).ConfigureAwait(false);
        if (request.Replaces is null)
        {
            return session.Answer(node, AdminJson.Default.NodeView, (_, output) => output.Say(
                $"{node.Name} ({node.Address}) is node {node.Id} of the cluster"));
        }

        ClusterView cluster = await session.Cluster.StatusAsync(session.Ended).ConfigureAwait(false);
        return await session.FollowAsync(
            cluster.Jobs.LastOrDefault(job => job.Title == ReplaceNode.TitleOf(node.Name)) ??
            throw new CommandException(ExitCode.Failure,
                $"{node.Name} has joined, but has replaced no node; see 'qublk status'"))
                    .ConfigureAwait(false);
    }

    private NodeRequest RequestOf(AdminSession session, Option<string?> address) => new()
    {
        Name = session.Value(_name),
        Address = session.Value(address) ?? "",
        DataAddress = session.Value(_dataAddress),
        Domain = session.Value(_domain)!,
    };

    private static string ReadToken(AdminSession session, string token)
    {
        if (token != "-")
        {
            return token;
        }

        return session.Around.Input.ReadLine()?.Trim() is { Length: > 0 } line ? line
            : throw new CommandException(ExitCode.Usage, "there is no token on standard input");
    }
}
