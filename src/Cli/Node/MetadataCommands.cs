using System.CommandLine;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Raft;
using Ublk.Node.Peers;

namespace Ublk.Cli.Node;

/// <summary>The metadata that a stopped node keeps, as JSON.</summary>
internal sealed record MetadataReport
{
    public required string Cluster { get; init; }
    public required uint Node { get; init; }
    public required string Address { get; init; }
    public required ulong Revision { get; init; }
    /// <summary>A newer revision that the node has seen, but its log lacks; null for none.</summary>
    public ulong? SeenRevision { get; init; }
    /// <summary>The volumes that were created, changed or deleted up to that revision.</summary>
    public IReadOnlyList<string>? NewerVolumes { get; init; }
    /// <summary>The volumes that a recovery pauses; null for none.</summary>
    public IReadOnlyList<string>? Paused { get; init; }
    public required int Nodes { get; init; }
    public required int Volumes { get; init; }
    /// <summary>Addresses of the voters that it knows.</summary>
    public required IReadOnlyList<string> Voters { get; init; }
    /// <summary>Term of the last log entry. Null, like the indexes, if the node is not a voter.</summary>
    public long? LastTerm { get; init; }
    public long? LastIndex { get; init; }
    public long? CommittedIndex { get; init; }
    /// <summary>Why its log cannot be used, so that the rest describes its copy; null if it can.</summary>
    public string? LogProblem { get; init; }
}

/// <summary>The verbs for the metadata that a stopped node keeps.</summary>
internal static class MetadataCommands
{
    private static readonly Option<string> s_data = new("--data")
    {
        Description = "The node's data directory", HelpName = "DIRECTORY", Required = true,
    };

    private static readonly Option<bool> s_yes = new("--yes")
    {
        Description = "Do not ask for a confirmation",
    };

    private static readonly Option<bool> s_fromCopy = new("--from-copy")
    {
        Description = "Use this node's copy of the metadata, because no voter has a usable log",
    };

    /// <summary>The command.</summary>
    public static Command Build() => new Verb("metadata", "Inspect or recover the metadata of a stopped node",
        "Use these commands after most metadata voters are lost.")
    {
        BuildShow(), BuildRecover(),
    };

    private static Verb BuildShow()
    {
        var command = new Verb("show", "Show how up to date a stopped node's metadata is",
            "The most up-to-date voter has the highest last term or, if terms are equal, the highest last " +
            "index.",
            examples: ["metadata show --data /var/lib/qublk"])
        {
            s_data,
        };
        command.Run(async (parse, output) =>
        {
            using NodeDirectory directory = Open(parse.GetValue(s_data)!, out NodeIdentity identity);
            MetadataReport report = Report(identity, await LookAsync(directory));
            if (output.IsJson)
            {
                output.Text(JsonSerializer.Serialize(report, ReportJson.Default.MetadataReport));
            }
            else
            {
                Print(report);
            }

            return (int)ExitCode.Success;
        });
        return command;
    }

    private static Verb BuildRecover()
    {
        var command = new Verb("recover", "Make a stopped node the only metadata voter",
            "Use this only after most voters are lost for good. Changes that only those voters had stored " +
            "are lost. Run it on the voter with the longest usable log, which 'show' prints. If there " +
            "is none, add --from-copy, on the node with the highest revision. That is refused while " +
            "another node leads the metadata, or a running voter has its log.",
            examples: ["metadata recover --data /var/lib/qublk"])
        {
            s_data, s_fromCopy, s_yes,
        };
        command.Run(async (parse, output) =>
        {
            using NodeDirectory directory = Open(parse.GetValue(s_data)!, out NodeIdentity identity);
            MetadataFound found = await LookAsync(directory);
            bool isFromCopy = parse.GetValue(s_fromCopy);
            RequireSource(directory, found, isFromCopy);
            if (isFromCopy)
            {
                await RequireNoSurvivorAsync(directory, found);
            }

            MetadataReport report = Report(identity, found);
            if (isFromCopy && !output.IsJson)
            {
                // First, because an interrupted recovery is repeated without the option.
                TellOfSecrets(output, found.State);
            }

            if (!parse.GetValue(s_yes))
            {
                Confirm(report);
            }

            if (isFromCopy)
            {
                using X509Certificate2 own = directory.LoadCertificate();
                AuthorityRecord authority =
                    ClusterAuthority.SucceedLost(found.State, own, TimeProvider.System);
                await ClusterRecovery.RebuildLogAsync(
                    directory.MetadataPath, found.State, authority, identity.Address, TimeProvider.System);
            }

            ClusterState state = await ClusterRecovery.RecoverAsync(
                directory.MetadataPath, identity.Address, TimeProvider.System);
            Tell(output, report, state);
            return (int)ExitCode.Success;
        });
        return command;
    }

    private static async Task<MetadataFound> LookAsync(NodeDirectory directory)
    {
        try
        {
            return await ClusterRecovery.LookAsync(directory.MetadataPath);
        }
        catch (RaftException damage) when (damage.Error == RaftError.Directory)
        {
            return ClusterRecovery.LookAtCopy(directory.MetadataPath) with { LogProblem = damage.Message };
        }
    }

    private static void RequireSource(NodeDirectory directory, MetadataFound found, bool isFromCopy)
    {
        NodeIdentity self = directory.Identity!;
        bool hasLog = found is { Log.LastIndex: > 0, State.Cluster.Length: > 0 };
        if (hasLog && isFromCopy)
        {
            throw new CommandException(ExitCode.Usage,
                $"node {self.Name} has a usable log, which holds more than its copy",
                "repeat the command without --from-copy");
        }

        if (isFromCopy && found.State.Cluster.Length == 0)
        {
            throw new CommandException(ExitCode.BadImage,
                $"node {self.Name} has no copy of the metadata", "run the command on another node");
        }

        if (!hasLog && !isFromCopy)
        {
            string[] others = [.. found.Voters.Where(voter => voter != self.Address)];
            string problem = others.Length < found.Voters.Count ? $"node {self.Name} has lost its log"
                : $"node {self.Name} is not a metadata voter and has only a cached copy";
            string first = others is [] ? "no other voter is known, so"
                : $"recover on one of the voters: {Text(found.State, others)}. If none has a usable log,";
            throw new CommandException(ExitCode.BadImage,
                found.LogProblem ?? problem, $"{first} run: {LogFault.RecoveryFromCopy(directory.Root)}");
        }
    }

    private static async Task RequireNoSurvivorAsync(NodeDirectory directory, MetadataFound found)
    {
        (string? leader, string? voter) =
            await new SavedStateFetch(directory, TimeProvider.System).SurvivorsAsync(found);
        if (leader is not null)
        {
            throw new CommandException(ExitCode.Busy,
                $"the metadata needs no recovery: it is led by {Text(found.State, [leader])}",
                "start this node's daemon, which follows that leader");
        }

        if (voter is not null)
        {
            throw new CommandException(ExitCode.Busy,
                $"{Text(found.State, [voter])} still has its log, which holds more than a copy",
                "start the other voters. If they are lost for good, stop that node's daemon, and run the " +
                "command there without --from-copy");
        }
    }

    private static void TellOfSecrets(Output output, ClusterState state)
    {
        output.Say("A copy has no secrets, so the cluster gets a new certificate authority, and loses its " +
            "join tokens.");
        if (state.Accesses.Count > 0)
        {
            output.Say("Remote clients will refuse the nodes. Revoke these accesses, and create them " +
                $"again: {Phrase.And(state.Accesses.Select(access => access.Name))}.");
        }

        foreach (string volume in state.Standbys.Select(standby => standby.VolumesIn(state)[0].Name))
        {
            output.Say($"Standby {volume} needs its access file: qublk standby set {volume} --from ACCESS");
        }
    }

    // Does not create a missing directory.
    private static NodeDirectory Open(string path, out NodeIdentity identity)
    {
        if (!Directory.Exists(path))
        {
            throw new CommandException(ExitCode.NotFound, $"{path} does not exist");
        }

        if (!NodeDirectory.IsNodes(path))
        {
            throw new CommandException(ExitCode.BadImage, $"{path} is not a cluster node's data directory");
        }

        NodeDirectory directory = NodeDirectory.Open(path);
        identity = directory.Identity!;
        return directory;
    }

    private static MetadataReport Report(NodeIdentity identity, MetadataFound found) => new()
    {
        Cluster = identity.Cluster,
        Node = identity.Node,
        Address = identity.Address,
        Revision = found.State.Revision,
        SeenRevision = found.Seen?.Revision,
        NewerVolumes = found.Seen is { } seen ? NewerVolumes(found.State, seen) : null,
        Paused = found.State.Volumes.Where(PauseRules.MayBeOverwritten).Select(one => one.Name).ToArray()
            is [_, ..] paused ? paused : null,
        Nodes = found.State.Nodes.Count(node => node.Standing != NodeStanding.Removed),
        Volumes = found.State.Volumes.Count,
        Voters = found.Voters,
        LastTerm = found.Log?.LastTerm,
        LastIndex = found.Log?.LastIndex,
        CommittedIndex = found.Log?.CommittedIndex,
        LogProblem = found.LogProblem,
    };

    private static string[] NewerVolumes(ClusterState kept, ClusterState seen) =>
    [
        .. seen.Volumes.Concat(kept.Volumes)
            .Where(one => kept.VolumeWithId(one.Id)?.Version != seen.VolumeWithId(one.Id)?.Version)
            .Select(one => one.Name).Distinct(StringComparer.Ordinal),
    ];

    private static string? Forgotten(MetadataReport report) => report.SeenRevision is not { } seen ? null
        : $"This node has seen revision {seen}, but its log ends at revision {report.Revision}. A recovery " +
            "here loses the changes between them" + (report.NewerVolumes is [_, ..] volumes
                ? $", which concern the volumes {Phrase.And(volumes)}." : ".");

    private static void Print(MetadataReport report)
    {
        static void Row(string name, string value) => Console.Out.WriteLine($"{name,-16} {value}");
        Row("cluster", report.Cluster);
        Row("node", $"{report.Node} at {report.Address}");
        Row("revision", $"{report.Revision}");
        Row("nodes", $"{report.Nodes}");
        Row("volumes", $"{report.Volumes}");
        Row("voters", Text(report.Voters));
        string copyOnly = $"{report.LogProblem ?? "not a voter"}: cached copy only";
        Row("last term", report.LastTerm is { } term ? $"{term}" : copyOnly);
        if (report.LastIndex is { } last)
        {
            Row("last index", $"{last}, of which {report.CommittedIndex} are known to be committed");
        }

        if (Forgotten(report) is { } forgotten)
        {
            Row("warning", $"{forgotten} Prefer a voter with a longer log.");
        }

        if (report is { LastIndex: not null, Paused: { } paused })
        {
            Row("would pause", Phrase.And(paused));
        }
    }

    private static string Text(IReadOnlyList<string> voters) =>
        voters.Count > 0 ? string.Join(", ", voters) : "none known";

    // The log knows a node by its first address, which a replacement does not have.
    private static string Text(ClusterState state, IEnumerable<string> voters) => Phrase.And(voters.Select(
        voter => state.Nodes.LastOrDefault(node => VoterPlan.AddressOf(node) == voter) is { } node
            ? $"node {node.Name}" : voter));

    private static void Confirm(MetadataReport report)
    {
        if (Console.IsInputRedirected)
        {
            throw new CommandException(ExitCode.Usage,
                "this cannot be undone: confirm with --yes, or run it on a terminal");
        }

        Print(report);
        Console.Out.Write(
            "Continue only if all other voters are permanently lost, or will never be started with their " +
            "current data. Type 'yes' to make this node the only voter: ");
        if (Console.In.ReadLine()?.Trim() != "yes")
        {
            throw new CommandException(ExitCode.Failure, "not confirmed; nothing was changed");
        }
    }

    private static void Tell(Output output, MetadataReport before, ClusterState state)
    {
        MetadataReport now = before with
        {
            LogProblem = null, Revision = state.Revision, Voters = [before.Address],
            Volumes = state.Volumes.Count,
            Nodes = state.Nodes.Count(node => node.Standing != NodeStanding.Removed),
        };
        if (output.IsJson)
        {
            output.Text(JsonSerializer.Serialize(now, ReportJson.Default.MetadataReport));
            return;
        }

        output.Say($"This node is the only voter of the metadata now, at revision {now.Revision}.");
        string[] others = [.. before.Voters.Where(voter => voter != before.Address)];
        if (others.Length > 0)
        {
            output.Say(
                $"Start this node first. A former voter ({Text(state, others)}) gives up its role " +
                "if it can reach this node when it starts; otherwise move its DATA/metadata/raft " +
                "elsewhere before starting it. Leave this node's log where it is. Remove permanently lost " +
                "nodes from the cluster. Once the cluster has three nodes, it gets three voters again.");
        }

        if (Forgotten(before) is { } forgotten)
        {
            output.Say(forgotten);
        }

        foreach (string volume in before.Paused ?? [])
        {
            output.Say($"Volume {volume} is {PauseRules.StateOf(volume)}.");
        }

        output.Say(
            "The latest changes may be lost, and no job goes on: check that the nodes and volumes are as " +
            "you expect.");
    }
}
