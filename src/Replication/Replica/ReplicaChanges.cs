using Ublk.Replication.Changes;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// Tells a writer which blocks of a region a resync has to copy (docs/internals/replication.md, rule 33).
/// </summary>
internal sealed class ReplicaChanges(ReplicaContext context)
{
    // In these missing regions, the image is the volume at _since, except for the recorded changes.
    private GrainMap? _known;
    private ulong _since;

    /// <summary>The replica is about to record the start of an epoch.</summary>
    /// <param name="missing">The regions that become missing with it.</param>
    public void OnStart(in EpochStart start, MissingMap missing)
    {
        MetadataState state = context.State;

        // After a power loss or a failure, and in copied files, the image may differ anywhere.
        if (state.Condition != ReplicaCondition.Sound || state.Boot.IsCopy)
        {
            _known = null;
            return;
        }

        // A later epoch may lack operations below the common sequence, unless they are durable on W.
        bool mayHaveGhosts = state.History.Last.Epoch != start.Epoch.Value && context.RequiredIntents().Any();
        ulong since = Math.Min(start.Common.Value, mayHaveGhosts ? context.Live.Clearable : ulong.MaxValue);
        if (_known is null || state.Missing.Count == 0)
        {
            (_known, _since) = (missing.Count == 0 ? null : new GrainMap(missing.Regions), since);
        }

        _since = Math.Min(_since, since);
        _known?.Grow(missing.Regions);
        for (int at = missing.NextMissing(0); at < missing.Regions;
             at = missing.NextMissing(missing.EndOfRun(at)))
        {
            _known!.Add(at, missing.EndOfRun(at) - at);
        }
    }

    /// <summary>A copy may write to a region, which the record of changes does not note.</summary>
    public void OnCopy(int region)
    {
        if (region < _known?.Grains)
        {
            _known.Remove(region, 1);
        }
    }

    /// <param name="received">
    /// The last operation that the replica has received in the writer's stream.
    /// </param>
    public ChangedBlocks Answer(in ChangesRequest request, ulong received)
    {
        ulong since = received < request.Position.Value ? 0 : SinceFor(request);
        int region = (int)request.Region;
        BlockSet blocks =
            since == 0 ? BlockSet.All : context.Changes.Since(since, region, context.Live.Version(region));
        return new(request.Epoch, request.Id, region, new Sequence(since), blocks.Lower, blocks.Upper);
    }

    // Returns 0 if nothing is known.
    private ulong SinceFor(in ChangesRequest request)
    {
        if (context.IsFailed || context.Breaking.Count > 0 || request.Region >= context.State.Missing.Regions)
        {
            return 0;
        }

        int region = (int)request.Region;
        if (!context.State.Missing.Contains(region))
        {
            return request.Since.Value;
        }

        return request.Since == Sequence.None && region < _known?.Grains && _known.Contains(region)
            ? _since : 0;
    }
}
