using System.CommandLine;
using System.CommandLine.Parsing;
using System.Net;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.Node.Hosting;

namespace Ublk.Cli.Access;

/// <summary>The remote cluster that a command line names with --cluster or $QUBLK_CLUSTER.</summary>
/// <param name="Text">NAME or PATH, then perhaps @HOST[:PORT].</param>
/// <param name="Source">The option or the variable.</param>
internal sealed record ClusterChoice(string Text, string Source)
{
    private const string Variable = "QUBLK_CLUSTER";

    // The commands that use this host's daemon, devices or files, each with its subcommands.
    private static readonly string[] s_local =
    [
        "serve", "bench", "support", "local", "metadata", "replica", "node init", "node join", "drill agent",
        "events test", "backup schedule set",
    ];

    // These only look at this host, and installation scripts run them: the variable does not stop them.
    private static readonly string[] s_checks = ["doctor", "upgrade check"];

    /// <summary>The option before the verb. It is not recursive: 'replica' has a --cluster too.</summary>
    public static Option<string?> BeforeVerb { get; } = Option(isRecursive: false);

    /// <summary>The option of the commands that call a daemon.</summary>
    public static Option<string?> AfterVerb { get; } = Option(isRecursive: true);

    /// <summary>The path of its access file.</summary>
    /// <exception cref="CommandException">The user has no cluster with that name.</exception>
    public string Path => AccessFiles.Find(Text[..ViaAt]);

    // Where the @ is, or the length. An @ may also be part of a path.
    private int ViaAt => Text.LastIndexOf('@') is > 0 and int at && !AccessFiles.IsPath(Text[at..]) &&
        !File.Exists(Text) ? at : Text.Length;

    /// <summary>The choice of a command line; null for the daemon of this host.</summary>
    /// <exception cref="CommandException">The options contradict each other, or one is empty.</exception>
    public static ClusterChoice? Of(ParseResult parse)
    {
        string[] given =
        [
            .. ((Option[])[BeforeVerb, AfterVerb]).SelectMany(option => parse.GetResult(option)?.Tokens ?? [])
                .Select(token => token.Value).Distinct(StringComparer.Ordinal),
        ];
        bool hasSocket = parse.GetResult(AdminVerb.Socket) is not null;
        return given switch
        {
            [] => !hasSocket && Environment.GetEnvironmentVariable(Variable) is { Length: > 0 } named
                ? new ClusterChoice(named, $"${Variable}") : null,

            // An unset shell variable must not send the command to this host's cluster.
            [""] => throw Wrong("--cluster is empty", "give a name or a path"),
            [string one] when !hasSocket => new ClusterChoice(one, "--cluster"),
            [_] => throw Wrong("--cluster and --socket name different daemons", "leave out one of them"),
            _ => throw Wrong($"--cluster is given twice, as {given[0]} and {given[1]}"),
        };
    }

    /// <summary>Refuses a command that acts on this host while a remote cluster is chosen.</summary>
    /// <exception cref="CommandException">It is such a command.</exception>
    public static void RequireFit(ParseResult parse)
    {
        string verb = "";
        for (var result = parse.CommandResult; result.Parent is CommandResult parent; result = parent)
        {
            verb = $"{result.Command.Name} {verb}";
        }

        bool IsVerb(string local) => verb.StartsWith($"{local} ", StringComparison.Ordinal);
        if ((s_local.Any(IsVerb) || s_checks.Any(IsVerb)) && Of(parse) is { } choice &&
            (s_local.Any(IsVerb) || choice.Source == BeforeVerb.Name))
        {
            throw Wrong($"'{verb.TrimEnd()}' works only on the host where it runs, but {choice.Source} " +
                $"names the remote cluster {choice.Text}",
                $"run it on the node, without {choice.Source}");
        }
    }

    /// <summary>Reads the access file, and prepares connections.</summary>
    /// <exception cref="CommandException">The file or the address is not usable.</exception>
    public ClusterLink Open(TimeProvider time)
    {
        AccessFile file = AccessFiles.Read(Path);
        return new ClusterLink(
            ViaAt == Text.Length ? file : file with { Addresses = [Via(Text[(ViaAt + 1)..], file)] }, time);
    }

    private static string Via(string node, AccessFile file) =>
        ((string[])
        [
            .. file.Addresses.Where(address => address.StartsWith($"{node}:", StringComparison.Ordinal)),
            node, $"{node}:{NodeSettings.RemotePort}",
        ]).FirstOrDefault(address => HostPort.TryParse(address, out EndPoint? _))
        ?? throw Wrong($"'{node}' after the @ is not HOST or HOST:PORT");

    private static Option<string?> Option(bool isRecursive)
    {
        var option = new Option<string?>("--cluster")
        {
            Description = "Use a remote cluster over HTTPS: a name from 'access import', or the path of an " +
                $"access file. Add @HOST[:PORT] to use one node only (default: ${Variable})",
            HelpName = "NAME",
            Recursive = isRecursive,
        };
        option.CompletionSources.Add(_ => AccessFiles.Names);
        return option;
    }

    private static CommandException Wrong(string problem, string? advice = null) =>
        new(ExitCode.Usage, problem, advice);
}
