namespace Ublk.Replication.State;

/// <summary>The deadlines that cannot wait for a tick. The driver's one alarm is set to the first.</summary>
internal sealed class VolumeAlarm(IVolumeEffects effects)
{
    /// <summary>No deadline.</summary>
    public const long Never = long.MaxValue;

    /// <summary>When a flush stops waiting for the last replica's sync.</summary>
    public long SyncLateAt { get; set => Change(ref field, value); } = Never;

    /// <summary>When the spare replicas get the writes that wait for them.</summary>
    public long BatchDueAt { get; set => Change(ref field, value); } = Never;

    /// <summary>When a replica that keeps the window full counts as paused.</summary>
    public long PausedAt { get; set => Change(ref field, value); } = Never;

    private void Change(ref long deadline, long at)
    {
        deadline = at;
        effects.SetAlarm(Math.Min(Math.Min(SyncLateAt, BatchDueAt), PausedAt));
    }
}
