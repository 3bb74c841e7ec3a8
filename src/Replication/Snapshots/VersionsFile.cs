using System.Buffers.Binary;
using Ublk.Replication.Store;
using Ublk.Wire;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Snapshots;

/// <summary>
/// The stored form of a <see cref="ChangeTable"/> (docs/internals/disk-format.md, "Snapshots").
/// </summary>
internal static class VersionsFile
{
    private const uint Format = 1;

    private static ReadOnlySpan<byte> Magic => "UBLKSNAP"u8;

    /// <summary>The bytes of the file.</summary>
    public static byte[] Encode(ChangeTable table)
    {
        using var bytes = new MemoryStream();
        using var writer = new BinaryWriter(bytes);
        writer.Write(Magic);
        writer.Write(Format);
        writer.Write(table.BlockBytes);
        writer.Write(table.SizeBytes);
        writer.Write((ulong)table.Volume.Value);
        writer.Write((ulong)(table.Volume.Value >> 64));
        writer.Write(table.Sequence);
        writer.Write(table.History.Length);
        foreach (HistoryPoint epoch in table.History)
        {
            writer.Write(epoch.Epoch);
            writer.Write(epoch.Sequence);
        }

        foreach ((int first, int end, ulong version) in table.Versions.Runs)
        {
            writer.Write(end - first);
            writer.Write(version);
        }

        // They come last, because the files of early releases end before them.
        foreach (EpochTag tag in table.Tags)
        {
            writer.Write(tag.Bits);
        }

        writer.Write(Crc32C.Compute(bytes.GetBuffer().AsSpan(0, (int)bytes.Length)));
        return bytes.ToArray();
    }

    /// <summary>Reads the bytes of a file.</summary>
    /// <param name="path">Names the file in errors.</param>
    /// <exception cref="SnapshotException">It is damaged, or of a later format.</exception>
    public static ChangeTable Decode(byte[] bytes, string path)
    {
        int end = bytes.Length - sizeof(uint);
        if (end < Magic.Length + sizeof(uint) || !bytes.AsSpan().StartsWith(Magic) ||
            BinaryPrimitives.ReadUInt32LittleEndian(bytes.AsSpan(end)) !=
            Crc32C.Compute(bytes.AsSpan(0, end)))
        {
            throw Damaged(path);
        }

        using var reader = new BinaryReader(new MemoryStream(bytes, Magic.Length, end - Magic.Length));
        if (reader.ReadUInt32() is not Format and var format)
        {
            throw new SnapshotException($"{path} has format {format}, which needs a newer qublk");
        }

        try
        {
            return Read(reader) ?? throw Damaged(path);
        }
        catch (EndOfStreamException)
        {
            throw Damaged(path);
        }
    }

    private static ChangeTable? Read(BinaryReader reader)
    {
        int blockBytes = reader.ReadInt32();
        long sizeBytes = reader.ReadInt64();
        ulong low = reader.ReadUInt64(), high = reader.ReadUInt64(), sequence = reader.ReadUInt64();
        int epochs = reader.ReadInt32();
        if (blockBytes <= 0 || sizeBytes is <= 0 or > StoreFormat.MaxVolumeBytes ||
            epochs is <= 0 or > StoreFormat.MaxHistory)
        {
            return null;
        }

        var history = new HistoryPoint[epochs];
        for (int at = 0; at < epochs; at++)
        {
            history[at] = new HistoryPoint(reader.ReadUInt64(), reader.ReadUInt64());
        }

        var versions = new VersionRuns();
        for (int regions = MetadataState.RegionsOf(sizeBytes); versions.Regions < regions;)
        {
            int count = reader.ReadInt32();
            if (count <= 0 || count > regions - versions.Regions)
            {
                return null;
            }

            versions.Append(count, reader.ReadUInt64());
        }

        var tags = new EpochTag[reader.BaseStream.Position < reader.BaseStream.Length ? epochs : 0];
        for (int at = 0; at < tags.Length; at++)
        {
            tags[at] = new EpochTag(reader.ReadUInt32());
        }

        var volume = new VolumeId(new UInt128(high, low));
        return new ChangeTable(volume, sizeBytes, blockBytes, sequence, history, versions) { Tags = tags };
    }

    private static SnapshotException Damaged(string path) =>
        new($"{path} is damaged, so its snapshot cannot be used; delete the snapshot");
}
