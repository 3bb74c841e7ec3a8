using System.Diagnostics;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Ublk;

/// <summary>
/// The tags of one queue: each is either with the driver (fetching) or with us (one request), and every
/// request is answered exactly once. No thread, clock or file of its own; used on the loop's thread only.
/// What belongs to a request is in <see cref="UblkRequestSlots"/>, where its bytes go is decided by
/// <see cref="UblkPayloads"/>.
/// </summary>
public sealed class UblkQueue : IUblkCommandSink, IBlockCompletion, IUblkPayloadOwner
{
    /// <summary>A refused commit is sent once more: the request is still ours.</summary>
    private const int CommitAttempts = 2;

    /// <summary>Beyond this sector a start in bytes does not fit 63 bits.</summary>
    private const ulong MaxStartSector = long.MaxValue >> UblkAbi.SectorShift;

    private readonly UblkQueueOptions _options;
    private readonly IUblkQueueDriver _driver;
    private readonly IBlockTarget _target;
    private readonly UblkBufferPlaces _places;
    private readonly UblkRequestSlots _requests;
    private readonly UblkPayloads _payloads;
    private readonly UblkCounters _counters;
    private readonly IUblkQueueOwner _owner;
    private readonly TimeProvider _time;
    private readonly Tag[] _tags;
    private readonly long _timeoutTicks;

    /// <summary>Creates a queue; nothing happens before <see cref="Start"/>.</summary>
    /// <param name="owner">Is notified when the queue ends or faults.</param>
    public UblkQueue(
        UblkQueueOptions options, IUblkQueueDriver driver, IBlockTarget target, PayloadPool pool,
        BufferTable table, UblkCounters counters, IUblkQueueOwner owner, TimeProvider time)
    {
        _options = options;
        _driver = driver;
        _target = target;
        _counters = counters;
        _owner = owner;
        _time = time;
        _timeoutTicks = (long)(options.RequestTimeout.TotalSeconds * time.TimestampFrequency);
        _tags = new Tag[options.Depth];
        _places = new UblkBufferPlaces(options, table, counters);
        _requests = new UblkRequestSlots(options.Depth, pool);
        _payloads =
            new UblkPayloads(options, driver, target.Limits, pool, _places, _requests, counters, this);
        driver.Sink = this;
    }

    /// <summary>Requests in flight.</summary>
    public int InFlightCount { get; private set; }

    /// <summary>
    /// Another server follows this one, so a request that fails from now on is not answered: the driver gives
    /// it to that server when this process has ended.
    /// </summary>
    public bool IsLeaving { get; set; }

    /// <summary>Tags that the driver has ended permanently.</summary>
    public int EndedCount { get; private set; }

    /// <summary>Offers every tag to the driver.</summary>
    public void Start()
    {
        _payloads.TagMemory?.Lend();
        for (int tag = 0; tag < _tags.Length; tag++)
        {
            ref Tag entry = ref _tags[tag];
            entry.Place = _places.RentForTag();
            entry.State = TagState.Fetching;
            _driver.Fetch(tag, _places.Word(entry.Place), _payloads.MemoryOf(tag));
        }
    }

    /// <inheritdoc/>
    public void OnCommandCompleted(int tag, int result)
    {
        ref Tag entry = ref _tags[tag];
        if (entry.State != TagState.Fetching)
        {
            throw new UnreachableException($"tag {tag} completed in state {entry.State}");
        }

        switch (result)
        {
            case 0:
                entry.CommitAttempts = 0;
                entry.WasDelivered = true;
                Accept(tag);
                break;
            case -Errno.ENODEV:
                End(tag);
                break;
            default:
                Refused(tag, result);
                break;
        }
    }

    /// <inheritdoc/>
    public void OnBlockCompleted(ulong token, BlockStatus status)
    {
        if (!_requests.TryFind(token, out int slot))
        {
            throw new UnreachableException($"request {token:x} was completed twice");
        }

        ref UblkRequest request = ref _requests[slot];
        if (request.IsGivenUp)
        {
            _requests.Release(slot); // Answered earlier; only the memory was still in use.
            return;
        }

        if (status == BlockStatus.NeedsMemory && !request.HasMemory)
        {
            _payloads.Reroute(slot);
            return;
        }

        Finish(slot, status == BlockStatus.Ok && !_payloads.TryDeliver(slot)
            ? BlockStatus.IoError : status);
    }

    /// <inheritdoc/>
    void IUblkPayloadOwner.OnPayloadReady(int slot, in IoBuffer buffer) => Submit(slot, buffer);

    /// <inheritdoc/>
    void IUblkPayloadOwner.OnPayloadFailed(int slot) => Finish(slot, BlockStatus.IoError);

    /// <inheritdoc/>
    void IUblkPayloadOwner.OnPayloadFault(string message) => _owner.OnQueueFault(message);

    /// <summary>Gives up requests that have timed out; the owner calls this periodically.</summary>
    /// <returns>How many were given up.</returns>
    public int GiveUpOverdue()
    {
        if (_timeoutTicks == 0)
        {
            return 0;
        }

        int count = 0;
        long now = _time.GetTimestamp();
        for (int tag = 0; tag < _tags.Length; tag++)
        {
            ref Tag entry = ref _tags[tag];
            if (entry.State != TagState.Serving || !_requests.CanGiveUp)
            {
                continue;
            }

            ref UblkRequest request = ref _requests[entry.Request];
            if (request.Deadline > now)
            {
                continue;
            }

            _requests.GiveUp(entry.Request);
            _counters[UblkCounter.Timeouts]++;
            count++;
            Answer(tag, request.Operation, request.LengthBytes, BlockStatus.TimedOut);
        }

        if (count > 0)
        {
            _payloads.LookAgain();
        }

        return count;
    }

    /// <summary>
    /// Returns the withheld places to the loop's table, and frees the memory of the tags. Call after the
    /// device is closed, when none of its requests remain in the kernel.
    /// </summary>
    public void Close()
    {
        _places.Close();
        _payloads.TagMemory?.Dispose();
    }

    private void Accept(int tag)
    {
        UblkIoDescriptor descriptor = _driver.Descriptor(tag);
        ref Tag entry = ref _tags[tag];
        entry.State = TagState.Serving;
        InFlightCount++;
        _counters.CountArrival();

        if (!UblkRequestDecoder.TryDecode(descriptor, out BlockOperation operation, out var flags))
        {
            _counters[UblkCounter.Errors]++;
            Conclude(tag, BlockStatusMap.ToErrno(BlockStatus.NotSupported));
            return;
        }

        bool hasRange = operation != BlockOperation.Flush;
        long offset = hasRange ? (long)descriptor.StartSector << UblkAbi.SectorShift : 0;
        long length = hasRange ? (long)descriptor.SectorCount << UblkAbi.SectorShift : 0;
        bool isStartValid = !hasRange || descriptor.StartSector <= MaxStartSector;
        if (!isStartValid || (hasRange && !IsServable(operation, offset, length)))
        {
            Answer(tag, operation, 0, BlockStatus.IoError);
            return;
        }

        ref UblkRequest request = ref _requests.Rent(out int slot);
        request.Tag = tag;
        request.Operation = operation;
        request.Flags = flags;
        request.OffsetBytes = offset;
        request.RangeBytes = length;
        request.Deadline = _timeoutTicks == 0 ? long.MaxValue : _time.GetTimestamp() + _timeoutTicks;
        entry.Request = slot;
        if (request.HasPayload)
        {
            _payloads.Route(slot, descriptor, entry.Place);
        }
        else
        {
            Submit(slot, default);
        }
    }

    private void Submit(int slot, in IoBuffer buffer)
    {
        ref UblkRequest request = ref _requests[slot];
        _target.Submit(
            new BlockRequest(request.Operation, request.Flags, request.OffsetBytes,
                request.RangeBytes, buffer, _requests.TokenOf(slot)),
            this);
    }

    private void Finish(int slot, BlockStatus status)
    {
        ref UblkRequest request = ref _requests[slot];
        int tag = request.Tag;
        BlockOperation operation = request.Operation;
        int length = request.LengthBytes;
        _payloads.Unregister(slot);
        _requests.Release(slot);
        Answer(tag, operation, length, status);
    }

    // Report the full length or an error: kernel 7.3 treats a partial length as complete, and older kernels
    // reissue the rest.
    private void Answer(int tag, BlockOperation operation, int lengthBytes, BlockStatus status)
    {
        if (IsLeaving && status != BlockStatus.Ok)
        {
            _tags[tag].State = TagState.Left; // It keeps its place, which still holds its pages.
            InFlightCount--;
            _counters.CountDeparture();
            return;
        }

        bool hasPayload = operation is BlockOperation.Read or BlockOperation.Write;
        int result = 0;
        if (status != BlockStatus.Ok)
        {
            result = BlockStatusMap.ToErrno(status);
        }
        else if (hasPayload)
        {
            result = lengthBytes;
        }

        _counters.CountEnd(operation, lengthBytes, status);
        Conclude(tag, result);
    }

    // The only place where a request is completed.
    private void Conclude(int tag, int result)
    {
        ref Tag entry = ref _tags[tag];
        if (entry.State != TagState.Serving)
        {
            throw new UnreachableException($"tag {tag} answered in state {entry.State}");
        }

        entry.State = TagState.Fetching;
        entry.Result = result;
        InFlightCount--;
        SendCommit(tag);
        _counters.CountDeparture();
    }

    // The kernel clears the tag's place in the table when it accepts this commit, so the next request can use
    // it. Until then the tag keeps the place: a refused commit leaves the old pages in it.
    private void SendCommit(int tag)
    {
        ref Tag entry = ref _tags[tag];
        if (entry.Place == UblkBufferPlaces.None)
        {
            entry.Place = _places.RentForTag();
        }

        entry.CommitAttempts++;
        _driver.Commit(tag, entry.Result, _places.Word(entry.Place), _payloads.MemoryOf(tag));
    }

    private void Refused(int tag, int result)
    {
        ref Tag entry = ref _tags[tag];
        if (!entry.WasDelivered)
        {
            _owner.OnQueueFault($"fetch of tag {tag} was refused: {Errno.Describe(result)}");
            End(tag);
            return;
        }

        _counters[UblkCounter.RefusedCommits]++;
        if (entry.CommitAttempts < CommitAttempts)
        {
            SendCommit(tag);
            return;
        }

        // Report the fault first: the end of the last tag must not look like a stop.
        _owner.OnQueueFault($"commit of tag {tag} was refused: {Errno.Describe(result)}");
        _places.Withhold(entry.Place); // The request, and with it its pages, stays with the kernel.
        entry.Place = UblkBufferPlaces.None;
        End(tag);
    }

    private void End(int tag)
    {
        ref Tag entry = ref _tags[tag];
        entry.State = TagState.Ended;
        _places.Return(entry.Place);
        entry.Place = UblkBufferPlaces.None;
        EndedCount++;
        if (EndedCount == _tags.Length)
        {
            _payloads.TagMemory?.Reclaim();
            _owner.OnQueueEnded();
        }
    }

    private bool IsServable(BlockOperation operation, long offset, long length)
    {
        bool hasPayload = operation is BlockOperation.Read or BlockOperation.Write;
        if (hasPayload && length > _options.MaxTransferBytes)
        {
            return false;
        }

        // Beyond the known end: the image may have been grown since.
        return _target.Limits.Contains(offset, length, _target.SizeBytes) ||
            _target.Limits.Contains(offset, length, _target.RefreshSize());
    }

    private enum TagState : byte
    {
        Idle,
        Fetching,
        Serving,

        /// <summary>Its request is for the next server.</summary>
        Left,
        Ended,
    }

    private struct Tag
    {
        public TagState State;
        public bool WasDelivered;
        public ushort Place;

        /// <summary>Slot of the request while it is served.</summary>
        public int Request;
        public int Result;
        public int CommitAttempts;
    }
}
