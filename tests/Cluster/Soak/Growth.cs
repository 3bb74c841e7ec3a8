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

    private static readonly string[] s_judged =
        [Measurements.Memory, Measurements.Descriptors, Measurements.Metadata, Measurements.State];

    public static IEnumerable<Condition> Judge(IReadOnlyList<Sample> samples, int days) =>
        s_judged.SelectMany(measure =>
        {
            ILookup<bool, Sample> sites =
                samples.Where(one => one.Measure == measure).ToLookup(one => one.Subject == SecondSite);
            return (Condition[])
            [
                Compare($"{measure}, mean of the first site", sites[false], Enumerable.Average, days),
                Compare($"{measure}, largest of the first site", sites[false], Enumerable.Max, days),
                Compare($"{measure}, second site", sites[true], Enumerable.Max, days),
            ];
        });

    private static Condition Compare(
        string what, IEnumerable<Sample> samples, Func<IEnumerable<double>, double> ofDay, int days)
    {
        double MeanOf(int quarter) => samples
            .Where(one => one.Day > (quarter - 1) * days / 4 && one.Day <= quarter * days / 4)
            .GroupBy(one => one.Day, one => one.Value).Average(day => ofDay(day));
        (double second, double last) = (MeanOf(2), MeanOf(4));
        return new Condition(
            $"{what}: {second:0.#} in the second quarter, {last:0.#} in the last ({last / second:P0}).",
            last <= Most * second);
    }
}
