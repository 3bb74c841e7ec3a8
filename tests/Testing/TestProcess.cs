using System.ComponentModel;
using System.Diagnostics;
using System.Text.Json;

namespace Ublk.Testing;

/// <summary>How a run of a program ended.</summary>
public sealed record Outcome(int Code, string Output, string Error)
{
    /// <summary>The exit code and all output, for display.</summary>
    public string Text => $"exit code {Code}\n{Output}{Error}";

    /// <summary>Its answer in JSON.</summary>
    public JsonElement Json => JsonElement.Parse(Output);
}

/// <summary>A program that a test runs.</summary>
/// <param name="command">The program, and its arguments.</param>
public sealed class TestProcess(params string[] command)
{
    /// <summary>Additional environment variables.</summary>
    public Dictionary<string, string> Variables { get; init; } = new(StringComparer.Ordinal);

    /// <summary>Its working directory; by default that of the test.</summary>
    public string Directory { get; init; } = "";

    /// <summary>What <see cref="RunAsync"/> writes to its standard input.</summary>
    public ReadOnlyMemory<byte> Input { get; init; }

    /// <summary>After this time <see cref="RunAsync"/> kills it and its children, and throws.</summary>
    public TimeSpan Limit { get; init; } = TimeSpan.FromMinutes(5);

    /// <summary>
    /// Whether its standard error is that of the test, for a program whose errors nobody reads.
    /// </summary>
    public bool SharesError { get; init; }

    /// <summary>
    /// Runs a program and blocks until it ends; returns its exit code, or -1 if it is missing.
    /// </summary>
    public static int Run(string program, out string output, params string[] arguments)
    {
        try
        {
            (int code, output, _) = new TestProcess([program, .. arguments]).Run();
            return code;
        }
        catch (Win32Exception)
        {
            output = "";
            return -1;
        }
    }

    /// <summary>Starts it with pipes for its standard streams.</summary>
    public Process Start()
    {
        var start = new ProcessStartInfo(command[0], command[1..])
        {
            UseShellExecute = false, WorkingDirectory = Directory,
            RedirectStandardInput = true, RedirectStandardOutput = true, RedirectStandardError = !SharesError,
        };
        foreach ((string name, string value) in Variables)
        {
            start.Environment[name] = value;
        }

        return Process.Start(start)!;
    }

    /// <summary>Runs it, and blocks until it ends.</summary>
#pragma warning disable VSTHRD002 // Tests have no synchronization context.
    public Outcome Run() => RunAsync().GetAwaiter().GetResult();
#pragma warning restore VSTHRD002

    /// <summary>Runs it to its end.</summary>
    /// <param name="beginAsync">Called first, before its output is read.</param>
    public async Task<Outcome> RunAsync(Func<Process, Task>? beginAsync = null)
    {
        using Process process = Start();
        using var limit = new CancellationTokenSource(Limit);
        try
        {
            await (beginAsync?.Invoke(process) ?? Task.CompletedTask).WaitAsync(limit.Token);
            Task<string> output = process.StandardOutput.ReadToEndAsync(limit.Token);
            Task<string> error = process.StandardError.ReadToEndAsync(limit.Token);
            await process.StandardInput.BaseStream.WriteAsync(Input, limit.Token);
            process.StandardInput.Close();
            await process.WaitForExitAsync(limit.Token);
            return new Outcome(process.ExitCode, await output, await error);
        }
        catch (OperationCanceledException late)
        {
            process.Kill(entireProcessTree: true);
            throw new TimeoutException($"{string.Join(' ', command)} did not end within {Limit}", late);
        }
    }
}
