namespace Ublk.Backups.Packs;

/// <summary>A section of an image that has data.</summary>
/// <param name="DataBytes">The whole MiB that have data.</param>
/// <param name="Index">Its <see cref="SectionIndex"/>.</param>
internal sealed record SectionEntry(long Number, long DataBytes, Blob Index);

/// <summary>Format 2: the manifest names the indexes of sections, and these those of segments.</summary>
/// <param name="Sections">In ascending order.</param>
internal sealed record PackLayout(IReadOnlyList<SectionEntry> Sections) : IBackupLayout
{
    private const long SegmentsInSection = SectionIndex.SectionBytes / SegmentIndex.SegmentBytes;

    public static PackLayout Empty { get; } = new([]);

    public int Format => 2;

    public string ObjectsWord => "packs";

    public long DataBytes => Sections.Sum(section => section.DataBytes);

    /// <summary>Null for a section without data.</summary>
    public SectionEntry? Find(long number) => SortedLists.Find(Sections, one => one.Number, number);

    /// <summary>The sections with their indexes. An index is null if it is lost.</summary>
    public IAsyncEnumerable<(SectionEntry Entry, SectionIndex? Index)> SectionsAsync(
        IndexReader indexes, CancellationToken ended) => ReadAhead.SelectAsync(
            Sections, BackupRepository.InFlight,
            async (entry, token) => (entry, await indexes.TrySectionAsync(entry, token)), ended);

    public IAsyncEnumerable<SegmentOutline> OutlineAsync(IndexReader indexes, CancellationToken ended) =>
        SectionsAsync(indexes, ended).SelectMany(one => OutlineOf(one.Entry, one.Index, indexes.SizeBytes));

    public async Task<SegmentIndex> SegmentAsync(long number, IndexReader indexes, CancellationToken ended) =>
        Find(number / SegmentsInSection) is { } section &&
        (await indexes.SectionAsync(section, ended)).Find(number) is { } entry
            ? await indexes.SegmentAsync(entry, ended) : SegmentIndex.Empty;

    public IEnumerable<ObjectList> Needs(BackupRepository repository, long sizeBytes) => Sections.Select(
        entry => new ObjectList(entry.Index, async ended =>
            (await repository.ReadSectionAsync(entry, sizeBytes, ended)).Packs.Append(entry.Index.Holder)));

    private static IEnumerable<SegmentOutline> OutlineOf(
        SectionEntry entry, SectionIndex? index, long sizeBytes) =>
        index?.Segments.Select(one => new SegmentOutline(
            one.Number, one.Data(sizeBytes), one.Packs.Select(use => use.Pack).Append(one.Index.Holder))) ??
        [new(entry.Number * SegmentsInSection, [SectionIndex.RangeOf(entry.Number, sizeBytes)], null)];
}
