namespace Ublk.Backups.Packs;

/// <summary>Reads the indexes of one backup, and notes their damage. Thread-safe.</summary>
internal sealed class IndexReader(BackupRepository repository, long sizeBytes)
{
    private readonly LoadCache<long, SectionIndex> _sections = new(capacity: 8);

    /// <summary>The size of the backup's image.</summary>
    public long SizeBytes => sizeBytes;

    /// <exception cref="DamageException">The index is missing or damaged.</exception>
    public Task<SectionIndex> SectionAsync(SectionEntry entry, CancellationToken ended) => _sections.GetAsync(
        entry.Number,
        () => repository.NotingAsync(repository.ReadSectionAsync(entry, sizeBytes, ended), ended));

    /// <summary>Null if the index is missing or damaged.</summary>
    public async Task<SectionIndex?> TrySectionAsync(SectionEntry entry, CancellationToken ended)
    {
        try
        {
            return await SectionAsync(entry, ended);
        }
        catch (DamageException)
        {
            return null;
        }
    }

    /// <exception cref="DamageException">The index is missing or damaged.</exception>
    public Task<SegmentIndex> SegmentAsync(SegmentEntry entry, CancellationToken ended) =>
        repository.NotingAsync(repository.ReadSegmentAsync(entry, sizeBytes, ended), ended);
}
