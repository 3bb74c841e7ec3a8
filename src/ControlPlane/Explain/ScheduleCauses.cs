using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.ControlPlane.Explain;

/// <summary>A snapshot schedule that does not give what it promises.</summary>
internal static class ScheduleCauses
{
    private const string Remedy =
        "Raise 'serve --snapshot-room' on its nodes, free space there, or move it to XFS or btrfs.";

    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Unmet];

    /// <summary>What is wrong with a volume's snapshot schedules; null if nothing is.</summary>
    public static string? ProblemOf(VolumeView volume) => volume.ScheduledSnapshots switch
    {
        { IsOverdue: true, NewestAt: { } newest } =>
            $"volume {volume.Name} has had no scheduled snapshot since {newest:u}",
        { IsOverdue: true } => $"volume {volume.Name} has a snapshot schedule, but no scheduled snapshot",
        { Shortfall: { } shortfall } =>
            $"volume {volume.Name} keeps far fewer snapshots than its schedules ask for: {shortfall}",
        _ => null,
    };

    /// <summary>Ends the sentence "each snapshot is ...".</summary>
    public static string Describe(SnapshotFit fit) =>
        $"a full copy of up to {Sizes.Format(fit.CopyBytes)}, and node {fit.Node} has " +
        $"{Sizes.Format(fit.SpaceBytes)} for the scheduled snapshots of all volumes on that disk, so " +
        fit.Count switch { 0 => "none fits", 1 => "only 1 fits", _ => $"about {fit.Count} fit" };

    private static IEnumerable<Finding> Unmet(VolumeSituation s)
    {
        if (s.Facts.View.ScheduledSnapshots is not { } scheduled ||
            ProblemOf(s.Facts.View) is not { } problem)
        {
            yield break;
        }

        string code = scheduled.IsOverdue ? FindingCode.SnapshotOverdue : FindingCode.SnapshotsTooFew;
        Advice list = OperatorCommand.ListSnapshots(s.Volume);
        (string why, Advice advice) = scheduled switch
        {
            { IsOverdue: true, Fit: not { Count: 0 } } => (
                "One is being taken, waits for those of other volumes, or has failed; the metadata leader " +
                "logs a failure as snapshot-missed.",
                s.Facts.Nodes.FirstOrDefault(node => node.IsLeader) is { } leader
                    ? OperatorCommand.Journal(leader.Name) : OperatorCommand.Status),
            { Fit: { } fit } => ($"Each snapshot is {Describe(fit)}. {Remedy}", list),
            _ => ("Raise 'serve --snapshot-room' on its nodes, free space there, or keep fewer.", list),
        };
        yield return Findings.Of(code, Severity.Warning, $"{problem}. {why}", advice);
    }
}
