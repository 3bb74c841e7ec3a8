using System.Diagnostics;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Package;

/// <summary>Runs the scripts of this project.</summary>
internal static class Script
{
    private const int Skipped = 77;

    // The first run installs a Debian system and may compile the program twice.
    private const string Limit = "20m";

    /// <summary>Runs a script in the checkout. Its exit code passes, skips or fails the test.</summary>
    /// <param name="command">Its path and arguments.</param>
    public static async Task RunAsync(params string[] command)
    {
        var start = new ProcessStartInfo(
            "timeout", [Limit, "bash", "-c", "exec bash \"$@\" </dev/null 2>&1", "-", .. command])
        {
            WorkingDirectory = Checkout.Root,
            UseShellExecute = false,
            RedirectStandardOutput = true,

            // A build server that stayed would keep the output open.
            Environment = { ["MSBUILDDISABLENODEREUSE"] = "1" },
        };
        using Process process = Process.Start(start)!;
        string output = await process.StandardOutput.ReadToEndAsync();
        await process.WaitForExitAsync();
        Assert.SkipWhen(process.ExitCode == Skipped, output.Trim());
        Assert.True(process.ExitCode == 0, $"{string.Join(' ', command)} ended with {process.ExitCode}:\n" +
            string.Join('\n', output.Split('\n').TakeLast(70)));
    }
}
