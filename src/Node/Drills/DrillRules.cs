using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Drills.Reports;

namespace Ublk.Node.Drills;

/// <summary>Validates requests about drills, as <see cref="RequestRules"/> does the others.</summary>
internal static class DrillRules
{
    /// <summary>A PASS needs this many acknowledged writes before the fault.</summary>
    public const int WritesBefore = 1000;

    /// <summary>And this many after it.</summary>
    public const int WritesAfter = 100;

    /// <summary>One second in the nanoseconds that drills count.</summary>
    public const long Second = 1_000_000_000;

    // The coordinator keeps the history in memory.
    private const int MostSteadyRequests = 60_000;
    private const int MostCharacters = 500;

    public static DrillRequest Checked(DrillRequest request)
    {
        Scenario scenario = Scenarios.Named(request.Scenario);
        foreach (string volume in request.AcceptIoErrors)
        {
            _ = RequestRules.Volume(volume);
        }

        string? named = request.Volume is null ? null : RequestRules.Volume(request.Volume);
        string? node = request.Node is null ? null : RequestRules.Node(request.Node);
        Need(named is null || scenario.TakesNamedVolume, $"{scenario.Name} takes no --volume; these do: " +
            string.Join(", ", Scenarios.All.Where(one => one.TakesNamedVolume).Select(one => one.Name)));
        string? service = request.Service is null ? null : RequestRules.Name("service", request.Service);
        Need(service is null || named is null, "give either --service or --volume");
        Need(service is null || scenario.TakesService, $"{scenario.Name} takes no --service; these do: " +
            string.Join(", ", Scenarios.All.Where(one => one.TakesService).Select(one => one.Name)));
        Need(node is not null || !scenario.HitsNode, $"{scenario.Name} hits a whole node: give --node NAME");
        Need(scenario.Harm == Harm.Site ? (named, request.Check) is ({ }, { }) : request.Check is null,
            "the drill site needs --volume STANDBY and --check COMMAND, and no other takes --check");
        Line("--check", request.Check);
        Need(!request.Resets || scenario.HitsLink, $"--reset is for faults of a link, not {scenario.Name}");
        Range("--for", request.Seconds, scenario.MinSeconds, scenario.MaxSeconds, $" s for {scenario.Name}");
        Range("--rate", request.Rate, 50, 2000, " requests a second");
        Range("--steady", request.SteadySeconds, 1, MostSteadyRequests / request.Rate, " s at this rate");
        Range("--max-stall", request.MaxStallSeconds, 1, 600, " s");
        Range("--max-recovery", request.MaxRecoverySeconds, 1, 600, " s");
        Range("--max-resync", request.MaxResyncSeconds, 1, 900, " s");
        Line("--reason", request.Reason);
        string? consent = ConsentFor(request);
        Need(request.Confirm == consent || request is { Confirm: null, IsDryRun: true }, consent is null
            ? "this drill reaches none of your volumes, and takes no --confirm"
            : $"this drill disturbs {consent}; see what it affects with --dry-run, and agree with " +
            $"--confirm {consent}");
        return request;
    }

    public static ProbeResult Checked(ProbeResult result)
    {
        Line("problem", result.Problem);
        return result;
    }

    /// <summary>The name that the operator must type; null if the drill needs no consent.</summary>
    public static string? ConsentFor(DrillRequest request) =>
        Scenarios.Named(request.Scenario) switch
        {
            { IsRehearsal: true } => null,
            { HitsNode: true } => request.Node,
            _ => request.Volume ?? request.Service,
        };

    public static string Id(string? id)
    {
        Need(id is not null && ReportStore.IsId(id), $"'{id}' names no drill; see 'qublk drill status'");
        return id!;
    }

    public static string FileName(string? name)
    {
        Need(ReportStore.FileNames.Contains(name, StringComparer.Ordinal),
            $"a report has no file '{name}', but {string.Join(", ", ReportStore.FileNames)}");
        return name!;
    }

    private static void Line(string name, string? text) => Need(
        text is null || (text.Length <= MostCharacters && !text.Any(char.IsControl)),
        $"{name} must be one line of at most {MostCharacters} characters");

    private static void Range(string name, int value, int least, int most, string unit) =>
        Need(value >= least && value <= most, $"{name} must be {least} to {most}{unit}");

    private static void Need(bool holds, string problem)
    {
        if (!holds)
        {
            throw new CommandException(ExitCode.Usage, problem);
        }
    }
}
