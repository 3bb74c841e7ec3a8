using System.CommandLine;
using Ublk.Node.Common;
using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <summary>The verbs for leaves to join the cluster.</summary>
internal static class TokenCommands
{
    /// <summary>The command group.</summary>
    public static Command Build() => new Command("token", "Join tokens: what a new node is let in by")
    {
        Create(), List(), Revoke(),
    }.AsksDaemon();

    private static Command Create()
    {
        var ttl = new Option<long>("--ttl")
        {
            Description = "How long it is good for, up to 30d; without it 1h",
            HelpName = "DURATION",
            CustomParser = ArgumentParsers.Duration,
            DefaultValueFactory = _ => TokenRequest.UsualTtlSeconds,
        };
        var uses = new Option<int>("--uses")
        {
            Description = "How many nodes it lets in", DefaultValueFactory = _ => 1,
        };
        return new Command("create",
            "Make a join token and print it: whoever has it can join; it is shown this once") { ttl, uses }
            .Runs(async session => session.Answer(
                await session.Cluster.CreateTokenAsync(
                    new TokenRequest(session.Value(ttl), session.Value(uses)), session.Ended)
                    .ConfigureAwait(false),
                AdminJson.Default.TokenView, (token, output) =>
                {
                    output.Say(token.Token!);
                    output.Remark($"token {token.Id} lets {Nodes(token.UsesLeft)} in until " +
                        $"{token.ExpiresAt:u}; on a new node: qublk node join - --address HOST");
                }));
    }

    private static Command List() => new Command("list", "All tokens, without their secrets").Runs(
        async session => session.Answer(
            await session.Cluster.TokensAsync(session.Ended).ConfigureAwait(false),
            AdminJson.Default.IReadOnlyListTokenView, AdminTables.Tokens));

    private static Command Revoke()
    {
        var id = new Argument<string>("ID") { Description = "The token's name, as 'token list' has it" };
        return new Command("revoke", "Make a token void") { id }.Runs(async session =>
        {
            await session.Cluster.RevokeTokenAsync(session.Value(id), session.Ended).ConfigureAwait(false);
            session.Output.Say($"token {session.Value(id)} is void");
            return (int)ExitCode.Success;
        });
    }

    private static string Nodes(int count) => count == 1 ? "1 node" : $"{count} nodes";
}
