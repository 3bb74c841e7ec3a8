using System.CommandLine;
using Ublk.Cli.Apply;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.State;

namespace Ublk.Cli.Volume;

/// <summary>The options of a new volume.</summary>
internal sealed class VolumeCreateOptions(CompletionNames names)
{
    public const string ChecksumsHelp =
        "Verify every read, also of a block that was verified within the last hour; none is then zero-copy";

    private const string Require = "require";

    private readonly Option<long> _size = new("--size")
    {
        Description = "Size: bytes, or with K, M, G, T; required for an empty volume (default: the source's)",
        HelpName = "SIZE",
        CustomParser = ArgumentParsers.Size,
    };

    private readonly Option<int> _replicas = new("--replicas")
    {
        Description = $"Number of replicas, 1 to {QuorumRule.MaxReplicas} (default: 3, or the number of " +
            "nodes if there are fewer)",
        HelpName = "N",
    };

    private readonly Option<int> _quorum = new("--quorum")
    {
        Description = "Number of replicas that a write waits for (default: a majority)",
        HelpName = "W",
    };

    private readonly Option<int> _blockSize = new("--block-size")
    {
        Description = "Logical block size in bytes; a volume from a snapshot, backup or device keeps its " +
            "block size, and one from a file gets 512",
        HelpName = "512|4096",
        DefaultValueFactory = _ => new VolumeRequest { Name = "", SizeBytes = 0 }.BlockBytes,
    };

    private readonly Option<bool> _checksums = new("--checksums") { Description = ChecksumsHelp };

    private readonly Option<bool> _allowsDegraded = new("--allow-degraded")
    {
        Description = "If too few nodes can take a replica, begin with enough for the write quorum; the " +
            "cluster adds the others when it can",
    };

    private readonly Option<string[]> _labels = new("--label")
    {
        Description = "A label for the volume; may be repeated", HelpName = "KEY=VALUE",
    };

    private readonly Option<string> _domains = FailureDomain();

    private readonly Option<string[]> _nodes = new("--node")
    {
        Description = "Node for a replica; repeat for each replica (default: the cluster chooses)",
        HelpName = "NAME",
        Arity = ArgumentArity.OneOrMore,
    };

    /// <summary>Adds the options to a command.</summary>
    public void AddTo(Command command, IReadOnlyList<Option> sources)
    {
        command.Validators.Add(result =>
        {
            if (sources.Append(_size).All(option => result.GetResult(option) is null))
            {
                result.AddError($"Option '{_size.Name}' is required, or one of " +
                    string.Join(", ", sources.Select(option => option.Name)));
            }
        });
        _nodes.CompletionSources.Add(_ => names.Nodes);
        Option[] all =
        [
            _size, _replicas, _quorum, _blockSize, _checksums,
            .. VolumeSetting.All.Select(setting => setting.NewOption()), _domains, _nodes, _allowsDegraded,
            _labels,
        ];
        foreach (Option option in all)
        {
            command.Options.Add(option);
        }
    }

    /// <summary>What the user asked for; an omitted option is null.</summary>
    public VolumeSpec Read(ParseResult parse, string name) => new()
    {
        Name = name,
        SizeBytes = Given(parse, _size),
        Replicas = parse.GetValue(_replicas) is not 0 and int replicas ? replicas : null,
        WriteQuorum = parse.GetValue(_quorum) is not 0 and int quorum ? quorum : null,
        BlockBytes = Given(parse, _blockSize),
        HasChecksums = Given(parse, _checksums),
        Settings = VolumeSetting.Given(parse),
        AllowsDegraded = parse.GetValue(_allowsDegraded),
        Labels = VolumeLabelCommands.Read(parse.GetValue(_labels) ?? []),
        RequiresDomains = parse.GetValue(_domains) == Require,
        Nodes = parse.GetValue(_nodes) is { Length: > 0 } nodes ? nodes : null,
    };

    private static T? Given<T>(ParseResult parse, Option<T> option) where T : struct =>
        parse.GetResult(option) is { Implicit: false } ? parse.GetValue(option) : null;

    private static Option<string> FailureDomain()
    {
        var option = new Option<string>("--failure-domain")
        {
            Description = "Place replicas in different failure domains: 'prefer' does so if possible, " +
                "'require' fails if it is not possible",
            DefaultValueFactory = _ => "prefer",
        };
        option.AcceptOnlyFromAmong("prefer", Require);
        return option;
    }
}
