using System.ComponentModel;
using System.Diagnostics;
using System.Text;

namespace Ublk.Common;

/// <summary>How a program ended, and what it wrote.</summary>
/// <param name="ExitCode">Null if it was killed at its time limit.</param>
/// <param name="Error">Empty if only the end was kept: then both streams are in the output, in order.</param>
internal sealed record ChildResult(int? ExitCode, string Output, string Error)
{
    /// <summary>The last lines of the output that are not blank.</summary>
    public IEnumerable<string> LastLines(int count) => Output
        .Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries).TakeLast(count);
}

/// <summary>Runs other programs.</summary>
internal static class ChildProcess
{
    /// <summary>Keeps all output. Only for programs that leave no child with their output open.</summary>
    public const int AllOutput = int.MaxValue;

    private const int PartLength = 4096;

    // A child that the program leaves behind may keep its output open for ever.
    private static readonly TimeSpan s_outputGrace = TimeSpan.FromSeconds(1);

    /// <summary>How to start a program with pipes for its three standard streams.</summary>
    public static ProcessStartInfo Piped(string program, params IEnumerable<string> arguments) =>
        new(program, arguments)
        {
            UseShellExecute = false,
            RedirectStandardInput = true, RedirectStandardOutput = true, RedirectStandardError = true,
        };

    /// <summary>
    /// Sets variables, and removes the daemon's credentials for receivers and collectors and its socket of
    /// the service manager.
    /// </summary>
    public static ProcessStartInfo WithEnvironment(
        this ProcessStartInfo start, params ReadOnlySpan<(string Name, string Value)> variables)
    {
        foreach (string name in start.Environment.Keys.Where(name => name is "NOTIFY_SOCKET" ||
            name.Equals("QUBLK_NOTIFY", StringComparison.OrdinalIgnoreCase) ||
            name.StartsWith("OTEL_", StringComparison.Ordinal)).ToArray())
        {
            _ = start.Environment.Remove(name);
        }

        foreach ((string name, string value) in variables)
        {
            start.Environment[name] = value;
        }

        return start;
    }

    /// <summary>The system's reason why a program could not be started.</summary>
    public static string ReasonOf(Win32Exception failure) =>
        new Win32Exception(failure.NativeErrorCode).Message;

    /// <summary>Runs a program. At the limit or when cancelled, it is killed with its children.</summary>
    /// <param name="keep">How many of the last characters of its output are returned.</param>
    /// <exception cref="Win32Exception">It cannot be started.</exception>
    public static async Task<ChildResult> RunAsync(
        this ProcessStartInfo start, ReadOnlyMemory<byte> input, int keep, TimeSpan limit, TimeProvider time,
        CancellationToken cancellationToken)
    {
        using Process process = Process.Start(start)!;
        StringBuilder output = new(), error = new();

        // The pipes stay open until the limit, so that a child which it leaves behind can go on writing.
        async Task PumpAsync()
        {
            using var over = new CancellationTokenSource(
                limit == Timeout.InfiniteTimeSpan ? limit : limit + s_outputGrace, time);
            List<Task> pumps = [ReadAsync(process.StandardOutput, output, keep, over.Token)];
            if (start.RedirectStandardError)
            {
                StringBuilder kept = keep == AllOutput ? error : output;
                pumps.Add(ReadAsync(process.StandardError, kept, keep, over.Token));
            }

            pumps.Add(FeedAsync(process.StandardInput.BaseStream, input, over.Token));
            await Task.WhenAll(pumps).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        Task pipes = PumpAsync();
        await process.WaitForExitAsync(CancellationToken.None)
            .WaitAtMostAsync(limit, time, cancellationToken);
        int? code = process.HasExited ? process.ExitCode : Kill(process);
        await pipes.WaitAtMostAsync(keep == AllOutput ? limit : s_outputGrace, time, cancellationToken);
        cancellationToken.ThrowIfCancellationRequested();
        return new ChildResult(code, TextOf(output), TextOf(error));
    }

    /// <summary>Reads a child's output to its end, disposes it, and returns the last characters.</summary>
    /// <param name="over">Ends the reading: a process that the child left behind may keep it open.</param>
    public static async Task<string> TailAsync(StreamReader reader, int keep, CancellationToken over)
    {
        var text = new StringBuilder();
        await ReadAsync(reader, text, keep, over).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return text.ToString();
    }

    private static async Task ReadAsync(
        StreamReader reader, StringBuilder text, int keep, CancellationToken over)
    {
        using (reader)
        {
            char[] part = new char[PartLength];
            for (int count; (count = await reader.ReadAsync(part, over)) > 0;)
            {
                lock (text)
                {
                    _ = text.Append(part, 0, count).Remove(0, Math.Max(0, text.Length - keep));
                }
            }
        }
    }

    private static string TextOf(StringBuilder text)
    {
        lock (text)
        {
            return text.ToString();
        }
    }

    private static int? Kill(Process process)
    {
        try
        {
            process.Kill(entireProcessTree: true);
        }
        catch (Exception failure) when (failure is AggregateException or Win32Exception)
        {
            // It has become another user's process.
        }

        return null;
    }

    // Fails if the program ends without reading, which it may.
    private static async Task FeedAsync(Stream stream, ReadOnlyMemory<byte> input, CancellationToken over)
    {
        await using (stream)
        {
            await stream.WriteAsync(input, over);
        }
    }
}
