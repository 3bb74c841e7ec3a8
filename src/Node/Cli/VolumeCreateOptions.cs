using System.CommandLine;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;
using Ublk.Replication.State;

namespace Ublk.Node.Cli;

/// <summary>The options of a new volume.</summary>
/// <param name="names">Names that can be completed.</param>
internal sealed class VolumeCreateOptions(CompletionNames names)
{
    private const string Require = "require";

    private readonly Option<long> _size = new("--size")
    {
        Description = "Size: bytes, or with K, M, G, T",
        HelpName = "SIZE",
        Required = true,
        CustomParser = ArgumentParsers.Size,
    };

    private readonly Option<int> _replicas = new("--replicas")
    {
        Description = $"Number of replicas, 1 to {QuorumRule.MaxReplicas}; without it 3, or as many as " +
            "there are nodes",
        HelpName = "N",
    };

    private readonly Option<int> _quorum = new("--quorum")
    {
        Description = "Replicas that a write waits for; without it a majority",
        HelpName = "W",
    };

    private readonly Option<int> _blockSize = new("--block-size")
    {
        Description = "Logical block in bytes",
        HelpName = "512|4096",
        DefaultValueFactory = _ => new VolumeRequest { Name = "", SizeBytes = 0 }.BlockBytes,
    };

    private readonly Option<bool> _checksums = new("--checksums")
    {
        Description = "Keep a checksum of every 4 KiB of each replica, and compare what is read",
    };

    private readonly Option<Acknowledgement?> _ack = Ack();

    private readonly Option<QuorumLossPolicy?> _loss = QuorumLoss();

    private readonly Option<FailoverPolicy?> _failover = Failover();

    private readonly Option<string> _domains = FailureDomain();

    private readonly Option<string[]> _nodes = new("--node")
    {
        Description = "Node that is to have a replica, once for each; without it the cluster chooses",
        HelpName = "NAME",
        Arity = ArgumentArity.OneOrMore,
    };

    /// <summary>When a write is acknowledged.</summary>
    public static Option<Acknowledgement?> Ack() => AdminVerb.WordOption<Acknowledgement>("--ack",
        "When a write is acknowledged: W replicas have applied it, or it is durable on W (without it " +
        "applied)");

    /// <summary>What happens without a quorum.</summary>
    public static Option<QuorumLossPolicy?> QuorumLoss() => AdminVerb.WordOption<QuorumLossPolicy>(
        "--on-quorum-loss",
        "While fewer than W replicas are there: requests wait, or writes fail (without it suspend)");

    /// <summary>Who attaches it elsewhere.</summary>
    public static Option<FailoverPolicy?> Failover() => AdminVerb.WordOption<FailoverPolicy>("--failover",
        "When the node is gone that has the volume: an operator attaches it elsewhere, or the cluster does " +
        "by itself (without it manual)");

    /// <summary>Adds them to a command.</summary>
    /// <param name="command">The command.</param>
    public void AddTo(Command command)
    {
        _nodes.CompletionSources.Add(_ => names.Nodes);
        Option[] all =
            [_size, _replicas, _quorum, _blockSize, _checksums, _ack, _loss, _failover, _domains, _nodes];
        foreach (Option option in all)
        {
            command.Options.Add(option);
        }
    }

    /// <summary>What the user asked for.</summary>
    /// <param name="session">The run of the verb.</param>
    /// <param name="name">Name of the volume.</param>
    public VolumeRequest Read(AdminSession session, string name) => new()
    {
        Name = name,
        SizeBytes = session.Value(_size),
        Replicas = session.Value(_replicas),
        WriteQuorum = session.Value(_quorum),
        BlockBytes = session.Value(_blockSize),
        HasChecksums = session.Value(_checksums),
        Acknowledges = session.Value(_ack) ?? default,
        OnQuorumLoss = session.Value(_loss) ?? default,
        Failover = session.Value(_failover) ?? default,
        RequiresDomains = session.Value(_domains) == Require,
        Nodes = session.Value(_nodes) ?? [],
    };

    private static Option<string> FailureDomain()
    {
        var option = new Option<string>("--failure-domain")
        {
            Description = "Replicas in different failure domains: where possible, or not at all otherwise",
            DefaultValueFactory = _ => "prefer",
        };
        option.AcceptOnlyFromAmong("prefer", Require);
        return option;
    }
}
