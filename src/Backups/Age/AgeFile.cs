using System.Buffers.Binary;
using System.Security.Cryptography;

namespace Ublk.Backups.Age;

/// <summary>
/// Encrypts and decrypts in the format that the program age reads (C2SP age, v1): a header, a salt, and the
/// bytes in sealed pieces. Anyone who has a public key can make a file for it. Thread-safe.
/// </summary>
internal static class AgeFile
{
    private const int SaltBytes = 16;
    private const int PieceBytes = 64 << 10;
    private const int TagBytes = AgeStanza.TagBytes;

    /// <summary>Makes a file that the identity of each recipient opens.</summary>
    public static byte[] Encrypt(ReadOnlySpan<byte> plain, IReadOnlyList<AgeRecipient> recipients)
    {
        ArgumentOutOfRangeException.ThrowIfZero(recipients.Count, nameof(recipients));
        byte[] fileKey = RandomNumberGenerator.GetBytes(AgeStanza.FileKeyBytes);
        byte[] salt = RandomNumberGenerator.GetBytes(SaltBytes);
        byte[] start = [.. AgeHeader.Write(fileKey, recipients), .. salt];
        int pieces = Pieces(plain.Length, PieceBytes);
        byte[] file = GC.AllocateUninitializedArray<byte>(start.Length + plain.Length + (pieces * TagBytes));
        start.CopyTo(file, 0);

        using ChaCha20Poly1305 cipher = AgeStanza.Cipher(fileKey, salt, "payload"u8);
        Span<byte> rest = file.AsSpan(start.Length);
        for (int piece = 0; piece < pieces; piece++)
        {
            int length = Math.Min(plain.Length, PieceBytes);
            cipher.Encrypt(
                Nonce(piece, pieces), plain[..length], rest[..length], rest.Slice(length, TagBytes));
            plain = plain[length..];
            rest = rest[(length + TagBytes)..];
        }

        return file;
    }

    /// <summary>The bytes in a file; never a part of them.</summary>
    /// <exception cref="AgeException">It is damaged, or for other keys.</exception>
    public static byte[] Decrypt(ReadOnlySpan<byte> file, IReadOnlyList<AgeIdentity> identities) =>
        Decrypt(file, identities, new byte[file.Length]).ToArray();

    /// <summary>The same, in a buffer that is as long as the file.</summary>
    public static Span<byte> Decrypt(
        ReadOnlySpan<byte> file, IReadOnlyList<AgeIdentity> identities, Span<byte> room)
    {
        byte[] fileKey = AgeHeader.Open(file, identities, out int headerBytes);
        int sealedBytes = file.Length - headerBytes - SaltBytes;
        int pieces = Pieces(sealedBytes, PieceBytes + TagBytes);

        // Only the piece of an empty file is empty.
        int lastBytes = sealedBytes - ((pieces - 1) * (PieceBytes + TagBytes)) - TagBytes;
        if (lastBytes < (pieces == 1 ? 0 : 1))
        {
            throw Damaged();
        }

        using ChaCha20Poly1305 cipher =
            AgeStanza.Cipher(fileKey, file.Slice(headerBytes, SaltBytes), "payload"u8);
        ReadOnlySpan<byte> rest = file[^sealedBytes..];
        Span<byte> plain = room[..(sealedBytes - (pieces * TagBytes))];
        try
        {
            for (int piece = 0; piece < pieces; piece++)
            {
                int length = piece < pieces - 1 ? PieceBytes : lastBytes;
                cipher.Decrypt(
                    Nonce(piece, pieces), rest[..length], rest.Slice(length, TagBytes),
                    plain.Slice(piece * PieceBytes, length));
                rest = rest[(length + TagBytes)..];
            }
        }
        catch (AuthenticationTagMismatchException)
        {
            throw Damaged();
        }

        return plain;
    }

    private static int Pieces(int lengthBytes, int pieceBytes) =>
        1 + (Math.Max(lengthBytes - 1, 0) / pieceBytes);

    // The number of the piece, and whether it is the last: no piece can be moved or left out.
    private static byte[] Nonce(int piece, int pieces)
    {
        byte[] nonce = new byte[AgeStanza.NonceBytes];
        BinaryPrimitives.WriteInt32BigEndian(nonce.AsSpan(^5..), piece);
        nonce[^1] = piece == pieces - 1 ? (byte)1 : (byte)0;
        return nonce;
    }

    private static AgeException Damaged() => new("its encrypted bytes are damaged or cut off");
}
