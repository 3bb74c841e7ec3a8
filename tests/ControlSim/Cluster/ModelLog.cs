using System.Text.Json;

namespace Ublk.ControlSim;

/// <summary>A daemon's way to the log, with the outcomes that <see cref="ClusterMetadata"/> has.</summary>
internal sealed class ModelLog : INodeMetadata
{
    private const int SearchMs = 8000, SlowMs = 2500;

    private readonly Daemon _daemon;
    private readonly Cluster _cluster;
    private readonly NewestState _newest;
    private readonly LevelGate _gate;

    public ModelLog(Daemon daemon)
    {
        (_daemon, _cluster, _newest) = (daemon, daemon.Cluster, new NewestState(daemon.Host.Saved));
        Voters = [.. _cluster.Voters.Select(voter => voter.Address)];
        _gate = new LevelGate(this, daemon.Addresses, AskLevelAsync);

        // The model numbers its entries by their revisions.
        Host host = daemon.Host;
        host.HasLostLog = host.LogRevision == 0 &&
            new LogHistory((long)host.Saved.Revision, Voters.Count).RequiredIndex > 0;
    }

    public ClusterState State => _newest.State;

    public string Address => _daemon.Host.Address;

    public bool IsLeader => Leader == Address;

    public string? Leader { get; private set; }

    public IReadOnlyList<string> Voters { get; private set; }

    public LogFault? LogFault => _daemon.Host switch
    {
        var host when !_cluster.Voters.Contains(host) => null,
        { HasLostLog: true } => new("its log has lost its entries", IsLost: true),
        { HasFailedLog: true } => new("its log cannot be written", IsLost: false),
        _ => null,
    };

    public LogProgress? Progress => LogFault is not null || !_cluster.Voters.Contains(_daemon.Host) ? null
        : new(AppliedRevision, Leader is not null)
        {
            SyncingMs = IsHung ? _cluster.World.NowMs - _daemon.Host.SilentSinceMs - SilentFaults.TouchMs : 0,
        };

    public TimeSpan? SlowSync => null;

    private ulong AppliedRevision => _daemon.Host switch
    {
        { HasWorkingLog: true } => State.Revision,
        { Silence: Silence.SlowLink } host => Math.Min(State.Revision, host.SilentRevision +
            (ulong)((_cluster.World.NowMs - host.SilentSinceMs) / SilentFaults.EntryMs)),
        var host => host.SilentRevision,
    };

    private bool IsHung => _daemon.Host.Silence == Silence.HungLog;

    public void Learn(ClusterState state)
    {
        if (IsHung)
        {
            return;
        }

        bool votes = _cluster.Voters.Contains(_daemon.Host);
        if (state.Revision > State.Revision ||
            (state.Revision == State.Revision && votes && !ReferenceEquals(state, State)))
        {
            _daemon.Host.Saved = votes ? state : Receive(state);
            _ = _newest.Offer(_daemon.Host.Saved, votes);
            _daemon.Time.After(0, _daemon.Volumes.Follow);
        }
    }

    /// <summary>Hears from the leader, or notices that there is none.</summary>
    public void Refresh()
    {
        if (IsHung)
        {
            return;
        }

        // A voter knows only a leader that it hears itself, but takes the state from any voter.
        Host host = _daemon.Host;
        Host? leader = host.IsCutOff ? null : _cluster.Leader?.Host;
        bool isDeaf = leader is not null && (!host.Reaches(leader) || host.Silence == Silence.ClosedLogPort);
        Leader = isDeaf && _cluster.Voters.Contains(host) ? null : leader?.Address;
        if (leader is not null)
        {
            Voters = [.. _cluster.Voters.Select(voter => voter.Address)];
            Learn(_cluster.State);
        }
    }

    public Task<ClusterState> ChangedAsync(ulong revision, CancellationToken cancellationToken = default) =>
        _newest.ReachedAsync(revision + 1, cancellationToken);

    public async Task<ClusterState> ReadAsync(CancellationToken cancellationToken = default)
    {
        _ = await FindLeaderAsync(cancellationToken);
        ClusterState read = _cluster.State;
        await _daemon.Time.DelayAsync(_daemon.Network.LatencyTo(_daemon.Host));
        Learn(read);
        return State.Revision < read.Revision ? throw NoLeader() : State;
    }

    public async Task<CommandAnswer> ExecuteAsync(
        ClusterCommand command, CancellationToken cancellationToken = default)
    {
        try
        {
            return await ProposeAsync(await FindLeaderAsync(cancellationToken), command, cancellationToken);
        }
        catch (MetadataException unknown) when (unknown.Error == MetadataError.OutcomeUnknown &&
            command is AttachVolume { Reason: null } or DetachVolume)
        {
            return await ProposeAsync(await FindLeaderAsync(cancellationToken), command, cancellationToken);
        }
    }

    public Task<CommandAnswer> ExecuteHereAsync(
        ClusterCommand command, CancellationToken cancellationToken = default) => IsLeader
        ? ProposeAsync(_daemon.Host, Decided(command), cancellationToken)
        : Task.FromException<CommandAnswer>(NoLeader());

    public Task<ulong> BarrierHereAsync(CancellationToken cancellationToken = default) =>
        _cluster.IsLedBy(_daemon) ? Task.FromResult(State.Revision) : Task.FromException<ulong>(NoLeader());

    public Task ResignAsync()
    {
        _cluster.Resign(_daemon);
        return Task.CompletedTask;
    }

    private static MetadataException NoLeader() => new(MetadataError.Unavailable, "there is no leader");

    private static MetadataException Unknown() => new(MetadataError.OutcomeUnknown, "the outcome is unknown");

    private ClusterCommand Decided(ClusterCommand command)
    {
        _cluster.World.Checks.ForEach(check => check.OnProposed(_daemon, command));
        return command;
    }

    // The watch of a node that does not vote, at one voter after the other.
    private ClusterState Receive(ClusterState state)
    {
        // Now and then its revision has other contents than the log's, as after a restore.
        bool isForked = state.Revision % 7 == 0 && State.Volumes.Count > 0;
        ClusterState known = !isForked ? State
            : State with { Volumes = [State.Volumes[0] with { Epoch = 1 }, .. State.Volumes.Skip(1)] };
        Host voter = _cluster.Voters[(int)(state.Revision % (ulong)_cluster.Voters.Count)];
        var reply = ViewReply.Of(
            new MetadataView(state, Voters, Leader), voter.Daemon?.Log._newest.Find(StateMark.Of(known)));
        if (_cluster.World.UsesJson)
        {
            reply = JsonSerializer.Deserialize(
                JsonSerializer.Serialize(reply, PeerJson.Default.ViewReply), PeerJson.Default.ViewReply)!;
        }

        ClusterState? received = reply.ToView(known)?.State;
        _cluster.World.Check<MetadataCheck>().OnReceived(_daemon, reply, received, state);
        return received ?? state.WithoutSecrets();
    }

    private async ValueTask<Host> FindLeaderAsync(CancellationToken cancellationToken)
    {
        for (int waitedMs = 0; waitedMs < SearchMs; waitedMs += 500)
        {
            cancellationToken.ThrowIfCancellationRequested();
            if (_cluster.WayToLeader(_daemon.Host) is { } way)
            {
                return way;
            }

            await _daemon.Time.DelayAsync(500);
        }

        throw NoLeader();
    }

    private Task<int?> AskLevelAsync(string address, CancellationToken ended) =>
        Task.FromResult(_cluster.HostAt(address) is { Daemon: not null } host ? host.Level : (int?)null);

    private Task<CommandAnswer> ProposeAsync(Host to, ClusterCommand command, CancellationToken ended) =>
        _gate.PassAsync(command, passed => SendAsync(to, passed, ended), ended);

    private async Task<CommandAnswer> SendAsync(Host to, ClusterCommand command, CancellationToken ended)
    {
        bool Fails() => _cluster.IsDoubtful && _cluster.World.Random.OneIn(5);
        bool isRelayed = to != _daemon.Host && to != _cluster.Leader?.Host;
        async Task<(CommandAnswer?, ClusterState)> AnswerAsync(Daemon asked)
        {
            if (_cluster.IsSlow)
            {
                await asked.Time.DelayAsync(_cluster.World.Random.Next(SlowMs));
            }

            bool arrives = isRelayed ? _cluster.WayToLeader(to) is not null : _cluster.IsLedBy(asked);
            return (arrives && !Fails() ? _cluster.Commit(command) : null, _cluster.State);
        }

        (CommandAnswer? answer, ClusterState state) = await _daemon.Network.CallAsync(
            to, 5000, (asked, _) => AnswerAsync(asked), _ => Unknown(), ended);
        if (answer is null || Fails() || IsHung)
        {
            throw Unknown();
        }

        Learn(state);
        return answer;
    }
}
