using Ublk.Replication.Snapshots;
using Ublk.Replication.Store;

namespace Ublk.Replication.Replica;

/// <summary>
/// Cuts the stream: later operations wait until the image is exactly the volume at a position, and then go on
/// under an overlay (docs/internals/replication.md, section 11).
/// </summary>
internal sealed class ReplicaCuts(
    ReplicaContext context, ReplicaProgress progress, ReplicaWrites writes, OverlayAccess image)
{
    /// <summary>Why a failed replica gives its cuts up.</summary>
    public const string DiskFailed = "the replica's disk has failed";

    // Draining takes as long as the disk needs for the writes that it has; this ends it on a stalled one.
    private const long DrainLimitNs = 2_000_000_000;

    private readonly List<Cut> _draining = [];

    /// <summary>Whether a cut waits for operations.</summary>
    public bool IsDraining => _draining.Count > 0;

    /// <summary>Begins a cut at a position, or at the first possible one after it.</summary>
    public void Begin(Cut cut, StreamPoint after)
    {
        cut.Point = after with { Sequence = Math.Max(after.Sequence, HighestInImage()) };
        cut.BegunAt = context.Now;
        _draining.Add(cut);
    }

    /// <summary>Gives a cut up, unless that has happened.</summary>
    /// <param name="why">The cause, for its readers.</param>
    public void Drop(Cut cut, string why)
    {
        if (_draining.Remove(cut))
        {
            cut.Problem = why;
            cut.Enter(CutStage.Ended);
            Pause();
        }
        else
        {
            cut.Overlay?.Drop(why);
        }
    }

    /// <summary>Opens the cuts that are reached, and drops those that cannot be.</summary>
    /// <param name="isInStream">
    /// Whether the replica follows a writer, and nothing else changes its image.
    /// </param>
    public void Step(bool isInStream)
    {
        foreach (Cut cut in _draining.ToArray())
        {
            if (ObstacleTo(cut, isInStream) is { } obstacle)
            {
                Drop(cut, obstacle);
            }
            else if (progress.Applied >= cut.Point.Sequence)
            {
                _ = _draining.Remove(cut);
                cut.Overlay = image.Add(cut, Table(cut.Point.Sequence));
                cut.Enter(CutStage.Open);
            }
        }

        Pause();
    }

    private void Pause() =>
        writes.PauseAbove(_draining.Count == 0 ? ulong.MaxValue : _draining.Min(cut => cut.Point.Sequence));

    private string? ObstacleTo(Cut cut, bool isInStream)
    {
        if (context.IsFailed || context.Breaking.Count > 0)
        {
            return DiskFailed;
        }

        if (!isInStream || context.State.EpochStart.Epoch != cut.Point.Epoch)
        {
            return "the replica does not follow the volume's writer now";
        }

        if (context.State.Missing.Count > 0 || context.State.Condition != ReplicaCondition.Sound)
        {
            return "the replica is not in sync";
        }

        if (context.Now - cut.BegunAt > DrainLimitNs)
        {
            return "the replica did not apply the writes before the cut in time";
        }

        return null;
    }

    // An operation that a killed process had begun is in no slot. But like all that may have reached the
    // image, it has intents, and has stamped its regions.
    private ulong HighestInImage()
    {
        ulong highest = progress.Applied;
        foreach ((int first, int count) in context.State.Intents.EachRun())
        {
            int last = (first + count - 1) / StoreFormat.GrainsPerRegion;
            for (int region = first / StoreFormat.GrainsPerRegion; region <= last; region++)
            {
                ulong version = context.Live.Version(region);
                highest = version == RegionVersions.Unknown ? highest : Math.Max(highest, version);
            }
        }

        return highest;
    }

    private ChangeTable Table(ulong sequence)
    {
        MetadataState state = context.State;
        var versions = new VersionRuns();
        for (int region = 0; region < state.Versions.Regions; region++)
        {
            versions.Append(1, context.Live.Version(region));
        }

        return new ChangeTable(
            context.Options.Volume, state.SizeBytes, context.Options.BlockBytes, sequence,
            state.History.Points.ToArray(), versions)
        {
            Tags = state.History.Tags.ToArray(), Blocks = context.Changes.Share(),
        };
    }
}
