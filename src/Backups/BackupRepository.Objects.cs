using Ublk.Backups.Packs;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups;

/// <content>The objects that hold data: chunks in format 1, and packs in format 2.</content>
internal sealed partial class BackupRepository
{
    /// <summary>Lists the chunks and packs, without reading any.</summary>
    public async Task<ChunkIndex> StockAsync(CancellationToken ended)
    {
        var stock = new ChunkIndex();
        foreach (string folder in (string[])[Chunks, Packs])
        {
            await foreach (StoredObject found in Store.ListAsync(folder, ended))
            {
                if (TryParseKey(found.Key, folder, out ChunkName name))
                {
                    stock.Objects[name] = new ListedObject(
                        int.CreateSaturating(found.SizeBytes), found.Written, folder == Packs,
                        found.IsArchived);
                }
            }
        }

        foreach (ChunkName name in await DamagedAsync(ended))
        {
            stock.Distrust(name);
        }

        return stock;
    }

    /// <summary>The objects that are noted as damaged.</summary>
    public async Task<HashSet<ChunkName>> DamagedAsync(CancellationToken ended)
    {
        HashSet<ChunkName> noted = [];
        await foreach (StoredObject found in Store.ListAsync(Damaged, ended))
        {
            _ = ChunkName.TryParse(found.Key.AsSpan(Damaged.Length), out ChunkName name) && noted.Add(name);
        }

        return noted;
    }

    /// <summary>Notes that an object's data has to be stored again, or takes the note back.</summary>
    public Task NoteAsync(ChunkName name, bool isDamaged, CancellationToken ended) => isDamaged
        ? Store.PutAsync($"{Damaged}{name}", ReadOnlyMemory<byte>.Empty, ended)
        : Store.DeleteAsync($"{Damaged}{name}", ended);

    /// <summary>Awaits a read, and notes for the next run if it finds damage that no listing shows.</summary>
    public async Task<T> NotingAsync<T>(Task<T> reading, CancellationToken ended)
    {
        try
        {
            return await reading;
        }
        catch (DamageException damage) when (damage is { IsPresent: true, Holder: { } holder })
        {
            // A read-only repository takes no note, and no run either.
            await NoteAsync(holder, isDamaged: true, ended)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await Store.FlushAsync(ended).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }

    /// <summary>Reads a pack or a chunk within the limit on bandwidth; null if it does not exist.</summary>
    /// <param name="expectedBytes">About how much that is.</param>
    public async Task<byte[]?> GetDataAsync(
        string key, ByteRange? part, int expectedBytes, CancellationToken ended)
    {
        await (Bandwidth?.PayAsync(expectedBytes, ended) ?? Task.CompletedTask);
        return await Store.GetAsync(key, part, ended);
    }

    /// <summary>Stores a pack within the limit on bandwidth.</summary>
    public async Task PutPackAsync(ChunkName name, ReadOnlyMemory<byte> bytes, CancellationToken ended)
    {
        await (Bandwidth?.PayAsync(bytes.Length, ended) ?? Task.CompletedTask);
        await Store.PutAsync(KeyOf(name, isPack: true), bytes, ended);
    }

    public string KeyOf(ChunkName name, bool isPack)
    {
        (string folder, string text) = (isPack ? Packs : Chunks, name.ToString());
        return $"{folder}{text[..2]}/{text}{SuffixIn(folder)}";
    }

    public ChunkName NameOf(ReadOnlySpan<byte> plain) => _codec.NameOf(plain);

    public NewBlob EncodeData(ReadOnlySpan<byte> plain) =>
        new(NameOf(plain), plain.Length, _codec.Encode(plain));

    public NewBlob EncodeIndex(ReadOnlySpan<byte> text) =>
        new(_indexCodec.NameOf(text), text.Length, _indexCodec.Encode(text));

    /// <summary>Fills a buffer that has the length of a blob's plain bytes, and returns it.</summary>
    /// <exception cref="DamageException">The blob is missing or damaged.</exception>
    public Task<Memory<byte>> ReadDataAsync(Blob blob, Memory<byte> plain, CancellationToken ended) =>
        ReadBlobAsync(blob, _codec, plain, bytes => bytes, ended);

    /// <exception cref="DamageException">The index is missing or damaged.</exception>
    public Task<SectionIndex> ReadSectionAsync(SectionEntry entry, long sizeBytes, CancellationToken ended) =>
        ReadBlobAsync(entry.Index, _indexCodec, new byte[entry.Index.PlainBytes],
            text => SectionIndex.Parse(text.Span, SectionIndex.RangeOf(entry.Number, sizeBytes)), ended);

    /// <exception cref="DamageException">The index is missing or damaged.</exception>
    public Task<SegmentIndex> ReadSegmentAsync(SegmentEntry entry, long sizeBytes, CancellationToken ended) =>
        ReadBlobAsync(entry.Index, _indexCodec, new byte[entry.Index.PlainBytes],
            text => SegmentIndex.Parse(text.Span, SegmentIndex.RangeOf(entry.Number, sizeBytes)), ended);

    private async Task<T> ReadBlobAsync<T>(
        Blob blob, ChunkCodec codec, Memory<byte> plain, Func<Memory<byte>, T> parse, CancellationToken ended)
    {
        string key = KeyOf(blob.Holder, isPack: !blob.IsChunk);
        ByteRange? part = blob.IsChunk ? null : new ByteRange(blob.OffsetBytes, blob.StoredBytes);
        try
        {
            if (await GetDataAsync(key, part, blob.IsChunk ? blob.PlainBytes : blob.StoredBytes, ended)
                is { } stored)
            {
                codec.Decode(blob.Name, stored, plain.Span);
                return parse(plain);
            }
        }
        catch (DamageException damage)
        {
            throw new DamageException($"{key} is damaged: {damage.Message}")
            {
                Holder = blob.Holder, IsPresent = true,
            };
        }

        throw new DamageException($"{key} is missing") { Holder = blob.Holder };
    }

    private string SuffixIn(string folder) => (folder, Config.IsEncrypted) switch
    {
        (Packs, _) => "",
        (_, true) => ".zst.age",
        _ => ".zst",
    };

    private bool TryParseKey(string key, string folder, out ChunkName name)
    {
        ReadOnlySpan<char> rest = key.AsSpan(folder.Length), suffix = SuffixIn(folder);
        name = default;
        return rest.Length == 3 + ChunkName.Digits + suffix.Length && rest[2] == '/' &&
            rest[3..].StartsWith(rest[..2]) && rest.EndsWith(suffix) &&
            ChunkName.TryParse(rest.Slice(3, ChunkName.Digits), out name);
    }
}
