using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>
/// The program as it was at a release, which eng/released builds from the history of this checkout;
/// QUBLK_RELEASED names a binary to use instead.
/// </summary>
internal static class ReleasedProgram
{
    private const int NoHistory = 77;

    /// <summary>The command that starts it. Skips the test if the program is unavailable.</summary>
    public static async Task<string[]> CommandAsync()
    {
        if (Environment.GetEnvironmentVariable("QUBLK_RELEASED") is { Length: > 0 } binary)
        {
            return [binary];
        }

        Outcome built = await Qublk.ProgramAsync(
            new Dictionary<string, string>(StringComparer.Ordinal),
            Path.Combine(Checkout.Root, "eng", "released"), "20cedc1");
        Assert.SkipWhen(built.Code == NoHistory, built.Error.Trim());
        return ["dotnet", built.Done().Output.Trim()];
    }
}
