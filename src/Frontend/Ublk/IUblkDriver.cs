using Ublk.Uring;

namespace Ublk.Frontend.Ublk;

/// <summary>
/// The ublk driver as devices see it: control commands, each with a timeout, and the character device.
/// Control methods return 0 or −errno, −ETIME on timeout. The real driver is <see cref="KernelUblkDriver"/>;
/// tests use a fake.
/// </summary>
public interface IUblkDriver : IDisposable
{
    /// <summary>Reads the driver's features; kernels before 6.5 return an error.</summary>
    int GetFeatures(out UblkFeatures features);

    /// <summary>Adds a device; granted flags and limits come back in the structure.</summary>
    /// <param name="info">Requested values on input, granted values on output.</param>
    int Add(ref UblkDeviceInfo info);

    /// <summary>Sets the block-layer parameters of a device that is not started.</summary>
    int SetParameters(int deviceId, in UblkParameters parameters);

    /// <summary>Reads the parameters.</summary>
    int GetParameters(int deviceId, out UblkParameters parameters);

    /// <summary>Reads state and flags; −ENODEV when there is no such device.</summary>
    int GetInfo(int deviceId, out UblkDeviceInfo info);

    /// <summary>Makes the block device appear; waits until every tag is fetched.</summary>
    /// <param name="serverPid">This process.</param>
    int Start(int deviceId, int serverPid);

    /// <summary>Removes the block device; waits for requests in flight.</summary>
    int Stop(int deviceId);

    /// <summary>As Stop, but −EBUSY while it is open; −EOPNOTSUPP before 7.0.</summary>
    int TryStop(int deviceId);

    /// <summary>Deletes a stopped device.</summary>
    /// <param name="isAsync">Return at once; the rest happens when the last reference is gone.</param>
    int Delete(int deviceId, bool isAsync);

    /// <summary>Changes the size. Only for a live device: earlier it crashes kernels before 7.2.</summary>
    /// <param name="sectors">New size in 512-byte sectors.</param>
    int UpdateSize(int deviceId, ulong sectors);

    /// <summary>
    /// Holds new requests back in the kernel, for an upgrade of the server. Only for a live device: on one
    /// that is being taken over, it can crash the kernel.
    /// </summary>
    /// <param name="limit">Longest wait in the driver.</param>
    int Quiesce(int deviceId, TimeSpan limit);

    /// <summary>Opens a device for a new server; −EBUSY until the old one is entirely gone.</summary>
    int StartRecovery(int deviceId);

    /// <summary>Completes the take-over; waits until every tag is fetched.</summary>
    /// <param name="serverPid">This process.</param>
    int EndRecovery(int deviceId, int serverPid);

    /// <summary>Opens the character device; one opener at a time.</summary>
    /// <param name="device">The open device, null on failure.</param>
    int OpenDevice(int deviceId, out IUblkCharDevice? device);

    /// <summary>Numbers of the devices that exist, ascending.</summary>
    IReadOnlyList<int> ListDevices();

    /// <summary>Whether the block device is mounted, or a visible process has it open.</summary>
    bool IsInUse(int deviceId);
}

/// <summary>An open character device.</summary>
public interface IUblkCharDevice : IDisposable
{
    /// <summary>Attaches a queue to the calling loop thread, which owns the tags that it fetches.</summary>
    /// <param name="loop">The loop; the caller is its thread.</param>
    IUblkQueueDriver OpenQueue(Loop loop, int queueId, int depth);
}

/// <summary>Data commands of one queue; used on the loop's thread only.</summary>
public interface IUblkQueueDriver : IDisposable
{
    /// <summary>Receives command completions; set before the first command.</summary>
    IUblkCommandSink? Sink { get; set; }

    /// <summary>The request of a tag; stable from the completion of its fetch to its commit.</summary>
    UblkIoDescriptor Descriptor(int tag);

    /// <summary>Offers a tag to the kernel for the first time.</summary>
    /// <param name="bufferWord">Auto-buffer word, 0 without.</param>
    /// <param name="memory">Where the kernel copies the tag's payload; only with plain copying.</param>
    void Fetch(int tag, ulong bufferWord, in IoBuffer memory);

    /// <summary>Answers the tag's request and offers the tag again.</summary>
    /// <param name="result">Full length, 0, or −errno; never a partial length.</param>
    /// <param name="bufferWord">Auto-buffer word for the next request.</param>
    /// <param name="memory">As for <see cref="Fetch"/>.</param>
    void Commit(int tag, int result, ulong bufferWord, in IoBuffer memory);

    /// <summary>Puts a request's pages into this loop's buffer table; completes with 0 or −errno.</summary>
    /// <param name="tag">Tag. From Linux 6.17, another loop may have fetched it.</param>
    /// <param name="place">An empty place.</param>
    /// <param name="handler">Completion callback.</param>
    /// <param name="token">Passed to the callback.</param>
    void Register(int tag, ushort place, IRingCompletion handler, ulong token);

    /// <summary>Undoes <see cref="Register"/>. Until then a commit does not end the request.</summary>
    /// <param name="token">Passed to the callback.</param>
    void Unregister(int tag, ushort place, IRingCompletion handler, ulong token);

    /// <summary>Copies a write's payload out of the request; bytes or −errno.</summary>
    /// <param name="destination">Where it goes.</param>
    int CopyFromRequest(int tag, Span<byte> destination);

    /// <summary>Copies a read's payload into the request; bytes or −errno.</summary>
    int CopyToRequest(int tag, ReadOnlySpan<byte> source);
}

/// <summary>Receives the completions of fetch and commit commands.</summary>
public interface IUblkCommandSink
{
    /// <summary>A command of a tag completed.</summary>
    /// <param name="result">0: a request arrived; −ENODEV: the tag has ended; other: refused.</param>
    void OnCommandCompleted(int tag, int result);
}
