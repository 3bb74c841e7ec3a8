using System.Text.Json;
using Ublk.Node.Common;
using Ublk.Node.Raft;

namespace Ublk.Node.Metadata;

/// <content>Operations that run on the leader, which may be this node or another.</content>
internal sealed partial class ClusterMetadata
{
    /// <inheritdoc/>
    public async Task<CommandAnswer> ExecuteAsync(
        ClusterCommand command, CancellationToken cancellationToken = default)
    {
        if (await RefusalOfAsync(command, cancellationToken).ConfigureAwait(false) is { } refusal)
        {
            return refusal;
        }

        byte[] bytes = CommandLevels.Encode(command);
        ulong seen = State.Revision;
        (CommandAnswer answer, string leader) = await AskLeaderAsync(
            address => address == _options.Address ? ProposeHereAsync(bytes, cancellationToken)
                : _peers.ProposeAsync(address, bytes, cancellationToken),
            mayRepeat: false, cancellationToken).ConfigureAwait(false);
        ulong revision = answer.Revision >= seen ? answer.Revision
            : await RaiseAsync(seen, answer.Revision, cancellationToken).ConfigureAwait(false);
        if (!await ShownAsync(revision, leader, cancellationToken).ConfigureAwait(false))
        {
            _logger.NotShown(revision, leader);
        }

        return answer;
    }

    /// <inheritdoc/>
    public async Task<ClusterState> ReadAsync(CancellationToken cancellationToken = default)
    {
        ulong seen = State.Revision;
        (ulong revision, string leader) = await AskLeaderAsync(
            address => address == _options.Address ? BarrierHereAsync(cancellationToken)
                : _peers.BarrierAsync(address, cancellationToken),
            mayRepeat: true, cancellationToken).ConfigureAwait(false);
        if (revision < seen)
        {
            revision = await RaiseAsync(seen, revision, cancellationToken).ConfigureAwait(false);
        }

        return await ShownAsync(revision, leader, cancellationToken).ConfigureAwait(false) ? State
            : throw new MetadataException(MetadataError.Unavailable,
                $"{leader} leads the metadata at revision {revision}, but this node has not received it; " +
                $"it has revision {State.Revision}");
    }

    /// <summary>Carries out a command, for another node.</summary>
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
            return Refusal(CommandLevels.TooOld("the metadata leader", level));
        }

        byte[] answer = await AtLogAsync(
            async part => await part.Log.ProposeAsync(command, cancellationToken).ConfigureAwait(false))
            .ConfigureAwait(false);
        return JsonSerializer.Deserialize(answer, MetadataJson.Default.CommandAnswer)!;
    }

    /// <summary>Runs a read barrier for another node; returns a revision with all commits.</summary>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="MetadataException">This node does not lead.</exception>
    public Task<ulong> BarrierHereAsync(CancellationToken cancellationToken = default) => AtLogAsync(
        async part =>
        {
            await part.Log.BarrierAsync(cancellationToken).ConfigureAwait(false);
            return part.Machine.State.Revision;
        });

    private async Task<T> AtLogAsync<T>(Func<Part, Task<T>> use)
    {
        if (_part is not { } part)
        {
            throw NotLeading(_heard.Leader, null);
        }

        try
        {
            return await use(part).ConfigureAwait(false);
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

    // Asks each possible leader once per round; a node named as the leader is asked next.
    private async Task<(T Answer, string Leader)> AskLeaderAsync<T>(
        Func<string, Task<T>> ask, bool mayRepeat, CancellationToken cancellationToken)
    {
        long start = _time.GetTimestamp();
        TimeSpan pause = s_shortestPause;
        while (true)
        {
            ThrowIfEnded();
            MetadataException? last = null;
            var asked = new HashSet<string>(StringComparer.Ordinal);
            List<string> next = MayLead();
            while (next.Count > 0)
            {
                string address = next[0];
                next.RemoveAt(0);
                if (!asked.Add(address))
                {
                    continue;
                }

                try
                {
                    return (await ask(address).ConfigureAwait(false), address);
                }
                catch (MetadataException failure) when (
                    mayRepeat || failure.Error != MetadataError.OutcomeUnknown)
                {
                    last = failure;
                    if (failure.Leader is { } leader)
                    {
                        next.Insert(0, leader);
                    }
                }
            }

            if (_time.GetElapsedTime(start) >= _options.RetryLimit)
            {
                throw new MetadataException(MetadataError.Unavailable,
                    "the cluster's metadata has no leader, or this node cannot reach it; voters: " +
                    (Voters is { Count: > 0 } voters ? string.Join(", ", voters) : "none known") +
                    $"; last answer: {last?.Message ?? "none"}", last);
            }

            await PauseAsync(pause, cancellationToken).ConfigureAwait(false);
            pause = pause * 2 < s_longestPause / 4 ? pause * 2 : s_longestPause / 4;
        }
    }

    private List<string> MayLead()
    {
        IEnumerable<string> self = _part is null ? [] : [_options.Address];
        IEnumerable<string> leader = Leader is { } known ? [known] : [];
        return [.. self.Concat(leader).Concat(Voters).Concat(_options.KnownAddresses)
            .Where(address => _part is not null || address != _options.Address)];
    }

    // A voter gets the revision from the log. A non-voter asks the leader rather than wait for its watch.
    private async Task<bool> ShownAsync(ulong revision, string leader, CancellationToken cancellationToken)
    {
        if (State.Revision >= revision)
        {
            return true;
        }

        using Limit both = Within(_options.RetryLimit, cancellationToken);
        Task hurrying = IsVoter ? Task.CompletedTask : HurryAsync(revision, leader, both.Token);
        try
        {
            _ = await _newest.ReachedAsync(revision, both.Token).ConfigureAwait(false);
            return true;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            ThrowIfEnded();
            return false;
        }
        finally
        {
            await both.CancelAsync().ConfigureAwait(false);
            await hurrying.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task HurryAsync(ulong revision, string leader, CancellationToken cancellationToken)
    {
        while (State.Revision < revision)
        {
            try
            {
                AcceptView(leader, await _peers.WatchAsync(leader, State.Revision, cancellationToken)
                    .ConfigureAwait(false));
            }
            catch (MetadataException)
            {
                await PauseAsync(s_shortestPause, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    // This node saw a committed revision that the leader lacks, so the leader has lost commands.
    private async Task<ulong> RaiseAsync(ulong seen, ulong found, CancellationToken cancellationToken)
    {
        _logger.WentBack(seen, found);
        byte[] skip = JsonSerializer.SerializeToUtf8Bytes(
            new SkipRevisions(seen), MetadataJson.Default.ClusterCommand);
        (CommandAnswer answer, _) = await AskLeaderAsync(
            address => address == _options.Address ? ProposeHereAsync(skip, cancellationToken)
                : _peers.ProposeAsync(address, skip, cancellationToken),
            mayRepeat: true, cancellationToken).ConfigureAwait(false);
        return answer.Revision;
    }
}
