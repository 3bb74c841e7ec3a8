namespace Ublk.Replication.Primary;

/// <summary>Lets a writer's volume and its copies share the one alarm that the driver has.</summary>
internal sealed class WriterAlarm(IPrimaryEffects effects)
{
    private long _volumeAt = long.MaxValue;
    private long _copiesAt = long.MaxValue;
    private long _setAt = long.MaxValue;

    public void SetForVolume(long at)
    {
        _volumeAt = at;
        SetForCopies(_copiesAt);
    }

    public void SetForCopies(long at)
    {
        _copiesAt = at;
        long first = Math.Min(_volumeAt, _copiesAt);
        if (first != _setAt)
        {
            _setAt = first;
            effects.SetAlarm(first);
        }
    }

    /// <summary>The driver's alarm has rung, and must be set again.</summary>
    /// <returns>Whether the volume's time has come.</returns>
    public bool OnRung(long now)
    {
        bool isDue = now >= _volumeAt;
        (_setAt, _copiesAt, _volumeAt) = (long.MaxValue, long.MaxValue, isDue ? long.MaxValue : _volumeAt);
        return isDue;
    }
}
