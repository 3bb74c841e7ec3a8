using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.Runtime;

/// <summary>
/// Keeps short writes from the local replica until the round's messages have left for the peers. The peers
/// have the longer way, and the local replica works while they do. Long writes go to it first, because it can
/// work while they are encrypted. Used on the loop's thread.
/// </summary>
internal sealed class PeersFirst
{
    private const int ShortWriteBytes = 16 << 10;

    private readonly Loop _loop;
    private readonly EventTurn _turn;
    private readonly IReplicaLink[] _links;
    private readonly LoopTimer _endOfRound;
    private LocalLink? _held;

    /// <summary>Holds nothing yet.</summary>
    /// <param name="loop">The loop; the caller is its thread.</param>
    /// <param name="turn">The turn of the volume.</param>
    /// <param name="links">The link to each place.</param>
    public PeersFirst(Loop loop, EventTurn turn, IReplicaLink[] links)
    {
        (_loop, _turn, _links) = (loop, turn, links);
        _endOfRound = new LoopTimer(Release);
    }

    /// <summary>A request is about to go to the writer.</summary>
    public void Before(in BlockRequest request)
    {
        if (_held is null &&
            request is { Operation: BlockOperation.Write, LengthBytes: <= ShortWriteBytes } &&
            Array.Exists(_links, static link => link is PeerLink { IsOpen: true }))
        {
            _held = (LocalLink?)Array.Find(_links, static link => link is LocalLink);
            _held?.IsHeld = true;
        }
    }

    /// <summary>Its turn has ended. Timers fire in order, so the sessions' sends come before ours.</summary>
    public void After()
    {
        if (_held is not null && !_endOfRound.IsScheduled)
        {
            _loop.Schedule(_endOfRound, TimeSpan.Zero);
        }
    }

    /// <summary>The volume has closed its links.</summary>
    public void Free() => _endOfRound.Cancel();

    private void Release()
    {
        _loop.SubmitNow();
        _turn.Begin();
        _held!.IsHeld = false;
        _held = null;
        _turn.End();
    }
}
