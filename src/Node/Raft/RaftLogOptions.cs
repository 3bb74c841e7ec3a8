using System.Net;
using Ublk.Node.Common;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;

namespace Ublk.Node.Raft;

/// <summary>How a voter of the metadata runs.</summary>
internal sealed record RaftLogOptions
{
    /// <summary>Longest command, 1 MiB: longer ones hold up the heartbeats.</summary>
    public const int MaxCommandBytes = 1 << 20;

    /// <summary>Largest state, 64 MiB; a log whose state grows beyond it fails.</summary>
    public const int MaxStateBytes = 64 << 20;

    /// <summary>
    /// Least entries between two snapshots, 10,000: installing one is the weakest place of the library
    /// beneath, and rare snapshots make it rare.
    /// </summary>
    public const long LeastSnapshotInterval = 10_000;

    /// <summary>How often a leader lets the others hear from it.</summary>
    internal static readonly TimeSpan HeartbeatPeriod = TimeSpan.FromMilliseconds(600);

    private const double GoldenRatio = 1.618033988749895;

    private static readonly TimeSpan s_shortestElectionTimeout = TimeSpan.FromMilliseconds(1200);

    /// <summary>Where log, snapshot and voters lie; made when it is not there. One voter's alone.</summary>
    public required string Directory { get; init; }

    /// <summary>
    /// This voter's address for the others, and its name among them: HOST:PORT, kept for its whole life.
    /// </summary>
    public required EndPoint Self { get; init; }

    /// <summary>
    /// Where it listens; null for <see cref="Self"/>, or any IPv4 address with its port when that is a name.
    /// </summary>
    public IPEndPoint? Listen { get; init; }

    /// <summary>
    /// Whether a new directory begins a new cluster, with this one voter; otherwise it waits for a leader to
    /// add it. Of no effect on a directory that has voters.
    /// </summary>
    public bool IsFirst { get; init; }

    /// <summary>
    /// The voters that whoever joins knows of, from its invitation: it votes for them before it is a voter
    /// itself, should they be restarted while it is being added. Of no effect later, or with
    /// <see cref="IsFirst"/>.
    /// </summary>
    public IReadOnlyList<EndPoint> KnownVoters { get; init; } = [];

    /// <summary>What this side shows and whom it trusts; null without TLS, for tests.</summary>
    public TlsOptions? Tls { get; init; }

    /// <summary>
    /// Which nodes may speak to the log, of those that are trusted; null for all. Any thread, at each
    /// handshake.
    /// </summary>
    public Func<NodeId, bool>? MaySpeak { get; init; }

    /// <summary>Number of this node among those of the cluster, 1 and up.</summary>
    public uint Node { get; init; } = 1;

    /// <summary>
    /// Shortest silence of a leader after which this voter stands for election: 1.2 to 1.8 s, and up to 0.1 s
    /// more by chance. Two that stand at once get one vote each, and nobody leads for as long again; so it
    /// follows from the node's number, by the golden ratio, which keeps small numbers far apart (Knuth, The
    /// Art of Computer Programming, volume 3, section 6.4).
    /// Where the leader and the host of a volume are lost together, the volume is attached elsewhere by the
    /// next one: it is to lead before the lease of that host (2 s) has run out.
    /// </summary>
    public TimeSpan ElectionTimeout => s_shortestElectionTimeout * (1 + Node * GoldenRatio % 1 / 2);

    /// <summary>
    /// Longest time of one request, a whole snapshot included. Below <see cref="ElectionTimeout"/>: a
    /// candidate waits for every voter, and is none any more when that time has passed, so a voter that takes
    /// requests and does not answer would keep the others from ever having a leader. A leader steps down
    /// after one round without a majority, so it must not be too short either.
    /// </summary>
    public TimeSpan RequestTimeout { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Longest time of a connect. A candidate waits so long for a voter whose host is gone, twice.
    /// </summary>
    public TimeSpan ConnectTimeout { get; init; } = TimeSpan.FromMilliseconds(300);

    /// <summary>Entries between two snapshots, at least <see cref="LeastSnapshotInterval"/>.</summary>
    public long SnapshotInterval { get; init; } = LeastSnapshotInterval;

    /// <summary>
    /// Told of every change of the leader from the start on, in order, by one thread at a time, which may
    /// take its time; must not throw. A new leader takes proposals when its first entry is committed;
    /// those that come before wait for that.
    /// </summary>
    public Action<RaftLeadership>? LeadershipChanged { get; init; }

    /// <summary>For tests only: a shorter <see cref="SnapshotInterval"/>.</summary>
    internal long? ShortSnapshotInterval { get; init; }

    /// <summary>Clock of the waits that are not the library's.</summary>
    public TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>Where it listens.</summary>
    internal IPEndPoint ListenAt => Listen ?? Self switch
    {
        IPEndPoint own => own,
        DnsEndPoint name => new IPEndPoint(IPAddress.Any, name.Port),
        _ => throw new InvalidOperationException($"{Self} is no HOST:PORT"),
    };

    /// <summary>Checks options, and brings addresses into their one form.</summary>
    /// <param name="options">As they were given.</param>
    /// <exception cref="ArgumentException">Something is out of range.</exception>
    internal static RaftLogOptions Checked(RaftLogOptions options)
    {
        if (options.ConnectTimeout <= TimeSpan.Zero || options.RequestTimeout >= s_shortestElectionTimeout)
        {
            throw new ArgumentException(
                "the connect timeout is not above 0, or the request timeout not below that of elections",
                nameof(options));
        }

        if (options.SnapshotInterval < LeastSnapshotInterval)
        {
            throw new ArgumentException(
                $"a snapshot per {options.SnapshotInterval} entries is too often", nameof(options));
        }

        return options with
        {
            Directory = Path.GetFullPath(options.Directory),
            Self = HostPort.Normalize(options.Self),
            KnownVoters = options.IsFirst ? [] : [.. options.KnownVoters.Select(HostPort.Normalize)],
        };
    }
}
