using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <content>Remote access.</content>
internal sealed partial class AdminClient : IAccessOperations
{
    public Task<RemoteView> RemoteAsync(CancellationToken cancellationToken) =>
        GetAsync("remote", s_json.RemoteView, cancellationToken);

    public Task<AccessView> CreateAccessAsync(AccessRequest request, CancellationToken cancellationToken) =>
        PostAsync("accesses", AccessRequest.Checked(request), s_json.AccessRequest, s_json.AccessView,
            cancellationToken);

    public Task<IReadOnlyList<AccessView>> AccessesAsync(CancellationToken cancellationToken) =>
        GetAsync("accesses", s_json.IReadOnlyListAccessView, cancellationToken);

    public Task RevokeAccessAsync(string access, CancellationToken cancellationToken) =>
        _connection.DeleteAsync($"accesses/{AccessRequest.NameOf(access)}", cancellationToken);
}
