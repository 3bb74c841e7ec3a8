using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;

namespace Ublk.Cli.Snapshot;

/// <summary>Prints what snapshot schedules achieve.</summary>
internal static class ScheduleTables
{
    /// <summary>The rows of 'volume show' and 'snapshot schedule show'.</summary>
    public static void Rows(VolumeView volume, Output output)
    {
        if (volume.ScheduledSnapshots is not { } scheduled)
        {
            return;
        }

        output.Row("scheduled", $"{scheduled.Count} kept, up to {scheduled.Wanted} wanted" +
            (scheduled.NewestAt is { } newest ? $"; the newest is of {newest:u}" : ""));
        if (scheduled.Fit is { } fit)
        {
            output.Row("each snapshot", ScheduleCauses.Describe(fit));
        }

        Warnings([volume], output);
    }

    /// <summary>A line for each volume whose schedules do not give what they promise.</summary>
    public static void Warnings(IEnumerable<VolumeView> volumes, Output output)
    {
        foreach (VolumeView volume in volumes)
        {
            if (ScheduleCauses.ProblemOf(volume) is { } problem)
            {
                output.Say($"warning: {problem}; see 'qublk volume explain {volume.Name}'");
            }
        }
    }

    /// <summary>What 'schedule set' says about the volumes whose snapshots are full copies.</summary>
    public static void Fits(IEnumerable<VolumeView> volumes, Output output)
    {
        foreach (VolumeView volume in volumes)
        {
            if (volume.ScheduledSnapshots is { Fit: { } fit, Wanted: var wanted })
            {
                output.Remark($"{(fit.Count < wanted ? "warning: " : "")}each snapshot of volume " +
                    $"{volume.Name} is {ScheduleCauses.Describe(fit)}; its schedules ask for {wanted}");
            }
        }
    }
}
