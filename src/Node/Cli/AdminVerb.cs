using System.CommandLine;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Daemon;

namespace Ublk.Node.Cli;

/// <summary>One run of a verb that asks the daemon.</summary>
/// <param name="Parse">The command line.</param>
/// <param name="Output">Where the answer goes.</param>
/// <param name="Around">Who reads it.</param>
/// <param name="Cluster">The daemon.</param>
/// <param name="Ended">Ends when the operator does not want to wait any more.</param>
internal sealed record AdminSession(
    ParseResult Parse, Output Output, CommandSurroundings Around, AdminClient Cluster,
    CancellationToken Ended)
{
    public T? Value<T>(Option<T> option) => Parse.GetValue(option);

    public T Value<T>(Argument<T> argument) => Parse.GetRequiredValue(argument);

    /// <summary>Answers in JSON, or for people.</summary>
    /// <param name="answer">The answer.</param>
    /// <param name="type">Its type.</param>
    /// <param name="show">Shows it to people.</param>
    public int Answer<T>(T answer, JsonTypeInfo<T> type, Action<T, Output> show)
    {
        if (Output.IsJson)
        {
            Output.Text(JsonSerializer.Serialize(answer, AdminJson.ToShow(type)));
        }
        else
        {
            show(answer, Output);
        }

        return (int)ExitCode.Success;
    }

    /// <summary>
    /// Before something that cannot be taken back: the operator types a name, or has said so beforehand.
    /// </summary>
    /// <param name="what">What is going to happen.</param>
    /// <param name="kind">volume, or node.</param>
    /// <param name="name">Its name.</param>
    /// <exception cref="CommandException">It is not to be done. Nothing was asked of the daemon.</exception>
    public void Confirm(string what, string kind, string name)
    {
        if (Parse.GetValue(AdminVerb.Yes))
        {
            return;
        }

        if (!Around.HasOperator || Output.IsJson)
        {
            throw new CommandException(ExitCode.Usage,
                $"{what}; nobody can be asked here, so it needs {AdminVerb.Yes.Name}");
        }

        Output.Remark($"{what}.");
        Output.Ask($"type the name of the {kind} to go on: ");
        if (Around.Input.ReadLine()?.Trim() != name)
        {
            throw new CommandException(ExitCode.Failure, $"that is not '{name}'; nothing was done");
        }
    }
}

/// <summary>What the verbs that ask the daemon have in common.</summary>
internal static class AdminVerb
{
    /// <summary>Where the daemon is asked.</summary>
    public static Option<string?> Socket { get; } = new("--socket")
    {
        Description = "Socket of the daemon; without it $QUBLK_SOCKET, or admin.sock in $QUBLK_RUN_DIR, " +
            "or /run/qublk/admin.sock",
        HelpName = "PATH",
        Recursive = true,
    };

    /// <summary>Consent that was given beforehand.</summary>
    public static Option<bool> Yes { get; } = new("--yes")
    {
        Description = "Do it without a question",
    };

    /// <summary>Adds what every verb that asks the daemon has.</summary>
    /// <param name="command">A verb, or a group of them.</param>
    public static Command AsksDaemon(this Command command)
    {
        command.Options.Add(Socket);
        return command;
    }

    /// <summary>Sets what a verb does.</summary>
    /// <param name="command">The verb.</param>
    /// <param name="body">Its body; answers the exit code.</param>
    public static Command Runs(this Command command, Func<AdminSession, Task<int>> body)
    {
        command.Run(async (parse, output, ended) =>
        {
            using var cluster = new AdminClient(PathOf(parse));
            var session = new AdminSession(
                parse, output, (CommandSurroundings)parse.InvocationConfiguration, cluster, ended);
            try
            {
                return await body(session).ConfigureAwait(false);
            }
            catch (OperationCanceledException) when (ended.IsCancellationRequested)
            {
                return output.Fail(ExitCode.Interrupted,
                    "stopped waiting; what was asked may still be done, see 'qublk status'");
            }
        });
        return command;
    }

    /// <summary>Path of the daemon's socket.</summary>
    /// <param name="parse">The command line.</param>
    public static string PathOf(ParseResult parse) =>
        Path.GetFullPath(parse.GetValue(Socket) is { Length: > 0 } path ? path : AdminSocket.UsualPath);

    /// <summary>An option whose values are words.</summary>
    /// <typeparam name="T">What they are.</typeparam>
    /// <param name="name">Name of the option.</param>
    /// <param name="description">What it is for.</param>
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
