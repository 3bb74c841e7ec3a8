using System.Net;
using Ublk.Node.Drills.History;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Unit.Nvme;
using Xunit;
using static Ublk.Tests.Cluster.Nvme.NvmeBed;

namespace Ublk.Tests.Cluster.Nvme;

/// <summary>The measurement of 'eng/bench nvme-cpu'. One client drives both protocols alike.</summary>
[Collection(nameof(Alone))]
public sealed class NvmeCostTests
{
    private const int Block = 4096, Requests = 4096;

    [Fact(Explicit = true)]
    [Trait("Kind", "Measurement")]
    public async Task MeasuresProcessorTimeAgainstNbd()
    {
        // Polling would count as work. With one replica in memory, the frontend's share is at its largest.
        await using TestCluster cluster = await TestCluster.StartAsync(
            1, diskMebibytes: 512,
            set: node => (node.Settings["nvme"], node.Settings["polling"]) = ("on", "off"));
        TestNode alpha = cluster.Alpha;
        string name = await alpha.ExportAsync("db");
        await alpha.CreateAsync("nbd");
        await alpha.DoAsync("volume", "attach", "nbd", "--nbd", $"{alpha.Address}:10809", "--insecure");
        using BlockingHost admin = new(alpha.Port()), nvme = new(alpha.Port());
        using BlockingHost nbd = new(new IPEndPoint(alpha.Port().Address, 10809));
        _ = nvme.Connect(name, Host, admin.Connect(name, Host));
        _ = nbd.Exchange([0, 0, 0, 3, .. "IHAVEOPT"u8, 0, 0, 0, 1, 0, 0, 0, 3, .. "nbd"u8], new byte[28]);

        List<double> ratios = [];
        int rounds = int.Parse(Environment.GetEnvironmentVariable("QUBLK_ROUNDS") ?? "20");
        foreach ((bool isWrite, int depth) in new[] { (true, 1), (true, 32), (false, 1), (false, 32) })
        {
            byte[] data = isWrite ? [.. Enumerable.Repeat((byte)1, Block)] : [];
            (double Nvme, double Nbd)[] turns =
            [
                .. Enumerable.Range(0, rounds).Select(_ => (
                    Cost(alpha, nvme, depth, at => NvmeRequest(at, data), isWrite ? 24 : 48 + Block, ^2..),
                    Cost(alpha, nbd, depth, at => NbdRequest(at, data), isWrite ? 16 : 16 + Block, 4..8))),
            ];
            double Median(Func<(double Nvme, double Nbd), double> figure) =>
                turns.Select(figure).Order().ElementAt(rounds / 2);
            ratios.Add(Median(turn => turn.Nvme / turn.Nbd));
            TestContext.Current.TestOutputHelper?.WriteLine(
                $"4 KiB {(isWrite ? "writes" : "reads")}, {depth} at once: " +
                $"NVMe {Median(turn => turn.Nvme):F1} us, " +
                $"NBD {Median(turn => turn.Nbd):F1} us, ratio {ratios[^1]:F2}");
        }

        Assert.InRange(ratios.Max(), 0, 1.2);
    }

    private static byte[] NvmeRequest(int block, byte[] data) => (data.Length > 0
        ? new NvmeCall(1, 1, (ulong)block) { Data = data }
        : new NvmeCall(2, 1, (ulong)block) { Into = new byte[Block] }).Encode((ushort)block);

    private static byte[] NbdRequest(int block, byte[] data)
    {
        byte[] request = [.. new byte[NbdClient.RequestBytes], .. data];
        NbdClient.Command command = data.Length > 0 ? NbdClient.Command.Write : NbdClient.Command.Read;
        NbdClient.WriteRequest(request, command, 0, (ulong)block, (long)block * Block, Block);
        return request;
    }

    // The daemon's microseconds for a request. The scheduler counts them more finely than /proc/PID/stat.
    private static double Cost(
        TestNode node, BlockingHost host, int depth, Func<int, byte[]> request, int answerBytes, Range status)
    {
        long UsedNs() => Directory.GetDirectories($"/proc/{node.ProcessId}/task")
            .Sum(thread => long.Parse(File.ReadAllText($"{thread}/schedstat").Split(' ')[0]));
        byte[][] batches =
        [
            .. Enumerable.Range(0, Requests).Chunk(depth)
                .Select(batch => batch.SelectMany(at => request(at * 1237 % Requests)).ToArray()),
        ];
        byte[] answers = new byte[depth * answerBytes];
        long before = UsedNs();
        foreach (byte[] batch in batches)
        {
            Assert.False(host.Exchange(batch, answers).AsSpan(status).ContainsAnyExcept((byte)0));
        }

        return (UsedNs() - before) / 1000.0 / Requests;
    }
}
