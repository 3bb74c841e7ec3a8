using System.CommandLine;
using Ublk.Cli.Backup;
using Ublk.Cli.Help;
using Ublk.Cli.Snapshot;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Uring;

namespace Ublk.Cli.Node;

/// <summary>The verbs that make this host a node.</summary>
internal sealed class JoinCommands
{
    private const int UsualVoters = 3;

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
        return new Verb("init", "Create a cluster with this node as its first node",
            examples: ["node init --address 10.0.0.1"])
        {
            address, _dataAddress, _name, _domain, Idempotency.IfNotExists,
        }.Changes(session => BeginAsync(session, RequestOf(session, address)));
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
                "volumes, replicas and added disks, and by default its address",
            HelpName = "NODE",
        };
        var withoutDisks = new Option<bool>("--without-disks")
        {
            Description = "With --replaces: give up that node's added disks, and rebuild their replicas in " +
                "the data directory",
        };
        var witness = new Option<bool>("--witness")
        {
            Description = "Only vote on the metadata, as the third voter beside two data nodes; store no " +
                "replica and serve no volume",
        };
        Option<string?> address = Address(isRequired: false);
        var command = new Verb("join", "Join this node to a cluster",
            examples:
            [
                "node join - --address 10.0.0.2 < token.txt",
                "node join - --address 10.0.0.3 --witness < token.txt",
            ])
        {
            token, address, _dataAddress, _name, _domain, replaces, withoutDisks, witness,
            Idempotency.IfNotExists,
        };
        command.Validators.Add(result =>
        {
            if (result.GetResult(address) is null && result.GetResult(replaces) is null)
            {
                result.AddError("Option '--address' is required.");
            }
        });
        return command.Changes(session => BeginAsync(session, RequestOf(session, address) with
        {
            Token = ReadToken(session, session.Value(token)), Replaces = session.Value(replaces),
            IsWitness = session.Value(witness),
            WithoutDisks = session.Value(withoutDisks) ? true : null,
        }));
    }

    private async Task<int> BeginAsync(AdminSession session, NodeRequest request)
    {
        (NodeView node, bool isNew) = await BeginOnceAsync(session, request);
        if (request.Replaces is not null)
        {
            ClusterView cluster = await session.Cluster.CallAsync(ClusterApi.Status, session.Ended);
            if (cluster.Jobs.LastOrDefault(
                job => job.KnownKind() == JobKind.NodeReplacement && job.Node == node.Name) is { } job)
            {
                await ScheduleNotice.TellAsync(session, node.Name);
                TellOfDisks(session.Output, node);

                // A script takes success to mean that it may give up the next host.
                return await session.FollowAsync(
                    job, isNew, limit => SettleAsync(session, limit, node), AwaitedVolumesOf(node, cluster));
            }

            if (isNew)
            {
                throw new CommandException(
                    ExitCode.Failure,
                    $"{node.Name} has joined, but has replaced no node",
                    "see 'qublk status'");
            }
        }

        using var wait = new CommandWait(session);
        node = wait.IsFull ? await SettleAsync(session, wait, node) : node;
        if (isNew && request.Token is not null)
        {
            await TwoNodeNotice.TellAsync(session);
        }

        FullCopyNotice.Tell(session.Output, isNew && !node.IsWitness ? node.AllDisks() : []);
        return session.Answer(isNew, node, AdminJson.Default.NodeView, (view, output) => output.Say(
            $"{view.Name} ({view.Address}) is " + (isNew && request.Token is null
                ? "the first node of a new cluster; to add nodes, create a token with 'qublk token create'"
                : $"node {view.Id} of the cluster{(isNew ? "" : " already")}" +
                (view.IsWitness ? ", as a witness" : ""))));
    }

    private static void TellOfDisks(Output output, NodeView node)
    {
        DiskView[] awaited = [.. node.AllDisks().Where(disk => disk.AwaitsAdoption == true)];
        foreach (DiskView disk in awaited)
        {
            output.Remark(
                $"qublk: disk {disk.Name} has {Phrase.Count(disk.Replicas, "replica")}; if 'disk add' has " +
                $"formatted it, run: qublk disk add DEVICE_OR_FILE --mount-at {ShellWord.Quote(disk.Path!)}");
            output.Remark("qublk: if you have made its filesystem yourself, mount it, then run: " +
                OperatorCommand.AddDisk(disk).Line);
            output.Remark("qublk: if it is lost, add a new disk under another name, then run: " +
                $"qublk disk drain {disk.Name}");
        }

        if (awaited.Any(disk => disk.Replicas > 0))
        {
            output.Remark("qublk: do that now; the replacement goes on without this command");
        }
    }

    private static string[] AwaitedVolumesOf(NodeView node, ClusterView cluster) =>
    [
        .. cluster.Volumes.Where(volume => volume.Replicas.Any(one => one.Node == node.Name &&
            one.Disk is { } disk && node.DiskOf(disk)?.AwaitsAdoption == true))
            .Select(volume => volume.Name),
    ];

    private static async Task<NodeView> SettleAsync(AdminSession session, CommandWait wait, NodeView node)
    {
        bool isWitness = node is { IsWitness: true, Standing: NodeStanding.Active };
        return (await wait.UntilAsync(
            await session.Cluster.CallAsync(ClusterApi.Status, session.Ended),
            ended => session.Cluster.CallAsync(ClusterApi.Status, ended), cluster =>
                LackOf(cluster, isWitness)))
            .Nodes.FirstOrDefault(one => one.Id == node.Id) ?? node;
    }

    // The daemon refuses a second request before it uses the token, so that may be used up or expired.
    private async Task<(NodeView Node, bool IsNew)> BeginOnceAsync(AdminSession session, NodeRequest request)
    {
        try
        {
            return (await session.Cluster.CallAsync(NodeApi.BeginNode, request, session.Ended), true);
        }
        catch (CommandException refused) when (
            refused.Code == ExitCode.Busy && session.Value(Idempotency.IfNotExists))
        {
            ClusterView cluster = await session.Cluster.CallAsync(ClusterApi.Status, session.Ended);
            if (cluster.OwnNode() is not { } node)
            {
                throw;
            }

            _ = JoinToken.TryParse(request.Token ?? "", out JoinToken? token, out _);
            bool hasDomain = session.Parse.GetResult(_domain) is { Implicit: false };
            bool isWitness = request.IsWitness || (request.Replaces is not null && node.IsWitness);
            Idempotency.RequireSame(
                "this node",
                Difference.Among(
                    ("cluster", cluster.Cluster, token?.Cluster.ToString()),
                    ("name", node.Name, request.Name ?? request.Replaces),
                    ("address", node.Address, NodePorts.Normalize(request.Address)),
                    ("data-address", node.DataAddress, request.DataAddress is null ? null
                        : NodePorts.WithPortOf(request.DataAddress, node.Address) ?? ""),
                    ("domain", node.Domain, hasDomain ? request.Domain : null),
                    ("role", Role(node.IsWitness), Role(isWitness))),
                isWitness == node.IsWitness
                    ? "addresses and the domain can be changed, see 'qublk node set --help'"
                    : "a node keeps its role; remove it, and join it again with an empty directory");
            return (node, false);
        }
    }

    private static string Role(bool isWitness) => isWitness ? "witness" : "data";

    // From three nodes on, the metadata survives the loss of one only when three of them keep it.
    private static string? LackOf(ClusterView cluster, bool isWitness)
    {
        if (cluster.Leader is null)
        {
            return "the metadata has no leader yet";
        }

        int voters = cluster.Nodes.Count(node => node.IsVoter);
        if (isWitness && voters == UsualVoters &&
            !cluster.Nodes.Any(node => node is { IsWitness: true, IsVoter: true }))
        {
            return "the witness does not vote yet";
        }

        int active =
            cluster.Nodes.Count(node => node is { IsReachable: true, Standing: NodeStanding.Active });
        return voters < UsualVoters && active >= UsualVoters
            ? $"fewer than {UsualVoters} nodes keep the metadata yet"
            : null;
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

        if (session.Context.HasOperator)
        {
            session.Output.Remark("Paste the token, and press Enter:");
        }

        return session.Context.Input.ReadLine()?.Trim() is { Length: > 0 } line ? line
            : throw new CommandException(ExitCode.Usage, "there is no token on standard input");
    }
}
