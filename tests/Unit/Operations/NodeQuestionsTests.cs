using Microsoft.Extensions.Time.Testing;
using Ublk.Node.Daemon;
using Xunit;

namespace Ublk.Tests.Unit.Operations;

/// <summary>Nodes are queried in parallel, and a silent one delays no other.</summary>
public sealed class NodeQuestionsTests
{
    private readonly FakeTimeProvider _time = new();
    private readonly ScriptedNodes _nodes = new("alpha", "beta", "gamma");
    private readonly NodeQuestions _questions;

    public NodeQuestionsTests() => _questions = new NodeQuestions(_time);

    [Theory]
    [InlineData(nameof(Patience.Short), "0.35 s")]
    [InlineData(nameof(Patience.Long), "2 s")]
    public async Task ANodeThatStandsStillIsWaitedForOnce(string patience, string limit)
    {
        _nodes.Freeze("gamma");
        NodeAnswers answers = await LookAsync(Enum.Parse<Patience>(patience));
        Assert.Equal([1u, 2u], answers.Reports.Keys.Order());
        Assert.Equal($"node gamma has not answered within {limit}", answers.Problems[3]);

        // Every caller now knows that it is silent, and it gets no second query meanwhile.
        answers = await LookAsync(Patience.Long);
        Assert.Equal("node gamma has not answered within 0.1 s", answers.Problems[3]);
        Assert.Equal(1, _nodes.AskedCount("gamma"));
    }

    [Fact]
    public async Task AShortQueryDoesNotShortenALongOne()
    {
        _nodes.Freeze("gamma");
        Task<NodeAnswers> quick = _questions.AskAsync(
            _nodes, _nodes.All, Patience.Short, CancellationToken.None);
        _time.Advance(NodeQuestions.ShortLimit);
        Assert.Equal(2, (await quick).Reports.Count);

        Task<NodeAnswers> patient = _questions.AskAsync(
            _nodes, _nodes.All, Patience.Long, CancellationToken.None);
        _time.Advance(TimeSpan.FromSeconds(1));
        _nodes.Thaw("gamma");
        Assert.Equal(3, (await patient).Reports.Count);
    }

    [Fact]
    public async Task ANodeThatIsBackIsSeenByTheNextLook()
    {
        _nodes.Freeze("gamma");
        _ = await LookAsync(Patience.Short);
        _nodes.Thaw("gamma");
        Assert.Equal(3, (await LookAsync(Patience.Short)).Reports.Count);

        // Its reply is to the current query, not to the previous one.
        Assert.Equal(2, _nodes.AskedCount("gamma"));
    }

    [Fact]
    public async Task ANodeThatWasGivenUpIsAskedAgain()
    {
        _nodes.Freeze("gamma");
        _ = await LookAsync(Patience.Short);
        _nodes.Fail("gamma", "connection refused");
        Assert.Equal("connection refused", (await LookAsync(Patience.Short)).Problems[3]);
        Assert.Equal("connection refused", (await LookAsync(Patience.Short)).Problems[3]);
        _nodes.Thaw("gamma");
        Assert.Equal(3, (await LookAsync(Patience.Short)).Reports.Count);
    }

    // Responsive nodes reply at once; then time advances until all waits have ended.
    private async Task<NodeAnswers> LookAsync(Patience patience)
    {
        Task<NodeAnswers> answers = _questions.AskAsync(
            _nodes, _nodes.All, patience, CancellationToken.None);
        _time.Advance(NodeQuestions.LongLimit);
        return await answers;
    }
}
