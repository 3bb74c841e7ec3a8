using System.Diagnostics.CodeAnalysis;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;

namespace Ublk.Tests.Simulation.World;

/// <summary>
/// The metadata file of a replica: one durable write at a time. A write that is in flight when the process
/// is killed or the power is lost arrives, or not, or in some of its sectors of 512 bytes.
/// </summary>
internal sealed partial class SimulatedMetadata : IMetadataReader, INodeWatcher
{
    private const int SectorBytes = 512;

    private readonly SimulatedNode _node;
    private readonly SimulationClock _clock;
    private readonly SimulationRandom _random;
    private readonly WorldPools _pools;
    private readonly byte[] _underWay = new byte[MetadataRecord.Bytes];
    private ImagePages _pages;
    private Known?[] _known;
    private long _underWayAt;
    private int _writeNumber;

    /// <summary>Makes an empty file.</summary>
    public SimulatedMetadata(
        SimulatedNode node, SimulationClock clock, WorldPools pools, SimulationRandom random,
        RingLayout layout)
    {
        _node = node;
        _clock = clock;
        _random = random;
        _pools = pools;
        Begin(layout);
        node.Watch(this);
    }

    /// <summary>Completion callback of a write, in the process: 0 or −errno.</summary>
    public Action<int> Ended { get; set; } = _ => { };

    /// <summary>Where records lie.</summary>
    public RingLayout Layout { get; private set; }

    /// <summary>How long a write takes.</summary>
    public LatencyModel Latency { get; set; } = LatencyModel.Disk;

    /// <summary>How often a write fails, in a thousand.</summary>
    public int WriteErrorPermille { get; set; }

    /// <summary>How often a block cannot be read, in a thousand.</summary>
    public int ReadErrorPermille { get; set; }

    /// <summary>Whether a write is in flight.</summary>
    public bool IsBusy { get; private set; }

    /// <summary>Writes 4096 bytes durably.</summary>
    /// <param name="offsetBytes">Offset in the file.</param>
    /// <param name="record">The bytes, unchanged until the end.</param>
    public void Write(long offsetBytes, in IoBuffer record)
    {
        if (IsBusy)
        {
            throw new InvalidOperationException("two writes of the metadata at once");
        }

        IsBusy = true;
        _underWayAt = offsetBytes;
        record.Span.CopyTo(_underWay);
        int number = ++_writeNumber;
        int process = _node.Process;
        IoBuffer source = record;
        _clock.After(Latency.Draw(_random), () => End(number, process, source));
    }

    /// <summary>Writes at once, for the format of the replica.</summary>
    /// <param name="offsetBytes">Offset in the file.</param>
    public void Put(long offsetBytes, ReadOnlySpan<byte> bytes)
    {
        _known[offsetBytes / PagePool.PageBytes] = null;
        _pages.WriteThrough(offsetBytes, bytes);
    }

    public RecordVerdict Open(long offsetBytes, Incarnation identity, out OpenRecord record)
    {
        ReadOnlySpan<byte> page = _pages.Page(offsetBytes);
        ref Known? known = ref _known[offsetBytes / PagePool.PageBytes];
        if (known is not { } same || same.Identity != identity)
        {
            RecordVerdict verdict = MetadataRecord.Open(page, identity, out record);
            known = new Known(identity, verdict, record.Header, record.Crc);
        }
        else
        {
            record = same.Verdict == RecordVerdict.Valid
                ? new OpenRecord(same.Header, same.Crc, MetadataRecord.Payload(page, same.Header)) : default;
        }

        return _random.Chance(ReadErrorPermille) ? RecordVerdict.Damaged : known.Value.Verdict;
    }

    /// <summary>The file is lost, with the disk: another one, empty, is in its place.</summary>
    /// <param name="layout">Where its records lie; as long as before.</param>
    public void Replace(RingLayout layout)
    {
        if (layout.Records != Layout.Records)
        {
            throw new ArgumentException("another length", nameof(layout));
        }

        Layout = layout;
        Array.Clear(_known);
        _pages.Reset(layout.OffsetOfVaultSlot(0) + StoreFormat.TrailerBytes);
    }

    public void OnProcessKilled()
    {
        Tear();
        CutMoveOff();
    }

    public void OnPowerLost()
    {
        OnProcessKilled();
        ForgetRename();
    }

    [MemberNotNull(nameof(_pages), nameof(_known))]
    private void Begin(RingLayout layout)
    {
        long length = layout.OffsetOfVaultSlot(0) + StoreFormat.TrailerBytes;
        (_pages, _known, Layout) =
            (_pools.RentImage(length), new Known?[length / PagePool.PageBytes], layout);
    }

    private void End(int number, int process, IoBuffer source)
    {
        if (!IsBusy || number != _writeNumber)
        {
            return; // Torn meanwhile.
        }

        bool isSame = source.Span.SequenceEqual(_underWay);
        if (!isSame && _node.IsRunning && process == _node.Process)
        {
            throw new InvalidOperationException("a record was changed while it was being written");
        }

        bool isFailed = _random.Chance(WriteErrorPermille);
        if (isFailed)
        {
            Tear();
        }
        else
        {
            IsBusy = false;
            Put(_underWayAt, _underWay);
        }

        int result = isFailed ? -Errno.EIO : 0;
        _node.Tell(process, () => Ended(result));
    }

    private void Tear()
    {
        if (!IsBusy)
        {
            return;
        }

        IsBusy = false;
        int kept = _random.Below(3) * 500;
        for (int at = 0; at < _underWay.Length; at += SectorBytes)
        {
            if (_random.Chance(kept))
            {
                Put(_underWayAt + at, _underWay.AsSpan(at, SectorBytes));
            }
        }
    }

    // The cached result of reading a page, dropped when the page is written. A ring is reopened often, and
    // only a few of its records change in between.
    private readonly record struct Known(
        Incarnation Identity, RecordVerdict Verdict, RecordHeader Header, uint Crc);
}
