using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire.Sessions;

namespace Ublk.Node.Peers;

/// <summary>HTTP clients for the other nodes, which are named by their first address. Any thread.</summary>
internal sealed class PeerClients(NodeCredentials credentials, AddressBook book) : IMetadataPeers, IDisposable
{
    /// <summary>
    /// How many commands, and how many reads, a node sends to another at once. Each takes a connection, and
    /// a node that starts or takes over hundreds of volumes has one for each.
    /// </summary>
    public const int RequestsAtOnce = 16;

    // Two, so that a peer whose answers are only a little late still gets every heartbeat.
    private const int MaxUnansweredBeats = 2;

    // A hung node must not keep the caller from trying the next one. It may still carry out the request when
    // it resumes.
    private static readonly TimeSpan s_beatLimit = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_turnLimit = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_readLimit = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_changeLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_voterLimit = TimeSpan.FromSeconds(20);

    // How long a question may stay open after its caller has stopped waiting.
    private static readonly TimeSpan s_lingerLimit = TimeSpan.FromSeconds(10);

    private readonly ConcurrentDictionary<Route, PeerHttp> _ways = [];
    private readonly ConcurrentDictionary<(string Address, string Path), SemaphoreSlim> _turns = [];

    // Addresses of peers that this node refused, and should ask for an introduction.
    private readonly ConcurrentDictionary<string, bool> _refused = new(StringComparer.Ordinal);

    // How many heartbeats each address was sent since it last answered one, however late.
    private readonly ConcurrentDictionary<string, int> _unansweredBeats = new(StringComparer.Ordinal);

    /// <summary>The current addresses.</summary>
    public AddressBook Addresses => book;

    /// <summary>
    /// The client for an address. Peers check a connection's certificate on each request, so a new
    /// certificate needs new connections; requests in flight finish on the old ones.
    /// </summary>
    /// <param name="address">The node's address.</param>
    public PeerHttp To(string address) => To(RouteTo(address));

    /// <summary>Exchanges address books with a node.</summary>
    /// <param name="current">An address to connect to, as it is.</param>
    /// <param name="node">The node that must answer there; null for any member.</param>
    /// <exception cref="MetadataException">The request failed.</exception>
    public async Task ExchangeAsync(string current, uint? node, CancellationToken cancellationToken) =>
        book.Merge(await AskWithinAsync(s_readLimit, current, late => AskPatientlyAsync(
            new Route(current, node), PeerRoutes.Addresses,
            JsonSerializer.SerializeToUtf8Bytes(book.Contacts, PeerJson.Default.NodeContactArray),
            PeerJson.Default.NodeContactArray, late), cancellationToken));

    /// <summary>Requests a node certificate from a holder of the authority's key.</summary>
    /// <exception cref="MetadataException">The request failed.</exception>
    public Task<PeerCertifyResponse> CertifyAsync(
        string address, PeerCertifyRequest request, CancellationToken cancellationToken) =>
        AskWithinAsync(s_changeLimit, address, late => AskAsync(
            address, PeerRoutes.Certify,
            JsonSerializer.SerializeToUtf8Bytes(request, PeerJson.Default.PeerCertifyRequest),
            PeerJson.Default.PeerCertifyResponse, late), cancellationToken);

    /// <summary>
    /// Sends a heartbeat to a node. If the last ones are unanswered, the node must first answer another
    /// request. Otherwise a node that receives nothing would seem alive while it has idle connections.
    /// </summary>
    /// <exception cref="MetadataException">The request failed.</exception>
    public async Task<HeartbeatReply> TellAsync(string address, Heartbeat beat) => RpcRoutes.Read(
        await AskWithinAsync(
            s_beatLimit, address, late => BeatAsync(address, beat, late), CancellationToken.None),
        PeerJson.Default.HeartbeatReply);

    public Task<CommandAnswer> ProposeAsync(
        string address, ReadOnlyMemory<byte> command, bool isRelayed, CancellationToken cancellationToken) =>
        AskInTurnAsync(s_changeLimit, address, PeerRoutes.Commands, late => AskAsync(
            address, PathOf(PeerRoutes.Commands, isRelayed), command.ToArray(),
            PeerJson.Default.CommandAnswer, late), cancellationToken);

    public Task<ViewReply> WatchAsync(
        string address, ulong revision, StateMark? known, CancellationToken cancellationToken) =>
        AskPatientlyAsync(
            RouteTo(address),
            string.Create(
                CultureInfo.InvariantCulture,
                $"{PeerRoutes.View}?after={revision}&known={known?.Revision}&digest={known?.Digest:N}"),
            body: null, PeerJson.Default.ViewReply, cancellationToken);

    public async Task<ulong> BarrierAsync(
        string address, bool isRelayed, CancellationToken cancellationToken) =>
        (await AskInTurnAsync(s_readLimit, address, PeerRoutes.Barrier, late => AskPatientlyAsync(
            RouteTo(address), PathOf(PeerRoutes.Barrier, isRelayed), [], PeerJson.Default.Revision, late),
            cancellationToken)).Value;

    public Task InviteAsync(
        string address, IReadOnlyList<string> voters, CancellationToken cancellationToken) =>
        TellAsync(address, PeerRoutes.Invite, voters, cancellationToken);

    public Task DismissAsync(string address, CancellationToken cancellationToken) =>
        TellAsync(address, PeerRoutes.Dismiss, [], cancellationToken);

    public void Dispose()
    {
        foreach (PeerHttp way in _ways.Values)
        {
            way.Dispose();
        }
    }

    private static string PathOf(string route, bool isRelayed) =>
        isRelayed ? $"{route}?{PeerRoutes.Relay}=1" : route;

    private Route RouteTo(string address) =>
        book.Find(address) is { } contact ? new Route(contact.Address, contact.Node)
            : new Route(address, null);

    private PeerHttp To(Route route)
    {
        SslStreamCertificateContext shown = credentials.Tls.Certificate();
        return _ways.AddOrUpdate(
            route, at => To(at, shown),
            (at, way) => ReferenceEquals(way.Shown, shown) ? way : To(at, shown));
    }

    private PeerHttp To(Route route, SslStreamCertificateContext shown) => new(
        route.Address, shown, certificate =>
        {
            PeerIdentity identity = credentials.Trust.Identify(certificate, []);
            if (identity.Refusal is not null)
            {
                _refused[route.Address] = true;
                return identity;
            }

            return route.Node is null || route.Node == identity.Node.Value ? identity
                : new PeerIdentity(default, $"node {identity.Node} has this address, not node {route.Node}");
        });

    private Task<VoterList> TellAsync(
        string address, string path, IReadOnlyList<string> voters, CancellationToken cancellationToken) =>
        AskWithinAsync(s_voterLimit, address, late => AskAsync(
            address, path,
            JsonSerializer.SerializeToUtf8Bytes(new VoterList(voters), PeerJson.Default.VoterList),
            PeerJson.Default.VoterList, late), cancellationToken);

    private async Task<byte[]> BeatAsync(string address, Heartbeat beat, CancellationToken cancellationToken)
    {
        if (_unansweredBeats.GetValueOrDefault(address) >= MaxUnansweredBeats)
        {
            _ = await LingerAsync(late => AnsweredAsync(PeerRoutes.Authority, null, late), cancellationToken);
        }

        byte[] body = JsonSerializer.SerializeToUtf8Bytes(beat, PeerJson.Default.Heartbeat);
        _ = _unansweredBeats.AddOrUpdate(address, 1, (_, count) => count + 1);
        return await LingerAsync(late => AnsweredAsync(PeerRoutes.Heartbeat, body, late), cancellationToken);

        async Task<byte[]> AnsweredAsync(string path, byte[]? sent, CancellationToken late)
        {
            byte[] answer = await AskAsync(RouteTo(address), way => way.AskAsync(path, sent, late), late);
            _ = _unansweredBeats.TryRemove(address, out _);
            return answer;
        }
    }

    private async Task<T> AskInTurnAsync<T>(
        TimeSpan limit, string address, string path, Func<CancellationToken, Task<T>> ask,
        CancellationToken cancellationToken)
    {
        SemaphoreSlim turns = _turns.GetOrAdd((address, path), _ => new SemaphoreSlim(RequestsAtOnce));
        if (!await turns.WaitAsync(s_turnLimit, cancellationToken))
        {
            // Nothing was sent, so the caller may try another node, or this one again.
            throw new MetadataException(
                MetadataError.Unavailable, $"node {address} has not answered earlier requests yet");
        }

        try
        {
            return await AskWithinAsync(limit, address, ask, cancellationToken);
        }
        finally
        {
            _ = turns.Release();
        }
    }

    private static async Task<T> AskWithinAsync<T>(
        TimeSpan limit, string address, Func<CancellationToken, Task<T>> ask,
        CancellationToken cancellationToken)
    {
        using var late = new CancellationTokenSource(limit, TimeProvider.System);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, late.Token);
        try
        {
            return await ask(both.Token);
        }
        catch (OperationCanceledException silent) when (!cancellationToken.IsCancellationRequested)
        {
            throw new MetadataException(MetadataError.OutcomeUnknown,
                $"node {address} has not answered within {limit.TotalSeconds} s", silent);
        }
    }

    // For frequent requests that do no harm if they come late. Cancelling one would close its connection, and
    // a peer that is only slow would be made slower still by a handshake for each.
    private static async Task<T> LingerAsync<T>(
        Func<CancellationToken, Task<T>> ask, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        return await OutliveAsync().WaitAsync(cancellationToken);

        async Task<T> OutliveAsync()
        {
            using var late = new CancellationTokenSource();
            using CancellationTokenRegistration leaving =
                cancellationToken.Register(() => late.CancelAfter(s_lingerLimit));
            return await ask(late.Token);
        }
    }

    private Task<T> AskPatientlyAsync<T>(
        Route route, string path, byte[]? body, JsonTypeInfo<T> type, CancellationToken cancellationToken) =>
        LingerAsync(
            late => AskAsync(route, way => way.AskAsync(path, body, type, late), late), cancellationToken);

    private Task<T> AskAsync<T>(
        string address, string path, byte[]? body, JsonTypeInfo<T> type,
        CancellationToken cancellationToken) => AskAsync(
            RouteTo(address), way => way.AskAsync(path, body, type, cancellationToken), cancellationToken);

    private async Task<T> AskAsync<T>(
        Route route, Func<PeerHttp, Task<T>> ask, CancellationToken cancellationToken)
    {
        string address = route.Address;
        try
        {
            try
            {
                return await ask(To(route));
            }
            catch (PeerHttpException) when (_refused.TryRemove(address, out _))
            {
                string introduction = await PeerHttp.IntroductionAtAsync(address, cancellationToken);
                if (!credentials.Trust.Hear(introduction))
                {
                    throw;
                }
            }

            return await ask(To(route));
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

    private readonly record struct Route(string Address, uint? Node);
}
