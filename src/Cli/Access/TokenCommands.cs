using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Access;

/// <summary>Commands for join tokens.</summary>
internal static class TokenCommands
{
    /// <summary>The command group.</summary>
    public static Command Build() => new Command("token", "Manage the tokens that let new nodes join")
    {
        Create(), List(), Revoke(),
    }.AsksDaemon();

    private static Command Create()
    {
        var ttl = new Option<long>("--ttl")
        {
            Description = "Time until the token expires, up to 30d (default: 1h)",
            HelpName = "DURATION",
            CustomParser = ArgumentParsers.Duration,
            DefaultValueFactory = _ => TokenRequest.UsualTtlSeconds,
        };
        var uses = new Option<int>("--uses")
        {
            Description = "How many nodes can join with the token", DefaultValueFactory = _ => 1,
        };
        return new Verb("create", "Create a join token",
            "The token is printed only once. Anyone who has it can join the cluster until it expires.",
            examples: ["token create --ttl 30m --uses 2"])
        {
            ttl, uses,
        }.Changes(async session =>
        {
            var request = new TokenRequest(session.Value(ttl), session.Value(uses));
            TokenView made = await session.Cluster.CallAsync(TokenApi.CreateToken, request, session.Ended);
            session.Output.KeepPrivate();
            return session.Answer(isChanged: true, made, AdminJson.Default.TokenView, (token, output) =>
            {
                output.Say(token.Token!);
                output.Remark($"token {token.Id} lets {Nodes(token.UsesLeft)} join until " +
                    $"{token.ExpiresAt:u}; on a new node: qublk node join - --address HOST");
            });
        });
    }

    private static Command List() => new Command("list", "List all tokens, without their secrets").Runs(
        async session => session.Answer(
            await session.Cluster.CallAsync(TokenApi.Tokens, session.Ended),
            AdminJson.Default.IReadOnlyListTokenView, AdminTables.Tokens));

    private static Command Revoke()
    {
        var id = new Argument<string>("ID") { Description = "Token id, as shown by 'token list'" };
        return new Verb("revoke", "Revoke a token",
            examples: ["token revoke 3f9c2a7be01d4856"])
        {
            id, Idempotency.IfExists,
        }.Changes(async session =>
        {
            string token = session.Value(id);
            bool isChanged = await session.RemoveAsync(
                () => session.Cluster.CallAsync(TokenApi.RevokeToken.For(token), session.Ended),
                async () => (await session.Cluster.CallAsync(TokenApi.Tokens, session.Ended))
                    .Any(one => one.Id == token));
            return session.Answer(
                isChanged, token, isChanged ? $"token {token} is revoked" : $"there is no token {token}");
        });
    }

    private static string Nodes(int count) => count == 1 ? "1 node" : $"{count} nodes";
}
