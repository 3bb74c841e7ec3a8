using System.Buffers;
using System.Collections.Concurrent;
using Ublk.Backups.Age;
using ZstdSharp;

namespace Ublk.Backups;

/// <summary>Turns plain bytes into a chunk or a blob, and back. Thread-safe.</summary>
/// <param name="recipients">Whom objects are encrypted to; none for a plain repository.</param>
/// <param name="namingKey">Null for a plain repository.</param>
/// <param name="identities">The secret keys; none if nothing is decrypted.</param>
internal sealed class ChunkCodec(
    IReadOnlyList<AgeRecipient> recipients, NamingKey? namingKey, IReadOnlyList<AgeIdentity> identities)
    : IDisposable
{
    private const int Level = 3;

    // Each has tables of a MiB or more, which are too dear to make for every chunk.
    private readonly ConcurrentQueue<Compressor> _compressors = new();
    private readonly ConcurrentQueue<Decompressor> _decompressors = new();

    public ChunkName NameOf(ReadOnlySpan<byte> plain) => ChunkName.Of(plain, namingKey);

    public byte[] Encode(ReadOnlySpan<byte> plain)
    {
        using IMemoryOwner<byte> room =
            MemoryPool<byte>.Shared.Rent(Compressor.GetCompressBound(plain.Length));
        Compressor compressor = _compressors.TryDequeue(out Compressor? idle) ? idle : new Compressor(Level);
        try
        {
            Span<byte> packed = room.Memory.Span[..compressor.Wrap(plain, room.Memory.Span)];
            return recipients.Count == 0 ? packed.ToArray() : AgeFile.Encrypt(packed, recipients);
        }
        finally
        {
            _compressors.Enqueue(compressor);
        }
    }

    /// <summary>Unpacks an object, and checks it against its name.</summary>
    /// <param name="plain">As long as its plain bytes.</param>
    /// <exception cref="DamageException">It is not that chunk.</exception>
    public void Decode(ChunkName name, ReadOnlySpan<byte> stored, Span<byte> plain)
    {
        Decompressor decompressor = _decompressors.TryDequeue(out Decompressor? idle) ? idle : new();
        try
        {
            int length = decompressor.Unwrap(
                recipients.Count == 0 ? stored : AgeFile.Decrypt(stored, identities), plain);
            if (length != plain.Length || NameOf(plain) != name)
            {
                throw new DamageException("its bytes do not match its name");
            }
        }
        catch (ZstdException)
        {
            throw new DamageException("it cannot be decompressed");
        }
        catch (AgeException)
        {
            throw new DamageException("it cannot be decrypted");
        }
        finally
        {
            _decompressors.Enqueue(decompressor);
        }
    }

    public void Dispose()
    {
        foreach (IDisposable idle in _compressors.Concat<IDisposable>(_decompressors))
        {
            idle.Dispose();
        }
    }
}
