using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Volume;

/// <summary>Says what a change of a volume would delete. Each method returns null for nothing.</summary>
internal static class Losses
{
    /// <summary>The replicas that go if a volume is to have a number of them.</summary>
    public static string? OfReplicas(VolumeView volume, int wanted)
    {
        string[] nodes = [.. volume.Replicas.Where(one => one.IsWanted()).Select(one => one.Node)];
        return wanted < 1 || wanted >= Math.Min(nodes.Length, volume.GoalReplicas()) ? null
            : $"{nodes.Length - wanted} of the replicas of volume {volume.Name} on {Phrase.And(nodes)} " +
                $"will be deleted, which leaves {(wanted == 1 ? "a single copy of its data" : $"{wanted}")}";
    }

    /// <summary>The recovery points that go if a standby gets other counts.</summary>
    public static async Task<string?> OfPointsAsync(
        AdminSession session, StandbyView standby, StandbySettings wanted)
    {
        (int keep, int hourly) = (wanted.Keep ?? standby.Keep, wanted.KeepHourly ?? standby.KeepHourly);
        if (keep >= standby.Keep && hourly >= standby.KeepHourly)
        {
            return null;
        }

        // All volumes of a group have the same points.
        (string Name, DateTimeOffset At)[] points = [.. (await SnapshotsAsync(session, standby.Volumes[0]))
            .Where(one => StandbyRules.IsPoint(one.Name, one.IsScheduled))
            .Select(one => (one.Name, one.TakenAt))];

        // The newest point becomes a snapshot a moment after it has arrived.
        if (standby is { Point: { } newest, PointAt: { } at } && points.All(one => one.Name != newest))
        {
            points = [.. points, (newest, at)];
        }

        string[] lost = [.. StandbyRules.Surplus(points, standby.Point, keep, hourly).Except(
            StandbyRules.Surplus(points, standby.Point, standby.Keep, standby.KeepHourly),
            StringComparer.Ordinal)];
        return lost is [] ? null
            : $"standby {string.Join(',', standby.Volumes)} will delete " +
                $"{Phrase.Count(lost.Length, "recovery point")}: {Phrase.Some(lost)}";
    }

    /// <summary>The snapshots that somebody has taken of volumes which are to be deleted.</summary>
    public static async Task<string?> OfDeletionAsync(
        AdminSession session, params IEnumerable<string> volumes)
    {
        List<string> manual = [];
        foreach (string volume in volumes)
        {
            // If the volume cannot be shown, its deletion gives the error.
            manual.AddRange((await Idempotency.FindAsync(() => SnapshotsAsync(session, volume)) ?? [])
                .Where(one => !one.IsScheduled).Select(one => $"{volume}@{one.Name}"));
        }

        return manual is [] ? null
            : $"the manual snapshot{(manual.Count == 1 ? "" : "s")} {Phrase.Some(manual)}";
    }

    private static async Task<IReadOnlyList<SnapshotView>> SnapshotsAsync(
        AdminSession session, string volume) =>
        (await session.Cluster.CallAsync(SnapshotApi.VolumeSnapshots.For(volume), session.Ended)).Snapshots;
}
