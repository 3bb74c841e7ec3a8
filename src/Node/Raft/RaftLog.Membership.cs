using System.Net;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using Ublk.Node.Common;

namespace Ublk.Node.Raft;

/// <summary>
/// The voters are one or three. The library counts an entry as committed by the answers that have come so
/// far, which is right for up to three voters and not beyond, and best left alone while voters change. So
/// no proposal is under way while they do, and two voters are what lies between two steps of one
/// operation. Where that is cut off, two remain: none of them may be lost until the operation is
/// repeated, or undone.
/// </summary>
internal sealed partial class RaftLog
{
    // How often a voter is told of a change before it is left to hear of it with a later heartbeat.
    private const int TellAttempts = 10;

    // How often a new voter is asked that does not follow: one busy moment of its host is no reason to leave
    // two voters, of which none may be lost.
    private const int AddAttempts = 5;

    private static readonly TimeSpan s_followPeriod = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan s_addPause = TimeSpan.FromMilliseconds(200);

    /// <summary>
    /// Turns one voter into three, or completes that; on the leader. Both have been started.
    /// </summary>
    /// <param name="second">A new voter.</param>
    /// <param name="third">Another.</param>
    /// <param name="cancellationToken">Gives up, between two steps.</param>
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
                    await AddAsync(voter, cancellationToken).ConfigureAwait(false);
                }
            },
            cancellationToken);

    /// <summary>
    /// Puts a new voter in the place of one of three that is lost, or completes that; on the leader. Until
    /// the new one has followed, both others are needed. The new one may be the lost one, which has nothing
    /// of its log any more: it must not be started again before it is removed.
    /// </summary>
    /// <param name="lost">
    /// The voter to remove; not the leader itself. It is to be wiped, should it come back.
    /// </param>
    /// <param name="replacement">The voter to add.</param>
    /// <param name="prepare">
    /// Starts the replacement with an empty directory: called when the lost one is removed; null where it has
    /// been started. Where it fails, two voters are left.
    /// </param>
    /// <param name="cancellationToken">Gives up, between two steps.</param>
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
                    await RemoveAsync(from, cancellationToken).ConfigureAwait(false);
                }

                if (!isDone)
                {
                    await (prepare?.Invoke() ?? Task.CompletedTask).ConfigureAwait(false);
                    await AddAsync(to, cancellationToken).ConfigureAwait(false);
                }
            },
            cancellationToken);

    /// <summary>Adds the third voter where an operation was cut off at two; on the leader.</summary>
    /// <param name="voter">The voter, started.</param>
    /// <param name="cancellationToken">Gives up.</param>
    /// <exception cref="RaftException">As with <see cref="GrowToThreeAsync"/>.</exception>
    public Task AddVoterAsync(EndPoint voter, CancellationToken cancellationToken = default) => HoldAsync(
        voters => voters.Count == 2 && !voters.Contains(HostPort.Normalize(voter))
            ? AddAsync(HostPort.Normalize(voter), cancellationToken)
            : throw Refused($"a single voter is added to two only, and there are {Describe(voters)}; " +
                "one voter becomes three at once"),
        cancellationToken);

    /// <summary>Removes the second voter where an operation was cut off at two; on the leader.</summary>
    /// <param name="voter">The other voter, reachable; its directory is to be wiped.</param>
    /// <param name="cancellationToken">Gives up.</param>
    /// <exception cref="RaftException">As with <see cref="GrowToThreeAsync"/>.</exception>
    public Task RemoveVoterAsync(EndPoint voter, CancellationToken cancellationToken = default) => HoldAsync(
        voters => voters.Count == 2 && voters.Contains(HostPort.Normalize(voter)) &&
            !HostPort.Normalize(voter).Equals(_options.Self)
            ? RemoveAsync(HostPort.Normalize(voter), cancellationToken)
            : throw Refused($"the other one of two voters can go, and there are {Describe(voters)}; " +
                "one of three is replaced"),
        cancellationToken);

    private static string Describe(IReadOnlyList<EndPoint> voters) =>
        $"{voters.Count} voter{(voters.Count == 1 ? "" : "s")} ({string.Join(", ", voters)})";

    private static RaftException Refused(string why) => new(RaftError.Membership, why);

    // Waits for the proposals under way, and keeps others waiting.
    private async Task HoldAsync(
        Func<IReadOnlyList<EndPoint>, Task> change, CancellationToken cancellationToken)
    {
        await _gate.EnterWriteLockAsync(cancellationToken).ConfigureAwait(false);
        bool hasBegun = false;
        try
        {
            (_, CancellationToken leadership) = await LeadAsync(cancellationToken).ConfigureAwait(false);
            await BarrierAsync(cancellationToken).ConfigureAwait(false);
            hasBegun = !leadership.IsCancellationRequested;
            await change(Voters).ConfigureAwait(false);
        }
        catch (Exception failure) when (failure is not (RaftException or ArgumentException) &&
            !cancellationToken.IsCancellationRequested)
        {
            throw Explain(failure) ?? (failure is not (NotLeaderException or OperationCanceledException)
                ? new RaftException(RaftError.Membership, failure.Message, failure)
                : hasBegun ? RaftException.OutcomeUnknown(failure) : RaftException.NotLeader(Leader));
        }
        finally
        {
            _gate.Release();
        }
    }

    private async Task AddAsync(EndPoint voter, CancellationToken cancellationToken)
    {
        for (int attempt = 1; !await _raft.AddMemberAsync(voter, cancellationToken).ConfigureAwait(false) &&
            !_voters.Voters.Members.Contains(voter); attempt++)
        {
            ThrowIfEnded();
            if (attempt == AddAttempts)
            {
                throw Refused(
                    $"{voter} does not follow: it must be running, with an empty directory, and reachable");
            }

            await Task.Delay(s_addPause, _options.Time, cancellationToken).ConfigureAwait(false);
        }

        await FollowedAsync(voter, isMember: true, cancellationToken).ConfigureAwait(false);
    }

    private async Task RemoveAsync(EndPoint voter, CancellationToken cancellationToken)
    {
        _ = await _raft.RemoveMemberAsync(voter, cancellationToken).ConfigureAwait(false);
        await FollowedAsync(voter, isMember: false, cancellationToken).ConfigureAwait(false);
    }

    // The library takes a committed configuration into use some time later.
    private async Task FollowedAsync(EndPoint voter, bool isMember, CancellationToken cancellationToken)
    {
        while (_raft.Members.Any(member => member.EndPoint.Equals(voter)) != isMember)
        {
            ThrowIfEnded();
            await Task.Delay(s_followPeriod, _options.Time, cancellationToken).ConfigureAwait(false);
        }

        // A voter acts by a configuration when it hears that it is committed. Were the leader lost before
        // that, the others would go on asking for the votes of the old ones, which may not be enough.
        (long term, _) = await LeadAsync(cancellationToken).ConfigureAwait(false);
        await Task.WhenAll(_raft.Members.Where(member => member.IsRemote)
            .Select(member => TellVoterAsync(member, term, cancellationToken))).ConfigureAwait(false);
    }

    // The library's rounds end with the answers of a majority. A heartbeat of our own says what one voter
    // has: it is accepted only where the last committed entry, which is of this leader's term, is there.
    private async Task TellVoterAsync(
        IRaftClusterMember voter, long term, CancellationToken cancellationToken)
    {
        long committed = _wal.LastCommittedEntryIndex;
        for (int attempt = 0; attempt < TellAttempts; attempt++)
        {
            await _raft.ForceReplicationAsync(cancellationToken).ConfigureAwait(false);
            try
            {
                Result<ReplicationStatus> answer = await voter
                    .AppendEntriesAsync<EmptyLogEntry, EmptyLogEntry[]>(
                        term, [], committed, term, committed, cancellationToken).ConfigureAwait(false);
                if (answer.Value.Result is
                    HeartbeatResult.Replicated or HeartbeatResult.ReplicatedWithLeaderTerm)
                {
                    return;
                }
            }
            catch (MemberUnavailableException)
            {
                await Task.Delay(s_addPause, _options.Time, cancellationToken).ConfigureAwait(false);
            }
        }
    }
}
