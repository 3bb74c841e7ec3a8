using DotNext.Net.Cluster.Consensus.Raft;
using Ublk.Wire;

namespace Ublk.ControlPlane.Raft;

/// <summary>The leader's operations: proposals and read barriers.</summary>
internal sealed partial class RaftLog
{
    /// <summary>
    /// Proposes a command on the leader, and waits until it is durable on a majority and applied here. Waits
    /// also while voters are being changed.
    /// </summary>
    /// <param name="command">1 byte to <see cref="RaftLogOptions.MaxCommandBytes"/>.</param>
    /// <param name="cancellationToken">Ends the wait; the command may be applied nevertheless.</param>
    /// <returns>The machine's answer.</returns>
    /// <exception cref="RaftException">
    /// <see cref="RaftError.NotLeader"/> when nothing was done, <see cref="RaftError.OutcomeUnknown"/>
    /// when that
    /// is not known, <see cref="RaftError.Faulted"/>.
    /// </exception>
    public async Task<byte[]> ProposeAsync(
        ReadOnlyMemory<byte> command, CancellationToken cancellationToken = default)
    {
        if (command.IsEmpty || command.Length > RaftLogOptions.MaxCommandBytes)
        {
            throw new ArgumentException($"a command of {command.Length} bytes", nameof(command));
        }

        await _gate.EnterReadLockAsync(cancellationToken);
        try
        {
            return await ProposeEnteredAsync(command, cancellationToken);
        }
        finally
        {
            _gate.Release();
        }
    }

    /// <summary>
    /// A read barrier: when it completes, the machine contains everything acknowledged anywhere before the
    /// call. Leader only.
    /// </summary>
    /// <exception cref="RaftException">
    /// <see cref="RaftError.NotLeader"/> also when the leadership was lost meanwhile; <see
    /// cref="RaftError.Faulted"/>.
    /// </exception>
    public async Task BarrierAsync(CancellationToken cancellationToken = default)
    {
        (_, CancellationToken leadership) = await LeadAsync(cancellationToken);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(
            cancellationToken, leadership, _ending.Token);
        try
        {
            await _raft.ApplyReadBarrierAsync(ReadBarrierType.Strong, both.Token);
        }
        catch (Exception failure) when (!cancellationToken.IsCancellationRequested)
        {
            throw Explain(failure) ?? RaftException.NotLeader(Leader);
        }

        // If leadership was lost, the library asked another node as a follower, and that may be a stale
        // leader.
        if (leadership.IsCancellationRequested)
        {
            throw RaftException.NotLeader(Leader);
        }
    }

    /// <inheritdoc cref="Resignation"/>
    public async Task ResignAsync() => await Resignation.RunAsync(_raft, _gate, _options.Time, _ending.Token);

    private async Task<byte[]> ProposeEnteredAsync(
        ReadOnlyMemory<byte> command, CancellationToken cancellationToken)
    {
        (long term, CancellationToken leadership) = await LeadAsync(cancellationToken);
        var proposal = new Proposal(term, leadership);
        var entry = new BinaryLogEntry { Content = command, Term = term, Context = proposal };
        using var both = CancellationTokenSource.CreateLinkedTokenSource(
            cancellationToken, leadership, _ending.Token);
        Exception? failure = null;
        try
        {
            await _raft.ReplicateAsync(entry, both.Token);
        }
        catch (Exception caught)
        {
            failure = caught;
        }

        // If the entry was applied, the command succeeded, whatever ended the wait.
        if (proposal.Answer is { } answer)
        {
            StartRound();
            return answer;
        }

        if (!proposal.MayBeInLog || proposal.IsDisplaced)
        {
            cancellationToken.ThrowIfCancellationRequested();
            throw Explain(failure) ?? RaftException.NotLeader(Leader);
        }

        cancellationToken.ThrowIfCancellationRequested();
        throw Explain(failure) ?? RaftException.OutcomeUnknown(failure);
    }

    // Followers get a commit, or the rest of a backlog, with the next message. Without this, that is a
    // heartbeat half an election timeout later, and a request made through a follower would wait for it.
    private void StartRound() => Background.Start("round of the metadata's log", RoundAsync(), _ending.Token);

    private async Task RoundAsync()
    {
        try
        {
            await _raft.ForceReplicationAsync(_ending.Token);
        }
        catch (Exception failure) when (failure is LeaderOperationException or OperationCanceledException)
        {
            // The leadership has ended, and the next leader tells the followers.
        }
    }

    // The term and the token of this voter's leadership, once its first entry is applied.
    private async Task<Leadership> LeadAsync(CancellationToken cancellationToken)
    {
        ThrowIfEnded();
        if (LeadershipToken().IsCancellationRequested && _raft.Leader is { IsRemote: false })
        {
            // Elected but not ready yet; a leader that cannot become ready soon steps down.
            using var limit = new CancellationTokenSource(_options.RequestTimeout, _options.Time);
            using var both = CancellationTokenSource.CreateLinkedTokenSource(
                cancellationToken, limit.Token, _ending.Token);
            try
            {
                _ = await _raft.WaitForLeadershipAsync(both.Token);
            }
            catch (Exception failure) when (!cancellationToken.IsCancellationRequested)
            {
                throw Explain(failure) ?? RaftException.NotLeader(null);
            }
        }

        return Leading() ?? throw RaftException.NotLeader(Leader);
    }

    private Leadership? Leading()
    {
        // Read the term before checking the token: it is that leadership's term while the token is valid.
        CancellationToken leadership = LeadershipToken();
        long term = Volatile.Read(ref _ownTerm);
        return leadership.IsCancellationRequested ? null : new Leadership(term, leadership);
    }

    private CancellationToken LeadershipToken()
    {
        try
        {
            return _raft.LeadershipToken;
        }
        catch (System.Diagnostics.UnreachableException dead)
        {
            Fail(dead);
            return new CancellationToken(canceled: true);
        }
    }
}
