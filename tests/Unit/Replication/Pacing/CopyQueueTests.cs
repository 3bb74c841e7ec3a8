using Ublk.Replication.Pacing;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Pacing;

/// <summary>The background copies of several replicas on one disk.</summary>
public sealed class CopyQueueTests
{
    private const int Limit = Contention.CopiesAtOnce, Many = 20;

    private readonly List<char> _started = [];
    private Contention _disk = new();

    [Theory]
    [InlineData(true, 0, Limit)]
    [InlineData(true, Contention.InUseNs + 1, Many)]
    [InlineData(false, 0, Many)]
    public void OnlyAPacedDiskInUseIsLimited(bool isPaced, long now, int expected)
    {
        _disk = new Contention(isPaced);
        Queue('a', Many).StartDue(now);
        Assert.Equal(expected, _started.Count);
    }

    [Fact]
    public void TurnsFollowTheOrderOfArrival()
    {
        CopyQueue<char> first = Queue('a', Limit), second = Queue('b', 1);
        first.Add('c', 0);
        first.OnEnded();
        first.StartDue(0);
        second.StartDue(0);
        Assert.Equal(['b'], _started[Limit..]);
    }

    [Fact]
    public void AClosedReplicaReturnsEachTurnOnce()
    {
        CopyQueue<char> first = Queue('a', Many), second = Queue('b', Many);
        first.Close();
        first.OnEnded();
        first.StartAll();
        second.StartDue(0);
        Assert.Equal(Enumerable.Repeat('b', Limit), _started[Limit..]);
    }

    [Fact]
    public void OperationsThatHangDoNotStopOtherCopies()
    {
        _ = Queue('a', Limit);
        CopyQueue<char> second = Queue('b', 1);
        _disk.OnHostRequest(CopyQueue<char>.MaxWaitNs - 1);
        second.StartDue(CopyQueue<char>.MaxWaitNs - 1);
        Assert.False(second.IsEmpty);
        second.StartDue(CopyQueue<char>.MaxWaitNs);
        Assert.Equal('b', _started[^1]);
    }

    private CopyQueue<char> Queue(char name, int count)
    {
        _disk.OnHostRequest(0);
        var queue = new CopyQueue<char>(_disk, _started.Add);
        for (int i = 0; i < count; i++)
        {
            queue.Add(name, 0);
        }

        queue.StartDue(0);
        return queue;
    }
}
