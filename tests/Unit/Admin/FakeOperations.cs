using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using System.Threading.Channels;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.Tests.Unit.Admin;

/// <summary>Records its calls, and returns what the test has set.</summary>
internal sealed partial class FakeOperations : IClusterOperations
{
    private static readonly AdminJson s_json = AdminJson.Line;

    private readonly ConcurrentQueue<string> _calls = new();

    /// <summary>Each call in words, with its request as JSON.</summary>
    public IReadOnlyList<string> Calls => [.. _calls];

    /// <summary>Thrown by every call; null for none.</summary>
    public Exception? Failure { get; set; }

    /// <summary>Awaited by every call.</summary>
    public Task Gate { get; set; } = Task.CompletedTask;

    public ClusterView Cluster { get; set; } = Samples.Cluster();

    public VolumeView Answer { get; set; } = Samples.Volume();

    public Func<BenchSurvey> Survey { get; set; } = () => new("a", "/x", "/x.bench", Samples.Volume(), []);

    public TokenView NewToken { get; set; } =
        new("0123456789abcdef", Samples.Later, 2, "qublk-join-secret");

    /// <summary>The states of jobs that were asked for, one after the other.</summary>
    public ConcurrentQueue<JobView> Jobs { get; } = new([Samples.Job()]);

    public Channel<EventView> Happened { get; } = Channel.CreateUnbounded<EventView>();

    public Task<ClusterView> StatusAsync(CancellationToken cancellationToken) =>
        DoAsync("status", Cluster, cancellationToken);

    public Task<ClusterView> ChangeClusterAsync(
        ClusterChange change, CancellationToken cancellationToken) =>
        DoAsync($"change {Text(change, s_json.ClusterChange)}", Cluster, cancellationToken);

    public Task<NodeView> BeginNodeAsync(NodeRequest request, CancellationToken cancellationToken) =>
        DoAsync($"begin {Text(request, s_json.NodeRequest)}", Cluster.Nodes[0], cancellationToken);

    public Task<IReadOnlyList<NodeView>> NodesAsync(CancellationToken cancellationToken) =>
        DoAsync("nodes", Cluster.Nodes, cancellationToken);

    public Task<NodeView> NodeAsync(string node, CancellationToken cancellationToken) =>
        DoAsync($"node {node}", Cluster.Nodes[0], cancellationToken);

    public Task<NodeView> ChangeNodeAsync(
        string node, NodeChange change, CancellationToken cancellationToken) =>
        DoAsync($"change {node} {Text(change, s_json.NodeChange)}", Cluster.Nodes[0], cancellationToken);

    public Task<NodeView> CordonAsync(string node, bool isCordoned, CancellationToken cancellationToken) =>
        DoAsync($"cordon {node} {isCordoned}", Cluster.Nodes[0], cancellationToken);

    public Task<JobView> DrainAsync(string node, DrainRequest request, CancellationToken cancellationToken) =>
        DoAsync($"drain {node}{(request.DropSnapshots ? " dropping" : "")}", NextJob(), cancellationToken);

    public Task<IReadOnlyList<ReplicaMoveView>> PlanBalanceAsync(CancellationToken cancellationToken) =>
        DoAsync<IReadOnlyList<ReplicaMoveView>>(
            "plan balance", [new ReplicaMoveView("web", 2, "a", "b", 1 << 30)], cancellationToken);

    public Task<JobView> BalanceAsync(CancellationToken cancellationToken) =>
        DoAsync("balance", NextJob(), cancellationToken);

    public Task<NodeView> RemoveNodeAsync(string node, CancellationToken cancellationToken) =>
        DoAsync($"remove {node}", Cluster.Nodes[0], cancellationToken);

    public Task<NodeView> RotateAsync(string node, CancellationToken cancellationToken) =>
        DoAsync($"rotate {node}", Cluster.Nodes[0], cancellationToken);

    public Task<NodeView> MoveNodeAsync(
        string node, AddressChange request, CancellationToken cancellationToken) => DoAsync(
        $"address {node} {Text(request, s_json.AddressChange)}",
        Cluster.Nodes[0], cancellationToken);

    public Task<NodeView> CleanNodeAsync(
        string node, CleanRequest request, CancellationToken cancellationToken) => DoAsync(
        $"clean {node} {Text(request, s_json.CleanRequest)}",
        Cluster.Nodes[0], cancellationToken);

    public Task<TokenView> CreateTokenAsync(TokenRequest request, CancellationToken cancellationToken) =>
        DoAsync($"token {Text(request, s_json.TokenRequest)}", NewToken, cancellationToken);

    public Task<IReadOnlyList<TokenView>> TokensAsync(CancellationToken cancellationToken) =>
        DoAsync<IReadOnlyList<TokenView>>("tokens", [NewToken with { Token = null }], cancellationToken);

    public Task RevokeTokenAsync(string token, CancellationToken cancellationToken) =>
        DoAsync($"revoke {token}", true, cancellationToken);

    public Task<IReadOnlyList<VolumeView>> VolumesAsync(CancellationToken cancellationToken) =>
        DoAsync("volumes", Cluster.Volumes, cancellationToken);

    public Task<VolumeView> VolumeAsync(string volume, CancellationToken cancellationToken) =>
        DoAsync($"volume {volume}", Answer, cancellationToken);

    public Task<Explanation> ExplainAsync(string volume, CancellationToken cancellationToken) =>
        DoAsync($"explain {volume}", Samples.Explanation(), cancellationToken);

    public Task<BenchSurvey> SurveyAsync(string volume, CancellationToken cancellationToken) =>
        DoAsync($"survey {volume}", Survey(), cancellationToken);

    public Task<ExportReservation> ReserveAsync(string volume, CancellationToken cancellationToken) =>
        DoAsync($"reserve {volume}", new ExportReservation(1), cancellationToken);

    public Task<VolumeView> CreateVolumeAsync(
        VolumeRequest request, CancellationToken cancellationToken) =>
        DoAsync($"create {Text(request, s_json.VolumeRequest)}", Answer, cancellationToken);

    public Task DeleteVolumeAsync(string volume, CancellationToken cancellationToken) =>
        DoAsync($"delete {volume}", true, cancellationToken);

    public Task<VolumeView> AttachAsync(
        string volume, AttachRequest request, CancellationToken cancellationToken) =>
        DoAsync($"attach {volume} {Text(request, s_json.AttachRequest)}", Answer, cancellationToken);

    public Task<VolumeView> DetachAsync(
        string volume, DetachRequest request, CancellationToken cancellationToken) =>
        DoAsync($"detach {volume} {Text(request, s_json.DetachRequest)}", Answer, cancellationToken);

    public Task<VolumeView> MoveAsync(
        string volume, MoveRequest request, CancellationToken cancellationToken) =>
        DoAsync($"move {volume} {Text(request, s_json.MoveRequest)}", Answer, cancellationToken);

    public Task<VolumeView> ShareAsync(
        string volume, ShareRequest request, CancellationToken cancellationToken) =>
        DoAsync($"share {volume} {Text(request, s_json.ShareRequest)}", Answer, cancellationToken);

    public Task<VolumeView> UnshareAsync(
        string volume, UnshareRequest request, CancellationToken cancellationToken) =>
        DoAsync($"unshare {volume} {Text(request, s_json.UnshareRequest)}", Answer, cancellationToken);

    public Task<VolumeView> ResizeAsync(
        string volume, ResizeRequest request, CancellationToken cancellationToken) =>
        DoAsync($"resize {volume} {Text(request, s_json.ResizeRequest)}", Answer, cancellationToken);

    public Task<VolumeView> SetAsync(
        string volume, VolumeSettings settings, CancellationToken cancellationToken) =>
        DoAsync($"set {volume} {Text(settings, s_json.VolumeSettings)}", Answer, cancellationToken);

    public Task<LossView> AcceptLossAsync(
        string volume, LossRequest request, CancellationToken cancellationToken) => DoAsync(
        $"accept-loss {volume} {Text(request, s_json.LossRequest)}",
        new LossView(Answer, "writes may be missing", 0), cancellationToken);

    public Task<JobView> ScrubAsync(string volume, CancellationToken cancellationToken) =>
        DoAsync($"scrub {volume}", NextJob(), cancellationToken);

    public Task<JobView> AddReplicaAsync(
        string volume, ReplicaRequest request, CancellationToken cancellationToken) =>
        DoAsync($"add {volume} {Text(request, s_json.ReplicaRequest)}", NextJob(), cancellationToken);

    public Task<JobView> RemoveReplicaAsync(
        string volume, uint replica, ReplicaRequest request, CancellationToken cancellationToken) =>
        DoAsync($"give up {volume} {replica} {Text(request, s_json.ReplicaRequest)}", NextJob(),
            cancellationToken);

    public Task<JobView> ReplaceReplicaAsync(
        string volume, uint replica, ReplicaRequest request, CancellationToken cancellationToken) =>
        DoAsync($"replace {volume} {replica} {Text(request, s_json.ReplicaRequest)}", NextJob(),
            cancellationToken);

    public Task<JobView> JobAsync(ulong job, ulong version, CancellationToken cancellationToken) =>
        DoAsync($"job {job} {version}", NextJob(), cancellationToken);

    public async IAsyncEnumerable<EventView> EventsAsync(
        ulong? after, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await DoAsync($"events {after}", true, cancellationToken);
        await foreach (EventView happened in Happened.Reader.ReadAllAsync(cancellationToken))
        {
            yield return happened;
        }
    }

    private static string Text<T>(T request, JsonTypeInfo<T> type) =>
        JsonSerializer.Serialize(request, type).Replace('"', '\'');

    // The last one stays.
    private JobView NextJob() => Jobs.Count > 1 && Jobs.TryDequeue(out JobView? next) ? next
        : Jobs.TryPeek(out JobView? last) ? last : Samples.Job();

    private async Task<T> DoAsync<T>(string call, T answer, CancellationToken cancellationToken)
    {
        _calls.Enqueue(call);
        if (Failure is { } failure)
        {
            throw failure;
        }

        await Gate.WaitAsync(cancellationToken);
        return answer;
    }
}

/// <summary>What the fake cluster is like.</summary>
internal static class Samples
{
    public static DateTimeOffset Later { get; } = new(2031, 2, 3, 4, 5, 6, TimeSpan.Zero);

    public static NodeView Node(uint id, string name) => new()
    {
        Id = id, Name = name, Address = $"{name}.example:7450", Domain = id == 1 ? "rack1" : "",
        Standing = NodeStanding.Active, IsReachable = true, IsVoter = true, IsLeader = id == 1,
        Version = "0.1.0", FreeBytes = 3L << 30, TotalBytes = 4L << 30, UsedBytes = 1L << 30,
        PromisedBytes = 2L << 30, Replicas = 2, Attachments = 1,
        CertificateExpiresAt = Later, Disk = "flushes",
    };

    public static VolumeView Volume() => new()
    {
        Name = "web", Id = new string('a', 32), SizeBytes = 10L << 30, BlockBytes = 4096,
        HasChecksums = true, Acknowledges = Acknowledgement.Durable, OnQuorumLoss = QuorumLossPolicy.Error,
        Failover = FailoverPolicy.Auto, Standing = VolumeStanding.Ready, WriteQuorum = 2,
        Configuration = 3, IsChanging = false,
        Health = "degraded", NextLoss = "goes-on-slower", Outlook = "b misses something; it goes on",
        Replicas =
        [
            new ReplicaView
            {
                Id = 1, Node = "a", Decides = true, Stage = ReplicaStage.InSync, MissingRegions = 0,
            },
            new ReplicaView
            {
                Id = 2, Node = "b", Decides = true, Stage = ReplicaStage.Resyncing, MissingRegions = 3,
                CopiedBytesPerSecond = 1 << 20, SecondsLeft = 3, Problem = "[it] was away",
            },
        ],
        Attachment = new AttachmentView
        {
            Node = "a", Epoch = 7, Stage = PrimaryStage.Serving, Device = "/dev/ublkb0",
            Nbd = "nbd://a:10809/web",
        },
    };

    public static JobView Job(
        ulong version = 5, JobStage stage = JobStage.Done, string step = "all is well", int exitCode = 0,
        double? progress = 1) => new()
    {
        Id = 4, Title = "scrub of web", Stage = stage, Step = step, Progress = progress,
        ExitCode = exitCode, Version = version, BeganAt = Later,
    };

    public static ClusterView Cluster() => new()
    {
        Cluster = new string('c', 32), Node = "a", Version = "0.1.0", Revision = 42, Leader = "a",
        Nodes =
        [
            Node(1, "a"),
            Node(2, "b") with
            {
                IsReachable = false, Problem = "no way", Standing = NodeStanding.Cordoned, TotalBytes = 0,
                UsedBytes = null, PromisedBytes = null,
                Orphans = ["/var/x.img"], OrphanBytes = 1 << 20,
            },
        ],
        Volumes = [Volume()],
        Jobs = [Job(4, JobStage.Running, "half", 0, 0.5)],
    };

    public static Explanation Explanation() => new(Volume(),
    [
        new Finding("replica-behind", "warning", "replica 2 misses 3 MiB", "qublk volume show web"),
        new Finding("served", "ok", "it is served by a", null),
    ]);
}
