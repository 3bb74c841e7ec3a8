using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;
using Ublk.Wire.Ids;

namespace Ublk.Node.Access;

/// <summary>Creates, lists and revokes join tokens.</summary>
internal sealed class TokenService(ClusterAccess cluster, TimeProvider time)
{
    // A short list keeps its spent tokens, so that a late join is told why it is refused.
    private const int KeptTokens = 100;

    // More than one, so that a list which an older release has filled shrinks.
    private const int DroppedAtOnce = 10;

    public void Map(AdminRoutes routes)
    {
        routes.Map(TokenApi.Tokens, call => TokensAsync(call.Ended));
        routes.Map(TokenApi.CreateToken, (call, request) => CreateTokenAsync(request, call.Ended));
        routes.Map(TokenApi.RevokeToken, call => RevokeTokenAsync(call[PathParameter.TokenId], call.Ended));
    }

    public async Task<TokenView> CreateTokenAsync(
        TokenRequest request, CancellationToken cancellationToken)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        await DropSpentAsync(state, cancellationToken);

        // Voters can admit a node; other nodes refer it to them.
        IEnumerable<string> addresses = cluster.Node.Metadata.Voters
            .Concat(state.Nodes.Where(node => node.Standing != NodeStanding.Removed)
                .Select(node => node.Address))
            .Select(cluster.Node.Addresses.Resolve).Distinct(StringComparer.Ordinal);
        DateTimeOffset expires = time.GetUtcNow() + TimeSpan.FromSeconds(request.TtlSeconds);
        var token = JoinToken.Create(
            new ClusterId(HexIds.Parse(state.Cluster)),
            AuthorityLine.KeyForTokens(state.Authority!.CertificatePem, expires), [.. addresses]);
        _ = await cluster.ExecuteAsync(
            new AddToken(new TokenRecord(
                token.Id, token.SecretHash, expires.ToUnixTimeMilliseconds(), request.Uses)),
            cancellationToken);
        return new TokenView(token.Id, expires, request.Uses, token.ToString());
    }

    public async Task<IReadOnlyList<TokenView>> TokensAsync(CancellationToken cancellationToken) =>
        [.. (await cluster.Metadata.ReadAsync(cancellationToken)).Tokens.Select(
            token => new TokenView(
                token.Id, DateTimeOffset.FromUnixTimeMilliseconds(token.ExpiresAtMs), token.UsesLeft))];

    public Task RevokeTokenAsync(string token, CancellationToken cancellationToken) =>
        cluster.ExecuteAsync(new RevokeToken(token), cancellationToken);

    private async Task DropSpentAsync(ClusterState state, CancellationToken cancellationToken)
    {
        long nowMs = time.GetUtcNow().ToUnixTimeMilliseconds();
        foreach (TokenRecord spent in state.Tokens.Where(one => one.UsesLeft == 0 || one.ExpiresAtMs <= nowMs)
            .Take(Math.Min(DroppedAtOnce, state.Tokens.Count + 1 - KeptTokens)))
        {
            // The answer does not matter: another request may have dropped it.
            _ = await cluster.Metadata.ExecuteAsync(new RevokeToken(spent.Id), cancellationToken);
        }
    }
}
