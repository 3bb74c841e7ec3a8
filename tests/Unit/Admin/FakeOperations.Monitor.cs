using Ublk.Node.Contracts;

namespace Ublk.Tests.Unit.Admin;

/// <content>Logins, load and log levels.</content>
internal sealed partial class FakeOperations : IMonitorOperations
{
    private static readonly LoginView s_login = new("grafana", Samples.Later);

    /// <summary>Gives each reading of the counters.</summary>
    public Func<LoadView> Load { get; set; } = () => new([], []);

    public Task<LoginView> CreateLoginAsync(LoginRequest request, CancellationToken cancellationToken) =>
        DoAsync($"login {request.Name}", s_login with { Password = "secret" }, cancellationToken);

    public Task<IReadOnlyList<LoginView>> LoginsAsync(CancellationToken cancellationToken) =>
        DoAsync<IReadOnlyList<LoginView>>("logins", [s_login], cancellationToken);

    public Task RevokeLoginAsync(string login, CancellationToken cancellationToken) =>
        DoAsync($"revoke login {login}", true, cancellationToken);

    public Task<LoadView> LoadAsync(CancellationToken cancellationToken) =>
        DoAsync("load", Load(), cancellationToken);

    public Task<LogView> LogAsync(string? node, CancellationToken cancellationToken) =>
        DoAsync($"log of {node ?? "this"}", new LogView(LogThreshold.Information), cancellationToken);

    public Task<LogView> ChangeLogAsync(
        string? node, LogChange change, CancellationToken cancellationToken) => DoAsync(
        $"log of {node ?? "this"} {Text(change, s_json.LogChange)}",
        new LogView(change.Level, change.ForSeconds is null ? null : Samples.Later), cancellationToken);
}
