using System.Net;
using System.Net.Sockets;
using Ublk.Common;
using Ublk.ControlPlane.Raft;
using Ublk.Wire;

namespace Ublk.ControlPlane.Metadata;

/// <content>
/// Creates and removes the node's copy (part) of the log. A voter that loses its log would break its
/// promises. So the copy is removed only if the leader confirms, at that moment, that this node is not a
/// voter; and a voter that has lost its copy does not get a new one.
/// </content>
internal sealed partial class ClusterMetadata
{
    // Maximum number of nodes asked at once for the leader; any of them can name it.
    private const int MostAsked = 16;

    private static readonly TimeSpan s_electionTime = TimeSpan.FromSeconds(5);

    private readonly SemaphoreSlim _turn = new(1, 1);
    private volatile Part? _part;
    private long? _othersAnswerSince;
    private ulong? _copiedRevision;

    /// <summary>Prepares this node to become a voter; does nothing if it is prepared or is one.</summary>
    /// <param name="voters">Addresses of the voters.</param>
    /// <exception cref="MetadataException">It cannot be made a voter; the message says why.</exception>
    public Task InviteAsync(
        IReadOnlyList<string> voters, CancellationToken cancellationToken = default) => InTurnAsync(
        async () =>
        {
            bool isNamed = voters.Contains(_options.Address, StringComparer.Ordinal);
            bool mayHavePromised = _part is null ? _files.HasLog || LogFault is not null : IsVoter;
            if (mayHavePromised && !isNamed)
            {
                // This node was removed as a voter, and has not learned of it yet or has a failed log.
                await RefuseVoterAsync(cancellationToken);
                await LeaveAsync();
            }

            if (_part is not null)
            {
                return;
            }

            if (isNamed)
            {
                // It could vote twice in a term, and would lack entries that it had acknowledged.
                throw new MetadataException(MetadataError.Unavailable,
                    $"{_options.Address} is a voter of the metadata and has lost its copy of the log: it " +
                    "has to be replaced");
            }

            _heard = new Heard([.. voters], null);
            try
            {
                Keep();
                await TakePartAsync(isFirst: false, cancellationToken);
            }
            catch (Exception failure) when (
                failure is IOException or UnauthorizedAccessException or SocketException)
            {
                _invitationFault = LogFault.Of(failure);
                throw new MetadataException(MetadataError.Unavailable,
                    $"{_options.Address} cannot take part in the log: {failure.Message}", failure);
            }
        },
        cancellationToken);

    /// <summary>Stops and deletes this node's copy of the log, if it has one.</summary>
    /// <exception cref="MetadataException">
    /// The leader does not confirm that this node is a non-voter.
    /// </exception>
    public Task DismissAsync(CancellationToken cancellationToken = default) => InTurnAsync(
        async () =>
        {
            if (_part is not null || _files.HasLog)
            {
                await RefuseVoterAsync(cancellationToken);
                await LeaveAsync();
            }
        },
        cancellationToken);

    // Checks membership before starting the log: two replaced voters are a majority of their old set, and so
    // is an only voter whose cluster was recovered elsewhere.
    private async Task BeginAsync(CancellationToken cancellationToken)
    {
        _files.Tidy();
        bool isFirst = _options.IsFirst && State.Cluster.Length == 0;
        if (!_files.HasLog && !isFirst)
        {
            return;
        }

        IReadOnlyList<EndPoint> voters = _files.HasLog ? RaftDirectory.ReadVoters(_files.LogPath) : [];
        if (IsAmong(voters) && await IsNoVoterAsync(voters, cancellationToken))
        {
            await LeaveAsync();
            return;
        }

        if (!isFirst && !RaftDirectory.IsComplete(_files.LogPath))
        {
            // A new log in an emptied directory would vote without its promises.
            throw new RaftException(RaftError.Directory, $"files of the log in {_files.LogPath} are missing");
        }

        // An only voter would lead with an empty log, and another would vote for any candidate.
        if (IsAmong(voters) && State.Cluster.Length > 0 && RaftDirectory.IsEmpty(_files.LogPath))
        {
            throw new RaftException(RaftError.Directory, $"the log in {_files.LogPath} has lost its entries");
        }

        if (IsAmong(voters) && RaftStamp.IsCopy(_files.LogPath))
        {
            await RequireOtherVotersAsync(voters, cancellationToken);
        }

        await TakePartAsync(isFirst, cancellationToken);
    }

    // An old copy and a voter that was away are a majority that may have forgotten an exclusion. So the other
    // voters get time to elect a leader first. If they are copies too, the newest begins first.
    private async Task RequireOtherVotersAsync(IReadOnlyList<EndPoint> voters, CancellationToken ended)
    {
        _copiedRevision ??= State.Revision;
        string[] others = [.. voters.Select(NodePorts.OfLog).Where(address => address != Address)];
        MetadataView?[] views = await Task.WhenAll(others.Select(address => LookAsync(address, ended)));
        _othersAnswerSince = views.Contains(null) ? null : _othersAnswerSince ?? _time.GetTimestamp();
        bool haveLeader = Array.TrueForAll(views, view => view?.Leader is { } leader && leader != Address);
        TimeSpan wait = views.Any(view => view?.State.Revision > _copiedRevision) ? 4 * s_electionTime
            : s_electionTime;
        bool hadTime = _othersAnswerSince is { } since && _time.GetElapsedTime(since) >= wait;
        if (!haveLeader && !hadTime)
        {
            throw new RaftException(RaftError.Copied,
                $"the log in {_files.LogPath} is a copy, which may be old, so it waits for the other voters");
        }
    }

    private async Task TakePartAsync(bool isFirst, CancellationToken cancellationToken)
    {
        _files.Tidy();
        bool isNew = !_files.HasLog;
        if (isNew)
        {
            _files.Begin();
        }

        var history = new LogHistory(MarkOfLog()?.Index ?? 0, _heard.Voters.Count);
        ulong seen = State.Revision;
        var machine = new ClusterLog(_newest);
        RaftLog log = await RaftLog.StartAsync(
            new RaftLogOptions
            {
                Directory = _files.LogPath,
                Self = NodePorts.Log(_options.Address),
                Node = State.Nodes.FirstOrDefault(
                    node => NodePorts.Normalize(node.Address) == _options.Address)?.Id ?? 1,
                Listen = _options.ListenLog,
                IsFirst = isFirst,
                KnownIndex = history.RequiredIndex,
                KnownVoters = [.. _heard.Voters.Where(address => address != _options.Address)
                    .Select(NodePorts.Log)],
                Tls = _options.Tls,
                MaySpeak = _options.MaySpeak,
                RouteTo = voter => _options.Addresses?.RouteTo(voter) ?? new VoterRoute(voter, null),
                Time = _time,
            },
            machine, cancellationToken);
        if (log.Voters.Count == 1 && IsAmong(log.Voters) && !isNew &&
            history.MayHaveForgotten(log.FoundIndex, RaftStamp.IsCopy(_files.LogPath)))
        {
            await StopOldWorkAsync(log, machine, seen, cancellationToken);
        }

        machine.Publish();
        _part = new Part(log, machine);
        _fault = _invitationFault = null;
        Background.Start("watch of the metadata's log", CloseOnFaultAsync(_part), _ending.Token);
        if (isNew)
        {
            _files.Begun();
        }

        RaftStamp.Renew(_files.LogPath);
        _logger.PartBegun();
    }

    // The revision does not leap as in a recovery: a copy from before the cluster had three voters would then
    // outrank their state.
    private async Task StopOldWorkAsync(
        RaftLog log, ClusterLog machine, ulong seen, CancellationToken cancellationToken)
    {
        try
        {
            await ClusterRecovery.StopWorkAsync(log, machine, seen, _time, cancellationToken);
            _options.OnLoss?.Invoke($"{_files.LogPath} is a copy, or has lost its last entries");
        }
        catch
        {
            await log.DisposeAsync();
            throw;
        }
    }

    private async Task LeaveAsync()
    {
        if (_part is { } part)
        {
            _part = null;
            await part.Log.DisposeAsync();
        }

        _newest.ForgetSecrets();
        try
        {
            if ((_hasDiverged && _files.HasLog) || await PredatesRecoveryAsync())
            {
                _logger.LogSetAside(_files.SetLogAside());
            }

            _files.RemoveLog();
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            _fault = _invitationFault = LogFault.Of(failure);
            throw new MetadataException(MetadataError.Unavailable,
                $"{_options.Address} cannot remove its copy of the log: {failure.Message}", failure);
        }

        (_fault, _hasDiverged) = (null, false);
        _logger.PartRemoved();
    }

    // Such a log may be the last with the commands and the secrets that the recovery has lost.
    private async Task<bool> PredatesRecoveryAsync()
    {
        if (!_files.HasLog || State.Revision < SkipRevisions.Farthest)
        {
            return false;
        }

        try
        {
            ClusterState own = (await ClusterRecovery.LookAsync(_options.Directory)).State;
            return own.Cluster.Length > 0 && own.Revision + (SkipRevisions.Farthest / 2) < State.Revision;
        }
        catch (RaftException failure)
        {
            return failure.Error != RaftError.Directory;
        }
    }

    private async Task InTurnAsync(Func<Task> body, CancellationToken cancellationToken)
    {
        await _turn.WaitAsync(cancellationToken);
        try
        {
            ThrowIfEnded();
            await body();
        }
        finally
        {
            _ = _turn.Release();
        }
    }

    private async Task RefuseVoterAsync(CancellationToken cancellationToken)
    {
        if (!await IsNoVoterAsync(_part?.Log.Voters ?? [], cancellationToken))
        {
            throw new MetadataException(MetadataError.Unavailable,
                $"{_options.Address} keeps its copy of the log: as far as it knows, it is still a voter of " +
                "the metadata");
        }
    }

    // Only the leader's reply after a read barrier counts, because it includes all earlier commits. Another
    // node's view may be older than this node's. A leader that has missed a recovery does not count.
    private async Task<bool> IsNoVoterAsync(
        IReadOnlyList<EndPoint> voters, CancellationToken cancellationToken)
    {
        using Limit both = Within(_options.AskLimit * 2, cancellationToken);
        string[] others = [.. voters.Select(NodePorts.OfLog).Concat(Others())
            .Distinct(StringComparer.Ordinal).Where(address => address != _options.Address)
            .Take(MostAsked)];
        MetadataView?[] views = await Task.WhenAll(others.Select(address => LookAsync(address, both.Token)));
        string[] leaders = [.. views.Select(view => view?.Leader).OfType<string>()
            .Distinct(StringComparer.Ordinal).Where(address => address != _options.Address)];
        foreach (string leader in leaders)
        {
            try
            {
                ulong revision = await BarrierAsync(new Way(leader), both.Token);
                if (revision + (SkipRevisions.Farthest / 2) < State.Revision)
                {
                    _logger.LeaderIsOld(leader, revision, State.Revision);
                }
                else if (await LookAsync(leader, both.Token) is { Voters.Count: > 0 } view &&
                    AcceptView(leader, view))
                {
                    return !view.Voters.Contains(_options.Address, StringComparer.Ordinal);
                }
            }
            catch (Exception failure) when (failure is MetadataException or OperationCanceledException)
            {
            }
        }

        cancellationToken.ThrowIfCancellationRequested();
        return false;
    }

    // A node's current view; null if it does not answer in time.
    private Task<MetadataView?> LookAsync(string address, CancellationToken cancellationToken) =>
        WatchAsync(address, 0, _options.AskLimit, cancellationToken);

    private async Task<MetadataView?> WatchAsync(
        string address, ulong revision, TimeSpan limit, CancellationToken cancellationToken)
    {
        using Limit both = Within(limit, cancellationToken);
        try
        {
            return await ViewOfAsync(address, revision, both.Token);
        }
        catch (Exception failure) when (failure is MetadataException or OperationCanceledException)
        {
            _logger.Silent(address, failure);
            return null;
        }
    }

    private bool IsAmong(IReadOnlyList<EndPoint> voters) =>
        AddressesOf(voters).Contains(_options.Address, StringComparer.Ordinal);

    private IReadOnlyList<string> AddressesOf(IReadOnlyList<EndPoint> voters)
    {
        Named named = _named;
        if (!ReferenceEquals(named.Voters, voters))
        {
            _named = named = new Named(voters, [.. voters.Select(NodePorts.OfLog)]);
        }

        return named.Addresses;
    }

    /// <summary>This node's copy of the log, and its state machine.</summary>
    private sealed record Part(RaftLog Log, ClusterLog Machine);
}
