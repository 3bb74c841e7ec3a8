using System.Collections.Concurrent;
using Microsoft.Extensions.Time.Testing;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Monitoring.Page;
using Ublk.Node.Operations;
using Xunit;

namespace Ublk.Tests.Unit.Monitoring;

/// <summary>What browsers cost the cluster, and what they get if parts of it are silent.</summary>
public sealed class StatusPageServiceTests
{
    private readonly FakeTimeProvider _time = new(LargeCluster.Now);
    private readonly Source _source = new();
    private readonly StatusPageService _service;

    public StatusPageServiceTests() => _service = new StatusPageService(_source, _time);

    [Fact]
    public async Task ManyBrowsersShareOneClusterQuery()
    {
        Task AskAsync() => Task.WhenAll(Enumerable.Range(0, 100).Select(i => Task.Run(() => Task.WhenAll(
            _service.Answer().Reading, _service.ClusterAsync($"{i}", i), _service.PlotAsync(""),
            _service.PlotAsync("vol-0001"), _service.EventsAsync(), _service.DrillsAsync()))));
        string[] once = ["drills", "history ", "history vol-0001", "look", "plan"];
        await AskAsync();
        Assert.Equal(once, _source.Calls.Order(StringComparer.Ordinal), StringComparer.Ordinal);
        _source.Calls.Clear();
        _time.Advance(TimeSpan.FromMinutes(1));
        Assert.Empty(_source.Calls);
        await AskAsync();
        Assert.Equal(once, _source.Calls.Order(StringComparer.Ordinal), StringComparer.Ordinal);
    }

    [Fact]
    public async Task ASilentLeaderDelaysOnlyTheVerdictWhichIsUnsafe()
    {
        _source.IsLeaderSilent = true;
        Task<LossAnswer> answer = _service.Answer().Reading;
        await _source.LeaderAsked.Task;
        Assert.Equal(20, (await _service.ClusterAsync("", 5)).Cluster!.Nodes.Count);
        _time.Advance(TimeSpan.FromSeconds(3));
        Assert.Equal((answer, TimeSpan.FromSeconds(3)), _service.Answer());
        _time.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal("no", (await answer).Word);
        Assert.Contains("leader has not answered", (await answer).Because);
    }

    [Fact]
    public async Task TheAdviceOfAnyErrorIsShownApart()
    {
        _source.Failure = new IOException("the disk is full; free some space");
        LossAnswer answer = await _service.Answer().Reading;
        Assert.Equal(("the disk is full", "Free some space"), (answer.Because, answer.Remarks.Single()));
    }

    [Fact]
    public async Task OnlyVolumesThatExistArePlotted()
    {
        CommandException refusal =
            await Assert.ThrowsAsync<CommandException>(() => _service.PlotAsync("none"));
        Assert.Equal(ExitCode.NotFound, refusal.Code);
        Assert.Equal(["look"], _source.Calls);
    }

    [Fact]
    public async Task EventsAreMergedAndOutliveTheirNode()
    {
        _source.Heads["node-01"] = 100_000;
        _source.Heads["node-02"] = 99_999;
        _source.Heads[LargeCluster.DeadNode] = 200_000;
        EventsPage page = await _service.EventsAsync();
        Assert.Equal(LatestEvents.Kept, page.Events.Count);
        Assert.Equal(
            [("node-01", 100_000ul), ("node-02", 99_999ul), ("node-01", 99_999ul)],
            page.Events.Take(3).Select(one => (one.Node, one.Seq)));
        Assert.Equal([LargeCluster.DeadNode], page.Missing);

        // Node-01 now hangs, although it has just answered the look.
        _source.Heads["node-02"] = 100_000;
        _source.Hanging = "node-01";
        _time.Advance(TimeSpan.FromSeconds(2));
        Task<EventsPage> next = _service.EventsAsync();
        while (!next.IsCompleted)
        {
            await Task.WhenAny(next, Task.Delay(10));
            _time.Advance(TimeSpan.FromMilliseconds(100));
        }

        Assert.Equal(
            [("node-02", 100_000ul), ("node-01", 100_000ul), ("node-02", 99_999ul)],
            (await next).Events.Take(3).Select(one => (one.Node, one.Seq)));
        Assert.Equal(["node-01", LargeCluster.DeadNode], (await next).Missing);
    }

    [Fact]
    public async Task RequestsAreListedApartAndPushOutNoEvent()
    {
        (_source.Heads["node-01"], _source.RequestsAfter) = (5, 3);
        Assert.Equal([5ul, 4ul], (await _service.EventsAsync()).Requests.Select(one => one.Seq));
        _source.Heads["node-01"] = 1000;
        _time.Advance(TimeSpan.FromSeconds(2));
        EventsPage page = await _service.EventsAsync();
        Assert.Equal([3ul, 2ul, 1ul], page.Events.Select(one => one.Seq));
        Assert.Equal(LatestEvents.Kept, page.Requests.Count);
    }

    private sealed class Source : IPageSource
    {
        private readonly LargeCluster _cluster = new(40, 20);

        public ConcurrentBag<string> Calls { get; } = [];

        public Dictionary<string, ulong> Heads { get; } = new(StringComparer.Ordinal);

        public TaskCompletionSource LeaderAsked { get; } =
            new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Exception? Failure { get; set; }

        public bool IsLeaderSilent { get; set; }

        public ulong RequestsAfter { get; set; } = ulong.MaxValue;

        public string? Hanging { get; set; }

        public Task<(ObservedCluster Snapshot, ClusterView View)> LookAsync()
        {
            Calls.Add("look");
            ObservedCluster snapshot = _cluster.Snapshot();
            return Task.FromResult((snapshot, LargeCluster.ViewOf(snapshot)));
        }

        public async Task<WhatIfView> PlanAsync(CancellationToken cancellationToken)
        {
            Calls.Add("plan");
            _ = LeaderAsked.TrySetResult();
            await Task.Delay(IsLeaderSilent ? Timeout.Infinite : 0, cancellationToken);
            return Failure is null ? _cluster.Plan() : throw Failure;
        }

        public Task<IReadOnlyList<LoadStep>> HistoryAsync(string? volume)
        {
            Calls.Add($"history {volume}");
            return Task.FromResult<IReadOnlyList<LoadStep>>([]);
        }

        // Record N is from second N; node-02's come a little later.
        public Task<AuditPage> AuditAsync(string node, AuditRequest request)
        {
            ulong head = Heads.GetValueOrDefault(node);
            int count = (int)Math.Min(1000, head - Math.Min(head, request.AfterSeq));
            AuditRecord RecordOf(ulong seq) => new()
            {
                Seq = seq, Node = node, At = LargeCluster.Now.AddSeconds(seq + (node == "node-02" ? 0.5 : 0)),
                Kind = seq > RequestsAfter ? "request" : "attached", Subject = "", Text = "",
                PreviousSha256 = "", BoottimeNs = 0, BootId = "", DaemonNonce = 1,
            };
            var page = new AuditPage(
                [.. Enumerable.Range(1, count).Select(i => RecordOf(request.AfterSeq + (ulong)i))],
                HasMore: count == 1000, new AuditHead(head, ""));
            return node == Hanging ? new TaskCompletionSource<AuditPage>().Task : Task.FromResult(page);
        }

        public Task<DrillsView> DrillsAsync()
        {
            Calls.Add("drills");
            return Task.FromResult(new DrillsView([], [], []));
        }

        public Task<byte[]> ReportAsync(string drill, int offset) => Task.FromResult<byte[]>([]);
    }
}
