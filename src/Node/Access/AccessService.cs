using System.Net;
using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;

namespace Ublk.Node.Access;

/// <summary>Creates, lists and revokes accesses, and finds out where the nodes listen for them.</summary>
internal sealed class AccessService
{
    private static readonly Rpc<Nothing, RemoteAddress> s_address =
        new("v1/remote/address", RemoteJson.Default.Nothing, RemoteJson.Default.RemoteAddress);

    private readonly ClusterAccess _cluster;
    private readonly TimeProvider _time;

    /// <summary>Creates the service, and has it answer the questions of other nodes.</summary>
    /// <param name="listen">Where this node listens for remote clients; null for nowhere.</param>
    public AccessService(ClusterAccess cluster, IPEndPoint? listen, NodeContext context)
    {
        (_cluster, _time) = (cluster, context.Time);
        context.Rpcs.Map(s_address, (_, _) => Task.FromResult(
            new RemoteAddress(listen is null ? null : AddressOf(listen, cluster.Running.Contact.Address))));
    }

    /// <summary>Where clients find a listener.</summary>
    /// <param name="node">The address of its node, whose host stands in for a wildcard.</param>
    public static string AddressOf(IPEndPoint listen, string node) =>
        HostPort.IsWildcard(listen.Address)
            ? $"{HostPort.HostOf(node)}:{listen.Port}" : HostPort.Format(listen);

    public void Map(AdminRoutes routes)
    {
        routes.Map(AccessApi.Remote, call => RemoteAsync(call.Ended));
        routes.Map(AccessApi.Accesses, call => AccessesAsync(call.Ended));
        routes.Map(AccessApi.CreateAccess, (call, request) => CreateAccessAsync(request, call.Ended));
        routes.Map(
            AccessApi.RevokeAccess, call => RevokeAccessAsync(call[PathParameter.AccessName], call.Ended));
    }

    public async Task<RemoteView> RemoteAsync(CancellationToken cancellationToken)
    {
        (NodeRecord Node, RemoteAddress? Answer)[] all = await _cluster.AskAllAsync(
            s_address, Nothing.Value, s_address.Limit, cancellationToken);
        var listening = all.Where(one => one.Answer?.Address is not null).ToList();
        var usual = new IPEndPoint(IPAddress.Any, NodeSettings.RemotePort);
        IEnumerable<string> addresses = listening.Count > 0 ? listening.Select(one => one.Answer!.Address!)
            : all.Select(one => AddressOf(usual, _cluster.Node.Addresses.Of(one.Node).Address));
        ClusterState state = _cluster.Metadata.State;
        return new RemoteView(
            state.Cluster,
            AuthorityLine.CertificatesIn(_cluster.Running.Credentials.Line).ExportCertificatePems(),
            [.. addresses], [.. listening.Select(one => one.Node.Name)],
            [.. all.Where(one => one.Answer is null).Select(one => one.Node.Name)]);
    }

    public async Task<AccessView> CreateAccessAsync(
        AccessRequest request, CancellationToken cancellationToken)
    {
        ClusterState state = await _cluster.Metadata.ReadAsync(cancellationToken);
        long nowMs = _time.GetUtcNow().ToUnixTimeMilliseconds();
        var access = new AccessRecord(
            request.Name, request.Role, request.KeySha256, nowMs, nowMs + request.TtlSeconds * 1000)
        {
            Volumes = request.Volumes?.Select(name => ClusterAccess.VolumeIn(state, name).Id)
                .Distinct(StringComparer.Ordinal).ToArray(),
        };
        _ = await _cluster.ExecuteAsync(new AddAccess(access), cancellationToken);

        // A repeated request keeps the times of the first.
        return ViewOf(_cluster.Metadata.State.Access(access.Name) ?? access);
    }

    public async Task<IReadOnlyList<AccessView>> AccessesAsync(CancellationToken cancellationToken)
    {
        (ClusterState state, _) = await _cluster.NewestAsync(cancellationToken);
        return [.. state.Accesses.Select(ViewOf)];
    }

    public Task RevokeAccessAsync(string access, CancellationToken cancellationToken) => _cluster.UpdateAsync(
        state =>
        {
            if (state.Access(access) is null)
            {
                throw new CommandException(
                    ExitCode.NotFound, $"there is no access {access}", "see 'qublk access list'");
            }

            // If the access exists, all voters know the command.
            return Task.FromResult<ClusterCommand?>(new RevokeAccess(access));
        },
        cancellationToken);

    private AccessView ViewOf(AccessRecord access) => new(
        access.Name, access.Role, access.KeyHash, DateTimeOffset.FromUnixTimeMilliseconds(access.CreatedAtMs),
        access.ExpiresAtMs is { } end ? DateTimeOffset.FromUnixTimeMilliseconds(end) : null)
    {
        Volumes = access.Volumes?.Select(id => _cluster.Metadata.State.VolumeWithId(id)?.Name)
            .OfType<string>().ToArray(),
    };
}

/// <summary>Where a node listens for remote clients.</summary>
/// <param name="Address">HOST:PORT; null for nowhere.</param>
internal sealed record RemoteAddress(string? Address);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(Nothing))]
[JsonSerializable(typeof(RemoteAddress))]
internal sealed partial class RemoteJson : JsonSerializerContext;
