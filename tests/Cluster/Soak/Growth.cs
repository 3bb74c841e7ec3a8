namespace Ublk.Tests.Cluster.Soak;

/// <summary>One condition of a soak's verdict.</summary>
/// <param name="Holds">Null if a run of this length only reports it.</param>
internal sealed record Condition(string Text, bool? Holds);

/// <summary>
/// Compares the last quarter of a soak with its second. Volumes and votes move between the nodes of the first
/// site, so those are judged together: by their mean, and by the largest, in which one daemon's leak shows.
/// </summary>
internal static class Growth
{
    public const string SecondSite = "second site";

    private const double Most = 1.2;

    private static readonly string[] s_averaged =
        [Measurements.Memory, Measurements.Descriptors, Measurements.State];

    public static IEnumerable<Condition> Judge(IReadOnlyList<Sample> samples, int days)
    {
        IEnumerable<double> Days(
            string measure, bool isSecond, Func<IEnumerable<double>, double> ofDay, int quarter) => samples
            .Where(one => one.Measure == measure && (one.Subject == SecondSite) == isSecond)
            .Where(one => one.Day > (quarter - 1) * days / 4 && one.Day <= quarter * days / 4)
            .GroupBy(one => one.Day, one => one.Value).Select(day => ofDay(day));
        foreach (string measure in s_averaged)
        {
            yield return Compare($"{measure}, mean of the first site",
                quarter => Days(measure, isSecond: false, Enumerable.Average, quarter).Average());
            yield return Compare($"{measure}, largest of the first site",
                quarter => Days(measure, isSecond: false, Enumerable.Max, quarter).Average());
            yield return Compare($"{measure}, second site",
                quarter => Days(measure, isSecond: true, Enumerable.Max, quarter).Average());
        }

        // The log grows by files of 1 MiB, at another point between each two compactions, so its mean size
        // wanders by that much without a leak. A leak shows in what the compactions leave.
        const string Log = Measurements.Metadata;
        yield return Compare($"{Log} after compaction, largest of the first site",
            quarter => Days(Log, isSecond: false, Enumerable.Max, quarter).Min());
        yield return Compare($"{Log} after compaction, second site",
            quarter => Days(Log, isSecond: true, Enumerable.Max, quarter).Min());
    }

    private static Condition Compare(string what, Func<int, double> ofQuarter)
    {
        (double second, double last) = (ofQuarter(2), ofQuarter(4));
        return new Condition(
            $"{what}: {second:0.#} in the second quarter, {last:0.#} in the last ({last / second:P0}).",
            last <= Most * second);
    }
}
