using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;

namespace Ublk.Cli.Access;

/// <summary>Commands for logins.</summary>
internal static class LoginCommands
{
    /// <summary>The command group.</summary>
    public static Command Build() =>
        new Verb("login", "Manage logins for metrics and the status page",
            "A login can only read, and is valid on all nodes.")
        {
            Create(), List(), Revoke(),
        }.AsksDaemon();

    private static Command Create()
    {
        Argument<string> name = Name();
        return new Verb("create", "Create a login with a random password",
            "The password is printed only once.",
            examples: ["login create prometheus"])
        {
            name, Idempotency.IfNotExists,
        }.Changes(async session =>
        {
            LoginView login = await CreateAsync(session, session.Value(name));
            session.Output.KeepPrivate();
            return session.Answer(login.Password is not null, login, AdminJson.Default.LoginView, ShowNew);
        });
    }

    private static async Task<LoginView> CreateAsync(AdminSession session, string name)
    {
        try
        {
            return await session.Cluster.CallAsync(
                LoginApi.CreateLogin, new LoginRequest(name), session.Ended);
        }
        catch (CommandException refused) when (
            refused.Code == ExitCode.Busy && session.Value(Idempotency.IfNotExists))
        {
            if (await FindAsync(session, name) is { } known)
            {
                return known;
            }

            throw;
        }
    }

    private static async Task<LoginView?> FindAsync(AdminSession session, string name) =>
        (await session.Cluster.CallAsync(LoginApi.Logins, session.Ended))
            .FirstOrDefault(login => login.Name == name);

    // Scripts take standard output for the password, so it has nothing else.
    private static void ShowNew(LoginView login, Output output)
    {
        if (login.Password is null)
        {
            output.Remark($"login {login.Name} exists already, and keeps its password");
            return;
        }

        output.Say(login.Password);
        output.Remark($"login {login.Name} may read metrics and the status page; its password is not shown " +
            "again");
        output.Remark("clients verify nodes with authority.pem from a data directory, and the server name " +
            $"'{ClusterAuthority.SharedName}'");
    }

    private static Command List() => new Command("list", "List all logins, without their passwords").Runs(
        async session => session.Answer(
            await session.Cluster.CallAsync(LoginApi.Logins, session.Ended),
            AdminJson.Default.IReadOnlyListLoginView, Show));

    private static Command Revoke()
    {
        Argument<string> name = Name();
        return new Verb("revoke", "Revoke a login",
            examples: ["login revoke prometheus"])
        {
            name, Idempotency.IfExists,
        }.Changes(async session =>
        {
            string login = session.Value(name);
            bool isChanged = await session.RemoveAsync(
                () => session.Cluster.CallAsync(LoginApi.RevokeLogin.For(login), session.Ended),
                async () => await FindAsync(session, login) is not null);
            return session.Answer(
                isChanged, login, isChanged ? $"login {login} is revoked" : $"there is no login {login}");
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
