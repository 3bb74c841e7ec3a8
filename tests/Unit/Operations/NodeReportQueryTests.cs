using Microsoft.Extensions.Time.Testing;
using Ublk.Node.Operations;
using Xunit;

namespace Ublk.Tests.Unit.Operations;

/// <summary>Nodes are queried in parallel, and a silent one delays no other.</summary>
public sealed class NodeReportQueryTests
{
    private static readonly TimeSpan s_shortLimit = TimeSpan.FromMilliseconds(350);

    private readonly FakeTimeProvider _time = new();
    private readonly ScriptedNodes _nodes = new("alpha", "beta", "gamma");
    private readonly NodeReportQuery _questions;

    public NodeReportQueryTests() => _questions = new NodeReportQuery(s_shortLimit, _time);

    [Theory]
    [InlineData(nameof(QueryTimeout.Short), "0.35 s")]
    [InlineData(nameof(QueryTimeout.Long), "2 s")]
    public async Task ANodeThatStandsStillIsWaitedForOnce(string patience, string limit)
    {
        _nodes.Freeze("gamma");
        NodeReports answers = await LookAsync(Enum.Parse<QueryTimeout>(patience));
        Assert.Equal([1u, 2u], answers.Reports.Keys.Order());
        Assert.Equal($"node gamma has not answered within {limit}", answers.Problems[3]);

        // Every caller now knows that it is silent, and it gets no second query meanwhile.
        answers = await LookAsync(QueryTimeout.Long);
        Assert.Equal("node gamma has not answered within 0.1 s", answers.Problems[3]);
        Assert.Equal(1, _nodes.AskedCount("gamma"));
    }

    [Fact]
    public async Task AShortQueryDoesNotShortenALongOne()
    {
        _nodes.Freeze("gamma");
        Task<NodeReports> quick = _questions.AskAsync(
            _nodes, _nodes.All, QueryTimeout.Short, CancellationToken.None);
        _time.Advance(s_shortLimit);
        Assert.Equal(2, (await quick).Reports.Count);

        Task<NodeReports> patient = _questions.AskAsync(
            _nodes, _nodes.All, QueryTimeout.Long, CancellationToken.None);
        _time.Advance(TimeSpan.FromSeconds(1));
        _nodes.Thaw("gamma");
        Assert.Equal(3, (await patient).Reports.Count);
    }

    [Fact]
    public async Task AResumedNodeIsSeenByTheNextQuery()
    {
        _nodes.Freeze("gamma");
        _ = await LookAsync(QueryTimeout.Short);
        _nodes.Thaw("gamma");
        Assert.Equal(3, (await LookAsync(QueryTimeout.Short)).Reports.Count);

        // Its reply is to the current query, not to the previous one.
        Assert.Equal(2, _nodes.AskedCount("gamma"));
    }

    [Fact]
    public async Task ANodeThatWasGivenUpIsAskedAgain()
    {
        _nodes.Freeze("gamma");
        _ = await LookAsync(QueryTimeout.Short);
        _nodes.Fail("gamma", "connection refused");
        Assert.Equal("connection refused", (await LookAsync(QueryTimeout.Short)).Problems[3]);
        Assert.Equal("connection refused", (await LookAsync(QueryTimeout.Short)).Problems[3]);
        _nodes.Thaw("gamma");
        Assert.Equal(3, (await LookAsync(QueryTimeout.Short)).Reports.Count);
    }

    // Responsive nodes reply at once; then time advances until all waits have ended.
    private async Task<NodeReports> LookAsync(QueryTimeout patience)
    {
        Task<NodeReports> answers = _questions.AskAsync(
            _nodes, _nodes.All, patience, CancellationToken.None);
        _time.Advance(NodeReportQuery.LongLimit);
        return await answers;
    }
}
