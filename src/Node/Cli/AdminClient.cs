using System.Net.Http.Headers;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <summary>
/// Calls a daemon's operations, and throws the errors that it returns. Requests that fail local validation
/// are not sent.
/// </summary>
internal sealed partial class AdminClient : IClusterOperations, IDisposable
{
    private static readonly AdminJson s_json = AdminJson.Line;

    private readonly AdminConnection _connection;

    /// <summary>Creates the client without connecting.</summary>
    /// <param name="socketPath">Path of the daemon's socket.</param>
    public AdminClient(string socketPath)
        : this(new SocketLink(socketPath))
    {
    }

    /// <summary>Creates the client without connecting.</summary>
    /// <param name="link">The way to the daemon; disposed with the client.</param>
    public AdminClient(IAdminLink link)
    {
        _connection = new AdminConnection(link);
        IsRemote = link is not SocketLink;
    }

    /// <summary>Whether it asks any node of a remote cluster, so that there is no "this node".</summary>
    public bool IsRemote { get; }

    public void Dispose() => _connection.Dispose();

    public Task<ClusterView> StatusAsync(CancellationToken cancellationToken) =>
        GetAsync("status", s_json.ClusterView, cancellationToken);

    public Task<ClusterView> ChangeClusterAsync(
        ClusterChange change, CancellationToken cancellationToken) =>
        _connection.SendAsync(HttpMethod.Patch, "cluster",
            Body(RequestRules.Checked(change), s_json.ClusterChange), s_json.ClusterView, cancellationToken);

    public Task<NodeView> BeginNodeAsync(NodeRequest request, CancellationToken cancellationToken) =>
        PostAsync("node", RequestRules.Checked(request), s_json.NodeRequest, s_json.NodeView,
            cancellationToken);

    public Task<IReadOnlyList<NodeView>> NodesAsync(CancellationToken cancellationToken) =>
        GetAsync("nodes", s_json.IReadOnlyListNodeView, cancellationToken);

    public Task<NodeView> NodeAsync(string node, CancellationToken cancellationToken) =>
        GetAsync(Node(node), s_json.NodeView, cancellationToken);

    public Task<NodeView> ChangeNodeAsync(
        string node, NodeChange change, CancellationToken cancellationToken) =>
        _connection.SendAsync(HttpMethod.Patch, Node(node),
            Body(RequestRules.Checked(change), s_json.NodeChange), s_json.NodeView, cancellationToken);

    public Task<NodeView> CordonAsync(string node, bool isCordoned, CancellationToken cancellationToken) =>
        PostAsync($"{Node(node)}/{(isCordoned ? "cordon" : "uncordon")}", s_json.NodeView,
            cancellationToken);

    // Older daemons refuse any body.
    public Task<JobView> DrainAsync(string node, DrainRequest request, CancellationToken cancellationToken) =>
        _connection.SendAsync(HttpMethod.Post, $"{Node(node)}/drain",
            request.DropSnapshots ? Body(request, s_json.DrainRequest) : null, s_json.JobView,
            cancellationToken);

    public Task<IReadOnlyList<ReplicaMoveView>> PlanBalanceAsync(CancellationToken cancellationToken) =>
        GetAsync("balance", s_json.IReadOnlyListReplicaMoveView, cancellationToken);

    public Task<JobView> BalanceAsync(CancellationToken cancellationToken) =>
        PostAsync("balance", s_json.JobView, cancellationToken);

    public Task<NodeView> RemoveNodeAsync(string node, CancellationToken cancellationToken) =>
        PostAsync($"{Node(node)}/remove", s_json.NodeView, cancellationToken);

    public Task<NodeView> RotateAsync(string node, CancellationToken cancellationToken) =>
        PostAsync($"{Node(node)}/rotate", s_json.NodeView, cancellationToken);

    public Task<NodeView> MoveNodeAsync(
        string node, AddressChange request, CancellationToken cancellationToken) =>
        PostAsync($"{Node(node)}/address", RequestRules.Checked(request), s_json.AddressChange,
            s_json.NodeView, cancellationToken);

    public Task<NodeView> CleanNodeAsync(
        string node, CleanRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Node(node)}/clean", RequestRules.Checked(request), s_json.CleanRequest,
            s_json.NodeView, cancellationToken);

    public Task<TokenView> CreateTokenAsync(TokenRequest request, CancellationToken cancellationToken) =>
        PostAsync("tokens", RequestRules.Checked(request), s_json.TokenRequest, s_json.TokenView,
            cancellationToken);

    public Task<IReadOnlyList<TokenView>> TokensAsync(CancellationToken cancellationToken) =>
        GetAsync("tokens", s_json.IReadOnlyListTokenView, cancellationToken);

    public Task RevokeTokenAsync(string token, CancellationToken cancellationToken) =>
        _connection.DeleteAsync($"tokens/{RequestRules.Token(token)}", cancellationToken);

    public Task<LoginView> CreateLoginAsync(LoginRequest request, CancellationToken cancellationToken) =>
        PostAsync("logins", RequestRules.Checked(request), s_json.LoginRequest, s_json.LoginView,
            cancellationToken);

    public Task<IReadOnlyList<LoginView>> LoginsAsync(CancellationToken cancellationToken) =>
        GetAsync("logins", s_json.IReadOnlyListLoginView, cancellationToken);

    public Task RevokeLoginAsync(string login, CancellationToken cancellationToken) =>
        _connection.DeleteAsync($"logins/{RequestRules.Login(login)}", cancellationToken);

    public Task<IReadOnlyList<VolumeView>> VolumesAsync(CancellationToken cancellationToken) =>
        GetAsync("volumes", s_json.IReadOnlyListVolumeView, cancellationToken);

    public Task<VolumeView> VolumeAsync(string volume, CancellationToken cancellationToken) =>
        GetAsync(Volume(volume), s_json.VolumeView, cancellationToken);

    public Task<Explanation> ExplainAsync(string volume, CancellationToken cancellationToken) =>
        GetAsync($"{Volume(volume)}/explain", s_json.Explanation, cancellationToken);

    public Task<BenchSurvey> SurveyAsync(string volume, CancellationToken cancellationToken) =>
        GetAsync($"{Volume(volume)}/survey", s_json.BenchSurvey, cancellationToken);

    public Task<ExportReservation> ReserveAsync(string volume, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/reserve", s_json.ExportReservation, cancellationToken);

    public Task<VolumeView> CreateVolumeAsync(
        VolumeRequest request, CancellationToken cancellationToken) =>
        PostAsync("volumes", RequestRules.Checked(request), s_json.VolumeRequest, s_json.VolumeView,
            cancellationToken);

    public Task DeleteVolumeAsync(string volume, CancellationToken cancellationToken) =>
        _connection.DeleteAsync(Volume(volume), cancellationToken);

    public Task<VolumeView> AttachAsync(
        string volume, AttachRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/attach", RequestRules.Checked(request), s_json.AttachRequest,
            s_json.VolumeView, cancellationToken);

    public Task<VolumeView> DetachAsync(
        string volume, DetachRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/detach", RequestRules.Checked(request), s_json.DetachRequest,
            s_json.VolumeView, cancellationToken);

    public Task<VolumeView> MoveAsync(
        string volume, MoveRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/move", RequestRules.Checked(request), s_json.MoveRequest,
            s_json.VolumeView, cancellationToken);

    public Task<VolumeView> ResizeAsync(
        string volume, ResizeRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/resize", RequestRules.Checked(request), s_json.ResizeRequest,
            s_json.VolumeView, cancellationToken);

    public Task<VolumeView> SetAsync(
        string volume, VolumeSettings settings, CancellationToken cancellationToken) =>
        _connection.SendAsync(HttpMethod.Patch, Volume(volume),
            Body(RequestRules.Checked(settings), s_json.VolumeSettings), s_json.VolumeView,
            cancellationToken);

    public Task<LossView> AcceptLossAsync(
        string volume, LossRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/accept-loss", RequestRules.Checked(request), s_json.LossRequest,
            s_json.LossView, cancellationToken);

    public Task<JobView> ScrubAsync(string volume, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/scrub", s_json.JobView, cancellationToken);

    public Task<JobView> AddReplicaAsync(
        string volume, ReplicaRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/replicas", RequestRules.CheckedAddition(request), s_json.ReplicaRequest,
            s_json.JobView, cancellationToken);

    public Task<JobView> RemoveReplicaAsync(
        string volume, uint replica, ReplicaRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/replicas/{replica}/remove", RequestRules.CheckedRemoval(request),
            s_json.ReplicaRequest, s_json.JobView, cancellationToken);

    public Task<JobView> ReplaceReplicaAsync(
        string volume, uint replica, ReplicaRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/replicas/{replica}/replace", RequestRules.Checked(request),
            s_json.ReplicaRequest, s_json.JobView, cancellationToken);

    public Task<JobView> JobAsync(ulong job, ulong version, CancellationToken cancellationToken) =>
        GetAsync($"jobs/{job}?after={version}", s_json.JobView, cancellationToken);

    public IAsyncEnumerable<EventView> EventsAsync(ulong? after, CancellationToken cancellationToken) =>
        _connection.StreamAsync(
            after is null ? "events" : $"events?after={after}", s_json.EventView, cancellationToken);

    private static string Node(string name) => $"nodes/{RequestRules.Node(name)}";

    private static string Volume(string name) => $"volumes/{RequestRules.Volume(name)}";

    private static ByteArrayContent Body<T>(T value, JsonTypeInfo<T> type)
    {
        var body = new ByteArrayContent(JsonSerializer.SerializeToUtf8Bytes(value, type));
        body.Headers.ContentType = new MediaTypeHeaderValue("application/json");
        return body;
    }

    private Task<T> GetAsync<T>(string path, JsonTypeInfo<T> answer, CancellationToken cancellationToken) =>
        _connection.SendAsync(HttpMethod.Get, path, null, answer, cancellationToken);

    private Task<T> PostAsync<T>(string path, JsonTypeInfo<T> answer, CancellationToken cancellationToken) =>
        _connection.SendAsync(HttpMethod.Post, path, null, answer, cancellationToken);

    private Task<TAnswer> PostAsync<TRequest, TAnswer>(
        string path, TRequest request, JsonTypeInfo<TRequest> type, JsonTypeInfo<TAnswer> answer,
        CancellationToken cancellationToken) =>
        _connection.SendAsync(HttpMethod.Post, path, Body(request, type), answer, cancellationToken);
}
