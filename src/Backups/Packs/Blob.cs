using System.Globalization;

namespace Ublk.Backups.Packs;

/// <summary>
/// Bytes that are compressed, encrypted and checked as a unit: a part of a pack, or a chunk.
/// </summary>
/// <param name="Holder">The pack or the chunk.</param>
/// <param name="OffsetBytes">Where it begins in its pack.</param>
/// <param name="StoredBytes">Its length there; 0 for a chunk, which is a whole object.</param>
/// <param name="Name">The name of its plain bytes.</param>
internal sealed record Blob(
    ChunkName Holder, int OffsetBytes, int StoredBytes, int PlainBytes, ChunkName Name)
{
    /// <summary>The words of its text.</summary>
    public const int Words = 5;

    /// <summary>The most plain bytes of an index. Those of data are at most a MiB.</summary>
    public const int MaxIndexBytes = 32 << 20;

    public bool IsChunk => StoredBytes == 0;

    public static Blob OfChunk(ChunkName name, int plainBytes) => new(name, 0, 0, plainBytes, name);

    /// <summary>Reads the words of <see cref="ToString"/>; null if they are not valid.</summary>
    public static Blob? Parse(ReadOnlySpan<string> words, int maxPlainBytes) =>
        words is [var pack, var offset, var stored, var plain, var name] &&
        ChunkName.TryParse(pack, out ChunkName holder) && ChunkName.TryParse(name, out ChunkName named) &&
        NumberOf(offset, int.MaxValue) is { } start &&
        NumberOf(stored, 2 * maxPlainBytes) is > 0 and var length &&
        NumberOf(plain, maxPlainBytes) is > 0 and var plainBytes
            ? new Blob(holder, (int)start, (int)length, (int)plainBytes, named) : null;

    /// <summary>Reads decimal digits; null for anything else, and above a limit.</summary>
    public static long? NumberOf(ReadOnlySpan<char> text, long most) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long number) &&
        number <= most
            ? number : null;

    public override string ToString() => $"{Holder} {OffsetBytes} {StoredBytes} {PlainBytes} {Name}";
}
