using Ublk.Node.Common;
using Ublk.Node.Identity;
using Ublk.Node.Metadata;
using Ublk.Wire.Ids;

namespace Ublk.Node.Peers;

/// <summary>
/// Has the cluster's authority replaced in time, where this node leads the metadata
/// (<see cref="RenewalPlan"/> says when, <see cref="CommandLevels"/> whether). Decides nothing. One call at a
/// time.
/// </summary>
/// <param name="metadata">The cluster's.</param>
/// <param name="levels">Asks what the others know.</param>
/// <param name="time">Clock.</param>
internal sealed class AuthorityKeeper(ClusterMetadata metadata, LevelQuestions levels, TimeProvider time)
{
    private readonly RenewalPlan _plan = new();
    private (AuthorityRecord? Record, CertificateLife Life) _issuing;

    /// <summary>When the authority of today ends.</summary>
    public DateTimeOffset EndsAt => _issuing.Life.EndsAt;

    /// <summary>Looks whether there is something to be done, and does it.</summary>
    /// <param name="cancellationToken">Gives up.</param>
    /// <returns>What has been wrong for long, for people; null for nothing.</returns>
    public async Task<string?> LookAsync(CancellationToken cancellationToken)
    {
        ClusterState state = metadata.State;
        if (!metadata.IsLeader || state.Authority is not { KeyPem.Length: > 0 } record)
        {
            return null;
        }

        if (!ReferenceEquals(_issuing.Record, record))
        {
            using var issuing = ClusterAuthority.Load(record.CertificatePem, record.KeyPem, time);
            _issuing = (record, issuing.Life);
        }

        // By a clock that is behind there is nothing to be done.
        DateTimeOffset now = time.GetUtcNow();
        CertificateLife life = _issuing.Life;
        if (now >= life.BeganAt && _plan.IsDue(life, now))
        {
            _plan.End(await ReplaceAsync(state, record, cancellationToken).ConfigureAwait(false), now);
        }

        return _plan.ProblemAt(life, now);
    }

    private async Task<string?> ReplaceAsync(
        ClusterState state, AuthorityRecord record, CancellationToken cancellationToken)
    {
        try
        {
            if (await levels.ProblemOfAsync(ClusterRules.AuthorityLevel, cancellationToken)
                .ConfigureAwait(false) is { } problem)
            {
                return problem;
            }

            using var issuing = ClusterAuthority.Load(record.CertificatePem, record.KeyPem, time);
            AuthorityRecord next = issuing.Succeed(
                new ClusterId(HexIds.Parse(state.Cluster)), record.CertificatePem);
            return (await metadata.ExecuteAsync(
                new ReplaceAuthority(record.CertificatePem, next), cancellationToken).ConfigureAwait(false))
                .Problem;
        }
        catch (MetadataException failure)
        {
            return failure.Message;
        }
    }
}
