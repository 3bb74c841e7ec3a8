using System.Diagnostics;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Assertions about how a run of the program ended.</summary>
internal static class OutcomeAssertions
{
    /// <summary>Asserts success.</summary>
    public static Outcome Done(this Outcome outcome)
    {
        Assert.True(outcome.Code == 0, outcome.Text);
        return outcome;
    }

    /// <summary>Asserts a refusal with this exit code and message.</summary>
    /// <param name="words">Text that the message must contain.</param>
    public static Outcome Refused(this Outcome outcome, int code, params string[] words)
    {
        Assert.True(outcome.Code == code, $"not refused with {code}: {outcome.Text}");
        foreach (string word in words)
        {
            Assert.True(outcome.Error.Contains(word, StringComparison.OrdinalIgnoreCase),
                $"no '{word}' in: {outcome.Text}");
        }

        // A defect shows as this text, or as a stack trace.
        Assert.DoesNotContain("a defect of this program", outcome.Error);
        Assert.DoesNotContain("   at ", outcome.Error);
        return outcome;
    }
}

/// <summary>The program: the one that was built with the tests, or that which QUBLK_BINARY names.</summary>
internal static class Qublk
{
    private static readonly TimeSpan s_limit = TimeSpan.FromMinutes(3);

    /// <summary>The command that starts the program.</summary>
    public static string[] Command { get; } =
        Environment.GetEnvironmentVariable("QUBLK_BINARY") is { Length: > 0 } binary ? [binary]
        : ["dotnet", Path.Combine(AppContext.BaseDirectory, "qublk.dll")];

    /// <summary>Runs a verb to its end.</summary>
    /// <param name="run">The run directory of the daemon to contact.</param>
    /// <param name="arguments">The verb and its arguments.</param>
    public static Task<Outcome> RunAsync(string run, params string[] arguments) =>
        RunAsync(Command, run, arguments);

    /// <summary>Runs a verb of some build of the program to its end.</summary>
    /// <param name="program">The command that starts that build.</param>
    public static Task<Outcome> RunAsync(string[] program, string run, params string[] arguments) =>
        ProgramAsync(new Dictionary<string, string>(StringComparer.Ordinal) { ["QUBLK_RUN_DIR"] = run },
            [.. program, .. arguments]);

    /// <summary>Runs a long-running verb, and sends Ctrl-C when it is under way.</summary>
    /// <param name="underWayAsync">Waits for that; null for a second after its first output.</param>
    public static Task<Outcome> InterruptedAsync(
        string run, string[] arguments, Func<Task>? underWayAsync = null) => ProgramAsync(
        s_limit, new Dictionary<string, string>(StringComparer.Ordinal) { ["QUBLK_RUN_DIR"] = run },
        ["env", "--default-signal=INT", .. Command, .. arguments], // The runner may ignore SIGINT.
        async process =>
        {
            await (underWayAsync?.Invoke() ?? Task.Run(() =>
            {
                _ = process.StandardOutput.Peek();
                return Task.Delay(TimeSpan.FromSeconds(1));
            }));
            if (!process.HasExited)
            {
                Signals.Send(process.Id, Signals.Interrupt);
            }
        });

    /// <summary>Runs a program to its end.</summary>
    /// <param name="variables">Additional environment variables.</param>
    /// <param name="command">The program, and its arguments.</param>
    public static Task<Outcome> ProgramAsync(
        IReadOnlyDictionary<string, string> variables, params string[] command) =>
        ProgramAsync(s_limit, variables, command);

    /// <summary>Runs a program of the host, and asserts success.</summary>
    public static async Task<Outcome> ToolAsync(params string[] command) =>
        (await ProgramAsync(new Dictionary<string, string>(StringComparer.Ordinal), command)).Done();

    /// <summary>Runs a program that compiles code or boots a guest, which may take minutes.</summary>
    public static Task<Outcome> SlowProgramAsync(
        IReadOnlyDictionary<string, string> variables, params string[] command) =>
        ProgramAsync(5 * s_limit, variables, command);

    private static Task<Outcome> ProgramAsync(
        TimeSpan time, IReadOnlyDictionary<string, string> variables, string[] command,
        Func<Process, Task>? beginAsync = null) => new TestProcess(command)
        {
            // Some hosts have their /tmp in memory.
            Variables = new(variables, StringComparer.Ordinal) { ["QUBLK_VOLATILE"] = "on" }, Limit = time,
        }.RunAsync(beginAsync);
}
