using System.Net;
using System.Runtime;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Threading;
using Ublk.Wire;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// This process's voter in the replicated metadata log. Commands are proposed on the leader, made durable on
/// a majority, and applied to every voter's machine in the same order. DotNext supplies Raft, its log and its
/// protocol; docs/internals/metadata.md describes the workarounds. There are one or three voters. Any thread.
/// </summary>
internal sealed partial class RaftLog : IAsyncDisposable
{
    // Jitter, so that two candidates that collided do not collide again.
    private const int ElectionChanceMs = 100;

    private static readonly TimeSpan s_watchPeriod = TimeSpan.FromMilliseconds(500);

    private readonly RaftLogOptions _options;
    private readonly RaftDirectory _directory;
    private readonly VoterStore _voters;
    private readonly DurableWal _wal;
    private readonly RaftCluster _raft;
    private readonly RaftTransport _transport;
    private readonly FollowerCalls _followers;
    private readonly LeaderCheck _leaderCheck;
    private readonly AsyncReaderWriterLock _gate = new();
    private readonly TaskCompletionSource<RaftException> _faulted =
        new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _ending = new();
    private Task _watching = Task.CompletedTask;
    private volatile RaftException? _fault;
    private volatile Followed? _followed;
    private long _ownTerm;
    private int _isDisposed;

    private RaftLog(
        RaftLogOptions options, RaftDirectory directory, VoterStore voters, SnapshotMachine machine)
    {
        _options = options;
        _directory = directory;
        _voters = voters;

        // A new leader's first round waits for every voter, also for a former leader whose disk hangs.
        _transport = new RaftTransport(options, LimitOf) { WaitsForDisks = () => IsLeader };
        _wal = DurableWal.Open(directory, machine, options.Time);
        _raft = new RaftCluster(new RaftCluster.CustomTransportConfiguration(
            options.ListenAt, _transport, _transport)
        {
            PublicEndPoint = options.Self,
            ConfigurationStorage = voters,
            ColdStart = options.IsFirst,
            LowerElectionTimeout = (int)options.ElectionTimeout.TotalMilliseconds,
            UpperElectionTimeout = (int)options.ElectionTimeout.TotalMilliseconds + ElectionChanceMs,
            HeartbeatThreshold = RaftLogOptions.HeartbeatPeriod / options.ElectionTimeout,
            RequestTimeout = RaftLogOptions.TransferLimit,
            WarmupRounds = WarmupRounds,
            ConnectTimeout = options.ConnectTimeout,
        })
        {
            AuditTrail = _wal,
        };
        _raft.LeaderChanged += OnLeaderChanged;
        _followers = new FollowerCalls(_raft, _wal, voters, options.Time);
        _leaderCheck = new LeaderCheck(_transport, options.Time);
        _wal.Backlogged = StartRound;
    }

    /// <summary>
    /// Completes, without throwing, when the log has failed. It then accepts nothing more, and must be
    /// disposed and started again.
    /// </summary>
    public Task<RaftException> Faulted => _faulted.Task;

    /// <summary>The leader; null while this voter knows none.</summary>
    public EndPoint? Leader => _raft.Leader?.EndPoint;

    /// <summary>Whether this voter hears a leader that it cannot call.</summary>
    public bool CannotCallLeader => _leaderCheck.Unanswered is { } silent && silent.Equals(Leader);

    /// <summary>Whether this voter takes proposals now.</summary>
    public bool IsLeader => _fault is null && !LeadershipToken().IsCancellationRequested;

    /// <summary>The last entry that its files had at the start.</summary>
    public long FoundIndex { get; private set; }

    /// <summary>The last entry that was applied here, which is committed and durable.</summary>
    public long AppliedIndex => _wal.LastAppliedIndex;

    /// <summary>
    /// The voters, by the newest configuration that is committed here, in the order of their text; the same
    /// object until they change.
    /// </summary>
    public IReadOnlyList<EndPoint> Voters => _voters.Voters.Ordered;

    /// <summary>
    /// Opens the directory, verifies every entry, applies the committed ones, and starts Raft. Without voters
    /// it waits to be added.
    /// </summary>
    /// <param name="machine">Its state is loaded; used from now on by the log alone.</param>
    /// <exception cref="RaftException">The directory cannot be used; the message says what to do.</exception>
    /// <exception cref="ArgumentException">An option is out of range.</exception>
    /// <exception cref="System.Net.Sockets.SocketException">It cannot listen.</exception>
    public static async Task<RaftLog> StartAsync(
        RaftLogOptions options, IReplicatedMachine machine, CancellationToken cancellationToken = default)
    {
        options = RaftLogOptions.Checked(options);

        // On a leader the library switches this mode on and off with each heartbeat, for the whole
        // process. In a process that has it already, nothing is switched.
        GCSettings.LatencyMode = GCLatencyMode.SustainedLowLatency;
        RaftDirectory directory = RaftDirectory.Open(options.Directory, options.Self);
        RaftLog? log = null;
        try
        {
            bool isNew = directory.IsNew;
            if (isNew)
            {
                directory.Begin();
            }

            var voters = VoterStore.Open(directory.VotersPath, options.KnownVoters);
            long interval = options.ShortSnapshotInterval ?? RaftLogOptions.SnapshotInterval;
            var snapshots = new SnapshotMachine(directory.SnapshotPath, machine, interval, voters);
            snapshots.Restore();
            log = new RaftLog(options, directory, voters, snapshots);
            await log._wal.InitializeAsync(cancellationToken);
            await log._wal.RequirePromisesAsync(options.KnownIndex, cancellationToken);
            log.FoundIndex = log._wal.LastEntryIndex;
            snapshots.TakeSnapshots();
            if (isNew)
            {
                directory.Complete(options.Self);
            }

            await log._raft.StartAsync(cancellationToken);
            log._watching = log.RunLoopsAsync();
            return log;
        }
        catch (Exception failure)
        {
            await CloseAsync(log, directory);
            DurableWal.ThrowIfCausedByLog(directory, failure);
            throw;
        }
    }

    /// <summary>Stops taking part; what was proposed and not answered has an unknown outcome.</summary>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _isDisposed, 1) == 0)
        {
            await CloseAsync(this, _directory);
        }
    }

    /// <summary>Ends the log for good, and completes <see cref="Faulted"/>.</summary>
    public void Fail(Exception failure)
    {
        RaftException fault = failure is RaftException { Error: RaftError.Diverged } diverged
            ? diverged : DurableWal.Failed(_directory, failure);
        if (Interlocked.CompareExchange(ref _fault, fault, null) is null)
        {
            _faulted.SetResult(fault);
            Background.Start("stop of the metadata's log", _ending.CancelAsync());
        }
    }

    private static async Task CloseAsync(RaftLog? log, RaftDirectory directory)
    {
        using (directory)
        {
            if (log is null)
            {
                return;
            }

            await log._ending.CancelAsync();
            await log._watching.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await log._raft.StopAsync(CancellationToken.None)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await log._transport.DisposeAsync();
            await log._raft.DisposeAsync();
            await log._wal.DisposeAsync();
            log._ending.Dispose();
            log._voters.Dispose();
        }
    }

    private Task RunLoopsAsync()
    {
        CancellationToken ending = _ending.Token;
        EndPoint? OtherLeader() => _raft.Leader is { IsRemote: true } leader ? leader.EndPoint : null;
        var keepAlive = new KeepAlive(_raft, _wal, _transport, _options.Time);
        return Task.WhenAll(
            WatchAsync(),
            Background.WatchAsync(
                "heartbeats of the metadata's log", keepAlive.RunAsync(Leading, ending), ending),
            Background.WatchAsync("calls of the leader", _leaderCheck.RunAsync(OtherLeader, ending), ending));
    }

    // Runs under the library's lock for term changes, so the term is the new leader's.
    private void OnLeaderChanged(RaftCluster<RaftClusterMember> cluster, RaftClusterMember? leader)
    {
        if (leader is { IsRemote: false })
        {
            Volatile.Write(ref _ownTerm, ((IPersistentState)_wal).Term);
            _followed = null;
        }
        else if (leader is not null)
        {
            _followed = new Followed(leader.EndPoint, LostAt: null);
        }
        else if (_followed is { LostAt: null } last)
        {
            _followed = last with { LostAt = _options.Time.GetTimestamp() };
        }
    }

    // A follower sends its leader nothing but requests for votes, when it has been silent for too long.
    private TimeSpan LimitOf(EndPoint voter) =>
        _followed is { } followed && followed.Leader.Equals(voter) &&
        (followed.LostAt is not { } lost || _options.Time.GetElapsedTime(lost) < RaftLogOptions.DoubtPeriod)
            ? RaftLogOptions.SilentLeaderTimeout : _options.RequestTimeout;

    // Polls, because the library reports neither a failed log nor a permanently stopped state machine.
    private async Task WatchAsync()
    {
        using var timer = new PeriodicTimer(s_watchPeriod, _options.Time);
        try
        {
            while (await timer.WaitForNextTickAsync(_ending.Token))
            {
                if (_wal.Failure is { } failure)
                {
                    Fail(failure);
                    return;
                }

                _ = _raft.ConsensusToken;
            }
        }
        catch (Exception failure) when (!_ending.IsCancellationRequested)
        {
            Fail(failure);
        }
    }

    private void ThrowIfEnded()
    {
        if (_fault is { } fault)
        {
            throw fault;
        }

        ObjectDisposedException.ThrowIf(Volatile.Read(ref _isDisposed) != 0, this);
    }

    // Returns the log's own fault, which can surface as many other exceptions; null for a lost leadership,
    // which each caller reports differently.
    private RaftException? Explain(Exception? failure)
    {
        if (failure is IntegrityException or System.Diagnostics.UnreachableException)
        {
            Fail(failure);
        }
        else if (Volatile.Read(ref _isDisposed) == 0 && _wal.Failure is { } cause)
        {
            Fail(cause);
        }

        return _fault;
    }

    /// <summary>The last leader, if it was another voter, and the timestamp of its loss.</summary>
    private sealed record Followed(EndPoint Leader, long? LostAt);
}
