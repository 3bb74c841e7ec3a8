using System.Buffers.Binary;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Store;

/// <summary>Whether a live page can be trusted.</summary>
public enum LivePageTrust : byte
{
    /// <summary>It belongs to this replica, this boot and this mounting, so it is exact.</summary>
    Trusted,
    /// <summary>There is none, or it was never completed.</summary>
    Absent,
    /// <summary>It belongs to another format of the replica, or to another version of the program.</summary>
    Foreign,
    /// <summary>
    /// The machine has rebooted since: the writes it lists may never have reached the disk.
    /// </summary>
    OtherBoot,
    /// <summary>The image's backing device has changed since: unsynced data may be gone.</summary>
    OtherBacking,
    /// <summary>
    /// The image's filesystem was mounted again, or was seen failing or missing: unsynced data may be gone.
    /// What the page says of durable records still holds.
    /// </summary>
    OtherMounting,
}

/// <summary>What a live page says of the operations that were applied.</summary>
/// <param name="Applied">A: everything up to it was applied.</param>
/// <param name="OutOfOrder">What was applied above it, ascending by sequence.</param>
/// <param name="HasFailed">Whether a sync or a write has failed: what was applied beyond D is void.</param>
public readonly record struct LiveProgress(
    HistoryPoint Applied, IReadOnlyList<LiveOperation> OutOfOrder, bool HasFailed = false);

/// <summary>An operation that was applied above A, as the live page names it.</summary>
/// <param name="Operation">What it did: 1 write, 2 discard, 3 zeroes, as in messages.</param>
/// <param name="OffsetBytes">Start in the volume, in bytes.</param>
/// <param name="LengthBytes">Length in bytes, above 0, at most 1 GiB.</param>
public readonly record struct LiveOperation(
    ulong Sequence, byte Operation, long OffsetBytes, int LengthBytes);

/// <summary>
/// A replica's volatile state: exact after a process is killed at any instruction, but invalid after a power
/// cut. All values are 8 bytes, little endian.
/// <code>
/// offset size
///      0  8  magic "UBLKLIV1"
///      8  8  format version
///     16 16  incarnation     (ids: most significant byte first)
///     32 16  boot id
///     48  8  instance of the backing device
///     56  8  regions
///     64  8  ready: 1 when the page is complete
///     72  8  number of the last durable record of the ring
///     80  8  condition (1 voided, 2 failed), a mirror of the ring's
///     88  8  progress area in use, 0 or 1
///     96  8  highest sequence known to be durable here and on W replicas; 0 from programs up to 0.3
///    104  8  mounting of the image's filesystem; 0 if unknown, all ones after its disk was seen failing
///    112  8  1 if the cache of checksums has memory
///    120  8  1 if no checksum is stale
///   4096     progress area 0
/// 204800     progress area 1
/// 405504 8n  version of each region
///
/// A progress area (200704 bytes):
///      0  8  epoch of the history
///      8  8  A
///     16     operations applied out of order, 8192 places of 24 bytes
///
/// A place:
///      0  8  sequence; 0 or up to A: the place is free, and the rest of it means nothing
///      8  8  offset in bytes
///     16  8  length in bytes (the low 32 bits) and operation (1 write, 2 discard, 3 zeroes) above
/// </code>
/// A kill cannot tear it, because each step of an operation takes effect with one store. A place in the list
/// gets its offset and length while it is free, and storing its sequence makes it valid. A rises with one
/// store, which also frees the places up to A. Places are filled from the first and emptied from the last, so
/// no used place ever follows one with sequence 0. Only a new history changes several related values: they
/// are written to the unused area, and one store switches to it. A new page becomes ready with its last
/// store.
/// </summary>
/// <typeparam name="TMemory">Its memory.</typeparam>
public sealed class LivePage<TMemory> where TMemory : struct, ILiveMemory
{
    private readonly TMemory _memory;
    private long _area;
    private int _nextPlace;

    /// <summary>Wraps memory as a live page; it need not be initialized yet.</summary>
    /// <param name="memory">
    /// At least as long as <see cref="LivePageLayout.BytesOf"/> says; all zeros, or a page of any version.
    /// </param>
    public LivePage(TMemory memory)
    {
        _memory = memory;
        _area = AreaInUse();
    }

    /// <summary>Regions that it has versions of.</summary>
    public int Regions => (int)_memory.Load(LivePageLayout.RegionsAt);

    /// <summary>The last durable record of the ring. Set before its completions are reported.</summary>
    public ulong LastRecord
    {
        get => _memory.Load(LivePageLayout.LastRecordAt);
        set => _memory.Store(LivePageLayout.LastRecordAt, value);
    }

    /// <summary>The replica's condition. A failure is recorded here before it is in the ring.</summary>
    public ReplicaCondition Condition
    {
        get => (ReplicaCondition)_memory.Load(LivePageLayout.ConditionAt);
        set => _memory.Store(LivePageLayout.ConditionAt, (ulong)value);
    }

    /// <summary>
    /// The highest bound under which the I-rule has allowed clearing. A hot region whose version is not above
    /// it has its intents only to spare later writes a mark.
    /// </summary>
    public ulong Clearable
    {
        get => _memory.Load(LivePageLayout.ClearableAt);
        set => _memory.Store(LivePageLayout.ClearableAt, value);
    }

    /// <summary>The mounting in which its writes were applied; 0 from programs up to 0.4.</summary>
    public ulong Mounting
    {
        get => _memory.Load(LivePageLayout.MountingAt);
        set => _memory.Store(LivePageLayout.MountingAt, value);
    }

    /// <summary>
    /// Whether there is a cache of checksums, which may have changes that their file lacks.
    /// </summary>
    public bool HasCachedChecksums
    {
        get => _memory.Load(LivePageLayout.CachedChecksumsAt) != 0;
        set => _memory.Store(LivePageLayout.CachedChecksumsAt, value ? 1ul : 0);
    }

    /// <summary>
    /// Whether that cache and the file have the checksums of all blocks that are not in flight.
    /// </summary>
    public bool HasExactChecksums
    {
        get => _memory.Load(LivePageLayout.ExactChecksumsAt) != 0;
        set => _memory.Store(LivePageLayout.ExactChecksumsAt, value ? 1ul : 0);
    }

    /// <summary>A, and the epoch of its history.</summary>
    public HistoryPoint Applied => new(_memory.Load(_area), _memory.Load(_area + LivePageLayout.AppliedAt));

    /// <summary>Whether the page can be trusted.</summary>
    /// <param name="regions">Regions of the volume.</param>
    public LivePageTrust TrustOf(Incarnation incarnation, BootEntry boot, int regions)
    {
        if (_memory.LengthBytes < LivePageLayout.BytesOf(regions) || _memory.Load(0) == 0 ||
            _memory.Load(LivePageLayout.ReadyAt) != 1)
        {
            return LivePageTrust.Absent;
        }

        bool isOurs = _memory.Load(0) == LivePageLayout.Magic &&
            _memory.Load(LivePageLayout.VersionAt) == StoreFormat.Version &&
            LoadBits(LivePageLayout.IncarnationAt) == incarnation.Value &&
            _memory.Load(LivePageLayout.RegionsAt) >= (ulong)regions;
        if (!isOurs)
        {
            return LivePageTrust.Foreign;
        }

        if (LoadBits(LivePageLayout.BootAt) != BitsOf(boot.Boot))
        {
            return LivePageTrust.OtherBoot;
        }

        if (_memory.Load(LivePageLayout.BackingAt) != boot.Backing)
        {
            return LivePageTrust.OtherBacking;
        }

        bool isSameMounting = Mounting == 0 || Mounting == boot.Mounting;
        return isSameMounting ? LivePageTrust.Trusted : LivePageTrust.OtherMounting;
    }

    /// <summary>Makes a new page, with what is known from the ring.</summary>
    public void Initialize(
        Incarnation incarnation, BootEntry boot, MetadataState state, ulong lastRecord,
        HistoryPoint applied)
    {
        Prepare(incarnation, boot, state, lastRecord, applied);
        MakeReady();
    }

    /// <summary>From now on, a later process of this boot trusts the page.</summary>
    internal void MakeReady() => _memory.Store(LivePageLayout.ReadyAt, 1);

    /// <summary>Like <see cref="Initialize"/>, but the page is not ready yet.</summary>
    internal void Prepare(
        Incarnation incarnation, BootEntry boot, MetadataState state, ulong lastRecord, HistoryPoint applied)
    {
        _memory.Store(LivePageLayout.ReadyAt, 0);
        ulong magic = _memory.Load(0);
        bool isOfVersion = magic == LivePageLayout.Magic &&
            _memory.Load(LivePageLayout.VersionAt) == StoreFormat.Version;
        if (magic != 0 && !isOfVersion)
        {
            // Another format version may have left any data in the lists.
            Empty(LivePageLayout.FirstAreaAt, StoreFormat.MaxOutOfOrder);
            Empty(LivePageLayout.SecondAreaAt, StoreFormat.MaxOutOfOrder);
        }

        _memory.Store(0, LivePageLayout.Magic);
        _memory.Store(LivePageLayout.VersionAt, StoreFormat.Version);
        StoreBits(LivePageLayout.IncarnationAt, incarnation.Value);
        StoreBits(LivePageLayout.BootAt, BitsOf(boot.Boot));
        _memory.Store(LivePageLayout.BackingAt, boot.Backing);
        Mounting = boot.Mounting;
        _memory.Store(LivePageLayout.RegionsAt, (ulong)state.Versions.Regions);
        LastRecord = lastRecord;
        Condition = state.Condition;
        Clearable = 0;
        HasExactChecksums = false;
        BeginHistory(applied);
        int hot = -1;
        for (int region = 0; region < state.Versions.Regions; region++)
        {
            (int first, int count) = state.Intents.OfRegion(region);
            hot = hot < first ? state.Intents.NextIn(first) : hot;
            bool isKnown = hot >= first + count || state.Boot.IsClosed;
            SetVersion(region, isKnown ? state.Versions[region] : RegionVersions.Unknown);
        }
    }

    /// <summary>Everything up to a sequence is applied.</summary>
    /// <param name="sequence">A, not below what it was.</param>
    public void SetApplied(ulong sequence) =>
        _memory.Store(_area + LivePageLayout.AppliedAt, sequence);

    /// <summary>An operation above A + 1 was applied.</summary>
    /// <returns>False when the list is full: then its application must not be claimed.</returns>
    public bool TryAddOutOfOrder(in LiveOperation operation)
    {
        ulong applied = _memory.Load(_area + LivePageLayout.AppliedAt);
        for (int i = 0; i < StoreFormat.MaxOutOfOrder; i++)
        {
            int place = _nextPlace;
            _nextPlace = (place + 1) % StoreFormat.MaxOutOfOrder;
            long at = _area + LivePageLayout.OffsetOfPlace(place);
            if (_memory.Load(at) <= applied)
            {
                // The sequence last: until then the place is free.
                _memory.Store(at + LivePageLayout.OffsetAt, (ulong)operation.OffsetBytes);
                _memory.Store(at + LivePageLayout.LengthAt,
                    (uint)operation.LengthBytes | (ulong)operation.Operation << 32);
                _memory.Store(at, operation.Sequence);
                return true;
            }
        }

        return false;
    }

    /// <summary>
    /// Starts a new history: resets A and empties the out-of-order list. Call after the history is durable in
    /// the ring.
    /// </summary>
    public void BeginHistory(HistoryPoint applied)
    {
        long other = _area == LivePageLayout.FirstAreaAt
            ? LivePageLayout.SecondAreaAt : LivePageLayout.FirstAreaAt;
        Empty(other, UsedPlaces(other));
        _memory.Store(other, applied.Epoch);
        _memory.Store(other + LivePageLayout.AppliedAt, applied.Sequence);
        _memory.Store(LivePageLayout.AreaAt, other == LivePageLayout.FirstAreaAt ? 0ul : 1ul);
        _area = other;
        _nextPlace = 0;
    }

    /// <summary>The version of a region, as of now.</summary>
    public ulong Version(int region) => _memory.Load(LivePageLayout.VersionsAt + 8L * region);

    /// <summary>
    /// Sets the version of a region: when an operation is accepted, before its first byte can arrive.
    /// </summary>
    /// <param name="version">Sequence of the operation.</param>
    public void SetVersion(int region, ulong version) =>
        _memory.Store(LivePageLayout.VersionsAt + 8L * region, version);

    /// <summary>
    /// Sets the region count of a growing volume; the memory is already extended with zeros. Call before the
    /// ring has the new size, so that a page is never too short for its ring.
    /// </summary>
    public void Grow(int regions)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(
            _memory.LengthBytes, LivePageLayout.BytesOf(regions), nameof(regions));
        _memory.Store(LivePageLayout.RegionsAt, (ulong)regions);
    }

    /// <summary>What the page says of the operations that were applied.</summary>
    public LiveProgress Progress()
    {
        long area = AreaInUse();
        ulong applied = _memory.Load(area + LivePageLayout.AppliedAt);
        var list = new List<LiveOperation>();
        for (int place = UsedPlaces(area) - 1; place >= 0; place--)
        {
            long at = area + LivePageLayout.OffsetOfPlace(place);
            ulong sequence = _memory.Load(at);
            if (sequence > applied)
            {
                ulong length = _memory.Load(at + LivePageLayout.LengthAt);
                long offset = (long)_memory.Load(at + LivePageLayout.OffsetAt);
                list.Add(new LiveOperation(sequence, (byte)(length >> 32), offset, (int)(uint)length));
            }
        }

        list.Sort(static (left, right) => left.Sequence.CompareTo(right.Sequence));
        bool hasFailed = (Condition & ReplicaCondition.Failed) != ReplicaCondition.Sound;
        return new LiveProgress(new HistoryPoint(_memory.Load(area), applied), list, hasFailed);
    }

    private long AreaInUse() => _memory.Load(LivePageLayout.AreaAt) == 0
        ? LivePageLayout.FirstAreaAt : LivePageLayout.SecondAreaAt;

    // Places that ever held something in this history.
    private int UsedPlaces(long area)
    {
        int used = 0;
        while (used < StoreFormat.MaxOutOfOrder &&
            _memory.Load(area + LivePageLayout.OffsetOfPlace(used)) != 0)
        {
            used++;
        }

        return used;
    }

    private void Empty(long area, int places)
    {
        for (int place = places - 1; place >= 0; place--)
        {
            _memory.Store(area + LivePageLayout.OffsetOfPlace(place), 0);
        }
    }

    private static UInt128 BitsOf(Guid id)
    {
        Span<byte> bytes = stackalloc byte[16];
        id.TryWriteBytes(bytes, bigEndian: true, out _);
        return BinaryPrimitives.ReadUInt128BigEndian(bytes);
    }

    private UInt128 LoadBits(long offset) => new(
        BinaryPrimitives.ReverseEndianness(_memory.Load(offset)),
        BinaryPrimitives.ReverseEndianness(_memory.Load(offset + 8)));

    private void StoreBits(long offset, UInt128 bits)
    {
        _memory.Store(offset, BinaryPrimitives.ReverseEndianness((ulong)(bits >> 64)));
        _memory.Store(offset + 8, BinaryPrimitives.ReverseEndianness((ulong)bits));
    }
}

/// <summary>Offsets of a live page; see <see cref="LivePage{TMemory}"/>.</summary>
public static class LivePageLayout
{
    internal const ulong Magic = 0x3156_494C_4B4C_4255; // "UBLKLIV1"
    internal const long VersionAt = 8;
    internal const long IncarnationAt = 16;
    internal const long BootAt = 32;
    internal const long BackingAt = 48;
    internal const long RegionsAt = 56;
    internal const long ReadyAt = 64;
    internal const long LastRecordAt = 72;
    internal const long ConditionAt = 80;
    internal const long AreaAt = 88;
    internal const long ClearableAt = 96;
    internal const long MountingAt = 104;
    internal const long CachedChecksumsAt = 112;
    internal const long ExactChecksumsAt = 120;
    internal const long FirstAreaAt = 4096;
    internal const long SecondAreaAt = FirstAreaAt + AreaBytes;
    internal const long VersionsAt = SecondAreaAt + AreaBytes;
    internal const long AppliedAt = 8;
    internal const long PlacesAt = 16;
    internal const long OffsetAt = 8;
    internal const long LengthAt = 16;

    private const int PlaceBytes = 24;
    private const long AreaBytes = 4096 + (long)PlaceBytes * StoreFormat.MaxOutOfOrder;

    /// <summary>Offset of a place of the list in its progress area, in bytes.</summary>
    internal static long OffsetOfPlace(int place) => PlacesAt + (long)PlaceBytes * place;

    /// <summary>Length of the live page of a volume: a multiple of 4096.</summary>
    public static long BytesOf(int regions) => VersionsAt + (8L * regions + 4095) / 4096 * 4096;
}
