namespace Ublk.Replication.State;

/// <content>What the replicas have on stable media.</content>
public sealed partial class VolumeMachine
{
    /// <summary>Whether everything that was acknowledged is durable.</summary>
    internal bool IsFlushed => _flushes.Safe >= Acknowledged;

    /// <summary>A replica reports its progress, after a flush or otherwise.</summary>
    /// <param name="replica">Its place.</param>
    /// <param name="durable">Its D.</param>
    public void OnReport(int replica, ulong applied, ulong durable, long now)
    {
        _clock.Now = now;
        Report(replica, applied, durable);
        Settle();
    }

    /// <summary>A replica has synced its image, without recording that.</summary>
    /// <param name="replica">Its place.</param>
    /// <param name="through">Everything up to this is on its stable media.</param>
    public void OnSynced(int replica, ulong through, long now)
    {
        _clock.Now = now;
        _flushes.OnSynced(replica, through);
        Settle();
    }

    /// <summary>The time given to <see cref="IVolumeEffects.SetAlarm"/> has come.</summary>
    public void OnAlarm(long now)
    {
        _clock.Now = now;
        if (_writes.Growth.TryTakeAlarm() && Stage is VolumeStage.Serving or VolumeStage.Releasing)
        {
            _writes.Pump();
        }

        Settle();
    }

    private void Report(int replica, ulong applied, ulong durable)
    {
        if (_replicas.Report(replica, applied, durable))
        {
            _flushes.OnCommitted();
        }
    }

    private void FlushIfNeeded()
    {
        // C may date from the old group alone. The new one settles only when it has flushed as much.
        bool isSettling =
            _replicas.Configuration.Next is not null && _replicas.HeldDurable < (long)Acknowledged;
        if (_replicas.Committed < Acknowledged || isSettling)
        {
            _flushes.Ask(Acknowledged);
        }
    }
}
