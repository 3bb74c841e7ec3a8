using System.Buffers;
using System.Collections.Concurrent;
using System.IO.Compression;
using Ublk.Backups.Age;

namespace Ublk.Backups;

/// <summary>Turns plain bytes into a chunk or a blob, and back. Thread-safe.</summary>
/// <param name="recipients">Whom objects are encrypted to; none for a plain repository.</param>
/// <param name="namingKey">Null for a plain repository.</param>
/// <param name="identities">The secret keys; none if nothing is decrypted.</param>
internal sealed class ChunkCodec(
    IReadOnlyList<AgeRecipient> recipients, NamingKey? namingKey, IReadOnlyList<AgeIdentity> identities)
    : IDisposable
{
    // Level 3, the default of zstd, saves a tenth of the bytes, but takes two to five times as long.
    private const int Level = 1;

    // Each has tables of a MiB or more, which are too dear to make for every chunk.
    private readonly ConcurrentQueue<ZstandardEncoder> _encoders = new();
    private readonly ConcurrentQueue<ZstandardDecoder> _decoders = new();

    public ChunkName NameOf(ReadOnlySpan<byte> plain) => ChunkName.Of(plain, namingKey);

    public byte[] Encode(ReadOnlySpan<byte> plain)
    {
        using IMemoryOwner<byte> room =
            MemoryPool<byte>.Shared.Rent((int)ZstandardEncoder.GetMaxCompressedLength(plain.Length));
        ZstandardEncoder encoder = _encoders.TryDequeue(out ZstandardEncoder? idle) ? idle : new(Level);
        OperationStatus status =
            encoder.Compress(plain, room.Memory.Span, out _, out int length, isFinalBlock: true);
        encoder.Reset();
        _encoders.Enqueue(encoder);
        if (status != OperationStatus.Done)
        {
            throw new IOException($"zstd cannot compress {plain.Length} bytes: {status}");
        }

        Span<byte> packed = room.Memory.Span[..length];
        return recipients.Count == 0 ? packed.ToArray() : AgeFile.Encrypt(packed, recipients);
    }

    /// <summary>Unpacks an object, and checks it against its name.</summary>
    /// <param name="plain">As long as its plain bytes.</param>
    /// <exception cref="DamageException">It is not that chunk.</exception>
    public void Decode(ChunkName name, ReadOnlySpan<byte> stored, Span<byte> plain)
    {
        bool isPlain = recipients.Count == 0;
        using IMemoryOwner<byte> room = MemoryPool<byte>.Shared.Rent(isPlain ? 0 : stored.Length);
        try
        {
            Decompress(isPlain ? stored : AgeFile.Decrypt(stored, identities, room.Memory.Span), plain);
        }
        catch (AgeException)
        {
            throw new DamageException("it cannot be decrypted");
        }

        if (NameOf(plain) != name)
        {
            throw new DamageException("its bytes do not match its name");
        }
    }

    public void Dispose()
    {
        foreach (IDisposable idle in _encoders.Concat<IDisposable>(_decoders))
        {
            idle.Dispose();
        }
    }

    private void Decompress(ReadOnlySpan<byte> packed, Span<byte> plain)
    {
        ZstandardDecoder decoder = _decoders.TryDequeue(out ZstandardDecoder? idle) ? idle : new();
        bool isWhole;
        try
        {
            isWhole =
                decoder.Decompress(packed, plain, out int read, out int written) == OperationStatus.Done &&
                read == packed.Length && written == plain.Length;
        }
        catch (Exception failure) when (failure is IOException or InvalidDataException)
        {
            // A damaged header may ask for a huge window, or for a dictionary.
            isWhole = false;
        }

        decoder.Reset();
        _decoders.Enqueue(decoder);
        if (!isWhole)
        {
            throw new DamageException("it cannot be decompressed");
        }
    }
}
