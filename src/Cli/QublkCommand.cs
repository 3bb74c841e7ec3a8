using System.CommandLine;
using System.CommandLine.Completions;
using System.CommandLine.Help;
using System.CommandLine.Parsing;
using Ublk.Cli.Access;
using Ublk.Cli.Apply;
using Ublk.Cli.Backup;
using Ublk.Cli.Bench;
using Ublk.Cli.Capture;
using Ublk.Cli.Csi;
using Ublk.Cli.Disk;
using Ublk.Cli.Doctor;
using Ublk.Cli.Drill;
using Ublk.Cli.Events;
using Ublk.Cli.Help;
using Ublk.Cli.Local;
using Ublk.Cli.Node;
using Ublk.Cli.Replica;
using Ublk.Cli.Service;
using Ublk.Cli.Snapshot;
using Ublk.Cli.Standby;
using Ublk.Cli.Support;
using Ublk.Cli.Top;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Identity;

namespace Ublk.Cli;

/// <summary>The whole command line of the program.</summary>
internal sealed class QublkCommand
{
    private readonly CompletionNames _names = new();
    private readonly RootCommand _root;

    private QublkCommand()
    {
        _root = new RootCommand(RootHelp.Summary);
        _root.Options.Add(CommandRunner.Json);
        _root.Options.Add(ClusterChoice.BeforeVerb);
        Command[] verbs =
        [
            ClusterCommands.Status(),
            ClusterCommands.Cluster(),
            new NodeCommands(_names).Build(),
            new DiskCommands(_names).Build(),
            UpgradeCommands.Build(_names),
            TokenCommands.Build(),
            LoginCommands.Build(),
            AccessCommands.Build(),
            new VolumeCommands(_names).Build(),
            new ServiceCommands(_names).Build(),
            new SnapshotCommands(_names).Build(),
            BackupCommands.Build(_names),
            new StandbyCommands(_names).Build(),
            new ApplyCommand().Build(),
            new EventsCommand(_names).Build(),
            new TopCommand().Build(),
            LogCommands.Build(_names),
            DrillCommands.Build(_names),
            new BenchCommand(_names).Build(),
            JobCommands.Build(_names),
            ServeCommand.Build(),
            CsiCommands.Build(),
            MetadataCommands.Build(),
            LocalCommands.Build(),
            ReplicaCommands.Build(),
            WireCommands.Build(),
            DoctorCommand.Build(),
            SupportCommand.Build(),
            CompletionCommand.Build(),
        ];
        foreach (Command verb in verbs)
        {
            _root.Subcommands.Add(verb);
        }

        HelpOption help = _root.Options.OfType<HelpOption>().First();
        help.Action = new ShowHelpAction();

        // These aliases are unusual on Linux and clutter shell completion.
        foreach (string alias in (string[])["/?", "/h", "-?"])
        {
            _ = help.Aliases.Remove(alias);
        }
    }

    /// <summary>
    /// The only one. Static options remember every command that has them, so each further tree would stay in
    /// memory and take longer to build.
    /// </summary>
    public static QublkCommand Instance { get; } = new();

    /// <summary>The tree of commands.</summary>
    public Command Root => _root;

    /// <summary>Runs a command line.</summary>
    /// <param name="arguments">Its words, without the program's name.</param>
    /// <param name="ended">Ends the wait, as a signal does.</param>
    /// <returns>The exit code.</returns>
    public async Task<int> InvokeAsync(
        string[] arguments, CommandContext context, CancellationToken ended = default)
    {
        ParseResult parse = TypedLine.Parse(_root, arguments);
        if (parse.GetResult(_root.Directives.OfType<SuggestDirective>().First()) is not null)
        {
            ParseResult line = _root.Parse(arguments[^1]);
            bool wantsSnapshots = line.Tokens.Any(word => word.Value is "snapshot" or "backup" or "--from");
            await _names.AskAsync(() => AdminVerb.ClientOf(line, context.Time), context.Time, wantsSnapshots);
            return await parse.InvokeAsync(context, ended);
        }

        var output = new Output(arguments.Contains(CommandRunner.Json.Name), context.Output, context.Error);
        if (TypedLine.ComplaintsOf(parse) is { Count: > 0 } complaints)
        {
            string errors = WithoutSecrets(string.Join("; ", complaints), arguments);
            return output.Fail(ExitCode.Usage, $"{errors} (see 'qublk {VerbOf(parse)}--help')");
        }

        return await parse.InvokeAsync(context, ended);
    }

    /// <summary>Why a command line would be refused; empty if it is valid. Runs nothing.</summary>
    /// <param name="arguments">Its words, without the program's name.</param>
    public IReadOnlyList<string> Check(string[] arguments) => TypedLine.ComplaintsOf(_root.Parse(arguments));

    // Errors echo misplaced arguments to the user and to logs, so tokens must be masked.
    private static string WithoutSecrets(string text, string[] arguments) => arguments
        .Where(argument => argument.Contains(JoinToken.Prefix, StringComparison.Ordinal))
        .Aggregate(text, (current, secret) => current.Replace(secret, "TOKEN", StringComparison.Ordinal));

    private static string VerbOf(ParseResult parse)
    {
        var verbs = new List<string>();
        for (var result = parse.CommandResult; result is not null; result = result.Parent as CommandResult)
        {
            if (result.Command is not RootCommand)
            {
                verbs.Insert(0, result.Command.Name);
            }
        }

        return verbs.Count == 0 ? "" : string.Join(' ', verbs) + ' ';
    }
}
