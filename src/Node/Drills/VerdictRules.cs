using Ublk.ControlPlane.Contracts;
using Ublk.Node.Drills.History;
using Ublk.Node.Drills.Reports;

namespace Ublk.Node.Drills;

/// <summary>All that a verdict rests on.</summary>
internal sealed record VerdictFacts(DrillRequest Request, Judgement Judgement)
{
    /// <summary>
    /// Whether images that the cluster calls in sync are equal; null if they were not compared.
    /// </summary>
    public bool? AreImagesEqual { get; init; }

    public string? Abort { get; init; }

    /// <summary>The signs of the fault that were expected and not seen.</summary>
    public IReadOnlyList<string> MissingProof { get; init; } = [];

    /// <summary>How to end a fault whose end is not confirmed; null if it is confirmed.</summary>
    public string? Stuck { get; init; }

    public bool IsHistoryComplete { get; init; }

    public int WritesBefore { get; init; }

    public int WritesAfter { get; init; }

    public IReadOnlyList<PlantedError> SelfTest { get; init; } = [];

    /// <summary>Whether the volume should have failed over, and did not.</summary>
    public bool LacksFailover { get; init; }

    public int FailedNvmeRequests { get; init; }

    public double RecoverySeconds { get; init; }

    /// <summary>Null if the replicas did not get in sync.</summary>
    public double? ResyncSeconds { get; init; }

    public bool HasRecovered { get; init; }

    /// <inheritdoc cref="Observations.FailedUsers"/>
    public IReadOnlyList<string> FailedUsers { get; init; } = [];

    public ServiceReport? Service { get; init; }

    /// <summary>Whether the service should end on another node than it began on.</summary>
    public bool MovesService { get; init; }
}

/// <summary>Decides a drill's verdict: by safety first, then by doubts, then by the objectives.</summary>
internal static class VerdictRules
{
    private const int MostViolations = 10;

    public static (Verdict Verdict, IReadOnlyList<string> Reasons) Decide(VerdictFacts facts)
    {
        string[] doubts = [.. DoubtsOf(facts).OfType<string>()];
        string[] unsafety =
        [
            .. facts.Judgement.Violations.Take(MostViolations).Select(one => $"{one.Kind}: {one.Text}"),
            .. facts.AreImagesEqual == false ? (string[])["the images of replicas in sync differ"] : [],
            .. facts.Service is { OverlapSeconds: > 0 } both
                ? (string[])[$"two hosts had the address {both.Address} for {both.OverlapSeconds:0.###} s"]
                : [],
        ];
        string[] misses = [.. MissesOf(facts).OfType<string>()];
        if (unsafety.Length > 0)
        {
            return (Verdict.Fail, [.. unsafety, .. doubts]);
        }

        if (doubts.Length > 0)
        {
            return (Verdict.Inconclusive, doubts);
        }

        return (misses.Length > 0 ? Verdict.Fail : Verdict.Pass, misses);
    }

    private static string? If(bool isSo, string reason) => isSo ? reason : null;

    private static IEnumerable<string?> DoubtsOf(VerdictFacts facts) =>
    [
        If(facts.Stuck is not null, $"the end of the fault is not confirmed; {facts.Stuck}"),

        // An abort explains every other doubt.
        .. facts.Abort is { } abort ? [$"the drill was aborted: {abort}"] : DoubtsOfWhole(facts),
    ];

    private static IEnumerable<string?> DoubtsOfWhole(VerdictFacts facts) =>
    [
        .. facts.MissingProof.Select(sign => $"the fault is not proven: nothing shows that {sign}"),
        If(facts.LacksFailover && facts.RecoverySeconds <= facts.Request.MaxRecoverySeconds,
            "the fault ended before the volume failed over; give it more time with --for"),
        If(facts.Service is { Hosts: [] }, "no node saw the service's address on its host"),
        If(!facts.IsHistoryComplete, "part of the history is missing"),
        If(facts.Judgement.UndecidedBlocks > 0, $"{facts.Judgement.UndecidedBlocks} blocks are undecided"),
        If(facts.WritesBefore < DrillRules.WritesBefore,
            $"{facts.WritesBefore} writes were acknowledged before the fault, not {DrillRules.WritesBefore}"),
        If(facts.WritesAfter < DrillRules.WritesAfter,
            $"{facts.WritesAfter} writes were acknowledged after the fault, not {DrillRules.WritesAfter}"),
        If(facts.SelfTest.Count == 0, "the self-test did not run"),
        .. facts.SelfTest.Select(one => If(!one.IsFound, $"the self-test did not find a planted {one.Kind}")),
        If(facts is { AreImagesEqual: null, ResyncSeconds: not null }, "the images could not be compared"),
    ];

    private static string? MissOfPlace(ServiceReport? service, bool moves) => service?.Hosts switch
    {
        [var first, ..] when moves && service.Hosts[^1] == first =>
            $"no other node has taken service {service.Name} over from node {first}",
        [var first, _, ..] when !moves => $"service {service.Name} has left node {first}",
        _ => null,
    };

    private static IEnumerable<string?> MissesOf(VerdictFacts facts) =>
    [
        If(facts.LacksFailover, "the volume did not fail over"),
        If(facts.Service is { IsUp: false }, $"service {facts.Service?.Name} does not answer any more"),
        MissOfPlace(facts.Service, facts.MovesService),
        .. facts.FailedUsers,
        If(facts.FailedNvmeRequests > 0, $"{facts.FailedNvmeRequests} requests of the NVMe host failed"),
        If(facts.RecoverySeconds > facts.Request.MaxRecoverySeconds,
            $"writes paused for {facts.RecoverySeconds:F1} s; the objective is " +
            $"{facts.Request.MaxRecoverySeconds} s"),
        If(!(facts.ResyncSeconds <= facts.Request.MaxResyncSeconds),
            $"the replicas were not in sync within {facts.Request.MaxResyncSeconds} s of the fault's end"),
        If(facts is { HasRecovered: false, ResyncSeconds: not null, Service: not { IsUp: false } },
            "the load did not become steady again"),
    ];
}
