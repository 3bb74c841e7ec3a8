using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Raft;

namespace Ublk.ControlPlane.Metadata;

/// <content>Operations that run on the leader, which may be this node or another.</content>
internal sealed partial class ClusterMetadata
{
    // The last revision whose loss was reported.
    private ulong _lostRevision;

    public Task<CommandAnswer> ExecuteAsync(
        ClusterCommand command, CancellationToken cancellationToken = default) => _gate.PassAsync(
        command, passed => ExecutePassedAsync(passed, cancellationToken), cancellationToken);

    public Task<CommandAnswer> ExecuteHereAsync(
        ClusterCommand command, CancellationToken cancellationToken = default) => _gate.PassAsync(
        command, passed => ProposeHereAsync(passed.Encode(), cancellationToken), cancellationToken);

    private async Task<CommandAnswer> ExecutePassedAsync(
        ClusterCommand command, CancellationToken cancellationToken)
    {
        ulong seen = State.Revision;
        if (IsVoter && Leader is null && FreshWay() is null)
        {
            // A command that is sent to a node that hangs has an unknown outcome. A barrier finds the way.
            _ = await FindLeaderAsync(cancellationToken);
        }

        (CommandAnswer answer, Way leader) = await SendAsync(command, cancellationToken);
        ulong revision = answer.Revision >= seen ? answer.Revision
            : await RaiseAsync(seen, answer.Revision, cancellationToken);
        if (!await ShownAsync(revision, leader, cancellationToken))
        {
            _logger.NotShown(revision, leader.Address);
        }

        return answer;
    }

    public async Task<ClusterState> ReadAsync(CancellationToken cancellationToken = default)
    {
        ulong seen = State.Revision;
        (ulong revision, Way leader) = await FindLeaderAsync(cancellationToken);
        if (revision < seen)
        {
            revision = await RaiseAsync(seen, revision, cancellationToken);
        }

        return await ShownAsync(revision, leader, cancellationToken) ? State
            : throw new MetadataException(MetadataError.Unavailable,
                $"{leader.Address} reports revision {revision} of the metadata, but this node has not " +
                $"received it; it has revision {State.Revision}");
    }

    /// <summary>Carries out a command that has passed the gate of its proposer.</summary>
    /// <param name="command">JSON of the command.</param>
    /// <param name="cancellationToken">Ends the wait; it may be carried out nevertheless.</param>
    /// <exception cref="MetadataException">Any kind; for example, this node is not the leader.</exception>
    public async Task<CommandAnswer> ProposeHereAsync(
        ReadOnlyMemory<byte> command, CancellationToken cancellationToken = default)
    {
        if (command.IsEmpty || command.Length > RaftLogOptions.MaxCommandBytes)
        {
            return new CommandAnswer
            {
                Status = CommandStatus.Invalid, Revision = State.Revision,
                Problem = $"a command of {command.Length} bytes: use 1 to {RaftLogOptions.MaxCommandBytes}",
            };
        }

        if (CommandLevels.NamedBy(command) is > ClusterRules.Level and int level)
        {
            return new CommandAnswer
            {
                Status = CommandStatus.Refused, Revision = State.Revision,
                Problem = CommandLevels.TooOld("the metadata leader", level),
            };
        }

        // Voters of release 0.5 do not compare the volume's ID.
        if (ClusterCommand.Decode(command.Span) is { VolumeId: not null, Level: < ClusterRules.Level } read &&
            ClusterMachine.RefusalOfNamesake(await NewestHereAsync(cancellationToken), read) is { } refusal)
        {
            return refusal;
        }

        byte[] answer = await AtLogAsync(
            async part => await part.Log.ProposeAsync(command, cancellationToken));
        return JsonSerializer.Deserialize(answer, MetadataJson.Default.CommandAnswer)!;
    }

    /// <summary>Runs a read barrier for another node; returns a revision with all commits.</summary>
    /// <exception cref="MetadataException">This node does not lead.</exception>
    public async Task<ulong> BarrierHereAsync(CancellationToken cancellationToken = default) =>
        (await NewestHereAsync(cancellationToken)).Revision;

    public Task ResignAsync() => _part?.Log.ResignAsync() ?? Task.CompletedTask;

    /// <summary>Passes a command on to the leader, for a node that cannot reach it.</summary>
    /// <param name="command">JSON of the command.</param>
    /// <param name="cancellationToken">Ends the wait; it may be carried out nevertheless.</param>
    /// <exception cref="MetadataException">Any kind.</exception>
    public Task<CommandAnswer> RelayAsync(
        ReadOnlyMemory<byte> command, CancellationToken cancellationToken) =>
        ProposeAsync(Onward(), command, cancellationToken);

    /// <summary>Passes a read barrier on to the leader, for a node that cannot reach it.</summary>
    /// <exception cref="MetadataException">This node does not reach a leader either.</exception>
    public Task<ulong> RelayBarrierAsync(CancellationToken cancellationToken) =>
        BarrierAsync(Onward(), cancellationToken);

    // A new leader may not have applied all commits yet.
    private Task<ClusterState> NewestHereAsync(CancellationToken cancellationToken) => AtLogAsync(
        async part =>
        {
            await part.Log.BarrierAsync(cancellationToken);
            return part.Machine.State;
        });

    private async Task<T> AtLogAsync<T>(Func<Part, Task<T>> use)
    {
        if (_part is not { } part)
        {
            throw NotLeading(_heard.Leader, null);
        }

        try
        {
            return await use(part);
        }
        catch (RaftException failure) when (failure.Error == RaftError.NotLeader)
        {
            throw NotLeading(failure.Leader is { } log ? NodePorts.OfLog(log) : null, failure);
        }
        catch (RaftException failure)
        {
            throw new MetadataException(MetadataError.OutcomeUnknown, failure.Message, failure);
        }
        catch (ObjectDisposedException ended)
        {
            throw NotLeading(null, ended);
        }
    }

    private MetadataException NotLeading(string? leader, Exception? inner) => new(
        MetadataError.NotLeader,
        $"{_options.Address} does not lead the metadata" + (leader is null ? "" : $"; {leader} does"), inner)
    {
        Leader = leader == _options.Address ? null : leader,
    };

    // This node is a relay. It asks only once, and only directly, so requests never go in circles.
    private Way Onward() => new(Leader ?? _options.Address);

    private Task<CommandAnswer> ProposeAsync(
        Way way, ReadOnlyMemory<byte> command, CancellationToken cancellationToken) =>
        way.Address == _options.Address ? ProposeHereAsync(command, cancellationToken)
            : _peers.ProposeAsync(way.Address, command, way.IsRelayed, cancellationToken);

    private Task<ulong> BarrierAsync(Way way, CancellationToken cancellationToken) =>
        way.Address == _options.Address ? BarrierHereAsync(cancellationToken)
            : _peers.BarrierAsync(way.Address, way.IsRelayed, cancellationToken);

    // A voter gets the revision from the log, if it hears the leader. Other nodes ask the one that has
    // answered, rather than wait for their watch.
    private async Task<bool> ShownAsync(ulong revision, Way leader, CancellationToken cancellationToken)
    {
        if (State.Revision >= revision)
        {
            return true;
        }

        using Limit both = Within(_options.RetryLimit, cancellationToken);
        Task hurrying = Task.CompletedTask;
        if (!IsVoter || leader.IsRelayed)
        {
            hurrying = HurryAsync(revision, leader.Address, both.Token);
        }

        try
        {
            _ = await _newest.ReachedAsync(revision, both.Token);
            return true;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            ThrowIfEnded();
            return false;
        }
        finally
        {
            await both.CancelAsync();
            await hurrying.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task HurryAsync(ulong revision, string leader, CancellationToken cancellationToken)
    {
        while (State.Revision < revision)
        {
            try
            {
                AcceptView(leader, await ViewOfAsync(leader, State.Revision, cancellationToken));
            }
            catch (MetadataException)
            {
                await PauseAsync(s_backoff.First, cancellationToken);
            }
        }
    }

    // This node saw a committed revision that the leader lacks, so the leader has lost commands.
    private async Task<ulong> RaiseAsync(ulong seen, ulong found, CancellationToken cancellationToken)
    {
        if (Interlocked.Exchange(ref _lostRevision, seen) != seen)
        {
            _options.OnLoss?.Invoke($"this node has seen revision {seen}, but the leader has only {found}");
        }

        byte[] skip = CommandLevels.At(State.Level, new SkipRevisions(seen)).Encode();
        (CommandAnswer answer, _) = await AskLeaderAsync(
            way => ProposeAsync(way, skip, cancellationToken), mayRepeat: true, cancellationToken);
        return answer.Revision;
    }

    // An unknown outcome could leave a volume recorded on a node that does not serve it. These commands may
    // be applied twice, so the next leader is asked too; a failover may not, because it is counted.
    private async Task<(CommandAnswer, Way)> SendAsync(
        ClusterCommand command, CancellationToken cancellationToken)
    {
        byte[] bytes = command.Encode();
        Task<(CommandAnswer, Way)> AskAsync() => AskLeaderAsync(
            way => ProposeAsync(way, bytes, cancellationToken), mayRepeat: false, cancellationToken);
        try
        {
            return await AskAsync();
        }
        catch (MetadataException unknown) when (unknown.Error == MetadataError.OutcomeUnknown &&
            command is AttachVolume { Reason: null } or DetachVolume)
        {
            try
            {
                _ = await FindLeaderAsync(cancellationToken);
                return await AskAsync();
            }
            catch (MetadataException later)
            {
                throw new MetadataException(unknown.Error, unknown.Message, later);
            }
        }
    }
}
