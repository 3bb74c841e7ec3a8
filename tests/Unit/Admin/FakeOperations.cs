using System.Collections.Concurrent;
using System.Text.Json;
using System.Threading.Channels;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Admin;
using Ublk.Node.Audit;
using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.Tests.Unit.Admin;

/// <summary>Records its calls, and returns what the test has set.</summary>
internal sealed partial class FakeOperations
{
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

    /// <summary>All that a server needs. Without a node, the audit log writes nothing.</summary>
    public AdminServices Services
    {
        get
        {
            var routes = new AdminRoutes();
            MapNodes(routes);
            MapVolumes(routes);
            MapAccess(routes);
            MapDrills(routes);
            MapMonitor(routes);
            MapUpgrades(routes);
            MapSnapshots(routes);
            MapStandbys(routes);
            MapServices(routes);
            return new(routes, new AuditLog("/nonexistent", new AuditLimits(), TimeProvider.System));
        }
    }

    private void MapNodes(AdminRoutes routes)
    {
        routes.Map(ClusterApi.Status, call => DoAsync("status", Cluster, call));
        routes.Map(
            ClusterApi.ChangeCluster, (call, change) => DoAsync($"change {Text(change)}", Cluster, call));
        routes.Map(
            NodeApi.BeginNode, (call, request) => DoAsync($"begin {Text(request)}", Cluster.Nodes[0], call));
        routes.Map(NodeApi.Nodes, call => DoAsync("nodes", Cluster.Nodes, call));
        routes.Map(NodeApi.Node, call => DoAsync($"node {call.Node}", Cluster.Nodes[0], call));
        routes.Map(NodeApi.ChangeNode,
            (call, change) => DoAsync($"change {call.Node} {Text(change)}", Cluster.Nodes[0], call));
        routes.Map(NodeApi.DrainNode, (call, request) =>
            DoAsync($"drain {call.Node}{(request.DropSnapshots ? " dropping" : "")}", NextJob(), call));
        routes.Map(DiskApi.AddDisk,
            (call, request) => DoAsync($"disk {Text(request)}", Cluster.Nodes[0].AllDisks()[0], call));
        routes.Map(DiskApi.DrainDisk, (call, _) => DoAsync($"drain {call[DiskName]}", NextJob(), call));
        routes.Map(DiskApi.RemoveDisk, call => DoAsync($"remove {call[DiskName]}", true, call));
        routes.Map(NodeApi.BalancePlan, call => DoAsync<IReadOnlyList<ReplicaMoveView>>(
            "plan balance", [new ReplicaMoveView("web", 2, "a", "b", 1 << 30)], call));
        routes.Map(NodeApi.BalanceNodes, call => DoAsync("balance", NextJob(), call));
        routes.Map(NodeApi.RemoveNode, call => DoAsync($"remove {call.Node}", Cluster.Nodes[0], call));
        routes.Map(
            ClusterApi.RotateCluster, call => DoAsync("rotate", new RotationView(["ci"], [], []), call));
        routes.Map(NodeApi.RotateNode, call => DoAsync($"rotate {call.Node}", Cluster.Nodes[0], call));
        routes.Map(NodeApi.MoveNode,
            (call, request) => DoAsync($"address {call.Node} {Text(request)}", Cluster.Nodes[0], call));
        routes.Map(NodeApi.CleanNode,
            (call, request) => DoAsync($"clean {call.Node} {Text(request)}", Cluster.Nodes[0], call));
        routes.Map(
            TokenApi.CreateToken, (call, request) => DoAsync($"token {Text(request)}", NewToken, call));
        routes.Map(TokenApi.Tokens,
            call => DoAsync<IReadOnlyList<TokenView>>("tokens", [NewToken with { Token = null }], call));
        routes.Map(TokenApi.RevokeToken, call => DoAsync($"revoke {call[TokenId]}", true, call));
        routes.Map(NodeApi.CordonNode, call => DoAsync($"cordon {call.Node} True", Cluster.Nodes[0], call));
        routes.Map(
            NodeApi.UncordonNode, call => DoAsync($"cordon {call.Node} False", Cluster.Nodes[0], call));
        routes.Map(ClusterApi.Job, call => DoAsync($"job {call[JobId]} {call.After ?? 0}", NextJob(), call));
        routes.Map(ClusterApi.CancelJob, call => DoAsync($"cancel {call[JobId]}", NextJob(), call));
        routes.Map(
            ClusterApi.Watch, call => DoAsync($"watch {call.After}", new WatchView(7, true, [], []), call));
        routes.MapStream(ClusterApi.Events, EventsAsync);
    }

    private void MapVolumes(AdminRoutes routes)
    {
        routes.Map(VolumeApi.Volumes, call => DoAsync("volumes", Cluster.Volumes, call));
        routes.Map(VolumeApi.Volume, call => DoAsync($"volume {call.Volume}", Answer, call));
        routes.Map(
            VolumeApi.ExplainVolume, call => DoAsync($"explain {call.Volume}", Samples.Explanation(), call));
        routes.Map(VolumeApi.SurveyVolume, call => DoAsync($"survey {call.Volume}", Survey(), call));
        routes.Map(VolumeApi.ReserveExport,
            call => DoAsync($"reserve {call.Volume}", new ExportReservation(1), call));
        routes.Map(
            VolumeApi.CreateVolume, (call, request) => DoAsync($"create {Text(request)}", Answer, call));
        routes.Map(VolumeApi.DeleteVolume, call => DoAsync($"delete {call.Volume}", true, call));
        routes.Map(VolumeApi.LabelVolume,
            (call, change) => DoAsync($"label {call.Volume} {Text(change)}", Answer, call));
        routes.Map(VolumeApi.RenameVolume,
            (call, request) => DoAsync($"rename {call.Volume} {Text(request)}", Answer, call));
        routes.Map(VolumeApi.AttachVolume,
            (call, request) => DoAsync($"attach {call.Volume} {Text(request)}", Answer, call));
        routes.Map(VolumeApi.DetachVolume,
            (call, request) => DoAsync($"detach {call.Volume} {Text(request)}", Answer, call));
        routes.Map(VolumeApi.MoveVolume,
            (call, request) => DoAsync($"move {call.Volume} {Text(request)}", Answer, call));
        routes.Map(VolumeApi.ShareVolume,
            (call, request) => DoAsync($"share {call.Volume} {Text(request)}", Answer, call));
        routes.Map(VolumeApi.UnshareVolume,
            (call, request) => DoAsync($"unshare {call.Volume} {Text(request)}", Answer, call));
        routes.Map(VolumeApi.ResizeVolume,
            (call, request) => DoAsync($"resize {call.Volume} {Text(request)}", Answer, call));
        routes.Map(VolumeApi.SetVolume,
            (call, settings) => DoAsync($"set {call.Volume} {Text(settings)}", Answer, call));
        routes.Map(
            VolumeApi.AcceptLoss, (call, request) => DoAsync($"accept-loss {call.Volume} {Text(request)}",
                new LossView(Answer, "writes may be missing", 0), call));
        routes.Map(VolumeApi.ResolveVolume, (call, request) =>
            DoAsync($"resolve {call.Volume} {Text(request)}", new ResolutionView([call.Volume]), call));
        routes.Map(VolumeApi.ScrubVolume, call => DoAsync($"scrub {call.Volume}", NextJob(), call));
        routes.Map(VolumeApi.AddReplica,
            (call, request) => DoAsync($"add {call.Volume} {Text(request)}", NextJob(), call));
        routes.Map(VolumeApi.RemoveReplica, (call, request) =>
            DoAsync($"give up {call.Volume} {call.Replica} {Text(request)}", NextJob(), call));
        routes.Map(VolumeApi.ReplaceReplica, (call, request) =>
            DoAsync($"replace {call.Volume} {call.Replica} {Text(request)}", NextJob(), call));
    }

    // The last one stays.
    private JobView NextJob()
    {
        if (Jobs.Count > 1 && Jobs.TryDequeue(out JobView? next))
        {
            return next;
        }

        return Jobs.TryPeek(out JobView? last) ? last : Samples.Job();
    }

    private async Task<T> DoAsync<T>(string text, T answer, AdminCall call)
    {
        _calls.Enqueue(text);
        if (Failure is { } failure)
        {
            throw failure;
        }

        await Gate.WaitAsync(call.Ended);
        return answer;
    }

    private async IAsyncEnumerable<EventView> EventsAsync(AdminCall call)
    {
        await DoAsync($"events {call.After}", true, call);
        await foreach (EventView happened in Happened.Reader.ReadAllAsync(call.Ended))
        {
            yield return happened;
        }
    }

    private static string Text<T>(T request) =>
        JsonSerializer.Serialize(request, AdminJson.Line.GetTypeInfo(typeof(T))!).Replace('"', '\'');
}
