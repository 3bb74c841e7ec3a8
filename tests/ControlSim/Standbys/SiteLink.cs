using System.Net;
using Ublk.ControlPlane.Client;

namespace Ublk.ControlSim;

/// <summary>
/// Takes a daemon's requests to the other cluster. It stays with a node while that answers.
/// </summary>
internal sealed class SiteLink(Daemon own) : HttpMessageHandler, IAdminLink
{
    // The client's own limit is shorter.
    private const int LimitMs = 180_000;

    private Host? _node;

    public string Place => $"cluster {own.Cluster.Other.Name}";

    public HttpMessageHandler Handler => this;

    public ValueTask<Stream> ConnectAsync(CancellationToken cancellationToken) =>
        throw new NotSupportedException();

    public bool TryAnother(int tried) => false;

    protected override async Task<HttpResponseMessage> SendAsync(
        HttpRequestMessage request, CancellationToken cancellationToken)
    {
        byte[] body =
            request.Content is { } content ? await content.ReadAsByteArrayAsync(cancellationToken) : [];
        if (_node is not { IsUp: true })
        {
            List<Host> all = own.Cluster.Other.Hosts;
            _node =
                own.World.Random.Pick(all.Where(host => host.IsUp && host.IsMember).DefaultIfEmpty(all[0]));
        }

        AdminReply reply = await own.Network.CallAsync(
            _node, LimitMs,
            (peer, ended) =>
                peer.AnswerAsync(request.Method.Method, request.RequestUri!.PathAndQuery, body, ended),
            host => new HttpRequestException($"node {host.Name} does not answer"), cancellationToken);
        return new HttpResponseMessage((HttpStatusCode)reply.Status)
        {
            Content = new ByteArrayContent(reply.Body)
            {
                Headers = { ContentType = new(reply.ContentType ?? AdminMedia.JsonType) },
            },
        };
    }
}
