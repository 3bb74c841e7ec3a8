using System.Globalization;
using System.Text;
using Ublk.Replication.Snapshots;
using Ublk.Wire.Ids;

namespace Ublk.Backups;

/// <summary>A chunk of an image.</summary>
/// <param name="Number">Its offset in MiB.</param>
internal readonly record struct ChunkEntry(long Number, ChunkName Name)
{
    public long OffsetBytes => Number * Manifest.ChunkBytes;
}

/// <summary>What a backup holds.</summary>
/// <param name="TakenAt">The moment.</param>
/// <param name="IsFrozen">Whether the filesystem was frozen then.</param>
/// <param name="Snapshot">The snapshot that was read; null for a temporary cut.</param>
internal sealed record BackupSource(
    string Volume, DateTimeOffset TakenAt, bool IsFrozen = false, string? Snapshot = null)
{
    /// <summary>The schedule that has made it; null if an operator or an older release has.</summary>
    public BackupOwner? Owner { get; init; }

    public string Consistency => IsFrozen ? "frozen" : "crash";
}

/// <summary>One backup. It lists all of its chunks, so it needs no other manifest.</summary>
internal sealed record Manifest(
    BackupSource Source, long SizeBytes, int BlockBytes, ChangeMark Mark, IReadOnlyList<ChunkEntry> Chunks)
{
    /// <summary>As large as a region, so that an increment reads only the regions that changed.</summary>
    public const int ChunkBytes = 1 << 20;

    /// <summary>The most chunks with data; a manifest has to fit into one array.</summary>
    public const int MaxChunks = 16 << 20;

    /// <summary>Enough of a file for all lines before its settings.</summary>
    public const int HeadBytes = 4096;

    // An offset of up to 10 digits, a blank, a name and the line's end.
    private const int ChunkLineBytes = 12 + ChunkName.Digits;
    private const string Kind = "qublk-backup";

    public string Id => BackupNames.Of(Source.Volume, Source.TakenAt);

    /// <summary>
    /// The volume's settings, each as a key, a blank and a value. Older programs skip them.
    /// </summary>
    public IReadOnlyList<string> Settings { get; init; } = [];

    /// <summary>The volume's labels.</summary>
    public IReadOnlyDictionary<string, string> Labels => LabelsOf(Settings);

    /// <summary>The bytes of all chunks that are not holes.</summary>
    public long DataBytes => Chunks.Sum(chunk => (long)LengthOf(chunk.Number));

    /// <summary>The length of a chunk; the last one of an image may be short.</summary>
    public static int LengthOf(long number, long sizeBytes) =>
        (int)Math.Min(ChunkBytes, sizeBytes - (number * ChunkBytes));

    /// <summary>The volume that the beginning of a file names; null for none. Nothing is checked.</summary>
    public static VolumeId? VolumeIn(ReadOnlySpan<byte> head) =>
        Encoding.UTF8.GetString(head[..Math.Min(head.Length, HeadBytes)]).Split("\nmark ") is [_, var rest] &&
        ChangeMark.TryParse(rest.Split('\n')[0], out ChangeMark mark) ? mark.Volume : null;

    /// <summary>The labels that some lines of a file name. Nothing is checked.</summary>
    public static Dictionary<string, string> LabelsIn(IEnumerable<string> lines) => LabelsOf(
        from line in lines let words = line.Split(' ', 2) where words is ["setting", _] select words[1]);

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
        Dictionary<string, string> fields = new(StringComparer.Ordinal);
        List<ChunkEntry> chunks = new(file.Length / (ChunkName.Digits + 3));
        List<string> settings = [];
        CheckedText.Read(file, Kind, (key, value) =>
        {
            if (!char.IsAsciiDigit(key[0]))
            {
                fields[key.ToString()] = value.ToString();
                settings.AddRange(key is "setting" ? [value.ToString()] : []);
                return;
            }

            chunks.Add(long.TryParse(key, NumberStyles.None, null, out long number) &&
                (chunks.Count == 0 || number > chunks[^1].Number) && ChunkName.TryParse(value, out var name)
                    ? new ChunkEntry(number, name) : throw Bad($"chunk {key}"));
        });

        string Field(string key) => fields.GetValueOrDefault(key) ?? throw Bad(key);
        long Number(string key) =>
            long.TryParse(Field(key), NumberStyles.None, null, out long number) && number > 0 ? number
                : throw Bad(key);
        long size = Number("size"), block = Number("block");
        if (!long.IsPow2(block) || block > ChunkBytes || size % block != 0 ||
            (chunks.Count > 0 && chunks[^1].Number > (size - 1) / ChunkBytes))
        {
            throw Bad("size");
        }

        var source = new BackupSource(
            Field("volume"), BackupNames.ParseTime(Field("taken")) ?? throw Bad("taken"),
            Field("consistency") == "frozen", fields.GetValueOrDefault("snapshot"))
        {
            Owner = BackupOwner.Parse(fields.GetValueOrDefault("schedule")),
        };
        return ChangeMark.TryParse(Field("mark"), out ChangeMark mark)
            ? new Manifest(source, size, (int)block, mark, chunks) { Settings = settings }
            : throw Bad("mark");
    }

    public int LengthOf(long number) => LengthOf(number, SizeBytes);

    /// <summary>The chunk at an offset in MiB; null for a hole.</summary>
    public ChunkName? NameAt(long number)
    {
        (int low, int high) = (0, Chunks.Count);
        while (low < high)
        {
            int middle = (low + high) / 2;
            (low, high) = Chunks[middle].Number < number ? (middle + 1, high) : (low, middle);
        }

        return low < Chunks.Count && Chunks[low].Number == number ? Chunks[low].Name : null;
    }

    public ReadOnlyMemory<byte> ToFile(NamingKey? key = null) => CheckedText.Write(Kind, ((string[])
    [
        $"volume {Source.Volume}", $"taken {BackupNames.TextOf(Source.TakenAt)}",
        .. Source.Snapshot is { } snapshot ? [$"snapshot {snapshot}"] : Array.Empty<string>(),
        $"consistency {Source.Consistency}", $"size {SizeBytes}", $"block {BlockBytes}",
        $"mark {Mark}", .. Settings.Select(setting => $"setting {setting}"),
        .. Source.Owner is { } owner ? [$"schedule {owner}"] : Array.Empty<string>(),
    ]).Concat(Chunks.Select(chunk => $"{chunk.Number} {chunk.Name}")),
        key, HeadBytes + (Chunks.Count * ChunkLineBytes));

    private static DamageException Bad(string key) => new($"its line '{key}' is missing or not valid");
}
