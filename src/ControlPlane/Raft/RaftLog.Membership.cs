using System.Net;
using DotNext.Net.Cluster.Consensus.Raft;
using Ublk.Common;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// There are one or three voters. The library decides that an entry is committed from the replies received so
/// far, which is correct only for up to three voters and risky while they change. So no proposal runs during
/// a step, and two voters exist only between the two steps of one operation. An interruption leaves two, and
/// neither may be lost until the operation is repeated or undone. A new voter gets the log before its step,
/// while proposals go on. One operation at a time.
/// </summary>
internal sealed partial class RaftLog
{
    // The library's own rounds for a voter that has caught up, during which proposals wait.
    private const int WarmupRounds = 4;

    // Attempts to add a voter that does not catch up. A briefly busy host is no reason to leave two voters,
    // of which neither may be lost.
    private const int AddAttempts = 5;

    private static readonly TimeSpan s_followPeriod = TimeSpan.FromMilliseconds(10);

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
        ChangeAsync(
            async (voters, lead) =>
            {
                EndPoint[] wanted = [HostPort.Normalize(second), HostPort.Normalize(third)];
                EndPoint[] missing = [.. wanted.Distinct().Except(voters)];
                bool isDone = voters.Count == 3 && missing.Length == 0;
                if (!isDone && (voters.Count + missing.Length != 3 || wanted[0].Equals(wanted[1])))
                {
                    throw Refused($"with {Describe(voters)} this does not make three voters");
                }

                await Task.WhenAll(missing.Select(voter => CatchUpAsync(voter, lead)));
                foreach (EndPoint voter in missing)
                {
                    await AddAsync(voter, lead);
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
        ChangeAsync(
            async (voters, lead) =>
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

                if (canBegin && prepare is null)
                {
                    await CatchUpAsync(to, lead);
                }

                if (canBegin)
                {
                    await RequireFollowerAsync(from, lead);
                    await RemoveAsync(from, lead);
                }

                if (!isDone)
                {
                    await (prepare?.Invoke() ?? Task.CompletedTask);
                    await AddAsync(to, lead);
                }
            },
            cancellationToken);

    /// <summary>Adds the third voter after an interrupted operation left two. Leader only.</summary>
    /// <exception cref="RaftException">As with <see cref="GrowToThreeAsync"/>.</exception>
    public Task AddVoterAsync(EndPoint voter, CancellationToken cancellationToken = default) => ChangeAsync(
        (voters, lead) => voters.Count == 2 && !voters.Contains(HostPort.Normalize(voter))
            ? AddAsync(HostPort.Normalize(voter), lead)
            : throw Refused($"a single voter can only be added to two, but there are {Describe(voters)}; " +
                "grow from one voter to three in one operation"),
        cancellationToken);

    /// <summary>Removes the second voter after an interrupted operation left two. Leader only.</summary>
    /// <param name="voter">The other voter, reachable; its directory is to be wiped.</param>
    /// <exception cref="RaftException">As with <see cref="GrowToThreeAsync"/>.</exception>
    public Task RemoveVoterAsync(
        EndPoint voter, CancellationToken cancellationToken = default) => ChangeAsync(
        (voters, lead) => voters.Count == 2 && voters.Contains(HostPort.Normalize(voter)) &&
            !HostPort.Normalize(voter).Equals(_options.Self)
            ? RemoveAsync(HostPort.Normalize(voter), lead)
            : throw Refused($"only the follower of two voters can leave; there are {Describe(voters)}; " +
                "with three voters, replace one instead"),
        cancellationToken);

    private static string Describe(IReadOnlyList<EndPoint> voters) =>
        $"{voters.Count} voter{(voters.Count == 1 ? "" : "s")} ({string.Join(", ", voters)})";

    private static RaftException Refused(string why) => new(RaftError.Membership, why);

    // All steps of a change belong to one leadership, so the voters change in no other way meanwhile.
    private async Task ChangeAsync(
        Func<IReadOnlyList<EndPoint>, Leadership, Task> change, CancellationToken cancellationToken)
    {
        bool hasBegun = false;
        try
        {
            Leadership lead = await LeadAsync(cancellationToken);
            using var both = CancellationTokenSource.CreateLinkedTokenSource(
                cancellationToken, lead.Token, _ending.Token);
            await BarrierAsync(cancellationToken);
            hasBegun = !lead.Token.IsCancellationRequested;
            await change(Voters, lead with { Token = both.Token });
        }
        catch (Exception failure) when (failure is not (RaftException or ArgumentException) &&
            !cancellationToken.IsCancellationRequested)
        {
            throw Explain(failure) ?? FailureOfChange(failure, hasBegun);
        }
    }

    // Waits for proposals in flight, and blocks new ones.
    private async Task HoldAsync(Func<Task> step, Leadership lead)
    {
        await _gate.EnterWriteLockAsync(lead.Token);
        try
        {
            await BarrierAsync(lead.Token);
            await step();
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

    private static RaftException NotFollowing(EndPoint voter) => new(
        RaftError.Membership,
        $"{voter} does not follow: it must be running, with an empty directory, and reachable")
    {
        Joining = voter,
    };

    private async Task CatchUpAsync(EndPoint voter, Leadership lead)
    {
        if (!await _followers.CatchUpAsync(voter, lead))
        {
            throw NotFollowing(voter);
        }
    }

    private async Task AddAsync(EndPoint voter, Leadership lead)
    {
        for (int attempt = 0; !Voters.Contains(voter); attempt++)
        {
            if (attempt == AddAttempts)
            {
                throw NotFollowing(voter);
            }

            await CatchUpAsync(voter, lead);
            await HoldAsync(
                async () =>
                {
                    if (await _raft.AddMemberAsync(voter, lead.Token))
                    {
                        await FollowedAsync(voter, isMember: true, lead);
                    }
                },
                lead);
        }
    }

    private Task RemoveAsync(EndPoint voter, Leadership lead) => HoldAsync(
        async () =>
        {
            _ = await _raft.RemoveMemberAsync(voter, lead.Token);
            await FollowedAsync(voter, isMember: false, lead);
        },
        lead);

    // A voter that is alive can commit its own removal, and leave the leader with one that is not.
    private async Task RequireFollowerAsync(EndPoint leaving, Leadership lead)
    {
        RaftClusterMember staying =
            _raft.Members.First(member => member.IsRemote && !member.EndPoint.Equals(leaving));
        if (!await _followers.TellAsync(staying, lead))
        {
            throw Refused($"{leaving} stays a voter, because {staying.EndPoint} does not follow the log");
        }
    }

    // The library activates a committed configuration with a delay.
    private async Task FollowedAsync(EndPoint voter, bool isMember, Leadership lead)
    {
        while (_raft.Members.Any(member => member.EndPoint.Equals(voter)) != isMember)
        {
            await Task.Delay(s_followPeriod, _options.Time, lead.Token);
        }

        // A voter uses a configuration once it learns that it is committed. If the leader were lost before
        // that, the others would keep asking the old voters, whose votes may not be enough.
        _ = await Task.WhenAll(_raft.Members.Where(member => member.IsRemote)
            .Select(member => _followers.TellAsync(member, lead)));
    }
}
