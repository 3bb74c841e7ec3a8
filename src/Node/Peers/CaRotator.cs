using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire.Ids;

namespace Ublk.Node.Peers;

/// <summary>
/// On the metadata leader, replaces the cluster's authority before it expires, and drops former ones.
/// <see cref="AuthorityPlan"/> decides when. One call at a time.
/// </summary>
internal sealed class CaRotator(ClusterMetadata metadata, IRpcClient rpcs, TimeProvider time)
{
    private (AuthorityRecord Record, AuthorityPlan Plan)? _leading;

    /// <summary>When the current authority expires; known only on the leader.</summary>
    public DateTimeOffset EndsAt => _leading?.Plan.EndsAt ?? default;

    /// <summary>Has the leader answer an operator's orders, which wait for no agreement of clocks.</summary>
    public void Map(RpcRoutes routes) => routes.Map(NodeRpcs.ChangeAuthority, async (change, ended) =>
    {
        ClusterState state = await metadata.ReadAsync(ended);
        string? problem = state.Authority is { KeyPem.Length: > 0 } ? await ApplyAsync(state, change, ended)
            : "the metadata has another leader now";
        return problem is null ? Nothing.Value : throw new CommandException(
            ExitCode.Busy, $"the authorities were not changed: {problem}", "repeat the command");
    });

    /// <summary>Changes the authorities if that is due.</summary>
    /// <param name="passed">The running time since the last call.</param>
    /// <returns>A message if the replacement keeps failing; otherwise null.</returns>
    public async Task<string?> LookAsync(TimeSpan passed, CancellationToken cancellationToken)
    {
        ClusterState state = metadata.State;
        if (!metadata.IsLeader || state.Authority is not { KeyPem.Length: > 0 } record)
        {
            _leading = null;
            return null;
        }

        if (_leading?.Record != record)
        {
            _leading = (record, new AuthorityPlan(AuthorityLine.TermsIn(record.CertificatePem)));
        }

        (AuthorityPlan plan, DateTimeOffset now) = (_leading!.Value.Plan, time.GetUtcNow());
        if (plan.Pass(passed, now) &&
            plan.Decide(await PollAsync(state, cancellationToken), now) is { } change &&
            await ApplyAsync(state, change, cancellationToken) is { } problem)
        {
            plan.Fail(problem);
        }

        return plan.Problem;
    }

    private Task<PolledMember[]> PollAsync(ClusterState state, CancellationToken cancellationToken) =>
        Task.WhenAll(state.Nodes.Where(node => node.IsMember).Select(async node => new PolledMember(
            node.Name, metadata.Voters.Contains(NodePorts.Normalize(node.Address), StringComparer.Ordinal),
            await AskAsync(node, cancellationToken))));

    private async Task<TrustReport?> AskAsync(NodeRecord node, CancellationToken cancellationToken)
    {
        try
        {
            return await rpcs.AskAsync(node, NodeRpcs.Trust, Nothing.Value, cancellationToken);
        }
        catch (CommandException)
        {
            return null;
        }
    }

    private async Task<string?> ApplyAsync(
        ClusterState state, AuthorityChange change, CancellationToken cancellationToken)
    {
        try
        {
            AuthorityRecord record = state.Authority!;
            string line = AuthorityLine.Without(record.CertificatePem, change.Dropped);
            using var issuing = ClusterAuthority.Load(record.CertificatePem, record.KeyPem, time);
            AuthorityRecord next = change.Replaces
                ? issuing.Succeed(new ClusterId(HexIds.Parse(state.Cluster)), line)
                : record with { CertificatePem = line };
            return (await metadata.ExecuteAsync(
                new ReplaceAuthority(record.CertificatePem, next), cancellationToken))
                .Problem;
        }
        catch (MetadataException failure)
        {
            return failure.Message;
        }
    }
}
