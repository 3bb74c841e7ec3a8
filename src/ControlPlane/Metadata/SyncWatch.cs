namespace Ublk.ControlPlane.Metadata;

/// <summary>Judges the disk under a node's metadata by how long its saves of the state take.</summary>
internal sealed class SyncWatch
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

    /// <summary>Whether the last save was slow, so that another one should follow.</summary>
    public bool IsInDoubt => Volatile.Read(ref _slowSaves) > 0;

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

    public void RecordSave(TimeSpan duration)
    {
        lock (_lock)
        {
            _last = duration / SyncsOfSave;
            _slowSaves = _last < s_slowSync ? 0 : Math.Min(_slowSaves + 1, SlowSaves);
        }
    }
}
