using Xunit;

namespace Ublk.Tests.Interop;

/// <summary>An operator's shell in the directory of an export.</summary>
internal static class Shell
{
    /// <summary>The options that make replicas belong to one volume.</summary>
    public const string Ids =
        "--cluster 00000000000000000000000000000001 --volume 00000000000000000000000000000007";

    /// <summary>Runs commands, which must all succeed.</summary>
    public static Task<string> RunAsync(this Export export, string commands) =>
        Tool.Run("bash", "-ec", Script(export, commands));

    /// <summary>Runs a command that must refuse its images, and returns the command it advises.</summary>
    public static async Task<string> AdviceAsync(
        this Export export, string command, string complaint, int exitCode = 7)
    {
        (int code, string output) = await Tool.Try("bash", "-ec", Script(export, command));
        Assert.True(
            code == exitCode && output.Contains(complaint, StringComparison.Ordinal), $"{code}: {output}");
        return output.Split(": ")[^1].Trim();
    }

    // The time limit ends a server that should have refused.
    private static string Script(Export export, string commands) =>
        $"cd '{export.File("")}'; export QUBLK_RUN_DIR='{export.File("run")}'; " +
        $"qublk() {{ timeout 60 dotnet '{Tool.Qublk}' \"$@\"; }}; {commands}";
}
