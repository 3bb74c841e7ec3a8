using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Wire.Sessions;

/// <summary>The identity and limits of one side of a session.</summary>
public sealed record SessionOptions
{
    /// <summary>The cluster; another one is refused.</summary>
    public required ClusterId Cluster { get; init; }

    /// <summary>This node.</summary>
    public required NodeId Node { get; init; }

    /// <summary>The expected peer; null accepts any node.</summary>
    public NodeId? Peer { get; init; }

    /// <summary>Supported protocol versions.</summary>
    public (byte Oldest, byte Newest) Versions { get; init; } =
        (ProtocolVersion.Oldest, ProtocolVersion.Current);

    /// <summary>
    /// One bit for each feature offered. The peer must offer those among bits 0 to 6 too, or is refused.
    /// </summary>
    public ulong Features { get; init; } = (ulong)ProtocolVersion.Features;

    /// <summary>
    /// Whether unauthenticated connections are accepted. Set only if the configuration allows them.
    /// </summary>
    public bool AllowsUnproved { get; init; }

    /// <summary>
    /// Whether to stop reading while the peer does not read. For the side that serves requests, whose replies
    /// would pile up. Never set it on both sides: they would deadlock.
    /// </summary>
    public bool StopsWhenBlocked { get; init; }

    /// <summary>
    /// Whether output is flushed only between reads. For transports whose callbacks run on any thread, where
    /// reading and flushing must not overlap.
    /// </summary>
    public bool FlushesInTurn { get; init; }

    /// <summary>
    /// Timeout in nanoseconds for the peer's handshake; long enough for a busy host. A silent client occupies
    /// a connection for this long.
    /// </summary>
    public long GreetingLimitNs { get; init; } = 5_000_000_000;

    /// <summary>
    /// Longest time in nanoseconds between the first and the last byte of a message: the longest one has
    /// 1 MiB, so this is 100 KiB a second.
    /// </summary>
    public long MessageLimitNs { get; init; } = 10_000_000_000;

    /// <summary>Longest wait in nanoseconds for the peer to disconnect after a Close message.</summary>
    public long CloseLimitNs { get; init; } = 1_000_000_000;

    /// <summary>
    /// The session ends if a connected peer reads none of the pending data for this many nanoseconds. The
    /// transport detects a dead peer in about the same time.
    /// </summary>
    public long StallLimitNs { get; init; } = 20_000_000_000;

    /// <summary>
    /// The session ends if more than this many bytes wait for the peer to read them. Larger than a writer's
    /// window, which limits the data in flight.
    /// </summary>
    public long MaxUnsentBytes { get; init; } = 256L << 20;
}
