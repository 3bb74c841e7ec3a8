using System.Net;
using System.Security.Cryptography;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Raft;
using Ublk.Uring;
using Ublk.Wire;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// One node's copy of the cluster metadata. A voter stores the log; every other node follows a voter. Both
/// save the last state they saw, so it is available after a restart even if no other node answers.
/// </summary>
internal sealed partial class ClusterMetadata : INodeMetadata, IAsyncDisposable
{
    private static readonly TimeSpan s_keepPeriod = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_diskTestPeriod = TimeSpan.FromSeconds(5);
    private static readonly Backoff s_backoff = new(TimeSpan.FromMilliseconds(50), TimeSpan.FromSeconds(2));

    private readonly ClusterMetadataOptions _options;
    private readonly IMetadataPeers _peers;
    private readonly MetadataFiles _files;
    private readonly NewestState _newest;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly TaskCompletionSource<Exception> _faulted =
        new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _ending = new();
    private readonly Lock _writing = new();
    private readonly SyncWatch _syncs;
    private readonly List<Task> _running = [];
    private volatile Heard _heard;
    private volatile Named _named = new([], []);
    private MetadataView? _kept;
    private long _keptAt;
    private long _testedAt;
    private volatile bool _cannotKeep;
    private int _isDisposed;

    private ClusterMetadata(ClusterMetadataOptions options, IMetadataPeers peers, MetadataFiles files)
    {
        _options = options;
        _peers = peers;
        _files = files;
        _time = options.Time;
        _syncs = new SyncWatch(_time);
        _logger = options.Logger;
        _kept = files.ReadViewIfSound() ?? options.Fetched;
        _newest = new NewestState(_kept?.State ?? ClusterState.Empty, Reach);
        _heard = new Heard(_kept?.Voters ?? [], null);
        _gate = new LevelGate(this, options.Addresses, AskLevelAsync);
        Reach(State.Level);
    }

    public ClusterState State => _newest.State;

    /// <summary>Whether this node is one of the voters, as far as it knows.</summary>
    public bool IsVoter => _part is { } part && IsAmong(part.Log.Voters);

    /// <summary>Whether it leads them.</summary>
    public bool IsLeader => _part?.Log.IsLeader ?? false;

    /// <summary>The revision that its own log has reached; null without a running log.</summary>
    public ulong? LogRevision => _part?.Machine.State.Revision;

    /// <summary>Addresses of the voters, as far as is known here.</summary>
    public IReadOnlyList<string> Voters => _part is { } part && part.Log.Voters is var voters &&
        IsAmong(voters) ? AddressesOf(voters) : _heard.Voters;

    /// <summary>The leader's address; null while no leader is known.</summary>
    public string? Leader
    {
        get
        {
            if (_part is not { } part)
            {
                return _heard.Leader;
            }

            if (part.Log.IsLeader)
            {
                return _options.Address;
            }

            if (part.Log.Leader is { } leader && NodePorts.OfLog(leader) is var address &&
                address != _options.Address)
            {
                return address;
            }

            return null;
        }
    }

    public LogProgress? Progress => LogRevision is { } revision && _part is { } part
        ? new(revision, Leader is not null)
        {
            SyncingMs = (long)_syncs.Pending.TotalMilliseconds, CannotCallLeader = part.Log.CannotCallLeader,
        }
        : null;

    /// <summary>How long a sync takes, if this is a voter whose disk is too slow; otherwise null.</summary>
    public TimeSpan? SlowSync => IsVoter ? _syncs.SlowSync : null;

    /// <summary>Completes, without throwing, when the process must exit and be restarted.</summary>
    public Task<Exception> Faulted => _faulted.Task;

    /// <summary>Starts from the metadata stored on this node.</summary>
    /// <exception cref="CommandException">Something in the directory cannot be used.</exception>
    /// <exception cref="RaftException">The log cannot be used, and there is no saved state.</exception>
    /// <exception cref="ArgumentException">An option is out of range.</exception>
    public static async Task<ClusterMetadata> StartAsync(
        ClusterMetadataOptions options, IMetadataPeers peers, CancellationToken cancellationToken = default)
    {
        options = ClusterMetadataOptions.Checked(options);
        var files = new MetadataFiles(options.Directory);
        if (files.IsRecovering)
        {
            string data = Path.GetDirectoryName(options.Directory)!;
            throw new CommandException(ExitCode.BadImage,
                $"the recovery of the metadata in {options.Directory} was interrupted",
                $"repeat it: qublk metadata recover --data {ShellWord.Quote(data)}");
        }

        _ = Directory.CreateDirectory(options.Directory);
        var metadata = new ClusterMetadata(options, peers, files);
        try
        {
            await metadata.RequireNoOutdatedAsync(cancellationToken);
            await metadata.BeginOrSuspendAsync(cancellationToken);
            metadata.Run(metadata.RetryLogAsync);
            metadata.Run(metadata.CompareLogsAsync);
            metadata.Run(metadata.WriteBehindAsync);
            metadata.Run(metadata.FollowAsync);
            return metadata;
        }
        catch
        {
            await metadata.DisposeAsync();
            throw;
        }
    }

    public Task<ClusterState> ChangedAsync(ulong revision, CancellationToken cancellationToken = default) =>
        _newest.ReachedAsync(revision + 1, cancellationToken);

    /// <summary>
    /// What this node knows, as soon as that is newer than a revision, or when the limit has passed.
    /// </summary>
    /// <param name="revision">The revision that is known.</param>
    /// <param name="limit">Longest wait.</param>
    /// <param name="withSecrets">Whether to include secrets, which only voters may receive.</param>
    public async Task<MetadataView> ViewAsync(
        ulong revision, TimeSpan limit, bool withSecrets, CancellationToken cancellationToken = default)
    {
        using Limit both = Within(limit, cancellationToken);
        ClusterState state;
        try
        {
            state = await ChangedAsync(revision, both.Token);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            ThrowIfEnded();
            state = State;
        }

        // Two voters with failed logs would otherwise follow each other, and keep a lost leader alive.
        string? leader = LogFault is null ? Leader : null;
        return new MetadataView(withSecrets ? state : state.WithoutSecrets(), Voters, leader)
        {
            Level = ClusterRules.Level,
        };
    }

    /// <summary>Answers another node's <see cref="IMetadataPeers.WatchAsync"/>.</summary>
    public async Task<ViewReply> ReplyAsync(
        ulong revision, StateMark? known, TimeSpan limit, CancellationToken cancellationToken) =>
        ViewReply.Of(
            await ViewAsync(revision, limit, withSecrets: true, cancellationToken), _newest.Find(known)) with
        {
            IsLogLost = LogFault is { IsLost: true } ? true : null,
            Log = revision == 0 ? _part?.Machine.Digest : null,
        };

    /// <summary>What another node knows, once that is newer than a revision, or after some seconds.</summary>
    /// <exception cref="MetadataException">It does not answer.</exception>
    public async Task<MetadataView> ViewOfAsync(
        string address, ulong revision, CancellationToken cancellationToken)
    {
        ClusterState known = State;
        ViewReply reply = await _peers.WatchAsync(address, revision, StateMark.Of(known), cancellationToken);
        return reply.ToView(known) ??
            (await _peers.WatchAsync(address, 0, null, cancellationToken)).ToView(known) ??
            throw new MetadataException(MetadataError.Unavailable, $"node {address} has sent no metadata");
    }

    /// <summary>Stops; commands in flight have an unknown outcome.</summary>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _isDisposed, 1) != 0)
        {
            return;
        }

        await _ending.CancelAsync();
        await Task.WhenAll(_running).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _turn.WaitAsync();
        KeepIfPossible();
        if (_part is { } part)
        {
            _part = null;
            await part.Log.DisposeAsync();
        }

        _ = _turn.Release();
    }

    private void Run(Func<Task> loop) => _running.Add(GuardAsync(() => Task.Run(loop, _ending.Token)));

    // Reports failures, except those caused by shutdown.
    private async Task GuardAsync(Func<Task> work)
    {
        try
        {
            await work();
        }
        catch (Exception) when (_ending.IsCancellationRequested)
        {
        }
        catch (Exception failure)
        {
            _ = _faulted.TrySetResult(failure);
        }
    }

    // Only the newest state matters, so changes in quick succession are written once.
    private async Task WriteBehindAsync()
    {
        using var timer = new PeriodicTimer(s_keepPeriod, _time);
        while (await timer.WaitForNextTickAsync(_ending.Token))
        {
            if (!MayKeepLater())
            {
                KeepIfPossible();
            }
        }
    }

    private bool MayKeepLater()
    {
        lock (_writing)
        {
            return !IsVoter && !_cannotKeep && _kept is { } kept &&
                kept.Voters.SequenceEqual(Voters, StringComparer.Ordinal) &&
                SavedCopy.MayLag(kept.State, State, Address, _time.GetElapsedTime(_keptAt));
        }
    }

    // A full disk is no reason to stop: volumes keep running.
    private void KeepIfPossible()
    {
        try
        {
            Keep();
            _cannotKeep = false;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            if (!_cannotKeep)
            {
                // Log only once, or the daemon's log would fill the disk.
                _cannotKeep = true;
                _logger.CannotKeep(_options.Directory, failure);
            }
        }
    }

    private void Keep()
    {
        lock (_writing)
        {
            var view = new MetadataView(State, Voters, null) { Applied = MarkOfLog() };
            _options.KeepLevel?.Invoke(view.State.Level);
            bool isKept = _kept is { } kept && kept.State.Revision == view.State.Revision &&
                kept.Applied == view.Applied &&
                kept.Voters.SequenceEqual(view.Voters, StringComparer.Ordinal);

            if ((!isKept || (IsVoter && _syncs.IsInDoubt)) &&
                view.State.Cluster.Length + view.Voters.Count > 0)
            {
                _syncs.Save(() => _files.WriteView(view));
                _kept = view;
                _keptAt = _testedAt = _time.GetTimestamp();
            }
            else if (IsVoter && _time.GetElapsedTime(_testedAt) >= s_diskTestPeriod)
            {
                // While nothing changes, nothing else would show that the disk is slow or hangs.
                _testedAt = _time.GetTimestamp();
                _syncs.Sync(() => _files.TouchView(_time.GetUtcNow()));
            }
        }
    }

    // A log that does not run keeps its mark until it is removed.
    private LogMark? MarkOfLog()
    {
        if (_part is { } part)
        {
            return new LogMark(Address, part.Log.AppliedIndex);
        }

        return _files.HasLog && _kept?.Applied is { } mark && mark.Voter == Address ? mark : null;
    }

    private void ThrowIfEnded() => ObjectDisposedException.ThrowIf(Volatile.Read(ref _isDisposed) != 0, this);

    private Limit Within(TimeSpan limit, CancellationToken cancellationToken) =>
        new(limit, _time, _ending.Token, cancellationToken);

    // Waits 50 to 100 % of the pause, so that nodes that lost the same leader do not retry together.
    private Task PauseAsync(TimeSpan pause, CancellationToken cancellationToken)
    {
        int whole = (int)pause.TotalMilliseconds;
        return Task.Delay(
            TimeSpan.FromMilliseconds(RandomNumberGenerator.GetInt32(whole / 2, whole + 1)), _time,
            cancellationToken);
    }

    /// <summary>Caches the voters' node addresses, which are read many times a second.</summary>
    private sealed record Named(IReadOnlyList<EndPoint> Voters, IReadOnlyList<string> Addresses);

    /// <summary>The voters and leader as last reported by a voter.</summary>
    private sealed record Heard(IReadOnlyList<string> Voters, string? Leader);

    /// <summary>A token that is cancelled by a timeout, by shutdown or by the caller.</summary>
    private sealed class Limit : IDisposable
    {
        private readonly CancellationTokenSource _limit;
        private readonly CancellationTokenSource _both;

        public Limit(TimeSpan limit, TimeProvider time, CancellationToken ending, CancellationToken caller)
        {
            _limit = new CancellationTokenSource(limit, time);
            _both = CancellationTokenSource.CreateLinkedTokenSource(_limit.Token, ending, caller);
        }

        public CancellationToken Token => _both.Token;

        public Task CancelAsync() => _both.CancelAsync();

        public void Dispose()
        {
            _both.Dispose();
            _limit.Dispose();
        }
    }
}
