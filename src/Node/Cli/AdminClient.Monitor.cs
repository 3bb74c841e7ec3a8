using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <content>Load and log levels.</content>
internal sealed partial class AdminClient : IMonitorOperations
{
    public Task<LoadView> LoadAsync(CancellationToken cancellationToken) =>
        GetAsync("load", s_json.LoadView, cancellationToken);

    public Task<LogView> LogAsync(string? node, CancellationToken cancellationToken) =>
        GetAsync(Log(node), s_json.LogView, cancellationToken);

    public Task<LogView> ChangeLogAsync(
        string? node, LogChange change, CancellationToken cancellationToken) =>
        _connection.SendAsync(HttpMethod.Patch, Log(node),
            Body(RequestRules.Checked(change), s_json.LogChange), s_json.LogView, cancellationToken);

    private static string Log(string? node) => node is null ? "log" : $"{Node(node)}/log";
}
