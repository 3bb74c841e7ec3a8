using System.CommandLine;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Identity;

namespace Ublk.Node.Cli;

/// <summary>Commands for logins.</summary>
internal static class LoginCommands
{
    /// <summary>The command group.</summary>
    public static Command Build() =>
        new Command("login", "Read-only logins for metrics and the status page, valid on all nodes")
        {
            Create(), List(), Revoke(),
        }.AsksDaemon();

    private static Command Create()
    {
        Argument<string> name = Name();
        return new Command("create", "Create a login and print its random password, only this once") { name }
            .Runs(async session => session.Answer(
                await session.Cluster.CreateLoginAsync(new LoginRequest(session.Value(name)), session.Ended)
                    .ConfigureAwait(false),
                AdminJson.Default.LoginView, (login, output) =>
                {
                    output.Say(login.Password!);
                    output.Remark($"login {login.Name} may read metrics and the status page; its password " +
                        "is not shown again");
                    output.Remark("clients verify nodes with authority.pem from a data directory, and the " +
                        $"server name '{ClusterAuthority.SharedName}'");
                }));
    }

    private static Command List() => new Command("list", "List all logins, without their passwords").Runs(
        async session => session.Answer(
            await session.Cluster.LoginsAsync(session.Ended).ConfigureAwait(false),
            AdminJson.Default.IReadOnlyListLoginView, Show));

    private static Command Revoke()
    {
        Argument<string> name = Name();
        return new Command("revoke", "Revoke a login") { name }.Runs(async session =>
        {
            await session.Cluster.RevokeLoginAsync(session.Value(name), session.Ended).ConfigureAwait(false);
            session.Output.Say($"login {session.Value(name)} is revoked");
            return (int)ExitCode.Success;
        });
    }

    private static Argument<string> Name() => new("NAME") { Description = "Name of the login" };

    private static void Show(IReadOnlyList<LoginView> logins, Output output)
    {
        if (logins.Count == 0)
        {
            output.Say("no logins; create one with 'qublk login create NAME'");
            return;
        }

        output.Table(
            ["LOGIN", "CREATED"], logins.Select(login => new[] { login.Name, $"{login.CreatedAt:u}" }));
    }
}
