using Ublk.Uring;

namespace Ublk.Replication.Store;

/// <summary>
/// Appends to the metadata ring. Entries appended during a write share the next record (group commit). One
/// write runs at a time, so a crash can tear only the last record, and any other bad record is real damage.
/// Records fold into the state as they become durable, and tokens complete in append order. Promises,
/// configurations and epoch starts complete when they are in the vault too. Checkpoints are automatic. A
/// failed write is fatal: nothing completes after it.
/// </summary>
/// <remarks>
/// Without threads, clocks and files. No allocation per append once the queue has grown to its working size.
/// </remarks>
public sealed partial class MetadataLog
{
    /// <summary>Token for an append that needs no completion callback.</summary>
    public const ulong NoToken = 0;

    // One is reserved for regions with an empty claim.
    private const int MaxClaims = StoreFormat.MaxMissingClaims - 1;

    private readonly IMetadataLogEffects _effects;
    private readonly IoBuffer _record;
    private readonly AppendQueue _queue = new();
    private RingLayout _layout;
    private CheckpointWriter _checkpoint;
    private ulong _lastRecord;
    private uint _lastCrc;
    private ulong _checkpointBegin;
    private ulong _lastVaultRecord;
    private long _queuedSizeBytes;
    private ClaimCount _queuedClaims;
    private ClaimCount _writtenClaims;
    private long _durableClaims;
    private int _batchBytes;
    private bool _isFirst;
    private bool _mustCheckpoint;

    // The write in flight.
    private Flight _flight;
    private RecordHeader _flightHeader;
    private uint _flightCrc;
    private ulong _flightCheckpoint;
    private long _flightEnd;
    private int _flightLiveAt;

    // As of the end of the record in flight. The vault never holds entries of an unfinished batch.
    private bool _isVaultBehind;
    private bool _isBatchOpen;

    /// <summary>Goes on where a recovery, or a format, has left off.</summary>
    /// <param name="state">The state at that position; owned by the log from now on.</param>
    /// <param name="record">4096 bytes for the record in flight; the driver may need them aligned.</param>
    public MetadataLog(
        MetadataState state, RingLayout layout, LogPosition position, in IoBuffer record,
        IMetadataLogEffects effects)
    {
        ArgumentOutOfRangeException.ThrowIfNotEqual(
            record.LengthBytes, MetadataRecord.Bytes, nameof(record));
        State = state;
        _record = record;
        _effects = effects;
        _queuedSizeBytes = state.SizeBytes;
        Continue(layout, position);
    }

    private enum Flight : byte
    {
        None,
        Ring,
        Vault,
    }

    /// <summary>The durable state.</summary>
    public MetadataState State { get; }

    /// <summary>Whether a write has failed. This is permanent.</summary>
    public bool HasFailed { get; private set; }

    /// <summary>Number of the last durable record.</summary>
    public ulong LastRecord => _lastRecord;

    /// <summary>The checksum of that record.</summary>
    internal uint LastCrc => _lastCrc;

    /// <summary>Whether nothing is queued or in flight.</summary>
    public bool IsIdle => _flight == Flight.None && _queue.Bytes == 0 && !_checkpoint.IsActive;

    /// <summary>Whether a checkpoint is running or about to begin: there will be room after it.</summary>
    public bool IsCheckpointing => _checkpoint.IsActive || _mustCheckpoint;

    /// <summary>Records of the ring that may be written before another checkpoint is complete.</summary>
    public long FreeRecords => (long)(_checkpointBegin + (ulong)_layout.Records - 1 - _lastRecord) -
        (_flight == Flight.Ring ? 1 : 0);

    /// <summary>What the log has done since it was opened.</summary>
    public MetadataLogCounters Counters { get; } = new();

    // An upper bound of the distinct claims, including queued ones.
    private long ClaimCount => State.Missing.ClaimCount + _queuedClaims.Count - _durableClaims;

    /// <summary>Whether more distinct claims can be stored for missing regions.</summary>
    /// <param name="more">Number of additional claims.</param>
    public bool HasRoomForClaims(int more) => more == 0 || ClaimCount + more <= MaxClaims;

    /// <summary>Queues an entry; <see cref="Issue"/> starts writing.</summary>
    /// <typeparam name="T">Type of the entry.</typeparam>
    /// <param name="token">Completes when it is durable; <see cref="NoToken"/> for no callback.</param>
    /// <exception cref="ArgumentException">The entry is invalid, e.g. outside the volume.</exception>
    public AppendResult Append<T>(in T entry, ulong token) where T : IMetadataEntry, allows ref struct
    {
        ThrowUnless(_batchBytes == 0);
        AppendResult result = RoomFor(entry.EncodedBytes, entry.Room);
        if (result != AppendResult.Queued)
        {
            return result;
        }

        long sizeBytes = _queuedSizeBytes;
        ClaimCount claims = _queuedClaims;
        MetadataEntryType type = Queue(entry);
        bool isTooMuch = _queuedClaims.Count > claims.Count && ClaimCount > MaxClaims ||
            type == MetadataEntryType.Size && !RingSpace.IsEnough(_layout.Records, _queuedSizeBytes);
        if (isTooMuch)
        {
            _queue.DropLast(entry.EncodedBytes);
            _queuedClaims = claims;
            _queuedSizeBytes = sizeBytes;
            Counters.Entries--;
            Counters.Refused++;
            return AppendResult.NoRoom;
        }

        if (token != NoToken)
        {
            _queue.AddWaiter(token);
        }

        return result;
    }

    /// <summary>
    /// Begins a batch: after a crash, either all of its entries count or none. Nothing else may be appended
    /// before <see cref="EndBatch"/>, which must be called in the same step of the owner.
    /// </summary>
    /// <param name="bytes">Upper bound of the entries' length; takes reserved room.</param>
    /// <param name="claims">Different claims among those that make regions missing.</param>
    public AppendResult BeginBatch(int bytes, int claims = 0)
    {
        ThrowUnless(_batchBytes == 0);
        bytes += 2 * MetadataEntry.MinBytes;
        AppendResult result = HasRoomForClaims(claims)
            ? RoomFor(bytes, EntryRoom.Reserved) : AppendResult.NoRoom;
        if (result == AppendResult.Queued)
        {
            _batchBytes = bytes - MetadataEntry.MinBytes;
            Queue(new MarkEntry(MetadataEntryType.BatchBegin));
        }

        return result;
    }

    /// <summary>Adds an entry to the batch.</summary>
    /// <typeparam name="T">Type of the entry.</typeparam>
    /// <exception cref="InvalidOperationException">The batch is longer than declared.</exception>
    public void AddToBatch<T>(in T entry) where T : IMetadataEntry, allows ref struct
    {
        ThrowUnless(_batchBytes - entry.EncodedBytes >= MetadataEntry.MinBytes);
        _batchBytes -= entry.EncodedBytes;
        Queue(entry);
    }

    /// <summary>Ends the batch.</summary>
    /// <param name="token">Completes when all of it is durable.</param>
    public void EndBatch(ulong token)
    {
        ThrowUnless(_batchBytes > 0);
        _batchBytes = 0;
        Queue(new MarkEntry(MetadataEntryType.BatchEnd));
        if (token != NoToken)
        {
            _queue.AddWaiter(token);
        }
    }

    /// <summary>
    /// Starts a write when there is something to write and none is in flight. The owner calls it at the end
    /// of each of its rounds, so that all of a round goes into one record.
    /// </summary>
    public void Issue()
    {
        ThrowUnless(_batchBytes == 0);
        if (_flight == Flight.None && !HasFailed && !IsPaused && (!IsIdle || _mustCheckpoint))
        {
            Compose();
        }
    }

    /// <summary>The write that was asked for has ended.</summary>
    /// <param name="result">0, or −errno.</param>
    public void WriteCompleted(int result)
    {
        Flight flight = _flight;
        ThrowUnless(flight != Flight.None);
        if (result < 0)
        {
            HasFailed = true;
            _flight = Flight.None;
            _effects.MetadataFailed(result);
            return;
        }

        if (flight == Flight.Ring)
        {
            Settle();
            if (_isVaultBehind && !_isBatchOpen)
            {
                WriteVault();
                return;
            }
        }
        else
        {
            Counters.VaultWrites++;
            _lastVaultRecord++;
            _isVaultBehind = false;
        }

        _flight = Flight.None;
        if (!_isVaultBehind)
        {
            Complete();
        }

        Issue();
    }

    private void Complete()
    {
        // A callback may append and issue more entries, but those come after this end.
        long end = _flightEnd;
        while (_queue.TryTakeWaiter(end, out ulong token))
        {
            _effects.Completed(token);
        }
    }

    private static void ThrowUnless(bool isInOrder)
    {
        if (!isInOrder)
        {
            throw new InvalidOperationException("the metadata log was called out of order");
        }
    }

    private AppendResult RoomFor(int bytes, EntryRoom room)
    {
        if (HasFailed)
        {
            return AppendResult.Failed;
        }

        long free = FreeRecords - RingSpace.RecordsOf(_queue.Bytes + bytes);
        long checkpoint = RingSpace.RecordsOf(
            _checkpoint.IsActive ? _checkpoint.RemainingBytes : CheckpointWriter.BytesOf(State));
        if (free >= RingSpace.KeptFrom(room, checkpoint, State.Missing.Regions))
        {
            return AppendResult.Queued;
        }

        // A checkpoint may help, and without a record to write none would begin.
        _mustCheckpoint |= !_checkpoint.IsActive && (long)(_lastRecord - _checkpointBegin) > checkpoint;
        Counters.Refused++;
        return AppendResult.NoRoom;
    }

    private MetadataEntryType Queue<T>(in T entry) where T : IMetadataEntry, allows ref struct
    {
        Span<byte> bytes = _queue.Add(entry.EncodedBytes);
        entry.Encode(bytes);
        ReadOnlySpan<byte> left = bytes;
        _ = MetadataEntry.TryTake(ref left, out MetadataEntryType type, out ReadOnlySpan<byte> encoded);
        if (EntryCheck.Of(type, encoded, _queuedSizeBytes) != FoldVerdict.Folded)
        {
            _queue.DropLast(bytes.Length);
            throw new ArgumentException($"an entry of type {type} is invalid", nameof(entry));
        }

        Counters.Entries++;
        _queuedClaims.Add(type, encoded);
        _queuedSizeBytes = type == MetadataEntryType.Size
            ? SizeEntry.Decode(encoded).Bytes : _queuedSizeBytes;
        return type;
    }

    // The entries of a checkpoint come first, because the state knows all earlier records but not this one.
    private void Compose()
    {
        if (FreeRecords < 1)
        {
            throw new InvalidOperationException("the metadata ring is full: its accounting is wrong");
        }

        ulong number = _lastRecord + 1;
        Span<byte> payload = MetadataRecord.Payload(_record.Span);
        _flightCheckpoint = _checkpointBegin;
        _flightLiveAt = _isBatchOpen ? 0 : FillCheckpoint(payload, number);
        int filled = _flightLiveAt + FillLive(payload[_flightLiveAt..]);
        _flightEnd = _queue.Taken;
        RecordFlags flags = _isFirst ? RecordFlags.Opened : RecordFlags.None;
        _isVaultBehind |= _isFirst; // A crash may have left the vault behind the ring.
        _isFirst = false;
        _flightHeader = new RecordHeader(RecordKind.Ring, flags, number, _lastCrc, _checkpointBegin, filled);
        _flightCrc = MetadataRecord.Seal(_record.Span, _layout.Identity, _flightHeader);
        _flight = Flight.Ring;
        _effects.WriteDurably(RingLayout.OffsetOfSlot(_layout.SlotOf(number)), _record);
    }

    private int FillCheckpoint(Span<byte> payload, ulong number)
    {
        if (!_checkpoint.IsActive)
        {
            long start = RingSpace.StartOf(State, _queue.Bytes, _layout.Records);
            if (!_mustCheckpoint && FreeRecords > start && !_checkpoint.IsDue(number - _checkpointBegin))
            {
                return 0;
            }

            _mustCheckpoint = false;
            _checkpoint.Begin(number);
        }

        int room = Math.Max(CheckpointWriter.MinRoomBytes, payload.Length - _queue.Bytes);
        int filled = _checkpoint.Fill(payload[..room]);
        _flightCheckpoint = _checkpoint.IsActive ? _checkpointBegin : _checkpoint.BeginRecord;
        return filled;
    }

    private int FillLive(Span<byte> room)
    {
        ReadOnlySpan<byte> left = _queue.Waiting;
        int filled = 0;
        while (MetadataEntry.TryTake(ref left, out MetadataEntryType type, out ReadOnlySpan<byte> entry) &&
            entry.Length <= room.Length - filled)
        {
            entry.CopyTo(room[filled..]);
            filled += entry.Length;
            _isVaultBehind |= VaultRecord.Holds(type);
            _writtenClaims.Add(type, entry);
            _isBatchOpen = type == MetadataEntryType.BatchBegin ||
                _isBatchOpen && type != MetadataEntryType.BatchEnd;
        }

        _queue.MoveOn(filled);
        return filled;
    }

    // The record is durable, so fold it into the state, which then equals what a recovery would find.
    // Checkpoint entries change nothing.
    private void Settle()
    {
        ReadOnlySpan<byte> left = MetadataRecord.Payload(_record.Span, _flightHeader)[_flightLiveAt..];
        while (MetadataEntry.TryTake(ref left, out MetadataEntryType type, out ReadOnlySpan<byte> entry))
        {
            if (State.Fold(type, entry) != FoldVerdict.Folded)
            {
                throw new InvalidOperationException($"an entry of type {type} does not fold");
            }
        }

        _durableClaims = _writtenClaims.Count;
        Counters.CheckpointCount += _flightCheckpoint != _checkpointBegin ? 1 : 0;
        Counters.Records++;
        _lastRecord = _flightHeader.Number;
        _lastCrc = _flightCrc;
        _checkpointBegin = _flightCheckpoint;
        _effects.RecordDurable(_lastRecord);
    }

    private void WriteVault()
    {
        ulong number = _lastVaultRecord + 1;
        int length = VaultRecord.Fill(MetadataRecord.Payload(_record.Span), _lastRecord, State);
        var header = new RecordHeader(
            RecordKind.Vault, RecordFlags.None, number, 0, _checkpointBegin, length);
        MetadataRecord.Seal(_record.Span, _layout.Identity, header);
        _flight = Flight.Vault;
        int slot = (int)(number % StoreFormat.VaultSlots);
        _effects.WriteDurably(_layout.OffsetOfVaultSlot(slot), _record);
    }
}
