using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Ublk;

/// <summary>Is notified when the buffer of a request is ready.</summary>
internal interface IUblkPayloadOwner
{
    /// <summary>
    /// The request can go to the target; may be called before <see cref="UblkPayloads.Route"/> returns.
    /// </summary>
    /// <param name="buffer">The source or destination of its data.</param>
    void OnPayloadReady(int slot, in IoBuffer buffer);

    /// <summary>The bytes of a write could not be copied out of the request.</summary>
    void OnPayloadFailed(int slot);

    /// <summary>A request can never end.</summary>
    /// <param name="message">What was refused and why.</param>
    void OnPayloadFault(string message);
}

/// <summary>
/// Chooses the buffers for a queue's reads and writes: the request's own pages if they can be registered and
/// the target can use them, otherwise a pool block, with a copy from or to the request. Writes are copied by
/// default. With plain copying, the tag's memory stands for the request's pages. Requests wait for memory in
/// FIFO order. Used on the loop's thread.
/// </summary>
internal sealed class UblkPayloads : IPayloadWaiter, IUblkRegistrationOwner
{
    private readonly UblkQueueOptions _options;
    private readonly IUblkQueueDriver _driver;
    private readonly BlockLimits _limits;
    private readonly PayloadPool _pool;
    private readonly UblkRequestSlots _requests;
    private readonly UblkCounters _counters;
    private readonly IUblkPayloadOwner _owner;
    private readonly UblkRegistrations _registrations;
    private readonly Queue<int> _waiting;
    private bool _isInLine;

    /// <summary>Creates the router of one queue.</summary>
    /// <param name="limits">What the target can do with registered pages.</param>
    public UblkPayloads(
        UblkQueueOptions options, IUblkQueueDriver driver, BlockLimits limits, PayloadPool pool,
        UblkBufferPlaces places, UblkRequestSlots requests, UblkCounters counters, IUblkPayloadOwner owner)
    {
        if (options.MaxTransferBytes > PayloadPool.MaxBlockBytes)
        {
            throw new ArgumentException("a transfer must fit a block of the pool", nameof(options));
        }

        _options = options;
        _driver = driver;
        _limits = limits;
        _pool = pool;
        _requests = requests;
        _counters = counters;
        _owner = owner;
        _registrations = new UblkRegistrations(driver, places, requests, this);
        _waiting = new Queue<int>(options.Depth);
        TagMemory = options.DataPath == UblkDataPath.PlainCopy ? new UblkTagMemory(options) : null;
    }

    /// <summary>The memory of the tags; null unless the kernel does the copying.</summary>
    public UblkTagMemory? TagMemory { get; }

    /// <summary>The memory that a command of a tag names; none unless the kernel does the copying.</summary>
    public IoBuffer MemoryOf(int tag) => TagMemory is null ? default : TagMemory[tag];

    /// <summary>Chooses the buffer for a read or write, and notifies the owner when it is ready.</summary>
    /// <param name="slot">The request.</param>
    /// <param name="place">The place in the table that its tag had.</param>
    public void Route(int slot, in UblkIoDescriptor descriptor, ushort place)
    {
        ref UblkRequest request = ref _requests[slot];
        switch (_options.DataPath)
        {
            case UblkDataPath.AutoBuffers:
                bool isRegistered = (descriptor.OperationFlags & UblkAbi.DescriptorNeedRegistration) == 0;
                RouteToPages(slot, isRegistered, place);
                break;
            case UblkDataPath.ExplicitBuffers when CanUsePages(request):
                if (!_registrations.TryBegin(slot))
                {
                    RouteToPages(slot, isRegistered: false, UblkBufferPlaces.None);
                }

                break;

            // The tag's next request overwrites its memory, so the target must keep nothing of it.
            case UblkDataPath.PlainCopy
                when _limits.WritesFromRegistered && _options.RequestTimeout <= TimeSpan.Zero:
                CountCopy(request);
                _owner.OnPayloadReady(slot, InTagMemory(request));
                break;
            default:
                RouteThroughMemory(slot);
                break;
        }
    }

    /// <summary>
    /// Submits a request with pool memory, because the target cannot use its registered pages.
    /// </summary>
    /// <param name="slot">The request; it has no memory yet.</param>
    public void Reroute(int slot)
    {
        CountPages(_requests[slot], -1);
        RouteThroughMemory(slot);
    }

    private void RouteThroughMemory(int slot)
    {
        ref UblkRequest request = ref _requests[slot];
        CountCopy(request);
        if (TryRentMemory(ref request))
        {
            StartInMemory(slot);
            return;
        }

        _counters[UblkCounter.MemoryWaits]++;
        _waiting.Enqueue(slot);
        if (!_isInLine)
        {
            _isInLine = true;
            _pool.Wait(this);
        }
    }

    /// <summary>
    /// After the target completes a read into pool memory, copies the data into the request.
    /// </summary>
    /// <returns>False if the copy was incomplete.</returns>
    public bool TryDeliver(int slot)
    {
        ref UblkRequest request = ref _requests[slot];
        if (request.Operation != BlockOperation.Read || !request.HasMemory)
        {
            return true;
        }

        return TagMemory is null
            ? _driver.CopyToRequest(request.Tag, request.Memory.Span) == request.LengthBytes
            : request.Memory.Span.TryCopyTo(InTagMemory(request).Span);
    }

    /// <summary>Gives up a request's pages, before it is answered.</summary>
    /// <param name="slot">The request; its target is done with it.</param>
    public void Unregister(int slot) => _registrations.End(slot);

    /// <summary>Retries after requests timed out: those queued behind them may need less memory.</summary>
    public void LookAgain()
    {
        if (_waiting.Count > 0)
        {
            _pool.LookAgain();
        }
    }

    bool IPayloadWaiter.TryContinue()
    {
        while (_waiting.TryPeek(out int slot))
        {
            ref UblkRequest request = ref _requests[slot];
            bool isGivenUp = request.IsGivenUp;
            if (!isGivenUp && !TryRentMemory(ref request))
            {
                return false;
            }

            _waiting.Dequeue();
            if (isGivenUp)
            {
                _requests.Release(slot);
            }
            else
            {
                StartInMemory(slot);
            }
        }

        _isInLine = false;
        return true;
    }

    void IUblkRegistrationOwner.OnRegistrationEnded(int slot) =>
        RouteToPages(slot, _requests[slot].IsRegistered, _requests[slot].Place);

    void IUblkRegistrationOwner.OnUnregisterRefused(int result) =>
        _owner.OnPayloadFault($"the pages of a request could not be unregistered: {Errno.Describe(result)}");

    private void RouteToPages(int slot, bool isRegistered, ushort place)
    {
        ref UblkRequest request = ref _requests[slot];
        if (!isRegistered)
        {
            _counters[UblkCounter.RegistrationFallbacks]++;
        }

        if (!isRegistered || !CanUsePages(request))
        {
            RouteThroughMemory(slot);
            return;
        }

        CountPages(request, 1);
        _owner.OnPayloadReady(slot, IoBuffer.Registered(place, request.LengthBytes));
    }

    // The kernel cannot complete a request while a disk uses its pages, so requests with a timeout are
    // copied.
    private bool CanUsePages(in UblkRequest request) =>
        _options.RequestTimeout <= TimeSpan.Zero && (request.Operation == BlockOperation.Read
            ? _limits.ReadsIntoRegistered
            : _limits.WritesFromRegistered && !_options.CopiesWrites);

    private IoBuffer InTagMemory(in UblkRequest request) =>
        MemoryOf(request.Tag).Slice(0, request.LengthBytes);

    private void CountPages(in UblkRequest request, int count) =>
        _counters[request.Operation == BlockOperation.Read
            ? UblkCounter.ReadsIntoRequest : UblkCounter.WritesFromRequest] += count;

    private void CountCopy(in UblkRequest request) => _counters[request.Operation == BlockOperation.Read
        ? UblkCounter.ReadsThroughMemory : UblkCounter.WritesFromCopy]++;

    private bool TryRentMemory(ref UblkRequest request) =>
        request.HasMemory = _pool.TryRent(request.LengthBytes, out request.Memory);

    private void StartInMemory(int slot)
    {
        ref UblkRequest request = ref _requests[slot];
        IoBuffer memory = request.Memory;
        bool isWhole = request.Operation != BlockOperation.Write || (TagMemory is null
            ? _driver.CopyFromRequest(request.Tag, memory.Span) == request.LengthBytes
            : InTagMemory(request).Span.TryCopyTo(memory.Span));
        if (isWhole)
        {
            _owner.OnPayloadReady(slot, memory);
        }
        else
        {
            _owner.OnPayloadFailed(slot);
        }
    }
}
