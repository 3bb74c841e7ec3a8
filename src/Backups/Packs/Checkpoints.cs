namespace Ublk.Backups.Packs;

/// <summary>Saves now and then how far the backup of one volume has come.</summary>
/// <param name="head">The backup, without its data.</param>
/// <param name="knownBytes">The size of what it builds on, below which a checkpoint is of no use.</param>
internal sealed class Checkpoints(
    UnfinishedRuns runs, Manifest head, long knownBytes, TimeSpan pause, TimeProvider time)
{
    private long _savedAt = time.GetTimestamp();

    public bool HasSaved { get; private set; }

    /// <param name="endBytes">How far the volume is stored.</param>
    public bool IsDue(long endBytes) =>
        endBytes > knownBytes && endBytes < head.SizeBytes && time.GetElapsedTime(_savedAt) >= pause;

    public async Task SaveAsync(long endBytes, IReadOnlyList<SectionEntry> sections, CancellationToken ended)
    {
        HasSaved = true;
        await runs.SaveCheckpointAsync(
            head with { SizeBytes = endBytes, Layout = new PackLayout(sections) }, ended);
        _savedAt = time.GetTimestamp();
    }
}
