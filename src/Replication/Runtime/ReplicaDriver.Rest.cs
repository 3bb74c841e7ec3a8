namespace Ublk.Replication.Runtime;

/// <content>Memory that an idle replica returns.</content>
internal sealed partial class ReplicaDriver
{
    /// <summary>Frees most of the live page while nobody uses the replica.</summary>
    public void TrimIfIdle()
    {
        _files.Watch.IsInUse = _sessions.Count > 0;
        if (_sessions.Count == 0 && !Machine.NeedsTicks)
        {
            _files.Live.Trim();
        }
    }
}
