using System.Globalization;

namespace Ublk.Csi.Mounting;

/// <summary>The range of a filesystem for one run of fstrim.</summary>
internal readonly record struct TrimPiece(long OffsetBytes, long LengthBytes)
{
    // A pod that ends waits for at most one piece, and a snapshot is dropped if a discard takes it too long.
    private const long UsualBytes = 1L << 30;

    public static TrimPiece First => new(0, UsualBytes);

    /// <summary>Reads "PATH: 8 GiB (8589934592 bytes) trimmed"; 0 for another text.</summary>
    public static long TrimmedBytesIn(string output) => long.TryParse(
        output[(output.LastIndexOf('(') + 1)..].Split(' ')[0], CultureInfo.InvariantCulture, out long bytes)
        ? bytes : 0;

    /// <summary>The size leaves out the filesystem's own blocks, so the last piece is open-ended.</summary>
    public bool IsLast(long sizeBytes) => OffsetBytes + LengthBytes + UsualBytes > sizeBytes;

    /// <summary>
    /// In older kernels, XFS discards the whole of each free extent that touches a piece. So the next piece
    /// is long enough to get past those. Skipping that much instead would miss the extents between them.
    /// </summary>
    public TrimPiece Next(long trimmedBytes) =>
        new(OffsetBytes + LengthBytes, Math.Max(UsualBytes, trimmedBytes));
}
