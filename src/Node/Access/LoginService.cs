using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;

namespace Ublk.Node.Access;

/// <summary>Creates, lists and revokes the logins for metrics and the status page.</summary>
internal sealed class LoginService(ClusterAccess cluster, TimeProvider time)
{
    public void Map(AdminRoutes routes)
    {
        routes.Map(LoginApi.Logins, call => LoginsAsync(call.Ended));
        routes.Map(LoginApi.CreateLogin, (call, request) => CreateLoginAsync(request, call.Ended));
        routes.Map(LoginApi.RevokeLogin, call => RevokeLoginAsync(call[PathParameter.LoginName], call.Ended));
    }

    public async Task<LoginView> CreateLoginAsync(LoginRequest request, CancellationToken cancellationToken)
    {
        string password = LoginPassword.Create();
        var login = new LoginRecord(
            request.Name, LoginPassword.HashOf(password), time.GetUtcNow().ToUnixTimeMilliseconds());
        _ = await cluster.ExecuteAsync(new AddLogin(login), cancellationToken);
        return ViewOf(login) with { Password = password };
    }

    public async Task<IReadOnlyList<LoginView>> LoginsAsync(CancellationToken cancellationToken)
    {
        // Logins work without a majority of the metadata, so they are also listed without one.
        (ClusterState state, _) = await cluster.NewestAsync(cancellationToken);
        return [.. state.Logins.Select(ViewOf)];
    }

    public Task RevokeLoginAsync(string login, CancellationToken cancellationToken) => cluster.UpdateAsync(
        state =>
        {
            if (state.Login(login) is null)
            {
                throw new CommandException(
                    ExitCode.NotFound, $"there is no login {login}", "see 'qublk login list'");
            }

            // If the login exists, all voters know the command.
            return Task.FromResult<ClusterCommand?>(new RevokeLogin(login));
        },
        cancellationToken);

    private static LoginView ViewOf(LoginRecord login) =>
        new(login.Name, DateTimeOffset.FromUnixTimeMilliseconds(login.CreatedAtMs));
}
