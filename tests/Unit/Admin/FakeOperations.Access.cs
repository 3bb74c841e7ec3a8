using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Tests.Unit.Admin;

/// <content>Remote access.</content>
internal sealed partial class FakeOperations : IAccessOperations
{
    private static readonly AccessView s_access = new("backup", AccessRole.Operate, "ab", Samples.Later);

    public RemoteView Remote { get; set; } = new("c1", "", ["192.0.2.1:7454"], ["a"], []);

    public Task<RemoteView> RemoteAsync(CancellationToken cancellationToken) =>
        DoAsync("remote", Remote, cancellationToken);

    public Task<AccessView> CreateAccessAsync(AccessRequest request, CancellationToken cancellationToken) =>
        DoAsync($"access {Text(request, s_json.AccessRequest)}",
            s_access with { Name = request.Name, Role = request.Role }, cancellationToken);

    public Task<IReadOnlyList<AccessView>> AccessesAsync(CancellationToken cancellationToken) =>
        DoAsync<IReadOnlyList<AccessView>>("accesses", [s_access], cancellationToken);

    public Task RevokeAccessAsync(string access, CancellationToken cancellationToken) =>
        DoAsync($"revoke access {access}", true, cancellationToken);
}
