using System.Net;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using Ublk.Common;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// There are one or three voters. The library decides that an entry is committed from the replies received so
/// far, which is correct only for up to three voters and risky while they change. So no proposal runs during
/// a change, and two voters exist only between the two steps of one operation. An interruption leaves two,
/// and neither may be lost until the operation is repeated or undone.
/// </summary>
internal sealed partial class RaftLog
{
    // Attempts to notify a voter of a change; after that it learns from a later heartbeat.
    private const int TellAttempts = 10;

    // Attempts to add a voter that does not catch up. A briefly busy host is no reason to leave two voters,
    // of which neither may be lost.
    private const int AddAttempts = 5;

    private static readonly TimeSpan s_followPeriod = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan s_addPause = TimeSpan.FromMilliseconds(200);

    /// <summary>
    /// Grows from one voter to three, or resumes that. Leader only. Both new voters must be running.
    /// </summary>
    /// <param name="third">Another.</param>
    /// <param name="cancellationToken">Cancels between two steps.</param>
    /// <exception cref="RaftException">
    /// <see cref="RaftError.Membership"/>, <see cref="RaftError.NotLeader"/>,
    /// <see cref="RaftError.OutcomeUnknown"/> or <see cref="RaftError.Faulted"/>: look at the voters, and
    /// repeat it.
    /// </exception>
    public Task GrowToThreeAsync(
        EndPoint second, EndPoint third, CancellationToken cancellationToken = default) =>
        HoldAsync(
            async voters =>
            {
                EndPoint[] wanted = [HostPort.Normalize(second), HostPort.Normalize(third)];
                EndPoint[] missing = [.. wanted.Distinct().Except(voters)];
                bool isDone = voters.Count == 3 && missing.Length == 0;
                if (!isDone && (voters.Count + missing.Length != 3 || wanted[0].Equals(wanted[1])))
                {
                    throw Refused($"with {Describe(voters)} this does not make three voters");
                }

                foreach (EndPoint voter in missing)
                {
                    await AddAsync(voter, cancellationToken);
                }
            },
            cancellationToken);

    /// <summary>
    /// Replaces a lost voter of three, or resumes that. Leader only. Both other voters are needed until the
    /// new one has caught up. The replacement may be the lost node with an empty log, which must not be
    /// restarted before it is removed.
    /// </summary>
    /// <param name="lost">
    /// The voter to remove; not the leader itself. It is to be wiped, should it come back.
    /// </param>
    /// <param name="replacement">The voter to add.</param>
    /// <param name="prepare">
    /// Starts the replacement with an empty directory, after the lost voter is removed; null if it is already
    /// running. If this fails, two voters remain.
    /// </param>
    /// <param name="cancellationToken">Cancels between two steps.</param>
    /// <exception cref="RaftException">As with <see cref="GrowToThreeAsync"/>.</exception>
    public Task ReplaceVoterAsync(
        EndPoint lost, EndPoint replacement, Func<Task>? prepare = null,
        CancellationToken cancellationToken = default) =>
        HoldAsync(
            async voters =>
            {
                EndPoint from = HostPort.Normalize(lost);
                EndPoint to = HostPort.Normalize(replacement);
                bool isSame = from.Equals(to);
                bool hasLost = voters.Contains(from), hasNew = voters.Contains(to) && !isSame;
                bool isDone = voters.Count == 3 && hasNew && !hasLost;
                bool canBegin = voters.Count == 3 && hasLost && !hasNew && (!isSame || prepare is not null);
                bool canComplete = voters.Count == 2 && !hasLost && !hasNew;
                if (from.Equals(_options.Self) || !(isDone || canBegin || canComplete))
                {
                    throw Refused($"with {Describe(voters)} led by {_options.Self}, " +
                        $"{to} cannot take the place of {from}");
                }

                if (canBegin)
                {
                    await RequireFollowerAsync(from, cancellationToken);
                    await RemoveAsync(from, cancellationToken);
                }

                if (!isDone)
                {
                    await (prepare?.Invoke() ?? Task.CompletedTask);
                    await AddAsync(to, cancellationToken);
                }
            },
            cancellationToken);

    /// <summary>Adds the third voter after an interrupted operation left two. Leader only.</summary>
    /// <exception cref="RaftException">As with <see cref="GrowToThreeAsync"/>.</exception>
    public Task AddVoterAsync(EndPoint voter, CancellationToken cancellationToken = default) => HoldAsync(
        voters => voters.Count == 2 && !voters.Contains(HostPort.Normalize(voter))
            ? AddAsync(HostPort.Normalize(voter), cancellationToken)
            : throw Refused($"a single voter can only be added to two, but there are {Describe(voters)}; " +
                "grow from one voter to three in one operation"),
        cancellationToken);

    /// <summary>Removes the second voter after an interrupted operation left two. Leader only.</summary>
    /// <param name="voter">The other voter, reachable; its directory is to be wiped.</param>
    /// <exception cref="RaftException">As with <see cref="GrowToThreeAsync"/>.</exception>
    public Task RemoveVoterAsync(EndPoint voter, CancellationToken cancellationToken = default) => HoldAsync(
        voters => voters.Count == 2 && voters.Contains(HostPort.Normalize(voter)) &&
            !HostPort.Normalize(voter).Equals(_options.Self)
            ? RemoveAsync(HostPort.Normalize(voter), cancellationToken)
            : throw Refused($"only the follower of two voters can leave; there are {Describe(voters)}; " +
                "with three voters, replace one instead"),
        cancellationToken);

    private static string Describe(IReadOnlyList<EndPoint> voters) =>
        $"{voters.Count} voter{(voters.Count == 1 ? "" : "s")} ({string.Join(", ", voters)})";

    private static RaftException Refused(string why) => new(RaftError.Membership, why);

    // Waits for proposals in flight, and blocks new ones.
    private async Task HoldAsync(
        Func<IReadOnlyList<EndPoint>, Task> change, CancellationToken cancellationToken)
    {
        await _gate.EnterWriteLockAsync(cancellationToken);
        bool hasBegun = false;
        try
        {
            (_, CancellationToken leadership) = await LeadAsync(cancellationToken);
            await BarrierAsync(cancellationToken);
            hasBegun = !leadership.IsCancellationRequested;
            await change(Voters);
        }
        catch (Exception failure) when (failure is not (RaftException or ArgumentException) &&
            !cancellationToken.IsCancellationRequested)
        {
            throw Explain(failure) ?? FailureOfChange(failure, hasBegun);
        }
        finally
        {
            _gate.Release();
        }
    }

    private RaftException FailureOfChange(Exception failure, bool hasBegun)
    {
        if (failure is not (NotLeaderException or OperationCanceledException))
        {
            return new RaftException(RaftError.Membership, failure.Message, failure);
        }

        return hasBegun ? RaftException.OutcomeUnknown(failure) : RaftException.NotLeader(Leader);
    }

    private async Task AddAsync(EndPoint voter, CancellationToken cancellationToken)
    {
        for (int attempt = 1; !await _raft.AddMemberAsync(voter, cancellationToken) &&
            !_voters.Voters.Members.Contains(voter); attempt++)
        {
            ThrowIfEnded();
            if (attempt == AddAttempts)
            {
                throw Refused(
                    $"{voter} does not follow: it must be running, with an empty directory, and reachable");
            }

            await Task.Delay(s_addPause, _options.Time, cancellationToken);
        }

        await FollowedAsync(voter, isMember: true, cancellationToken);
    }

    private async Task RemoveAsync(EndPoint voter, CancellationToken cancellationToken)
    {
        _ = await _raft.RemoveMemberAsync(voter, cancellationToken);
        await FollowedAsync(voter, isMember: false, cancellationToken);
    }

    // A voter that is alive can commit its own removal, and leave the leader with one that is not.
    private async Task RequireFollowerAsync(EndPoint leaving, CancellationToken cancellationToken)
    {
        (long term, _) = await LeadAsync(cancellationToken);
        RaftClusterMember staying =
            _raft.Members.First(member => member.IsRemote && !member.EndPoint.Equals(leaving));
        if (!await TellVoterAsync(staying, term, cancellationToken))
        {
            throw Refused($"{leaving} stays a voter, because {staying.EndPoint} does not follow the log");
        }
    }

    // The library activates a committed configuration with a delay.
    private async Task FollowedAsync(EndPoint voter, bool isMember, CancellationToken cancellationToken)
    {
        while (_raft.Members.Any(member => member.EndPoint.Equals(voter)) != isMember)
        {
            ThrowIfEnded();
            await Task.Delay(s_followPeriod, _options.Time, cancellationToken);
        }

        // A voter uses a configuration once it learns that it is committed. If the leader were lost before
        // that, the others would keep asking the old voters, whose votes may not be enough.
        (long term, _) = await LeadAsync(cancellationToken);
        _ = await Task.WhenAll(_raft.Members.Where(member => member.IsRemote)
            .Select(member => TellVoterAsync(member, term, cancellationToken)));
    }

    // The library's rounds end once a majority replies. Our own heartbeat checks a specific voter: it is
    // accepted only if the voter has the last committed entry, which is of this leader's term.
    private async Task<bool> TellVoterAsync(
        IRaftClusterMember voter, long term, CancellationToken cancellationToken)
    {
        long committed = _wal.LastCommittedEntryIndex;
        for (int attempt = 0; attempt < TellAttempts; attempt++)
        {
            await _raft.ForceReplicationAsync(cancellationToken);
            try
            {
                Result<ReplicationStatus> answer = await voter
                    .AppendEntriesAsync<EmptyLogEntry, EmptyLogEntry[]>(
                        term, [], committed, term, committed, cancellationToken);
                if (answer.Value.Result is
                    HeartbeatResult.Replicated or HeartbeatResult.ReplicatedWithLeaderTerm)
                {
                    return true;
                }
            }
            catch (MemberUnavailableException)
            {
                await Task.Delay(s_addPause, _options.Time, cancellationToken);
            }
        }

        return false;
    }
}
