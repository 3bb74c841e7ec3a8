using System.Buffers.Binary;
using Ublk.Wire;

namespace Ublk.Replication.Checksums;

/// <summary>
/// The marker written over a 4 KiB block whose data is lost. It keeps older data from being mistaken for the
/// block, even if the checksum becomes unknown or the image is read directly. Each 512-byte sector has its
/// own marker, because part of the block may be written later:
/// <code>
/// offset size
///   0  16  "UBLK LOST BLOCK", zero
///  16   8  offset of the block in the volume, little endian
///  24   4  the checksum of what was lost (<see cref="BlockChecksum"/>)
///  28   4  CRC-32C of the 28 bytes before
///  32      zero
/// </code>
/// </summary>
internal static class LostBlock
{
    private const int SectorBytes = 512;
    private const int OffsetAt = 16;
    private const int ChecksumAt = 24;
    private const int CrcAt = 28;
    private const int HeadBytes = 32;

    private static ReadOnlySpan<byte> Magic => "UBLK LOST BLOCK\0"u8;

    /// <summary>Fills a block.</summary>
    /// <param name="block">Its bytes, whole sectors.</param>
    /// <param name="offsetBytes">Its start in the volume.</param>
    /// <param name="checksum">The checksum of the lost data.</param>
    public static void Fill(Span<byte> block, long offsetBytes, uint checksum)
    {
        block.Clear();
        for (; !block.IsEmpty; block = block[SectorBytes..])
        {
            WriteHead(block, offsetBytes, checksum);
        }
    }

    /// <summary>Whether any sector of a block has the marker.</summary>
    /// <param name="offsetBytes">Its start in the volume.</param>
    /// <param name="checksum">The checksum of the lost data.</param>
    public static bool Is(ReadOnlySpan<byte> block, long offsetBytes, out uint checksum)
    {
        checksum = 0;
        Span<byte> head = stackalloc byte[HeadBytes];
        for (; block.Length >= SectorBytes; block = block[SectorBytes..])
        {
            if (block.StartsWith(Magic))
            {
                checksum = BinaryPrimitives.ReadUInt32LittleEndian(block[ChecksumAt..]);
                WriteHead(head, offsetBytes, checksum);
                if (block[..HeadBytes].SequenceEqual(head))
                {
                    return true;
                }
            }
        }

        return false;
    }

    private static void WriteHead(Span<byte> head, long offsetBytes, uint checksum)
    {
        Magic.CopyTo(head);
        BinaryPrimitives.WriteInt64LittleEndian(head[OffsetAt..], offsetBytes);
        BinaryPrimitives.WriteUInt32LittleEndian(head[ChecksumAt..], checksum);
        BinaryPrimitives.WriteUInt32LittleEndian(head[CrcAt..], Crc32C.Compute(head[..CrcAt]));
    }
}
