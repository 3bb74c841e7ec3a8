using System.Globalization;
using Ublk.Testing;
using Ublk.Testing.Network;
using Xunit;

namespace Ublk.Tests.Cluster.Witnesses;

/// <summary>
/// The measurement of 'eng/bench witness': how long volumes stand still when one of two nodes and a witness
/// fails, QUBLK_ROUNDS times for each row. It fails if a stall exceeds its limit.
/// </summary>
[Collection(nameof(Alone))]
public sealed class WitnessStallTests
{
    private const double StayingLimit = 4, MovingLimit = 8;

    private static readonly LineFaults s_half = new(TimeSpan.FromMilliseconds(50), LostPermille: 0);
    private static readonly int s_rounds = int.Parse(
        Environment.GetEnvironmentVariable("QUBLK_ROUNDS") ?? "3", CultureInfo.InvariantCulture);

    private readonly List<string> _rows = [];
    private readonly List<string> _late = [];

    [Theory(Explicit = true)]
    [Trait("Kind", "Measurement")]
    [InlineData(false)]
    [InlineData(true)]
    public Task HowLongTheSurvivorWaits(bool isFar) => WitnessRun.OnClusterAsync(async cluster =>
    {
        TestNode?[] victims = [cluster.Alpha, cluster.Witness, null];
        foreach (TestNode? victim in victims)
        {
            foreach (Fault fault in victim is null ? [Fault.CutOff] : WitnessRun.Outages)
            {
                await RowAsync(cluster, isFar, victim, fault, cluster.Alpha);
                await RowAsync(cluster, isFar, victim, fault, cluster.Witness);
            }
        }

        TestContext.Current.TestOutputHelper?.WriteLine(string.Join('\n', (string[])
        [
            $"The witness is {(isFar ? "100 ms away" : "near")}. Longest stall of each round, in seconds:",
            "| fault | metadata leader | the host stays | failover |", "|---|---|---|---|", .. _rows,
        ]));
        Assert.Empty(_late);
    });

    // The load moves as soon as there is a socket; asking the daemons takes long while a node hangs.
    private static async Task FollowAsync(HostedLoad volume, TestNode next)
    {
        using var limit = new CancellationTokenSource(Wait.Limit);
        while (!File.Exists(next.SocketOf(volume.Name)))
        {
            await Task.Delay(10, limit.Token);
        }

        volume.MoveTo(next);
    }

    private static string TextOf(List<double> stalls) => stalls.Count == 0 ? "-"
        : string.Join(' ', stalls.Order().Select(one => one.ToString("F2", CultureInfo.InvariantCulture)));

    // Without a victim, the link between the two nodes is cut.
    private async Task RowAsync(
        TestCluster cluster, bool isFar, TestNode? victim, Fault fault, TestNode leader)
    {
        List<double> staying = [], moving = [];
        bool isHost = victim == cluster.Alpha;
        for (int round = 0; round < s_rounds; round++)
        {
            if (isFar)
            {
                cluster.Network.Spoil(2, s_half, s_half); // The end of a cut also ends the delay.
            }

            await WitnessRun.PlayAsync(cluster, async run =>
            {
                // The fault comes anywhere between two heartbeats.
                await Task.Delay(Random.Shared.Next(1000, 1600));
                run.Volumes.ToList().ForEach(volume => volume.Load.ForgetStalls());
                await (victim is null ? Task.Run(() => run.Link(isUp: false)) : run.HitAsync(victim, fault));
                await (isHost ? FollowAsync(run.Volumes[0], cluster.Beta) : Task.Delay(WitnessRun.Hold));
                await Task.WhenAll(run.Volumes.Select(volume => volume.Load.GoOnAsync(200)));
                double[] stalls = [.. run.Volumes.Select(volume => volume.Load.LatestStall.TotalSeconds)];
                staying.Add(isHost ? stalls[1] : stalls.Max());
                moving.AddRange(isHost ? [stalls[0]] : []);
                await (victim is null ? Task.Run(() => run.Link(isUp: true)) : run.ReturnAsync(victim));
            }, leader);
        }

        string victimName = isHost ? "a node" : "the witness";
        string leadingNode = isHost ? "that node" : "a node";
        string what = victim is null ? "the link between the nodes" : victimName;
        string who = leader.IsWitness ? "the witness" : leadingNode;
        _rows.Add($"| {what} is {fault.Name} | {who} | {TextOf(staying)} | {TextOf(moving)} |");
        TestContext.Current.TestOutputHelper?.WriteLine(_rows[^1]);
        if (staying.Max() > StayingLimit || moving.Any(stall => stall > MovingLimit))
        {
            _late.Add(_rows[^1]);
        }
    }
}
