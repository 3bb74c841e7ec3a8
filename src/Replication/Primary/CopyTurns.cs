using Ublk.Replication.Changes;
using Ublk.Replication.Pacing;

namespace Ublk.Replication.Primary;

/// <summary>
/// Decides when a writer's copies fetch their blocks, and how many at once. While they delay commits on the
/// network, they go in pieces and pause, as bulk writes do (docs/internals/loops.md, "Copies on the
/// network").
/// </summary>
/// <param name="network">That of the writer's node; null if the copies never yield.</param>
internal sealed class CopyTurns(Contention? network)
{
    private readonly BulkWindow? _window = network is null ? null : new BulkWindow(network);
    private readonly List<RegionCopy> _waiting = [];
    private readonly Dictionary<RegionCopy, int> _fetchedBytes = [];

    /// <summary>The clock, as of this event.</summary>
    public long Now { get; set; }

    /// <summary>When <see cref="Step"/> is due, unless an event comes first.</summary>
    public long NextAt { get; private set; } = long.MaxValue;

    /// <summary>A copy has blocks to fetch.</summary>
    public void Add(RegionCopy copy)
    {
        if (_window is null)
        {
            _ = copy.FetchNext(BlockSet.Blocks);
        }
        else
        {
            _waiting.Add(copy);
        }
    }

    /// <summary>What a copy has fetched has reached its targets, or the copy has failed.</summary>
    public void End(RegionCopy copy)
    {
        _ = _waiting.Remove(copy);
        if (_fetchedBytes.Remove(copy, out int bytes))
        {
            _window!.End(bytes, Now);
            network!.OnTransfer(Now);
        }
    }

    /// <inheritdoc cref="BulkWindow.OnCongested"/>
    public void OnCongested(long pauseNs) => _window?.OnCongested(pauseNs, Now);

    /// <summary>Lets the copies fetch whose turn has come.</summary>
    /// <param name="isHostWaiting">Whether the volume cannot serve without them.</param>
    public void Step(bool isHostWaiting)
    {
        NextAt = long.MaxValue;
        while (_waiting.Count > 0)
        {
            RegionCopy copy = _waiting.Find(static one => one.IsUrgent) ?? _waiting[0];
            bool yields = !copy.IsUrgent && !isHostWaiting;
            if (yields && _window!.NextAt(BulkWindow.PieceBytes, Now) is var at && at > Now)
            {
                NextAt = at;
                return;
            }

            _ = _waiting.Remove(copy);
            bool isPiece = yields && _window!.IsLimited;
            int bytes = BlockSet.BlockBytes *
                copy.FetchNext(isPiece ? BulkWindow.PieceBytes / BlockSet.BlockBytes : BlockSet.Blocks);
            _fetchedBytes.Add(copy, bytes);
            _window!.Begin(bytes);
            network!.OnTransfer(Now);
        }
    }
}
