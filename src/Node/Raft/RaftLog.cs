using System.Net;
using System.Runtime;
using System.Threading.Channels;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using DotNext.Threading;

namespace Ublk.Node.Raft;

/// <summary>Who leads, as this voter sees it.</summary>
/// <param name="Leader">Null while nobody is known to.</param>
/// <param name="IsSelf">Whether it is this voter.</param>
internal readonly record struct RaftLeadership(EndPoint? Leader, bool IsSelf);

/// <summary>
/// The replicated log under the cluster's metadata: one voter of it, in this process. Commands are
/// proposed on the leader, made durable on a majority, and applied to the machine of every voter in one
/// order. Raft, its log and its transport are DotNext's; what had to be put around them stands in
/// docs/ARCHITECTURE.md. There are one or three voters. Any thread.
/// </summary>
internal sealed partial class RaftLog : IAsyncDisposable
{
    // Who stood at once with another one does not the next time.
    private const int ElectionChanceMs = 100;

    private static readonly TimeSpan s_watchPeriod = TimeSpan.FromMilliseconds(500);

    // A log of one page file per MiB.
    private const int LogChunkBytes = 1 << 20;

    private readonly RaftLogOptions _options;
    private readonly RaftDirectory _directory;
    private readonly VoterStore _voters;
    private readonly DurableWal _wal;
    private readonly RaftCluster _raft;
    private readonly RaftTls? _tls;
    private readonly AsyncReaderWriterLock _gate = new();
    private readonly TaskCompletionSource<RaftException> _faulted =
        new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _ending = new();
    private readonly Channel<RaftLeadership> _leaderships = Channel.CreateUnbounded<RaftLeadership>();
    private Task _watching = Task.CompletedTask;
    private Task _telling = Task.CompletedTask;
    private volatile RaftException? _fault;
    private long _ownTerm;
    private int _isDisposed;

    private RaftLog(
        RaftLogOptions options, RaftDirectory directory, VoterStore voters, SnapshotMachine machine)
    {
        _options = options;
        _directory = directory;
        _voters = voters;
        _tls = options.Tls is { } tls ? new RaftTls(tls, options.MaySpeak).Prepared() : null;
        _wal = OpenWal(directory, machine, options.Time);
        _raft = new RaftCluster(new RaftCluster.TcpConfiguration(options.ListenAt)
        {
            PublicEndPoint = options.Self,
            ConfigurationStorage = voters,
            ColdStart = options.IsFirst,
            LowerElectionTimeout = (int)options.ElectionTimeout.TotalMilliseconds,
            UpperElectionTimeout = (int)options.ElectionTimeout.TotalMilliseconds + ElectionChanceMs,
            HeartbeatThreshold = RaftLogOptions.HeartbeatPeriod / options.ElectionTimeout,
            RequestTimeout = options.RequestTimeout,
            ConnectTimeout = options.ConnectTimeout,
            GracefulShutdownTimeout = TimeSpan.FromMilliseconds(100),
            SslOptions = _tls?.Options,
        })
        {
            AuditTrail = _wal,
        };
        _raft.LeaderChanged += OnLeaderChanged;
    }

    /// <summary>
    /// Ends, never with a failure, when the log has failed: nothing is taken any more, and the process is
    /// to exit and be started again.
    /// </summary>
    public Task<RaftException> Faulted => _faulted.Task;

    /// <summary>Who leads, as far as this voter knows; null while nobody does.</summary>
    public EndPoint? Leader => _raft.Leader?.EndPoint;

    /// <summary>Whether this voter takes proposals now.</summary>
    public bool IsLeader => _fault is null && !LeadershipToken().IsCancellationRequested;

    /// <summary>
    /// The voters, by the newest configuration that is committed here, in the order of their text; the same
    /// object until they change.
    /// </summary>
    public IReadOnlyList<EndPoint> Voters => _voters.Voters.Ordered;

    /// <summary>Index of the last entry that the machine has got, or that is in its snapshot.</summary>
    public ulong AppliedIndex => (ulong)_wal.LastAppliedIndex;

    /// <summary>
    /// Opens the directory, checks every entry in it, gives the machine what is committed, and takes part.
    /// Without voters it waits to be added.
    /// </summary>
    /// <param name="options">How.</param>
    /// <param name="machine">Its state is loaded; used from now on by the log alone.</param>
    /// <param name="cancellationToken">Gives up.</param>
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
            long interval = options.ShortSnapshotInterval ?? options.SnapshotInterval;
            var snapshots = new SnapshotMachine(directory.SnapshotPath, machine, interval, voters);
            snapshots.Restore();
            log = new RaftLog(options, directory, voters, snapshots);
            await log._wal.InitializeAsync(cancellationToken).ConfigureAwait(false);
            snapshots.TakeSnapshots();
            if (isNew)
            {
                directory.Complete(options.Self);
            }

            await log._raft.StartAsync(cancellationToken).ConfigureAwait(false);
            log._watching = log.WatchAsync();
            log._telling = log.TellAsync();
            return log;
        }
        catch (Exception failure)
        {
            await CloseAsync(log, directory).ConfigureAwait(false);
            if (failure is IntegrityException or InvalidDataException)
            {
                throw Unusable(directory, failure);
            }

            throw;
        }
    }

    /// <summary>
    /// Removes everything that a voter knows. For one that is no voter any more, which nobody tells it: it
    /// would go on asking for votes; and before it is added as a new one.
    /// </summary>
    /// <param name="directory">Its directory, not in use.</param>
    /// <exception cref="RaftException">It is in use.</exception>
    public static void Wipe(string directory) => RaftDirectory.Wipe(Path.GetFullPath(directory));

    /// <summary>Stops taking part; what was proposed and not answered has an unknown outcome.</summary>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _isDisposed, 1) == 0)
        {
            await CloseAsync(this, _directory).ConfigureAwait(false);
        }
    }

    /// <summary>Opens the library's log.</summary>
    /// <param name="directory">Where it lies.</param>
    /// <param name="machine">With its snapshot, if it has one.</param>
    /// <param name="time">Clock of its waits.</param>
    internal static DurableWal OpenWal(
        RaftDirectory directory, IStateMachine machine, TimeProvider time) => new(
        directory,
        new WriteAheadLog.Options
        {
            Location = directory.LogPath,
            ChunkSize = LogChunkBytes,
            HashAlgorithm = WriteAheadLog.IntegrityHashAlgorithm.XxHash3,

            // Pages are written, not mapped: a full disk is then an error, and not a SIGBUS.
            MemoryManagement = WriteAheadLog.MemoryManagementStrategy.PrivateMemory,
        },
        machine, time);

    private static RaftException Unusable(RaftDirectory directory, Exception failure) => new(
        RaftError.Directory,
        $"the log in {directory.LogPath} is damaged: {failure.Message}; {RaftDirectory.Remedy}", failure);

    private static async Task CloseAsync(RaftLog? log, RaftDirectory directory)
    {
        if (log is not null)
        {
            await log._ending.CancelAsync().ConfigureAwait(false);
            await log._watching.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await log._raft.StopAsync(CancellationToken.None)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await log._raft.DisposeAsync().ConfigureAwait(false);
            await log._wal.DisposeAsync().ConfigureAwait(false);
            _ = log._leaderships.Writer.TryComplete();
            await log._telling.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            log._ending.Dispose();
            log._voters.Dispose();
        }

        directory.Dispose();
    }

    // Within the library's own lock, under which terms change: the term is that of the leader who begins.
    private void OnLeaderChanged(RaftCluster<RaftClusterMember> cluster, RaftClusterMember? leader)
    {
        bool isSelf = leader is { IsRemote: false };
        if (isSelf)
        {
            Volatile.Write(ref _ownTerm, ((IPersistentState)_wal).Term);
        }

        _ = _leaderships.Writer.TryWrite(new RaftLeadership(leader?.EndPoint, isSelf));
    }

    private async Task TellAsync()
    {
        await foreach (RaftLeadership leadership in _leaderships.Reader.ReadAllAsync().ConfigureAwait(false))
        {
            _options.LeadershipChanged?.Invoke(leadership);
        }
    }

    // The library does not tell that its log has failed, or that its state machine has stopped for good.
    private async Task WatchAsync()
    {
        using var timer = new PeriodicTimer(s_watchPeriod, _options.Time);
        try
        {
            while (await timer.WaitForNextTickAsync(_ending.Token).ConfigureAwait(false))
            {
                if (_wal.Failure is { } failure)
                {
                    Fail(failure);
                    return;
                }

                _ = _raft.ConsensusToken;
                _tls?.Refresh();
            }
        }
        catch (Exception failure) when (!_ending.IsCancellationRequested)
        {
            Fail(failure);
        }
    }

    private void Fail(Exception failure)
    {
        var fault = new RaftException(
            RaftError.Faulted,
            $"the log of the metadata in {_directory.LogPath} has failed: {failure.Message}", failure);
        if (Interlocked.CompareExchange(ref _fault, fault, null) is null)
        {
            _faulted.SetResult(fault);
            _ = _ending.CancelAsync();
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

    // A failure of the log itself, which shows as many other things, too; null for the end of a leadership,
    // which each caller calls by another name.
    private RaftException? Explain(Exception? failure)
    {
        Exception? cause = failure is IntegrityException or System.Diagnostics.UnreachableException ? failure
            : Volatile.Read(ref _isDisposed) == 0 ? _wal.Failure : null;
        if (cause is not null)
        {
            Fail(cause);
        }

        return _fault;
    }
}
