using System.Buffers.Binary;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Snapshots;

/// <summary>
/// Names one moment in a volume's history, so that a later snapshot can tell what has changed since.
/// </summary>
/// <param name="First">
/// Tells histories with equal epochs apart: the epoch's first sequence, mixed with its tag.
/// </param>
/// <param name="Sequence">The last operation before that moment.</param>
public readonly record struct ChangeMark(VolumeId Volume, ulong Epoch, ulong First, ulong Sequence)
{
    private const int SizeBytes = 40;

    /// <summary>Reads the form of <see cref="ToString"/>, in either case and with space around it.</summary>
    public static bool TryParse(ReadOnlySpan<char> text, out ChangeMark mark)
    {
        mark = default;
        text = text.Trim();
        Span<byte> bytes = stackalloc byte[SizeBytes];
        if (text.Length != 2 * SizeBytes ||
            Convert.FromHexString(text, bytes, out _, out _) != System.Buffers.OperationStatus.Done)
        {
            return false;
        }

        mark = new(
            new(BinaryPrimitives.ReadUInt128BigEndian(bytes)),
            BinaryPrimitives.ReadUInt64BigEndian(bytes[16..]),
            BinaryPrimitives.ReadUInt64BigEndian(bytes[24..]),
            BinaryPrimitives.ReadUInt64BigEndian(bytes[32..]));
        return true;
    }

    /// <summary>80 hexadecimal digits.</summary>
    public override string ToString() => $"{Volume}{Epoch:x16}{First:x16}{Sequence:x16}";
}
