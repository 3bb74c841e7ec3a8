using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Ublk;

/// <summary>A loop that serves requests of a device.</summary>
/// <param name="Target">The storage as this loop reaches it. A flush covers the writes of all loops.</param>
public sealed record UblkServingLoop(Loop Loop, IBlockTarget Target, PayloadPool Pool);

/// <summary>Options for creating a device.</summary>
public sealed record UblkDeviceOptions
{
    /// <summary>Our mark in the device's server flags: "qubl" and version 1.</summary>
    public const ulong Mark = 0x6C627571_00000001;

    /// <summary>Number of the device; −1 lets the kernel choose.</summary>
    public int DeviceId { get; init; } = -1;

    /// <summary>Queues; the kernel grants at most one per processor.</summary>
    public int QueueCount { get; init; } = 1;

    /// <summary>Requests per queue, 1 to 4096.</summary>
    public int QueueDepth { get; init; } = 128;

    /// <summary>Longest read or write in bytes: 4096 to 1 MiB, a multiple of the page.</summary>
    public int MaxTransferBytes { get; init; } = 1 << 20;

    /// <summary>Use registered request pages if the kernel supports them.</summary>
    public bool UsesAutoBuffers { get; init; } = true;

    /// <summary>The data path that a new device must have; null for the best.</summary>
    public UblkDataPath? DataPath { get; init; }

    /// <summary>Loops that serve requests beside the first; see <see cref="UblkQueueShare"/>.</summary>
    public IReadOnlyList<UblkServingLoop> OtherLoops { get; init; } = [];

    /// <summary>Loops that only fetch and commit; without any, the serving loops do that too.</summary>
    public IReadOnlyList<Loop> FetchLoops { get; init; } = [];

    /// <summary>See <see cref="UblkQueueOptions.FallsBack"/>.</summary>
    public bool FallsBack { get; init; } = true;

    /// <summary>See <see cref="UblkQueueOptions.CopiesWrites"/>.</summary>
    public bool CopiesWrites { get; init; } = true;

    /// <summary>See <see cref="UblkQueueOptions.RequestTimeout"/>.</summary>
    public TimeSpan RequestTimeout { get; init; } = TimeSpan.Zero;

    /// <summary>The server's process ID, as reported to the driver.</summary>
    public int ServerPid { get; init; } = Environment.ProcessId;

    /// <summary>Whether the server has another process ID on the host.</summary>
    public bool HasOwnPidNamespace { get; init; } = ProcessSetup.HasOwnPidNamespace;

    /// <summary>Stands in for <see cref="IUblkDriver.Start"/>, and gets the device's number.</summary>
    public Func<int, Task<int>>? Start { get; init; }

    /// <summary>How long a take-over waits for the old server to release the device.</summary>
    public TimeSpan RecoveryLimit { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>See <see cref="TargetRequests"/>.</summary>
    public int RequiredTargetRequests => TargetRequests(1 + OtherLoops.Count, FetchLoops.Count);

    /// <summary>
    /// Concurrent requests that the target of each loop must accept: one per tag that the loop may get, or
    /// two if requests can time out while still in flight at the target.
    /// </summary>
    /// <param name="loops">Loops that serve requests.</param>
    /// <param name="fetchLoops">Loops that fetch. If they are more, the tags are not spread evenly.</param>
    public int TargetRequests(int loops, int fetchLoops) =>
        (fetchLoops > loops ? QueueCount : (QueueCount + loops - 1) / loops) * QueueDepth *
        (RequestTimeout > TimeSpan.Zero ? 2 : 1);

    /// <summary>Throws when a value is out of range.</summary>
    /// <exception cref="UblkException">With the value and its range.</exception>
    public void Validate()
    {
        Check(QueueCount is >= 1 and <= 64, $"{QueueCount} queues: 1 to 64 are possible");
        Check(QueueDepth is >= 1 and <= UblkAbi.MaxQueueDepth,
            $"queue depth {QueueDepth}: 1 to {UblkAbi.MaxQueueDepth} is possible");
        Check(MaxTransferBytes is >= 4096 and <= 1 << 20 && MaxTransferBytes % 4096 == 0,
            $"longest transfer {MaxTransferBytes}: must be 4096 to 1048576 bytes in whole pages");
        Check(DeviceId >= -1, $"device number {DeviceId}: must be 0 or higher");
        Check(DataPath != UblkDataPath.AutoBuffers || FetchLoops.Count == 0,
            "auto buffers are registered in the ring that fetches, so they cannot be used with fetch loops");
    }

    private static void Check(bool isValid, string message)
    {
        if (!isValid)
        {
            throw new UblkException(UblkError.Failed, message);
        }
    }
}
