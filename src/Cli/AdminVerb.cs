using System.CommandLine;
using System.Text.Json.Serialization.Metadata;
using Ublk.Cli.Access;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Admin;

namespace Ublk.Cli;

/// <summary>One run of a command that calls the daemon.</summary>
/// <param name="Ended">Cancelled when the operator stops waiting.</param>
internal sealed record AdminSession(
    ParseResult Parse, Output Output, CommandContext Context, AdminClient Cluster,
    CancellationToken Ended)
{
    /// <summary>Whether <see cref="Confirm"/> would ask the operator.</summary>
    public bool WouldAsk => !Parse.GetValue(AdminVerb.Yes) && Context.HasOperator && !Output.IsJson;

    public T? Value<T>(Option<T> option) => Parse.GetValue(option);

    public T Value<T>(Argument<T> argument) => Parse.GetRequiredValue(argument);

    /// <summary>The name of the node that is asked.</summary>
    public async Task<string> OwnNodeAsync() => (await Cluster.CallAsync(ClusterApi.Status, Ended)).Node ??
        throw new CommandException(
            ExitCode.NotFound, "this node belongs to no cluster", "see 'qublk node init --help'");

    /// <summary>Prints the result as JSON or as text.</summary>
    public int Answer<T>(T answer, JsonTypeInfo<T> type, Action<T, Output> show) =>
        Output.Answer(answer, AdminJson.ToShow(type), show);

    /// <summary>Confirms an irreversible action: the operator types a name, unless --yes was given.</summary>
    /// <param name="what">What is going to happen.</param>
    /// <param name="kind">volume, or node.</param>
    /// <exception cref="CommandException">Not confirmed. Nothing was changed.</exception>
    public void Confirm(string what, string kind, string name)
    {
        if (Parse.GetValue(AdminVerb.Yes))
        {
            return;
        }

        if (!WouldAsk)
        {
            throw new CommandException(ExitCode.Usage,
                $"{what}",
                $"this command cannot ask for confirmation here, so it needs {AdminVerb.Yes.Name}");
        }

        Output.Remark($"{what}.");
        AskForName(kind, name);
    }

    /// <summary>Has the operator type the name of a volume or node.</summary>
    /// <exception cref="CommandException">The operator typed something else.</exception>
    public void AskForName(string kind, string name)
    {
        Output.Ask($"type the name of the {kind} to continue: ");
        if (Context.Input.ReadLine()?.Trim() != name)
        {
            throw new CommandException(ExitCode.Failure, $"that is not '{name}'; nothing was done");
        }
    }
}

/// <summary>Options and helpers shared by the commands that call the daemon.</summary>
internal static class AdminVerb
{
    /// <summary>The daemon's socket.</summary>
    public static Option<string?> Socket { get; } = new("--socket")
    {
        Description = "Socket of the daemon (default: $QUBLK_SOCKET, else admin.sock in " +
            "$QUBLK_RUN_DIR, else /run/qublk/admin.sock)",
        HelpName = "PATH",
        Recursive = true,
    };

    /// <summary>Skips the confirmation.</summary>
    public static Option<bool> Yes { get; } = new("--yes", "-y")
    {
        Description = "Do not ask for confirmation",
    };

    /// <summary>Lets a command delete replicas that have snapshots.</summary>
    public static Option<bool> DropSnapshots { get; } = new("--drop-snapshots")
    {
        Description =
            "Do not wait until the other replicas have copied the snapshots of a replica that is removed. " +
            "Some snapshots may then be lost",
    };

    /// <summary>Adds the options of every command that calls the daemon.</summary>
    /// <param name="command">A verb, or a group of them.</param>
    public static Command AsksDaemon(this Command command)
    {
        command.Options.Add(Socket);
        command.Options.Add(ClusterChoice.AfterVerb);
        return command;
    }

    /// <summary>Sets what a verb does.</summary>
    /// <param name="body">Its body; returns the exit code.</param>
    public static Command Runs(this Command command, Func<AdminSession, Task<int>> body)
    {
        command.Run(async (parse, output, ended) =>
        {
            var context = (CommandContext)parse.InvocationConfiguration;
            using AdminClient cluster = ClientOf(parse, context.Time);
            var session = new AdminSession(parse, output, context, cluster, ended);
            try
            {
                return await body(session);
            }
            catch (OperationCanceledException) when (ended.IsCancellationRequested)
            {
                return output.Fail(ExitCode.Interrupted,
                    "stopped waiting; the request may still be carried out, see 'qublk status'");
            }
        });
        return command;
    }

    /// <summary>The client for the daemon or the remote cluster that a command line names.</summary>
    /// <exception cref="CommandException">It names none that can be used.</exception>
    public static AdminClient ClientOf(ParseResult parse, TimeProvider time) =>
        ClusterChoice.Of(parse) is { } remote ? new(remote.Open(time)) : new(PathOf(parse));

    /// <summary>Path of the daemon's socket.</summary>
    public static string PathOf(ParseResult parse) =>
        Path.GetFullPath(parse.GetValue(Socket) is { Length: > 0 } path ? path : AdminSocket.UsualPath);

    /// <summary>An option whose values are words.</summary>
    /// <typeparam name="T">The enum of its values.</typeparam>
    /// <param name="description">Its help text.</param>
    public static Option<T?> WordOption<T>(string name, string description) where T : struct, Enum
    {
        string[] words = ValueWords.Of<T>();
        var option = new Option<T?>(name)
        {
            Description = description,
            HelpName = string.Join('|', words),
            CustomParser = result =>
            {
                int index = Array.IndexOf(words, result.Tokens[0].Value);
                if (index < 0)
                {
                    result.AddError($"{name}: {string.Join(" or ", words)}");
                    return null;
                }

                return Enum.GetValues<T>()[index];
            },
        };
        option.CompletionSources.Clear();
        option.CompletionSources.Add(words);
        return option;
    }
}
