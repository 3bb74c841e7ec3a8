using Ublk.Replication.Snapshots;

namespace Ublk.Replication.Replica;

/// <content>Cuts, from which snapshots and backups are read.</content>
public sealed partial class ReplicaMachine
{
    private readonly OverlayAccess _image;
    private readonly ReplicaCuts _cuts;

    /// <summary>Begins a cut at a position, or at the first possible one after it.</summary>
    /// <param name="cut">The new cut; its stage tells the result, possibly within this call.</param>
    internal void Begin(Cut cut, StreamPoint after, long now)
    {
        _context.Now = now;
        _cuts.Begin(cut, after);
        Settle();
    }

    /// <summary>Gives a cut up, unless that has happened.</summary>
    /// <param name="why">The cause, for its readers.</param>
    internal void Drop(Cut cut, string why) => _cuts.Drop(cut, why);

    private void StepCuts()
    {
        // After a failure, the page cache may show older bytes than were written (rule 14).
        if (_context.IsFailed || _context.Breaking.Count > 0)
        {
            _image.DropAll(ReplicaCuts.DiskFailed);
        }

        if (_cuts.IsDraining)
        {
            _cuts.Step(isInStream: !_isDead && IsServed && _resync.Count == 0);
        }
    }
}
