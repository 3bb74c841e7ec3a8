using System.Runtime.InteropServices;

namespace Ublk.Node.Drills.History;

/// <summary>
/// The content of a block of the load: its number and a unique value, again every 16 bytes, so that a torn or
/// misplaced block shows.
/// </summary>
internal static class BlockStamp
{
    public const int Bytes = 4096;

    /// <summary>The value of a block that is neither zeros nor one whole write to this block.</summary>
    public const long Torn = -1;

    public static void Fill(Span<byte> bytes, int block, long value) =>
        MemoryMarshal.Cast<byte, UInt128>(bytes).Fill(new UInt128((ulong)block, (ulong)value));

    /// <summary>The value in a block; 0 for zeros.</summary>
    public static long Read(ReadOnlySpan<byte> bytes, int block)
    {
        ReadOnlySpan<UInt128> stamps = MemoryMarshal.Cast<byte, UInt128>(bytes);
        long value = (long)(ulong)stamps[0];
        UInt128 whole = value > 0 ? new UInt128((ulong)block, (ulong)value) : UInt128.Zero;
        return stamps.ContainsAnyExcept(whole) ? Torn : value;
    }
}
