using System.CommandLine;
using System.CommandLine.Parsing;
using System.Runtime.InteropServices;
using Ublk.Cli.Access;
using Ublk.Common;
using Ublk.Uring;

namespace Ublk.Cli;

/// <summary>A command's environment: standard streams and clock. Tests replace them.</summary>
internal sealed class CommandContext : InvocationConfiguration
{
    /// <summary>Standard input.</summary>
    public TextReader Input { get; init; } = Console.In;

    /// <summary>Whether an operator is at a terminal and can answer a prompt.</summary>
    public bool HasOperator { get; init; } = !Console.IsInputRedirected && !Console.IsErrorRedirected;

    public TimeProvider Time { get; init; } = TimeProvider.System;

    // By default the library ends the process 2 s after a signal, even with work in progress.
    public CommandContext() => ProcessTerminationTimeout = null;
}

/// <summary>Runs a command's body and turns what goes wrong into a message and an exit code.</summary>
internal static class CommandRunner
{
    /// <summary>Machine-readable output, for every verb.</summary>
    public static Option<bool> Json { get; } = new("--json")
    {
        Description = "Print JSON (errors too, on standard error)",
        Recursive = true,
    };

    /// <summary>Sets what a command does.</summary>
    /// <param name="body">Its body; returns the exit code.</param>
    public static void Run(this Command command, Func<ParseResult, Output, Task<int>> body) =>
        command.SetAction((parse, _) => GuardAsync(parse, output => body(parse, output)));

    /// <summary>Sets the action of a command that a signal can cancel.</summary>
    /// <param name="body">Its body; returns the exit code.</param>
    public static void Run(
        this Command command, Func<ParseResult, Output, CancellationToken, Task<int>> body) =>
        command.SetAction((parse, ended) => GuardAsync(
            parse, output => UntilAskedAsync(asked => body(parse, output, asked), ended)));

    // The first signal asks the body to end, and the second one ends the process.
    private static async Task<int> UntilAskedAsync(
        Func<CancellationToken, Task<int>> body, CancellationToken ended)
    {
        using var asked = CancellationTokenSource.CreateLinkedTokenSource(ended);
        using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Ask);
        using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Ask);
        return await body(asked.Token);

        void Ask(PosixSignalContext signal)
        {
            signal.Cancel = !asked.IsCancellationRequested;
            asked.Cancel();
        }
    }

    private static async Task<int> GuardAsync(ParseResult parse, Func<Output, Task<int>> body)
    {
        InvocationConfiguration context = parse.InvocationConfiguration;
        var output = new Output(parse.GetValue(Json), context.Output, context.Error);
        try
        {
            ClusterChoice.RequireFit(parse);
            return await body(output);
        }
        catch (Exception exception)
            when (exception is not IHasExitCode && ResourceShortage.Of(exception) is not null)
        {
            return output.Fail(ExitCode.Failure, ResourceShortage.Explain(exception));
        }
        catch (Exception exception) when (ExitCodes.Of(exception) is { } code)
        {
            return output.Fail(code, exception.Message);
        }
        catch (ArgumentException refused) when (refused.ParamName == "path" && EmptyIn(parse) is { } name)
        {
            // An unset shell variable gives an empty path, which every file function refuses this way.
            return output.Fail(ExitCode.Usage, $"{name} is empty; give a path");
        }
    }

    // The name of an argument or option whose value is empty; null if there is none.
    private static string? EmptyIn(ParseResult parse) => parse.CommandResult.Children
        .FirstOrDefault(given => given.Tokens.Any(token => token.Value.Length == 0)) switch
    {
        ArgumentResult argument => argument.Argument.Name,
        OptionResult option => option.Option.Name,
        _ => null,
    };
}
