using Ublk.Replication.Changes;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Repairs the corrupt blocks that replicas report, as a scrub would, one region after another
/// (docs/internals/replication.md, rule 38). A replica repeats its report for as long as it is true.
/// </summary>
internal sealed class Repairs(ScrubWorld world)
{
    private readonly SortedSet<int> _regions = [];
    private ScrubRegion? _current;

    public bool IsIdle => _current is null && _regions.Count == 0;

    public void Add(long region)
    {
        if (region < world.Regions)
        {
            _ = _regions.Add((int)region);
        }
    }

    /// <summary>Advances after a tick or another event.</summary>
    public void Step(VolumeMachine? volume, long now)
    {
        if (volume is not { Stage: VolumeStage.Serving } || IsIdle)
        {
            _current = null;
            return;
        }

        (world.Volume, world.Now) = (volume, now);
        _current ??= new ScrubRegion(world);
        _current.Step();
        if (_current.IsDone)
        {
            _ = _current.Report(new ScrubReport());
        }

        if (_current.IsFree && _regions.Count > 0)
        {
            int next = _regions.Min;
            _ = _regions.Remove(next);
            _current.Begin(next);
        }

        _current = _current.IsFree ? null : _current;
    }

    public void OnOperation(in WindowOperation operation) =>
        _current?.OnOperation(operation.OffsetBytes, operation.LengthBytes);

    public void OnLost(int place) => _current?.OnLost(place);

    public bool TryTake(int place, in Digests digests, in IoBuffer payload, BlockSet unverified) =>
        _current?.TryTake(place, digests, payload, unverified) == true;

    public bool TryTake(int place, in CopyChunk chunk, in IoBuffer payload) =>
        _current?.TryTake(place, chunk, payload) == true;
}
