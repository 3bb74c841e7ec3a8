namespace Ublk.Tests.Control;

/// <summary>
/// The seeds of a test's histories. They begin at 1, or at QUBLK_FRESH_SEED, which eng/test takes from the
/// commit. QUBLK_CONTROL_SEED replays one seed, and QUBLK_CONTROL_SEEDS changes their number.
/// </summary>
internal static class HistorySeeds
{
    public static int? Fresh => Number("QUBLK_FRESH_SEED");

    public static (int First, int Count) Choose(int usualCount)
    {
        int? count = Number("QUBLK_CONTROL_SEEDS");
        return Number("QUBLK_CONTROL_SEED") is { } replayed
            ? (replayed, count ?? 1)
            : (Fresh ?? 1, count ?? usualCount);
    }

    private static int? Number(string variable) =>
        int.TryParse(Environment.GetEnvironmentVariable(variable), out int number) ? number : null;
}
