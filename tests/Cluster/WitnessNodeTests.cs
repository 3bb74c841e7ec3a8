using System.Diagnostics;
using System.Text.Json;
using Ublk.Testing;
using Ublk.Testing.Network;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>A witness joins, votes, and does nothing else.</summary>
public sealed class WitnessNodeTests
{
    private const int Usage = 2;
    private const int Busy = 6;

    /// <summary>Whether voters are frozen rather than killed.</summary>
    public static TheoryData<bool> Freezes() => Thoroughness.IsFull ? [false, true] : [false];

    [Fact]
    public async Task ARemovalDoesNotGiveUpTheMajority()
    {
        await using TestCluster cluster = await TestCluster.StartWithWitnessAsync();
        await cluster.GuardAsync(async () =>
        {
            string[] remove = ["node", "remove", "gamma", "--yes"];
            await cluster.Beta.KillAsync();
            (await cluster.Alpha.AskAsync(remove)).Refused(6, "lose its majority", "beta does not answer");
            await cluster.Beta.StartAsync();
            await TestCluster.UntilAsync(
                cluster.Alpha, status => status.GetProperty("nodes").EnumerateArray().All(
                    node => node.GetProperty("isReachable").GetBoolean()), "it reaches all nodes");
            Assert.Contains("no volume fails over", (await cluster.Alpha.DoAsync(remove)).Error);
        });
    }

    [Fact]
    public async Task ASmallSlowAndDistantWitnessGivesTwoNodesAMajority()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(strangers: 2, isApart: true);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode witness) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            string token = await cluster.TokenAsync("--uses", "2");
            Assert.Contains("Only alpha keeps the metadata", (await beta.DoAsync(Join(beta, token))).Error);
            Outcome created = await alpha.DoAsync("volume", "create", "a", "--size", "8M");
            Assert.Contains("no witness", created.Error);

            await witness.KillAsync();
            cluster.VolatileDisks[2].WriteMs = 20;
            await cluster.VolatileDisks[2].FormatAsync(64);
            var delayed = new LineFaults(TimeSpan.FromMilliseconds(50), LostPermille: 0);
            cluster.Network.Spoil(2, delayed, delayed);
            await witness.StartAsync();
            Outcome joined = await witness.DoAsync(Join(witness, token, "--witness"));
            Assert.Contains("as a witness", joined.Output);
            await UntilVotersAsync(alpha, "alpha beta gamma");
            await RefusesDataAsync(witness, token);

            // The metadata was alpha's alone, so the witness is needed for all that follows.
            await alpha.KillAsync();
            await UntilCommitsAsync(beta);
            long peak = Footprint.PeakKiBOf(witness.ProcessId);
            TestContext.Current.TestOutputHelper?.WriteLine(
                $"at most {peak} KiB resident, {Footprint.Of(witness.ProcessId)}; " +
                (await witness.GetAsync("nodes/gamma")).GetProperty("disk"));
            Assert.InRange(peak, 1, 200 << 10);
            Assert.Contains("anon_inode:[io_uring]", Footprint.Open(beta.ProcessId), StringComparer.Ordinal);
            Assert.DoesNotContain(
                "anon_inode:[io_uring]", Footprint.Open(witness.ProcessId), StringComparer.Ordinal);
            await witness.TerminateAsync();
        });
    }

    [Theory]
    [MemberData(nameof(Freezes))]
    public async Task ThreeDataNodesAndAWitnessOutliveTwoInTurn(bool freezes)
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4, strangers: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode witness = cluster.Nodes[3];
            await witness.DoAsync(Join(witness, await cluster.TokenAsync(), "--witness", "--wait"));
            string[] voters = VotersIn(await witness.StatusAsync());
            Assert.True(voters is [_, _, "delta"], string.Join(' ', voters));
            TestNode[] data = [.. cluster.Nodes.Take(3).OrderBy(node => !voters.Contains(node.Name))];
            (TestNode first, TestNode second, TestNode spare) = (data[0], data[1], data[2]);

            await LoseAsync(first);
            await UntilVotersAsync(second, $"{second.Name} {spare.Name} delta");
            await LoseAsync(second);
            await UntilCommitsAsync(spare);

            // It finds that it was replaced, and is then the spare for the second.
            await (freezes ? Task.Run(first.Thaw) : first.StartAsync());
            await UntilVotersAsync(spare, $"{first.Name} {spare.Name} delta");
            await spare.KillAsync();
            await UntilCommitsAsync(first);
        });

        Task LoseAsync(TestNode node) => freezes ? Task.Run(node.Freeze) : node.KillAsync();
    }

    [Fact]
    public async Task AWitnessThatLostItsCardIsReplacedByAWitness()
    {
        await using TestCluster cluster = await TestCluster.StartWithWitnessAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode witness = cluster.Witness;
            await witness.DestroyAsync();
            await witness.StartAsync();
            await UntilCommitsAsync(cluster.Alpha);
            string token = await cluster.TokenAsync();
            (await witness.AskAsync("node", "join", token, "--replaces", "beta", "--witness"))
                .Refused(Usage, "node beta is a data node");
            await witness.DoAsync("node", "join", token, "--replaces", "gamma", "--wait");
            Assert.True((await witness.GetAsync("nodes/gamma")).GetProperty("isVoter").GetBoolean());
            await UntilVotersAsync(cluster.Alpha, "alpha beta gamma");
            Assert.True((await witness.GetAsync("nodes/gamma")).GetProperty("isWitness").GetBoolean());
        });
    }

    [Theory]
    [InlineData(false, 0, "has every write")]
    [InlineData(true, 5, "has lost the whole file")]
    public async Task APowerCutShowsWhetherADiskHonorsFlushes(bool lies, int code, string words)
    {
        await using TestCluster cluster = await TestCluster.PrepareAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            (TestNode host, VolatileDisk disk) = (cluster.Alpha, cluster.VolatileDisks[0]);
            await host.KillAsync();
            disk.IgnoresFlushes = lies;
            await disk.FormatAsync(64);
            using (Process writer = host.Spawn("doctor", "--data", host.Data, "--power-cut"))
            {
                await Wait.UntilAsync(
                    () => Task.FromResult(host.ReadLog().Contains("\n20\n")), () => "it prints no numbers");
                writer.Kill();
                await writer.WaitForExitAsync();
            }

            await disk.CutPowerAsync();
            await disk.PowerOnAsync();
            string last = host.ReadLog().Split('\n')[^2];
            await host.StartAsync();
            Outcome found = await host.AskAsync("doctor", "--data", host.Data, "--after-power-cut", last);
            Assert.True(found.Code == code && found.Text.Contains(words), found.Text);
        });
    }

    private static async Task RefusesDataAsync(TestNode witness, string token)
    {
        Outcome created = await witness.DoAsync("volume", "create", "b", "--size", "8M");
        Assert.Equal("", created.Error);
        string[] holders = TestCluster.HoldersOf(await witness.GetAsync("volumes/b"));
        Assert.Equal("alpha beta", string.Join(' ', holders.Order(StringComparer.Ordinal)));
        (await witness.AskAsync("volume", "attach", "b", "--nbd")).Refused(Usage, "witness", "alpha, beta");
        (await witness.AskAsync("volume", "create", "c", "--from-image", witness.Log))
            .Refused(Usage, "is a witness");
        await witness.DoAsync("backup", "init", $"{witness.Run}/repo");
        (await witness.AskAsync("backup", "schedule", "set", $"{witness.Run}/repo", "b"))
            .Refused(Usage, "it runs no backups");
        (await witness.AskAsync(Join(witness, token, "--if-not-exists"))).Refused(Busy, "keeps its role");
        await witness.DoAsync(Join(witness, token, "--if-not-exists", "--witness"));
        Assert.Contains("witness, ", (await witness.DoAsync("node", "list")).Output);
    }

    private static string[] Join(TestNode node, string token, params string[] options) =>
        ["node", "join", token, "--address", node.Address, "--name", node.Name, .. options];

    private static string[] VotersIn(JsonElement status) =>
    [
        .. status.GetProperty("nodes").EnumerateArray()
            .Where(node => node.GetProperty("isVoter").GetBoolean())
            .Select(node => node.GetProperty("name").GetString()!),
    ];

    private static Task UntilVotersAsync(TestNode asked, string voters) => TestCluster.UntilAsync(
        asked, status => VotersIn(status).ToHashSet(StringComparer.Ordinal).SetEquals(voters.Split(' ')),
        $"the voters are {voters}");

    private static Task UntilCommitsAsync(TestNode node) => Wait.UntilAsync(
        async () => (await node.AskAsync("token", "create")).Code == 0,
        () => $"{node.Name} cannot change the metadata");
}
