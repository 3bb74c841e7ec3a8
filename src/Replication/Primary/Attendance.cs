using Ublk.Replication.State;

namespace Ublk.Replication.Primary;

/// <summary>
/// Tracks which replicas of a served volume do their work, and since when. A replica does if it counts at
/// least in some regions, sends messages, and its disk makes progress.
/// </summary>
internal sealed class Attendance(PrimaryOptions options)
{
    private readonly Sheet[] _sheets = new Sheet[ReplicaMask.Places];
    private long _tickedAt = long.MinValue;

    /// <summary>Replicas that have worked within the limit of silence.</summary>
    public ReplicaMask Present { get; private set; }

    /// <summary>Those of them that are in sync.</summary>
    public ReplicaMask InSync { get; private set; }

    /// <summary>Replicas that have been in sync for so long that they may return to the group.</summary>
    public ReplicaMask Steady { get; private set; }

    /// <summary>Replicas that have not worked for so long that they may leave the group.</summary>
    public ReplicaMask Gone { get; private set; }

    /// <summary>Replicas that do not work, although they send messages.</summary>
    public ReplicaMask Failing { get; private set; }

    /// <summary>A replica has sent a message.</summary>
    public void Hear(int place, long now) => _sheets[place].HeardAt = now;

    /// <summary>Credits what a replica has sent since the last tick.</summary>
    public void Credit(VolumeMachine volume, int place, long now)
    {
        ref Sheet sheet = ref _sheets[place];
        if (!sheet.IsStuck(volume, place, now, options.AnswerLimitNs) && volume.Replicas.Useful.Has(place))
        {
            sheet.WorkedAt = Math.Max(sheet.WorkedAt, sheet.HeardAt);
        }
    }

    /// <summary>Brings the sets up to date.</summary>
    public void OnTick(VolumeMachine volume, long now)
    {
        DegradeTimes times = options.DegradeTimes;

        // A writer that has just begun, or was frozen itself, knows nothing against anybody.
        if (_tickedAt <= now - times.SilenceNs)
        {
            Array.Fill(_sheets, new Sheet(now) { HeardAt = long.MinValue });
        }

        _tickedAt = now;
        for (int place = 0; place < _sheets.Length; place++)
        {
            Credit(volume, place, now);
            ref Sheet sheet = ref _sheets[place];
            bool isPresent = now - sheet.WorkedAt < times.SilenceNs;
            bool isInSync = isPresent && volume.Replicas.Counting.Has(place);
            sheet.InSyncSince = isInSync ? sheet.InSyncSince : now;
            Present = Present.Set(place, isPresent);
            InSync = InSync.Set(place, isInSync);
            Steady = Steady.Set(place, now - sheet.InSyncSince >= times.SteadyNs);
            Gone = Gone.Set(place, now - sheet.WorkedAt >= times.SteadyNs);
            Failing = Failing.Set(place, !isPresent && sheet.HeardAt > now - times.SilenceNs);
        }
    }

    private struct Sheet(long now)
    {
        public long HeardAt;
        public long WorkedAt = now;
        public long InSyncSince = now;
        private (ulong Sequence, long At) _applied = (0, now), _durable = (0, now);

        public bool IsStuck(VolumeMachine volume, int place, long now, long limitNs)
        {
            ref readonly ReplicaView view = ref volume.Replicas[place];
            bool isUseful = volume.Replicas.Useful.Has(place);
            bool owesWrite = isUseful && view.Applied + 1 < volume.Window.Next;
            bool owesFlush = isUseful && view.Durable < view.FlushSent;
            _applied = owesWrite && view.Applied == _applied.Sequence ? _applied : (view.Applied, now);
            _durable = owesFlush && view.Durable == _durable.Sequence ? _durable : (view.Durable, now);
            return now - Math.Min(_applied.At, _durable.At) >= limitNs;
        }
    }
}
