using Ublk.Frontend.Ublk;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Unit.Ublk.QueueBench;

namespace Ublk.Tests.Unit.Ublk;

/// <summary>After warm-up a request allocates nothing, whatever way its bytes go.</summary>
public sealed class UblkQueueAllocationTests
{
    public static MatrixTheoryData<UblkDataPath, bool, int> Ways =>
        new(Enum.GetValues<UblkDataPath>(), [true, false], [0, 30]);

    [Theory]
    [MemberData(nameof(Ways))]
    public void NoRequestAllocates(UblkDataPath path, bool copiesWrites, int timeoutSeconds)
    {
        using var bench = new QueueBench(new BenchOptions
        {
            DataPath = path,
            CopiesWrites = copiesWrites,
            Timeout = TimeSpan.FromSeconds(timeoutSeconds),
        });
        FakeBlockRequest[] requests =
        [
            bench.Run(Read), bench.Run(Write), bench.Run(Flush), bench.Run(Discard),
            bench.Run(WriteZeroes), bench.Run(Read, 8192, 1 << 16), bench.Run(Read, 1 << 20),
        ];
        Serve(bench, requests, 1_000);
        Assert.Equal(0, Allocation.Steady(() => Serve(bench, requests, 10_000)));
        bench.AssertEndsClean();
    }

    private static void Serve(QueueBench bench, FakeBlockRequest[] requests, int count)
    {
        for (int i = 0; i < count; i++)
        {
            bench.Driver.Submit(0, requests[i % requests.Length]);
            if (i % 4 == 3)
            {
                bench.Pump();
            }
        }

        bench.Pump();
    }
}
