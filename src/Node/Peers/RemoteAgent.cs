using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Peers;

/// <summary>Sends the cluster's requests to another node.</summary>
internal sealed class RemoteAgent(PeerHttp way, string name) : INodeAgent
{
    // Timeouts for immediate replies, and for requests that wait for a disk or a lease.
    private static readonly TimeSpan s_shortLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_longLimit = TimeSpan.FromSeconds(90);

    public Task<NodeReport> ReportAsync(CancellationToken cancellationToken, ReportScope? only = null) =>
        AskAsync(
            PeerRoutes.Report,
            only is null ? null : JsonSerializer.SerializeToUtf8Bytes(only, PeerJson.Default.ReportScope),
            PeerJson.Default.NodeReport, s_shortLimit, cancellationToken);

    public Task MakeReplicaAsync(PeerReplicaRequest request, CancellationToken cancellationToken) =>
        TellAsync(
        PeerRoutes.MakeReplica, request, PeerJson.Default.PeerReplicaRequest, cancellationToken);

    public Task MakeRoomAsync(PeerSpaceRequest request, CancellationToken cancellationToken) => TellAsync(
        PeerRoutes.MakeRoom, request, PeerJson.Default.PeerSpaceRequest, cancellationToken);

    public Task<AttachmentReport> AttachAsync(
        PeerAttachRequest request, CancellationToken cancellationToken) =>
        AskAsync(
            PeerRoutes.Attach,
            JsonSerializer.SerializeToUtf8Bytes(request, PeerJson.Default.PeerAttachRequest),
            PeerJson.Default.AttachmentReport, s_longLimit, cancellationToken);

    public Task DetachAsync(PeerDetachRequest request, CancellationToken cancellationToken) => TellAsync(
        PeerRoutes.Detach, request, PeerJson.Default.PeerDetachRequest, cancellationToken);

    public Task ScrubAsync(PeerScrubRequest request, CancellationToken cancellationToken) => TellAsync(
        PeerRoutes.Scrub, request, PeerJson.Default.PeerScrubRequest, cancellationToken);

    public Task<PeerRenewResponse> RenewAsync(
        PeerRenewRequest request, CancellationToken cancellationToken) =>
        AskAsync(
        PeerRoutes.Renew, JsonSerializer.SerializeToUtf8Bytes(request, PeerJson.Default.PeerRenewRequest),
        PeerJson.Default.PeerRenewResponse, s_shortLimit, cancellationToken);

    private Task<VoterList> TellAsync<T>(
        string path, T request, JsonTypeInfo<T> type, CancellationToken cancellationToken) => AskAsync(
            path, JsonSerializer.SerializeToUtf8Bytes(request, type), PeerJson.Default.VoterList, s_longLimit,
            cancellationToken);

    /// <summary>Sends a request, and reads its answer.</summary>
    public Task<T> AskAsync<T>(
        string path, byte[]? body, JsonTypeInfo<T> type, TimeSpan limit,
        CancellationToken cancellationToken) =>
        WithinAsync(limit, late => way.AskAsync(path, body, type, late), cancellationToken);

    /// <summary>Sends a request whose answer fills a buffer.</summary>
    public Task ReadAsync(
        string path, PeerBytesRequest request, Memory<byte> buffer, TimeSpan limit,
        CancellationToken cancellationToken) => WithinAsync(
        limit,
        late => way.ReadAsync(
            path, JsonSerializer.SerializeToUtf8Bytes(request, PeerJson.Default.PeerBytesRequest), buffer,
            late),
        cancellationToken);

    private async Task<T> WithinAsync<T>(
        TimeSpan limit, Func<CancellationToken, Task<T>> ask, CancellationToken cancellationToken)
    {
        using var late = new CancellationTokenSource(limit, TimeProvider.System);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, late.Token);
        try
        {
            return await ask(both.Token);
        }
        catch (PeerHttpException failure)
        {
            throw failure.ToCommand(name);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new CommandException(
                ExitCode.TimedOut, $"node {name} has not answered within {limit.TotalSeconds} s");
        }
    }
}

/// <summary>The nodes of the cluster, this one included.</summary>
internal sealed class NodeAgents(INodeAgent own, uint ownNumber, PeerClients peers) : INodeAgents
{
    public INodeAgent Of(NodeRecord node) => node.Id == ownNumber
        ? own : new RemoteAgent(peers.To(node.Address), node.Name);
}
