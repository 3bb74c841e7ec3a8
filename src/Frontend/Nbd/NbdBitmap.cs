using System.Text;

namespace Ublk.Frontend.Nbd;

/// <summary>
/// Says which ranges of an export have changed, as the metadata context qemu:dirty-bitmap:NAME. Source:
/// docs/interop/nbd of QEMU.
/// </summary>
/// <param name="name">The context's last part.</param>
/// <param name="runAt">
/// For an offset below the size: how many bytes from there on, at least one, are all dirty or all clean.
/// Called on the export's loop.
/// </param>
public sealed class NbdBitmap(string name, Func<long, (long LengthBytes, bool IsDirty)> runAt)
{
    private readonly byte[] _context = Encoding.UTF8.GetBytes(ContextOf(name));

    internal ReadOnlySpan<byte> Context => _context;

    /// <summary>The full name of a bitmap's context.</summary>
    /// <param name="name">Its last part.</param>
    public static string ContextOf(string name) => $"qemu:dirty-bitmap:{name}";

    // A list may ask for all contexts that begin with a query, up to a colon.
    internal bool IsAsked(ReadOnlySpan<byte> query, bool isList) => query.SequenceEqual(_context) ||
        (isList && query is [.., (byte)':'] && Context.StartsWith(query));

    internal NbdExtent ExtentAt(long offsetBytes)
    {
        (long length, bool isDirty) = runAt(offsetBytes);
        return new NbdExtent(length, isDirty ? NbdExtentFlags.Dirty : NbdExtentFlags.None);
    }
}
