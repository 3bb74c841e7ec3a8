namespace Ublk.Replication.Store;

/// <summary>The content of a ring slot.</summary>
internal enum SlotContent : byte
{
    /// <summary>Zeros, or a record of an earlier format: never written by this log.</summary>
    Empty,
    /// <summary>A whole record of this log.</summary>
    Record,
    /// <summary>Damaged, torn or unreadable.</summary>
    Damaged,
    /// <summary>A whole record of a later version.</summary>
    Newer,
}

/// <summary>A scan of the slots of a ring, without checking the chain.</summary>
internal sealed class RingScan
{
    /// <summary>Slots that a partial scan reads after the last record; the verdict needs two.</summary>
    private const int TailSlots = 64;

    private readonly Slot[] _slots;

    private RingScan(RingLayout layout) => _slots = new Slot[layout.Records];

    /// <summary>The highest record that is in its correct slot; 0 if there is none.</summary>
    public ulong Highest { get; private set; }

    /// <summary>The start of the last complete checkpoint, as the highest record names it.</summary>
    public ulong CheckpointBegin { get; private set; }

    /// <summary>The first number after the highest record whose slot was not read.</summary>
    public ulong End { get; private set; } = ulong.MaxValue;

    /// <summary>A slot; empty if it was not read.</summary>
    public ref readonly Slot this[int slot] => ref _slots[slot];

    /// <summary>Reads all slots.</summary>
    public static RingScan Of(IMetadataReader reader, RingLayout layout)
    {
        var scan = new RingScan(layout);
        for (int slot = 0; slot < layout.Records; slot++)
        {
            scan.Read(reader, layout, slot);
        }

        return scan;
    }

    /// <summary>
    /// Reads only the chain that ends with the record that a live page names, and the slots after it. Returns
    /// null if the log does not end with that record or the next, which a kill may have kept from the page.
    /// </summary>
    public static RingScan? UpTo(IMetadataReader reader, RingLayout layout, ulong liveRecord)
    {
        var scan = new RingScan(layout) { End = liveRecord + TailSlots };
        scan.Read(reader, layout, layout.SlotOf(liveRecord));
        ulong begin = scan.CheckpointBegin;
        if (scan.Highest != liveRecord || begin > liveRecord || scan.End - begin > (ulong)layout.Records)
        {
            return null;
        }

        for (ulong number = begin; number < scan.End; number++)
        {
            scan.Read(reader, layout, layout.SlotOf(number));
        }

        return scan.Highest <= liveRecord + 1 ? scan : null;
    }

    private void Read(IMetadataReader reader, RingLayout layout, int slot)
    {
        RecordVerdict verdict =
            reader.Open(RingLayout.OffsetOfSlot(slot), layout.Identity, out OpenRecord record);
        RecordHeader header = record.Header;
        ref Slot found = ref _slots[slot];
        found.Content = ContentOf(verdict, header);
        if (found.Content != SlotContent.Record)
        {
            return;
        }

        found.Number = header.Number;
        found.Crc = record.Crc;
        found.PreviousCrc = header.PreviousCrc;
        found.IsOpened = (header.Flags & RecordFlags.Opened) != RecordFlags.None;
        found.Mark = LastMarkOf(record.Payload);
        if (header.Number > Highest && layout.SlotOf(header.Number) == slot)
        {
            Highest = header.Number;
            CheckpointBegin = header.CheckpointBegin;
        }
    }

    private static SlotContent ContentOf(RecordVerdict verdict, in RecordHeader header) => verdict switch
    {
        RecordVerdict.Valid =>
            header.Kind == RecordKind.Ring && header.Number > 0 ? SlotContent.Record : SlotContent.Damaged,
        RecordVerdict.Blank or RecordVerdict.Foreign => SlotContent.Empty,
        RecordVerdict.Newer => SlotContent.Newer,
        _ => SlotContent.Damaged,
    };

    // The record's last batch marker: the offset of an unfinished batch, EndMark, or NoMark.
    private static short LastMarkOf(ReadOnlySpan<byte> payload)
    {
        short mark = Slot.NoMark;
        int length = payload.Length;
        int at = 0;
        while (MetadataEntry.TryTake(ref payload, out MetadataEntryType type, out _))
        {
            mark = type switch
            {
                MetadataEntryType.BatchBegin => (short)at,
                MetadataEntryType.BatchEnd => Slot.EndMark,
                _ => mark,
            };
            at = length - payload.Length;
        }

        return mark;
    }

    internal struct Slot
    {
        public const short NoMark = -1, EndMark = -2;

        public ulong Number;
        public uint Crc;
        public uint PreviousCrc;
        public SlotContent Content;
        public bool IsOpened;
        public short Mark;
    }
}
