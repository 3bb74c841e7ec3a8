using Ublk.Replication.State;

namespace Ublk.ControlPlane.Identity;

/// <summary>An authority of the cluster's <see cref="AuthorityLine"/>.</summary>
/// <param name="Key">SHA-256 of its public key.</param>
internal sealed record AuthorityTerm(string Key, CertificateLife Life);

/// <summary>What the leader must know of a node before it changes the authorities.</summary>
/// <param name="Now">The time on the node's clock.</param>
/// <param name="Issuer">The key of the authority that has issued its certificate; null if unknown.</param>
internal sealed record TrustReport(DateTimeOffset Now, string? Issuer);

/// <param name="Report">Null if the node does not answer.</param>
internal sealed record PolledMember(string Name, bool IsVoter, TrustReport? Report);

/// <param name="Replaces">Whether a new authority takes over.</param>
/// <param name="Dropped">The keys of the former authorities that are trusted no longer.</param>
internal sealed record AuthorityChange(bool Replaces, IReadOnlyList<string> Dropped);

/// <summary>
/// Decides when the leader replaces the authority, and when it drops a former one. Either must have been due
/// for an hour of running time, during which most voters and most members have confirmed the leader's clock.
/// No clocks, threads or I/O; one call at a time.
/// </summary>
/// <param name="line">The current authority, followed by the former ones.</param>
internal sealed class AuthorityPlan(IReadOnlyList<AuthorityTerm> line)
{
    /// <summary>Long enough for a time server to correct a host that has booted with a wrong date.</summary>
    public static readonly TimeSpan Agreement = TimeSpan.FromHours(1);

    private static readonly TimeSpan s_pollPeriod = TimeSpan.FromMinutes(1);

    private TimeSpan _unpolled;
    private TimeSpan _agreed;
    private TimeSpan _disputed;
    private bool _replaces;

    /// <summary>When the current authority expires.</summary>
    public DateTimeOffset EndsAt => line[0].Life.EndsAt;

    /// <summary>Why a due replacement has not been possible for an hour; otherwise null.</summary>
    public string? Problem { get; private set; }

    /// <summary>Advances the running time; returns whether the members are to be polled now.</summary>
    /// <param name="passed">The time since the last call, which must not come from the wall clock.</param>
    public bool Pass(TimeSpan passed, DateTimeOffset now)
    {
        bool replaces = IsReplacementDue(now);
        bool isDue = replaces || Expired(now).Any();
        if (!isDue || replaces != _replaces)
        {
            (_unpolled, _agreed, _disputed, _replaces, Problem) = (default, default, default, replaces, null);
        }

        _unpolled += isDue ? passed : TimeSpan.Zero;
        return _unpolled >= s_pollPeriod;
    }

    /// <summary>Judges a poll; returns the change to make now, or null for none.</summary>
    /// <param name="members">All members, this node included.</param>
    /// <param name="now">As for the call of <see cref="Pass"/> that asked for the poll.</param>
    public AuthorityChange? Decide(IReadOnlyList<PolledMember> members, DateTimeOffset now)
    {
        (TimeSpan passed, _unpolled) = (_unpolled, TimeSpan.Zero);
        if (DisputeOf(members, now) is { } dispute)
        {
            (_agreed, _disputed) = (TimeSpan.Zero, _disputed + passed);
            Problem = _replaces && _disputed >= Agreement ? dispute : null;
            return null;
        }

        // A member that has not named its authority may use any of them.
        string[] unused = [.. Expired(now).Where(
            key => members.All(member => member.Report?.Issuer is { } issuer && issuer != key))];
        _agreed += passed;
        return _agreed >= Agreement && (_replaces || unused.Length > 0) ? new(_replaces, unused) : null;
    }

    /// <summary>Records why a change has failed. It is tried again after the next poll.</summary>
    public void Fail(string problem) => Problem = _replaces ? problem : null;

    // Silence confirms nothing, because nodes whose clocks are months apart refuse each other's certificates.
    private static string? DisputeOf(IReadOnlyList<PolledMember> members, DateTimeOffset now)
    {
        string? DoubtOf(PolledMember member) => member.Report is { } report
            ? ClockGap.ProblemOf($"node {member.Name}", report.Now, "the leader", now)
            : $"node {member.Name} must confirm the leader's clock, which says {ClockGap.Text(now)}, but " +
                "it does not answer";

        string? Among(IEnumerable<PolledMember> group)
        {
            string?[] doubts = [.. group.Select(DoubtOf)];
            return doubts.Count(doubt => doubt is null) >= QuorumRule.MajorityOf(doubts.Length)
                ? null : doubts.OfType<string>().FirstOrDefault();
        }

        return Among(members.Where(member => member.IsVoter)) ?? Among(members);
    }

    // An authority from the future was made by a wrong clock, if a former one is valid now. If none is, it is
    // more likely that this clock has fallen back to some default date.
    private bool IsReplacementDue(DateTimeOffset now) => line[0].Life.IsOld(now) ||
        (line[0].Life.IsAhead(now) && line.Any(one => one.Life.BeganAt <= now && now < one.Life.EndsAt));

    private IEnumerable<string> Expired(DateTimeOffset now) =>
        line.Skip(1).Where(one => one.Life.EndsAt <= now).Select(one => one.Key);
}
