namespace Ublk.Replication.Runtime;

/// <summary>
/// Gives a replica of release 0.5 checksums while it is in use. That release then refuses it.
/// </summary>
internal sealed class ChecksumUpgrade(ReplicaDriver driver, ReplicaFiles files)
{
    // A full disk may have space for the file later.
    private const long PauseNs = 10_000_000_000;

    private long _beginsAt;

    /// <summary>Whether its ring names no checksum file yet, and nothing is being done about that.</summary>
    public bool IsDue => driver.Machine.State.Checksums is null && driver.Loop.NowNs >= _beginsAt;

    public void Begin()
    {
        _beginsAt = long.MaxValue;
        driver.WorkElsewhere(files.AddChecksums, isOfMany: true, onEnd: added =>
        {
            if (added is not { } entry)
            {
                _beginsAt = driver.Loop.NowNs + PauseNs;
            }
            else if (!driver.IsStopped)
            {
                driver.OpenChecksums();
                driver.Machine.AdoptChecksums(entry, driver.Loop.NowNs);
            }
        });
    }
}
