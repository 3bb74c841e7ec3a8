using System.Buffers;
using System.Buffers.Binary;
using System.Security.Cryptography;
using Ublk.Uring.Native;

namespace Ublk.Wire.Security;

/// <summary>
/// One direction of the records between nodes: its key, and the count of its records. Used by one thread at
/// a time. A record is a TLS 1.3 record without the inner type byte, which would force a copy of the payload:
/// <code>
/// 17 03 03 | length of the rest, 2 bytes, big-endian | AES-128-GCM ciphertext | tag, 16 bytes
/// </code>
/// The first five bytes are the associated data. A record without plaintext ends the stream.
/// </summary>
internal sealed class RecordCipher : IDisposable
{
    /// <summary>Bytes before the ciphertext.</summary>
    public const int HeadBytes = 5;

    /// <summary>Bytes by which a record is longer than its plaintext.</summary>
    public const int OverheadBytes = HeadBytes + GcmKey.TagBytes;

    /// <summary>The most plaintext in one record: what the length can express.</summary>
    public const int MaxPlainBytes = ushort.MaxValue - GcmKey.TagBytes;

    /// <summary>
    /// Records after which both sides derive the next key. They hold at most 2^36 bytes; RFC 8446, section
    /// 5.5, allows 2^38.5.
    /// </summary>
    public const int RecordsPerKey = 1 << 20;

    // Pinned, so that the collector leaves no copies that cannot be wiped.
    private readonly byte[] _secret = GC.AllocateArray<byte>(RecordKeys.SecretBytes, pinned: true);
    private readonly byte[] _iv = GC.AllocateArray<byte>(GcmKey.NonceBytes, pinned: true);
    private readonly int _recordsPerKey;
    private GcmKey _aes;
    private long _number;

    /// <summary>Derives the first key.</summary>
    /// <param name="secret">The direction's traffic secret; copied.</param>
    /// <param name="recordsPerKey">The same on both sides; only tests change it.</param>
    public RecordCipher(ReadOnlySpan<byte> secret, int recordsPerKey = RecordsPerKey)
    {
        secret.CopyTo(_secret);
        _recordsPerKey = recordsPerKey;
        _aes = DeriveKey();
    }

    private static ReadOnlySpan<byte> Prefix => [0x17, 0x03, 0x03];

    /// <summary>The length of a record's plaintext, which is not proved before it is opened.</summary>
    /// <param name="head">The first bytes of the record.</param>
    /// <exception cref="IOException">No record begins like this.</exception>
    public static int PlainBytesOf(ReadOnlySpan<byte> head)
    {
        int length = BinaryPrimitives.ReadUInt16BigEndian(head[Prefix.Length..]) - GcmKey.TagBytes;
        return head.StartsWith(Prefix) && length >= 0 ? length
            : throw new IOException("the peer sent something that is not an encrypted record");
    }

    /// <summary>Makes the next record, and returns its length.</summary>
    /// <param name="plain">The plaintext: outside the record, or exactly behind its head.</param>
    /// <param name="record">Room for the record.</param>
    public int Seal(ReadOnlySpan<byte> plain, Span<byte> record)
    {
        Prefix.CopyTo(record);
        ushort length = checked((ushort)(plain.Length + GcmKey.TagBytes));
        BinaryPrimitives.WriteUInt16BigEndian(record[Prefix.Length..], length);
        Span<byte> nonce = stackalloc byte[GcmKey.NonceBytes];
        NextNonce(nonce);
        _aes.Encrypt(nonce, record[..HeadBytes], plain, record.Slice(HeadBytes, length));
        return plain.Length + OverheadBytes;
    }

    /// <summary>Decrypts the next record.</summary>
    /// <param name="record">The whole record.</param>
    /// <param name="plain">Exactly as long as its plaintext; zeros after a failure.</param>
    /// <exception cref="IOException">It is not the record that the peer sent next.</exception>
    public void Open(in ReadOnlySequence<byte> record, Span<byte> plain)
    {
        Span<byte> nonce = stackalloc byte[GcmKey.NonceBytes];
        NextNonce(nonce);
        Span<byte> head = stackalloc byte[HeadBytes];
        record.Slice(0, HeadBytes).CopyTo(head);
        if (!_aes.TryDecrypt(nonce, head, record.Slice(HeadBytes), plain))
        {
            throw new IOException("an encrypted record was changed, repeated or lost on its way");
        }
    }

    /// <summary>Wipes the keys.</summary>
    public void Dispose()
    {
        _aes.Dispose();
        CryptographicOperations.ZeroMemory(_secret);
        CryptographicOperations.ZeroMemory(_iv);
    }

    // RFC 8446, section 5.3. Counted before the cipher runs, so that no failure can repeat a nonce.
    private void NextNonce(Span<byte> nonce)
    {
        if (_number == _recordsPerKey)
        {
            Renew();
        }

        _iv.CopyTo(nonce);
        Span<byte> last = nonce[^sizeof(long)..];
        BinaryPrimitives.WriteInt64BigEndian(last, BinaryPrimitives.ReadInt64BigEndian(last) ^ _number++);
    }

    // RFC 8446, section 7.2.
    private void Renew()
    {
        // A wiped secret would give a key that everybody knows.
        ObjectDisposedException.ThrowIf(!_secret.AsSpan().ContainsAnyExcept((byte)0), this);
        Span<byte> next = stackalloc byte[RecordKeys.SecretBytes];
        RecordKeys.Expand(_secret, "traffic upd"u8, next);
        next.CopyTo(_secret);
        CryptographicOperations.ZeroMemory(next);
        _aes.Dispose();
        _aes = DeriveKey();
        _number = 0;
    }

    // RFC 8446, section 7.3.
    private GcmKey DeriveKey()
    {
        Span<byte> key = stackalloc byte[GcmKey.KeyBytes];
        RecordKeys.Expand(_secret, "key"u8, key);
        RecordKeys.Expand(_secret, "iv"u8, _iv);
        var aes = new GcmKey(key);
        CryptographicOperations.ZeroMemory(key);
        return aes;
    }
}
