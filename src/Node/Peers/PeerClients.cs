using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Identity;
using Ublk.Node.Metadata;
using Ublk.Wire.Sessions;

namespace Ublk.Node.Peers;

/// <summary>This node's HTTP clients for the other nodes. Any thread.</summary>
/// <param name="credentials">This node's certificate and trust.</param>
internal sealed class PeerClients(NodeCredentials credentials) : IMetadataPeers, IDisposable
{
    // A hung node must not keep the caller from trying the next one. It may still carry out the request when
    // it resumes.
    private static readonly TimeSpan s_beatLimit = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_readLimit = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_changeLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_voterLimit = TimeSpan.FromSeconds(20);

    private readonly ConcurrentDictionary<string, PeerHttp> _ways = new(StringComparer.Ordinal);

    // Addresses of peers that this node refused, and should ask for an introduction.
    private readonly ConcurrentDictionary<string, bool> _refused = new(StringComparer.Ordinal);

    /// <summary>
    /// The client for an address. Peers check a connection's certificate on each request, so a new
    /// certificate needs new connections; requests in flight finish on the old ones.
    /// </summary>
    /// <param name="address">The node's address.</param>
    public PeerHttp To(string address)
    {
        SslStreamCertificateContext shown = credentials.Tls.Certificate();
        return _ways.AddOrUpdate(
            address, at => To(at, shown),
            (at, way) => ReferenceEquals(way.Shown, shown) ? way : To(at, shown));
    }

    /// <summary>Requests a node certificate from a holder of the authority's key.</summary>
    /// <param name="address">The holder's address.</param>
    /// <param name="order">The node, and its request.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    /// <exception cref="MetadataException">The request failed.</exception>
    public Task<CertifyAnswer> CertifyAsync(
        string address, CertifyOrder order, CancellationToken cancellationToken) =>
        AskWithinAsync(s_changeLimit, address, late => AskAsync(
            address, PeerRoutes.Certify,
            JsonSerializer.SerializeToUtf8Bytes(order, PeerJson.Default.CertifyOrder),
            PeerJson.Default.CertifyAnswer, late), cancellationToken);

    /// <summary>Sends a heartbeat to a node.</summary>
    /// <param name="address">The node's address.</param>
    /// <param name="beat">The heartbeat.</param>
    /// <exception cref="MetadataException">The request failed.</exception>
    public Task TellAsync(string address, Heartbeat beat) =>
        AskWithinAsync(s_beatLimit, address, late => AskAsync(
            address, PeerRoutes.Heartbeat,
            JsonSerializer.SerializeToUtf8Bytes(beat, PeerJson.Default.Heartbeat),
            PeerJson.Default.VoterList, late), CancellationToken.None);

    /// <inheritdoc/>
    public Task<CommandAnswer> ProposeAsync(
        string address, ReadOnlyMemory<byte> command, CancellationToken cancellationToken) =>
        AskWithinAsync(s_changeLimit, address, late => AskAsync(
            address, PeerRoutes.Commands, command.ToArray(), PeerJson.Default.CommandAnswer, late),
            cancellationToken);

    /// <inheritdoc/>
    public Task<MetadataView> WatchAsync(
        string address, ulong revision, CancellationToken cancellationToken) => AskAsync(
            address, string.Create(CultureInfo.InvariantCulture, $"{PeerRoutes.View}?after={revision}"),
            body: null, PeerJson.Default.MetadataView, cancellationToken);

    /// <inheritdoc/>
    public async Task<ulong> BarrierAsync(string address, CancellationToken cancellationToken) =>
        (await AskWithinAsync(s_readLimit, address, late => AskAsync(
            address, PeerRoutes.Barrier, [], PeerJson.Default.Revision, late),
            cancellationToken).ConfigureAwait(false)).Value;

    /// <inheritdoc/>
    public Task InviteAsync(
        string address, IReadOnlyList<string> voters, CancellationToken cancellationToken) =>
        TellAsync(address, PeerRoutes.Invite, voters, cancellationToken);

    /// <inheritdoc/>
    public Task DismissAsync(string address, CancellationToken cancellationToken) =>
        TellAsync(address, PeerRoutes.Dismiss, [], cancellationToken);

    /// <inheritdoc/>
    public void Dispose()
    {
        foreach (PeerHttp way in _ways.Values)
        {
            way.Dispose();
        }
    }

    private PeerHttp To(string address, SslStreamCertificateContext shown) => new(
        address, shown, certificate =>
        {
            PeerIdentity identity = credentials.Trust.Identify(certificate, []);
            if (identity.Refusal is not null)
            {
                _refused[address] = true;
            }

            return identity;
        });

    private Task<VoterList> TellAsync(
        string address, string path, IReadOnlyList<string> voters, CancellationToken cancellationToken) =>
        AskWithinAsync(s_voterLimit, address, late => AskAsync(
            address, path,
            JsonSerializer.SerializeToUtf8Bytes(new VoterList(voters), PeerJson.Default.VoterList),
            PeerJson.Default.VoterList, late), cancellationToken);

    private static async Task<T> AskWithinAsync<T>(
        TimeSpan limit, string address, Func<CancellationToken, Task<T>> ask,
        CancellationToken cancellationToken)
    {
        using var late = new CancellationTokenSource(limit, TimeProvider.System);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, late.Token);
        try
        {
            return await ask(both.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException silent) when (!cancellationToken.IsCancellationRequested)
        {
            throw new MetadataException(MetadataError.OutcomeUnknown,
                $"node {address} has not answered within {limit.TotalSeconds} s", silent);
        }
    }

    private async Task<T> AskAsync<T>(
        string address, string path, byte[]? body, JsonTypeInfo<T> type, CancellationToken cancellationToken)
    {
        try
        {
            try
            {
                return await To(address).AskAsync(path, body, type, cancellationToken).ConfigureAwait(false);
            }
            catch (PeerHttpException) when (_refused.TryRemove(address, out _))
            {
                string introduction = await PeerHttp.IntroductionAtAsync(address, cancellationToken)
                    .ConfigureAwait(false);
                if (!credentials.Trust.Hear(introduction))
                {
                    throw;
                }
            }

            return await To(address).AskAsync(path, body, type, cancellationToken).ConfigureAwait(false);
        }
        catch (PeerHttpException failure)
        {
            throw Explain(address, failure);
        }
    }

    private static MetadataException Explain(
        string address, PeerHttpException failure) => failure.Status switch
    {
        HttpStatusCode.MisdirectedRequest => new MetadataException(
            MetadataError.NotLeader, $"node {address} does not lead the metadata", failure)
        {
            Leader = HintIn(failure.Body),
        },
        HttpStatusCode.GatewayTimeout => new MetadataException(
            MetadataError.OutcomeUnknown, failure.Message, failure),
        _ => new MetadataException(
            failure.MayBeDone && failure.Status != HttpStatusCode.ServiceUnavailable
                ? MetadataError.OutcomeUnknown : MetadataError.Unavailable,
            $"node {address} does not answer: {failure.Message}", failure),
    };

    private static string? HintIn(byte[] body)
    {
        try
        {
            return JsonSerializer.Deserialize(body, PeerJson.Default.LeaderHint)?.Leader;
        }
        catch (JsonException)
        {
            return null;
        }
    }
}

/// <summary>Sends the cluster's requests to another node.</summary>
/// <param name="way">The HTTP client for that node.</param>
/// <param name="name">Name of the node.</param>
internal sealed class RemoteAgent(PeerHttp way, string name) : INodeAgent
{
    // Timeouts for immediate replies, and for requests that wait for a disk or a lease.
    private static readonly TimeSpan s_shortLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_longLimit = TimeSpan.FromSeconds(90);

    /// <inheritdoc/>
    public Task<NodeReport> ReportAsync(CancellationToken cancellationToken) => AskAsync(
        PeerRoutes.Report, null, PeerJson.Default.NodeReport, s_shortLimit, cancellationToken);

    /// <inheritdoc/>
    public Task MakeReplicaAsync(ReplicaOrder order, CancellationToken cancellationToken) => TellAsync(
        PeerRoutes.MakeReplica, order, PeerJson.Default.ReplicaOrder, cancellationToken);

    /// <inheritdoc/>
    public Task RemoveReplicaAsync(ReplicaName name, CancellationToken cancellationToken) => TellAsync(
        PeerRoutes.RemoveReplica, name, PeerJson.Default.ReplicaName, cancellationToken);

    /// <inheritdoc/>
    public Task MakeRoomAsync(RoomOrder order, CancellationToken cancellationToken) => TellAsync(
        PeerRoutes.MakeRoom, order, PeerJson.Default.RoomOrder, cancellationToken);

    /// <inheritdoc/>
    public Task<AttachmentReport> AttachAsync(AttachOrder order, CancellationToken cancellationToken) =>
        AskAsync(
            PeerRoutes.Attach, JsonSerializer.SerializeToUtf8Bytes(order, PeerJson.Default.AttachOrder),
            PeerJson.Default.AttachmentReport, s_longLimit, cancellationToken);

    /// <inheritdoc/>
    public Task DetachAsync(DetachOrder order, CancellationToken cancellationToken) => TellAsync(
        PeerRoutes.Detach, order, PeerJson.Default.DetachOrder, cancellationToken);

    /// <inheritdoc/>
    public Task ScrubAsync(ScrubOrder order, CancellationToken cancellationToken) => TellAsync(
        PeerRoutes.Scrub, order, PeerJson.Default.ScrubOrder, cancellationToken);

    /// <inheritdoc/>
    public Task<RenewAnswer> RenewAsync(RenewOrder order, CancellationToken cancellationToken) => AskAsync(
        PeerRoutes.Renew, JsonSerializer.SerializeToUtf8Bytes(order, PeerJson.Default.RenewOrder),
        PeerJson.Default.RenewAnswer, s_shortLimit, cancellationToken);

    private Task<VoterList> TellAsync<T>(
        string path, T order, JsonTypeInfo<T> type, CancellationToken cancellationToken) => AskAsync(
            path, JsonSerializer.SerializeToUtf8Bytes(order, type), PeerJson.Default.VoterList, s_longLimit,
            cancellationToken);

    private async Task<T> AskAsync<T>(
        string path, byte[]? body, JsonTypeInfo<T> type, TimeSpan limit, CancellationToken cancellationToken)
    {
        using var late = new CancellationTokenSource(limit, TimeProvider.System);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, late.Token);
        try
        {
            return await way.AskAsync(path, body, type, both.Token).ConfigureAwait(false);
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
/// <param name="own">This node.</param>
/// <param name="ownNumber">Its number.</param>
/// <param name="peers">The clients for other nodes.</param>
internal sealed class NodeAgents(INodeAgent own, uint ownNumber, PeerClients peers) : INodeAgents
{
    /// <inheritdoc/>
    public INodeAgent Of(NodeRecord node) => node.Id == ownNumber
        ? own : new RemoteAgent(peers.To(node.Address), node.Name);
}
