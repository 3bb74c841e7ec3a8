namespace Ublk.Replication.State;

/// <content>The writer's part in a snapshot (docs/internals/replication.md, section 11).</content>
public sealed partial class VolumeMachine
{
    /// <summary>
    /// The last sequence given out; null without a lease, as another writer may then have acknowledged more.
    /// </summary>
    public ulong? PositionAt(long now) =>
        Stage == VolumeStage.Serving && now < _replicas.LeaseUntil && !IsUndecided ? Window.Next - 1 : null;

    /// <summary>
    /// Whether blocks may still change without a sequence, so that it has no position (rule 36).
    /// </summary>
    internal bool IsUndecided { get; set; }

    /// <summary>
    /// Gives out no sequence for a while, so that several volumes can be cut at one moment. The first event
    /// after that time ends the hold.
    /// </summary>
    /// <param name="until">The time; one that has passed ends a hold at once.</param>
    public void Hold(long until, long now)
    {
        _clock.Now = now;
        _writes.HeldUntil = until;
        if (Stage is VolumeStage.Serving or VolumeStage.Releasing)
        {
            _writes.Pump();
            Settle();
        }
    }

    /// <summary>
    /// Whether no fault can take back the operations up to a sequence. The periodic flush brings that about,
    /// so a snapshot costs the host no sync.
    /// </summary>
    public bool IsDurable(ulong sequence) => _replicas.Committed >= sequence;
}
