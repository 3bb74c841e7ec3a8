using System.Text;
using Ublk.Backups.Chunks;
using Ublk.Backups.Packs;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups;

/// <summary>What a backup holds.</summary>
/// <param name="TakenAt">The moment.</param>
/// <param name="IsFrozen">Whether the filesystem was frozen then.</param>
/// <param name="Snapshot">The snapshot that was read; null for a temporary cut.</param>
internal sealed record BackupSource(
    string Volume, DateTimeOffset TakenAt, bool IsFrozen = false, string? Snapshot = null)
{
    /// <summary>The ID of the volume's cluster; null in a backup of release 0.5 or earlier.</summary>
    public string? Cluster { get; init; }

    /// <summary>The schedule that has made it; null if an operator or an older release has.</summary>
    public BackupOwner? Owner { get; init; }

    /// <summary>All volumes that were backed up at this moment, if there are several; else empty.</summary>
    public IReadOnlyList<string> Group { get; init; } = [];

    /// <summary>
    /// The volume's settings, each as a key, a blank and a value. Older programs skip them.
    /// </summary>
    public IReadOnlyList<string> Settings { get; init; } = [];

    /// <summary>The volume's schedules and service, as one line of ASCII; null if it has none.</summary>
    public string? Policies { get; init; }

    /// <summary>The names of the backups of its group, or else only its own.</summary>
    public IEnumerable<string> Members =>
        Group.DefaultIfEmpty(Volume).Select(one => BackupNames.Of(one, TakenAt));

    public string Consistency => IsFrozen ? "frozen" : "crash";
}

/// <summary>One backup. It lists all of its chunks or sections, so it needs no other manifest.</summary>
internal sealed record Manifest(
    BackupSource Source, long SizeBytes, int BlockBytes, ChangeMark Mark, IBackupLayout Layout)
{
    /// <summary>As large as a region, so that an increment reads only the regions that changed.</summary>
    public const int ChunkBytes = 1 << 20;

    /// <summary>Enough of nearly every file for <see cref="ParseHead"/>.</summary>
    public const int HeadBytes = 4096;

    private const string Kind = "qublk-backup";

    // Released programs refuse a line above 1024 bytes.
    private const int PoliciesPerLine = 900;

    public string Id => BackupNames.Of(Source.Volume, Source.TakenAt);

    /// <summary>The volume's labels.</summary>
    public IReadOnlyDictionary<string, string> Labels => LabelsOf(Source.Settings);

    /// <summary>The length of a chunk; the last one of an image may be short.</summary>
    public static int LengthOf(long number, long sizeBytes) =>
        (int)Math.Min(ChunkBytes, sizeBytes - (number * ChunkBytes));

    /// <summary>The labels among a backup's settings.</summary>
    public static Dictionary<string, string> LabelsOf(IEnumerable<string> settings)
    {
        Dictionary<string, string> labels = new(StringComparer.Ordinal);
        foreach (string setting in settings)
        {
            if (setting.Split(' ') is ["label", var key, var value])
            {
                labels[key] = value;
            }
        }

        return labels;
    }

    /// <summary>Reads a manifest.</summary>
    /// <exception cref="DamageException">Says what is wrong with it.</exception>
    public static Manifest Parse(ReadOnlySpan<byte> file)
    {
        List<(string Key, string Value)> lines = [];
        List<ChunkEntry> chunks = new(file.Length / (ChunkName.Digits + 3));
        int format = CheckedText.Read(file, Kind, (key, value) =>
        {
            if (!char.IsAsciiDigit(key[0]))
            {
                lines.Add((key.ToString(), value.ToString()));
                return;
            }

            chunks.Add(Blob.NumberOf(key, long.MaxValue) is { } number &&
                (chunks.Count == 0 || number > chunks[^1].Number) && ChunkName.TryParse(value, out var name)
                    ? new ChunkEntry(number, name) : throw Bad($"chunk {key}"));
        });

        ILookup<string, string> fields = FieldsOf(lines);
        Manifest head = HeadOf(fields);
        if (chunks is [.., var last] && (format > 1 || last.Number > (head.SizeBytes - 1) / ChunkBytes))
        {
            throw Bad("size");
        }

        return head with
        {
            Layout = format == 1 ? new ChunkLayout(chunks, head.SizeBytes)
                : new PackLayout(SectionsOf(fields["section"], head.SizeBytes)),
        };
    }

    /// <summary>
    /// What the beginning of a file says, without its data and policies. Its checksum is not checked.
    /// </summary>
    /// <returns>Null if more of the file is needed.</returns>
    /// <exception cref="DamageException">A line is missing or not valid.</exception>
    public static Manifest? ParseHead(ReadOnlySpan<byte> start)
    {
        List<(string Key, string Value)> lines = [];
        foreach (string line in Encoding.UTF8.GetString(start).Split('\n'))
        {
            string[] words = line.Split(' ', 2);
            if (words is ["policies" or "section" or "sha256" or [>= '0' and <= '9', ..], _])
            {
                return HeadOf(FieldsOf(lines));
            }

            lines.Add((words[0], words[^1]));
        }

        return null;
    }

    /// <summary>The file of a new backup, which has the newest format.</summary>
    public ReadOnlyMemory<byte> ToFile(NamingKey? key = null) => CheckedText.Write(Kind, Layout.Format,
    [
        $"volume {Source.Volume}", $"taken {BackupNames.TextOf(Source.TakenAt)}",
        .. Source.Snapshot is { } snapshot ? [$"snapshot {snapshot}"] : Array.Empty<string>(),
        $"consistency {Source.Consistency}", $"size {SizeBytes}", $"block {BlockBytes}",
        $"mark {Mark}", .. Source.Cluster is { } cluster ? [$"cluster {cluster}"] : Array.Empty<string>(),
        .. Source.Settings.Select(setting => $"setting {setting}"),
        .. Source.Owner is { } owner ? [$"schedule {owner}"] : Array.Empty<string>(),
        .. Source.Group.Select(volume => $"member {volume}"),
        .. (Source.Policies ?? "").Chunk(PoliciesPerLine)
            .Select(part => $"policies {new string(part)}"),
        .. ((PackLayout)Layout).Sections.Select(one => $"section {one.Number} {one.DataBytes} {one.Index}"),
    ], key);

    private static ILookup<string, string> FieldsOf(List<(string Key, string Value)> lines) =>
        lines.ToLookup(line => line.Key, line => line.Value, StringComparer.Ordinal);

    private static Manifest HeadOf(ILookup<string, string> fields)
    {
        string Field(string key) => fields[key].LastOrDefault() ?? throw Bad(key);
        long Number(string key) =>
            Blob.NumberOf(Field(key), long.MaxValue / 2) is > 0 and var number ? number : throw Bad(key);
        long size = Number("size"), block = Number("block");
        if (!long.IsPow2(block) || block > ChunkBytes || size % block != 0)
        {
            throw Bad("size");
        }

        var source = new BackupSource(
            Field("volume"), BackupNames.ParseTime(Field("taken")) ?? throw Bad("taken"),
            Field("consistency") == "frozen", fields["snapshot"].LastOrDefault())
        {
            Cluster = fields["cluster"].LastOrDefault(),
            Owner = BackupOwner.Parse(fields["schedule"].LastOrDefault()),
            Group = [.. fields["member"]], Settings = [.. fields["setting"]],
            Policies = fields.Contains("policies") ? string.Concat(fields["policies"]) : null,
        };
        return ChangeMark.TryParse(Field("mark"), out ChangeMark mark)
            ? new Manifest(source, size, (int)block, mark, PackLayout.Empty) : throw Bad("mark");
    }

    private static List<SectionEntry> SectionsOf(IEnumerable<string> lines, long sizeBytes)
    {
        List<SectionEntry> sections = [];
        foreach (string[] words in lines.Select(line => line.Split(' ')))
        {
            sections.Add(words is [var place, var data, ..] &&
                Blob.NumberOf(place, (sizeBytes - 1) / SectionIndex.SectionBytes) is { } number &&
                (sections.Count == 0 || number > sections[^1].Number) &&
                Blob.NumberOf(data, SectionIndex.SectionBytes) is { } dataBytes &&
                Blob.Parse(words.AsSpan(2), Blob.MaxIndexBytes) is { } index
                    ? new SectionEntry(number, dataBytes, index) : throw Bad("section"));
        }

        return sections;
    }

    private static DamageException Bad(string key) => new($"its line '{key}' is missing or not valid");
}
