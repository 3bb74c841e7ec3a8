namespace Ublk.Testing;

/// <summary>
/// How many repetitions tests run: 'eng/test --full' sets QUBLK_FULL=1 and takes hours; every other run
/// should take minutes.
/// </summary>
public static class Thoroughness
{
    /// <summary>Whether this is a full run.</summary>
    public static bool IsFull { get; } = Environment.GetEnvironmentVariable("QUBLK_FULL") == "1";

    /// <summary>Whether eng/bench runs the test. Only then may it judge how long something takes.</summary>
    public static bool IsMeasured { get; } = Environment.GetEnvironmentVariable("QUBLK_MEASURE") == "1";

    /// <summary>The count for this run.</summary>
    /// <param name="few">The count for a normal run.</param>
    /// <param name="all">The count for a full run, which looks for rare failures.</param>
    public static int Of(int few, int all) => IsFull ? all : few;
}
