namespace Ublk.ControlPlane.Metadata;

/// <summary>Judges the disk under a node's metadata by how long its syncs take. Any thread.</summary>
internal sealed class SyncWatch(TimeProvider time)
{
    // A save syncs its file and its directory.
    private const int SyncsOfSave = 2;

    // A single slow save is common on a busy host.
    private const int SlowSaves = 3;

    // A vote needs two syncs within a second.
    private static readonly TimeSpan s_slowSync = TimeSpan.FromMilliseconds(500);

    private readonly Lock _lock = new();
    private TimeSpan _last;
    private int _slowSaves;
    private long? _beganAt;

    /// <summary>Whether the last work was slow or has failed, so that a save should follow.</summary>
    public bool IsInDoubt => Volatile.Read(ref _slowSaves) > 0 || Pending > TimeSpan.Zero;

    /// <summary>How long a sync takes, if the disk is too slow; otherwise null.</summary>
    public TimeSpan? SlowSync
    {
        get
        {
            lock (_lock)
            {
                return _slowSaves == SlowSaves ? _last : null;
            }
        }
    }

    /// <summary>For how long the disk has been busy with the present work; zero if there is none.</summary>
    public TimeSpan Pending
    {
        get
        {
            lock (_lock)
            {
                return _beganAt is { } began ? time.GetElapsedTime(began) : TimeSpan.Zero;
            }
        }
    }

    /// <summary>Times a save. A full disk may refuse it, and still take the log. Blocks.</summary>
    public void Save(Action save) => Time(save, SyncsOfSave, mayFail: Pending == TimeSpan.Zero);

    /// <summary>Times a single sync. If it fails, it stays pending until a save succeeds. Blocks.</summary>
    public void Sync(Action sync) => Time(sync, syncs: 1, mayFail: false);

    private void Time(Action work, int syncs, bool mayFail)
    {
        long began = time.GetTimestamp();
        lock (_lock)
        {
            _beganAt ??= began;
        }

        bool isOver = mayFail;
        try
        {
            work();
            isOver = true;
        }
        finally
        {
            lock (_lock)
            {
                _last = time.GetElapsedTime(began) / syncs;
                _slowSaves = _last < s_slowSync ? 0 : Math.Min(_slowSaves + 1, SlowSaves);
                _beganAt = isOver ? null : _beganAt;
            }
        }
    }
}
