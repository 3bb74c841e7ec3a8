using System.Net;
using Ublk.Common;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;

namespace Ublk.ControlPlane.Raft;

/// <summary>How a voter of the metadata runs.</summary>
internal sealed record RaftLogOptions
{
    /// <summary>Longest command, 1 MiB: longer ones hold up the heartbeats.</summary>
    public const int MaxCommandBytes = 1 << 20;

    /// <summary>Largest state, 64 MiB; a log whose state grows beyond it fails.</summary>
    public const int MaxStateBytes = 64 << 20;

    /// <summary>
    /// Entries between two snapshots, 10,000: installing one is the library's weakest point, so it is
    /// kept rare.
    /// </summary>
    public const long SnapshotInterval = 10_000;

    /// <summary>A message to a follower ends with the entry that reaches this size, 256 KiB.</summary>
    internal const int MessageBytes = 256 << 10;

    /// <summary>Most entries of a message: the follower makes one durable write for every 64.</summary>
    internal const int MessageEntries = 1024;

    /// <summary>A message gets the time that it needs at this rate, 256 kbit/s.</summary>
    internal const double SlowestBytesPerSecond = 32_000;

    /// <summary>
    /// How long a voter may wait for its disk: for the four durable writes that an entry may have to await,
    /// at 2 s each. After that a follower counts as absent, and a leader lets the others elect another.
    /// </summary>
    internal static readonly TimeSpan DiskLimit = TimeSpan.FromSeconds(10);

    /// <summary>
    /// The library's limit of a whole request: enough for the largest snapshot at 1 Mbit/s. The limits that
    /// matter are those of <see cref="RequestStream"/> and <see cref="ReplyStream"/>.
    /// </summary>
    internal static readonly TimeSpan TransferLimit = TimeSpan.FromMinutes(10);

    /// <summary>The leader's heartbeat interval.</summary>
    internal static readonly TimeSpan HeartbeatPeriod = TimeSpan.FromMilliseconds(600);

    /// <summary>
    /// How long a candidate waits for the vote of the leader whose silence began the election. The library
    /// waits for every voter, twice, so a leader that hangs would otherwise delay its successor by 2 s.
    /// </summary>
    internal static readonly TimeSpan SilentLeaderTimeout = TimeSpan.FromMilliseconds(100);

    /// <summary>
    /// How long that holds: for a second election too. Later the former leader's vote may be the missing one.
    /// </summary>
    internal static readonly TimeSpan DoubtPeriod = TimeSpan.FromSeconds(3);

    private const double GoldenRatio = 1.618033988749895;

    private static readonly TimeSpan s_shortestElectionTimeout = TimeSpan.FromMilliseconds(1200);

    /// <summary>This voter's own directory for log, snapshot and voters; created if necessary.</summary>
    public required string Directory { get; init; }

    /// <summary>This voter's name among the others: HOST:PORT, kept for its whole life.</summary>
    public required EndPoint Self { get; init; }

    /// <summary>
    /// Where it listens; null for <see cref="Self"/>, or any IPv4 address with its port when that is a name.
    /// </summary>
    public IPEndPoint? Listen { get; init; }

    /// <summary>
    /// Whether a new directory starts a cluster with this single voter, rather than waiting for a leader to
    /// add it. Ignored if the directory has voters.
    /// </summary>
    public bool IsFirst { get; init; }

    /// <summary>
    /// The voters named in a joining node's invitation. If they restart while it is being added, it can vote
    /// for them before it is a voter itself. Ignored later, and with <see cref="IsFirst"/>.
    /// </summary>
    public IReadOnlyList<EndPoint> KnownVoters { get; init; } = [];

    /// <summary>An entry that this directory's log is known to have had. Without it, it is damaged.</summary>
    public long KnownIndex { get; init; }

    /// <summary>This node's certificate and trust; null for no TLS, in tests.</summary>
    public TlsOptions? Tls { get; init; }

    /// <summary>
    /// Which trusted nodes may connect to the log; null for all. Called at each handshake, on any thread.
    /// </summary>
    public Func<NodeId, bool>? MaySpeak { get; init; }

    /// <summary>Finds a voter by its name. Called for each connection, on any thread.</summary>
    public Func<EndPoint, VoterRoute> RouteTo { get; init; } = voter => new VoterRoute(voter, null);

    /// <summary>Number of this node among those of the cluster, 1 and up.</summary>
    public uint Node { get; init; } = 1;

    /// <summary>
    /// How long the leader may be silent before this voter starts an election: 1.2 to 1.8 s, plus up to 0.1 s
    /// of jitter. Two simultaneous candidates split the vote, which costs another timeout. So the value is
    /// derived from the node number by the golden ratio, which spreads small numbers far apart (Knuth, The
    /// Art of Computer Programming, volume 3, section 6.4). If the leader and a volume's host fail together,
    /// the next leader does the failover, so it should be elected before that host's lease (2 s) expires.
    /// </summary>
    public TimeSpan ElectionTimeout => s_shortestElectionTimeout * (1 + Node * GoldenRatio % 1 / 2);

    /// <summary>
    /// How long a voter may take to reply to a request. Must be below <see cref="ElectionTimeout"/>: a
    /// candidate waits for every voter and gives up after that time, so a hung voter would prevent any
    /// election. It must not be too short either, because a leader steps down after one round without a
    /// majority. Entries and snapshots get longer (<see cref="RequestStream"/>).
    /// </summary>
    public TimeSpan RequestTimeout { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Connect timeout: enough for the handshakes with a voter that is 100 ms away. A candidate waits this
    /// long, twice, for a voter whose host is down.
    /// </summary>
    public TimeSpan ConnectTimeout { get; init; } = TimeSpan.FromMilliseconds(600);

    /// <summary>A shorter <see cref="SnapshotInterval"/>, for a rebuilt log and for tests.</summary>
    internal long? ShortSnapshotInterval { get; init; }

    /// <summary>Clock of the waits that are not the library's.</summary>
    public TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>Where it listens.</summary>
    internal IPEndPoint ListenAt => Listen ?? Self switch
    {
        IPEndPoint own => own,
        DnsEndPoint name => new IPEndPoint(IPAddress.Any, name.Port),
        _ => throw new InvalidOperationException($"{Self} is not HOST:PORT"),
    };

    /// <summary>Validates the options and normalizes their addresses.</summary>
    /// <exception cref="ArgumentException">Something is out of range.</exception>
    internal static RaftLogOptions Checked(RaftLogOptions options)
    {
        if (options.ConnectTimeout <= TimeSpan.Zero || options.RequestTimeout >= s_shortestElectionTimeout)
        {
            throw new ArgumentException(
                "the connect timeout is not above 0, or the request timeout not below that of elections",
                nameof(options));
        }

        return options with
        {
            Directory = Path.GetFullPath(options.Directory),
            Self = HostPort.Normalize(options.Self),
            KnownVoters = options.IsFirst ? [] : [.. options.KnownVoters.Select(HostPort.Normalize)],
        };
    }
}
