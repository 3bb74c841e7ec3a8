using System.Text.Json;
using System.Text.RegularExpressions;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>A node whose metadata is damaged, missing or unwritable serves on, and is mended.</summary>
public sealed class FailedLogTests
{
    [Fact]
    public async Task TheLeaderRepairsADamagedAndAnEmptiedLog()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            await alpha.ServeAsync("db");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db", 256);
            await RestartAsync(gamma, () => FlipBit(gamma));
            await gamma.UntilLoggedAsync("is damaged");
            await UntilRepairedAsync(gamma);

            await TestCluster.UntilInSyncAsync(alpha, "db");
            await RestartAsync(beta, () =>
            {
                Directory.Delete(LogOf(beta), recursive: true);
                _ = Directory.CreateDirectory(LogOf(beta));
            });
            await UntilRepairedAsync(beta);
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(alpha, "db");

            // Only the two repaired voters are left.
            await alpha.KillAsync();
            await TestCluster.UntilChangedAsync(beta);
        });
    }

    [Fact]
    public async Task VolumesGoOnWhileNoLogCanBeWritten()
    {
        Assert.SkipUnless(Signals.IsRoot, "only root may mount filesystems");
        await using TestCluster cluster =
            await TestCluster.StartAsync(diskMebibytes: 512, filesystem: "ext4");
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
            await alpha.ServeAsync("db");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db", 256);
            load.ForgetStalls();
            await FailAsync(cluster, left: 2, gamma);
            Assert.Contains("node gamma does not vote", (await alpha.DoAsync("status")).Output);
            Assert.Contains(
                await alpha.ExplainAsync("db"),
                finding => finding.GetProperty("code").GetString() == "metadata-voter-failed");
            Assert.NotEqual(0, (await alpha.AskAsync("upgrade", "plan", "--node", "beta")).Code);
            await gamma.UntilLoggedAsync("metadata-log-failed");

            await FailAsync(cluster, left: 1, alpha, cluster.Beta);
            await load.GoOnAsync(500);
            TestContext.Current.TestOutputHelper?.WriteLine(
                $"longest pause without logs: {load.LatestStall.TotalMilliseconds:F0} ms");
            Assert.All(cluster.Nodes, node => Assert.True(node.IsRunning));

            await RestartAsync(alpha, () => { });
            await load.GoOnAsync(200);
            await Task.WhenAll(cluster.Nodes.Select(node => SetAttributeAsync(node, "-i")));
            await TestCluster.UntilAsync(alpha, status => Voting(status) == 3, "all vote again");
            await TestCluster.UntilChangedAsync(alpha);
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(alpha, "db");
        });
    }

    [Fact]
    public async Task TheAdviceForTheOnlyVoterLeadsToAWorkingCluster()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(strangers: 1);
        await cluster.GuardAsync(async () =>
        {
            (TestNode voter, TestNode other, TestNode third) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            await voter.ServeAsync("db");
            await using BlockLoad load = await BlockLoad.StartAsync(voter.SocketOf("db"), "db", 256);
            await RestartAsync(other, () => File.WriteAllText($"{other.Data}/metadata/cluster.json", "{"));
            await load.GoOnAsync(200);

            await RestartAsync(voter, () => FlipBit(voter));
            await load.GoOnAsync(200);
            string advice = Regex.Match((await other.DoAsync("status")).Output, "qublk (metadata .*)")
                .Groups[1].Value;
            await Task.WhenAll(voter.TerminateAsync(), other.TerminateAsync());
            (await voter.AskAsync("metadata", "recover", "--data", voter.Data, "--yes")).Refused(7, advice);
            await voter.DoAsync([.. advice.Split(' '), "--yes"]);
            (await voter.AskAsync([.. advice.Split(' '), "--yes"])).Refused(2, "without --from-copy");
            Assert.True(File.Exists($"{LogOf(voter)}.old-1/log/data/0"));
            await voter.StartAsync();
            await voter.UntilLoggedAsync("has a new certificate");
            await other.StartAsync();
            await other.UntilLoggedAsync("has a new certificate");
            await TestCluster.UntilChangedAsync(other);

            // New voters get a state that no entry of the log has made.
            await third.DoAsync(
                "node", "join", await cluster.TokenAsync(), "--address", third.Address, "--name", third.Name);
            await TestCluster.UntilVotersAsync(voter, 3);
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(voter, "db");
            await voter.KillAsync();
            await TestCluster.UntilChangedAsync(third);
            await third.DoAsync("node", "rotate", other.Name);
            Assert.NotNull(await third.VolumeAsync("db"));
        });
    }

    // If it starts before its network, there are two leaders, and each asks whether it is still a voter.
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public Task AnOnlyVoterThatReturnsFollowsTheRecoveredNode(bool hasNetwork) => Trials.ApartAsync(
        async cluster =>
        {
            (TestNode voter, TestNode other) = (cluster.Alpha, cluster.Beta);
            await Task.WhenAll(voter.TerminateAsync(), other.TerminateAsync());
            await other.DoAsync("metadata", "recover", "--from-copy", "--data", other.Data, "--yes");
            await other.StartAsync();
            await other.UntilLoggedAsync("has a new certificate");
            cluster.Network.Plug(0, isIn: hasNetwork);
            await voter.StartAsync();
            cluster.Network.Plug(0, isIn: true);
            await Wait.UntilAsync(() => !Directory.Exists(LogOf(voter)), "it keeps its old log");
            await TestCluster.UntilChangedAsync(voter);
            Assert.Equal(other.Name, (await voter.StatusAsync()).GetProperty("leader").GetString());
        },
        nodes: 2);

    [Fact]
    public async Task NoCopyIsRecoveredWhileALogRunsButAnEmptiedLogIsKnown()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            (TestNode voter, TestNode other) = (cluster.Alpha, cluster.Beta);
            await other.TerminateAsync();
            (await other.AskAsync("metadata", "recover", "--from-copy", "--data", other.Data, "--yes"))
                .Refused(6, "it is led by node alpha");

            await RestartAsync(voter, () =>
            {
                using FileStream checkpoint = File.Open($"{LogOf(voter)}/log/checkpoint", FileMode.Open);
                checkpoint.Position = 4;
                checkpoint.Write(new byte[16]);
            });
            Assert.Contains("has lost its entries", (await voter.DoAsync("status")).Output);
        });
    }

    [Fact]
    public async Task ARecoveryFromACopyCostsNoUsableLog()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4);
        await cluster.GuardAsync(async () =>
        {
            (TestNode last, TestNode spare) = (cluster.Gamma, cluster.Nodes[3]);
            await TestCluster.UntilVotersAsync(last, 3);
            await TestCluster.UntilChangedAsync(spare);
            await Task.WhenAll(spare.TerminateAsync(), cluster.Alpha.KillAsync(), cluster.Beta.KillAsync());
            await TestCluster.UntilAsync(last, status => status.Member("leader") is null, "no leader");
            string[] recover = ["metadata", "recover", "--from-copy", "--data", spare.Data, "--yes"];
            (await spare.AskAsync(recover)).Refused(6, "node gamma still has its log");

            // Nobody can tell that a stopped voter has one.
            await last.TerminateAsync();
            await spare.DoAsync(recover);
            await spare.StartAsync();
            await spare.UntilLoggedAsync("has a new certificate");
            await last.StartAsync();
            await last.UntilLoggedAsync("no longer a metadata voter");
            Assert.True(File.Exists($"{LogOf(last)}.old-1/log/data/0"));
        });
    }

    [Theory]
    [InlineData("log/data/0")]
    [InlineData("voters")]
    public async Task AnUnreadableLogIsRepaired(string file)
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await TestCluster.UntilVotersAsync(cluster.Gamma, 3);
            await RestartAsync(cluster.Gamma, () => MakeUnreadable(cluster.Gamma, file));
            await UntilRepairedAsync(cluster.Gamma);
            Assert.Contains("cannot be read", cluster.Gamma.ReadLog());
        });
    }

    [Fact]
    public async Task AnOnlyVoterWithAnUnreadableLogIsRecovered()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode voter = cluster.Alpha;
            await voter.TerminateAsync();
            MakeUnreadable(voter, "log/data/0");
            Outcome shown = await voter.DoAsync("metadata", "show", "--data", voter.Data);
            Assert.Contains("log/data/0 cannot be read", shown.Output);
            string[] recover = ["metadata", "recover", "--data", voter.Data, "--yes"];
            (await voter.AskAsync(recover)).Refused(7, "--from-copy");
            await voter.DoAsync([.. recover, "--from-copy"]);
            await voter.StartAsync();
            await TestCluster.UntilChangedAsync(voter);
        });
    }

    [Theory]
    [InlineData("log/checkpoint", "checkpoint is damaged")]
    [InlineData("log/state", "has lost its term")]
    [InlineData(null, "has lost its entries")]
    public async Task AVoterThatHasLostAPromiseElectsNobody(string? zeroed, string problem)
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            string older = await CommitWithoutBetaAsync(cluster);
            if (zeroed is null)
            {
                Directory.Delete(LogOf(gamma), recursive: true);
                Directory.Move($"{older}/raft", LogOf(gamma));
                File.Delete($"{LogOf(gamma)}/stamp");
            }
            else
            {
                string file = Path.Combine(LogOf(gamma), zeroed);
                await File.WriteAllBytesAsync(file, new byte[new FileInfo(file).Length]);
            }

            await Task.WhenAll(beta.StartAsync(), gamma.StartAsync());
            Assert.Contains(problem, (await gamma.DoAsync("status")).Output);
            await alpha.StartAsync();
            await UntilRepairedAsync(gamma);
            foreach (TestNode node in cluster.Nodes)
            {
                await TestCluster.UntilChangedAsync(node);
                Assert.True(IsCordoned(await node.StatusAsync()), node.Name);
            }
        });
    }

    [Theory]
    [InlineData("--remove-destination")]
    [InlineData("--force")]
    public async Task ARestoredVoterElectsNobodyUntilBothOthersAnswer(string way)
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            string older = await CommitWithoutBetaAsync(cluster);
            await Qublk.ToolAsync("cp", "--archive", way, $"{older}/.", $"{gamma.Data}/metadata");
            await Task.WhenAll(beta.StartAsync(), gamma.StartAsync());
            await gamma.UntilPrintedAsync("status", "is a copy");
            Assert.NotEqual(0, (await beta.TypeAsync("token create")).Code);

            await alpha.StartAsync();
            await TestCluster.UntilAsync(alpha, status => Voting(status) == 3, "all vote again");
            foreach (TestNode node in cluster.Nodes)
            {
                await TestCluster.UntilChangedAsync(node);
                Assert.True(IsCordoned(await node.StatusAsync()), node.Name);
            }
        });
    }

    // Nothing tells a voter that its whole disk was reverted.
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task AVoterWithCommandsThatTheLeaderLacksSaysSoAndIsRepaired(int termsAhead)
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            string older = await CommitWithoutBetaAsync(cluster);
            Directory.Delete($"{gamma.Data}/metadata", recursive: true);
            Directory.Move(older, $"{gamma.Data}/metadata");
            File.Delete($"{LogOf(gamma)}/stamp");
            await Task.WhenAll(beta.StartAsync(), gamma.StartAsync());
            await TestCluster.UntilChangedAsync(beta);
            while (TermOf(beta) < TermOf(alpha) + termsAhead)
            {
                await RestartAsync(await cluster.LeaderAsync(beta), () => { });
                await TestCluster.UntilChangedAsync(beta);
            }

            // In the same term, alpha takes only entries beyond its own.
            for (int change = 0; change < 5; change++)
            {
                await TestCluster.UntilChangedAsync(beta);
            }

            await alpha.StartAsync();
            await alpha.UntilLoggedAsync("metadata-commands-lost");
            await UntilRepairedAsync(alpha);
            await TestCluster.UntilChangedAsync(alpha);
            Assert.False(IsCordoned(await alpha.StatusAsync()));
            Assert.True(File.Exists($"{LogOf(alpha)}.old-1/log/data/0"));
        });
    }

    [Fact]
    public async Task AnOnlyVoterThatHasLostCommandsRaisesAnEvent()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode voter = cluster.Alpha;
            string older = await CopyMetadataAsync(voter);
            await TestCluster.UntilChangedAsync(voter);
            await RestartAsync(voter, () =>
            {
                Directory.Delete(LogOf(voter), recursive: true);
                Directory.Move($"{older}/raft", LogOf(voter));
            });
            await voter.UntilPrintedAsync("events --since 1h --json", "metadata-commands-lost");
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task AnOnlyVoterWithAnOldLogLetsNoSnapshotExpire(bool isCopy)
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode voter = cluster.Alpha;
            await voter.CreateAsync("db");
            await voter.DoAsync("snapshot", "create", "db", "--name", "one");
            await voter.DoAsync("snapshot", "rollback", "db@one", "--yes");
            string older = await CopyMetadataAsync(voter);
            Assert.Contains("expiresAt", (await voter.DoAsync("snapshot", "list", "--json")).Output);
            await TestCluster.UntilChangedAsync(voter);
            await RestartAsync(voter, () =>
            {
                // Without its stamp, only the saved state tells that the log is old.
                string part = isCopy ? "" : "/raft";
                Directory.Delete($"{voter.Data}/metadata{part}", recursive: true);
                Directory.Move(older + part, $"{voter.Data}/metadata{part}");
                if (!isCopy)
                {
                    File.Delete($"{LogOf(voter)}/stamp");
                }
            });
            string listed = (await voter.DoAsync("snapshot", "list", "--json")).Output;
            Assert.Contains("undo", listed);
            Assert.DoesNotContain("expiresAt", listed);
        });
    }

    [Fact]
    public async Task ARepairThatFailsHalfWayIsStillReported()
    {
        Assert.SkipUnless(Signals.IsRoot, "only root may mount filesystems");
        await using TestCluster cluster =
            await TestCluster.StartAsync(diskMebibytes: 512, filesystem: "ext4");
        await cluster.GuardAsync(async () =>
        {
            TestNode gamma = cluster.Gamma;
            await TestCluster.UntilVotersAsync(gamma, 3);
            await gamma.TerminateAsync();
            Directory.Delete(LogOf(gamma), recursive: true);
            await Qublk.ToolAsync("chattr", "+i", Path.Combine(gamma.Data, "metadata"));
            await gamma.StartAsync();
            await TestCluster.UntilAsync(
                cluster.Alpha,
                status => status.GetProperty("nodes").EnumerateArray().Any(node =>
                    !node.GetProperty("isVoter").GetBoolean() && node.Member("logProblem") is not null),
                "gamma has lost its vote, and says why");

            await Qublk.ToolAsync("chattr", "-i", Path.Combine(gamma.Data, "metadata"));
            await TestCluster.UntilAsync(cluster.Alpha, status => Voting(status) == 3, "all vote again");
        });
    }

    private static string LogOf(TestNode node) => Path.Combine(node.Data, "metadata", "raft");

    // A process has no memory at address 0, so its reads of this file fail with EIO.
    private static void MakeUnreadable(TestNode node, string file)
    {
        string path = Path.Combine(LogOf(node), file);
        File.Delete(path);
        _ = File.CreateSymbolicLink(path, "/proc/self/mem");
    }

    private static async Task<string> CopyMetadataAsync(TestNode node)
    {
        string copy = Path.Combine(Path.GetDirectoryName(node.Data)!, "older");
        await node.TerminateAsync();
        await Qublk.ToolAsync("cp", "-a", Path.Combine(node.Data, "metadata"), copy);
        await node.StartAsync();
        return copy;
    }

    // Only alpha and gamma learn that beta is cordoned. Stops all, and returns gamma's metadata from before.
    private static async Task<string> CommitWithoutBetaAsync(TestCluster cluster)
    {
        await TestCluster.UntilChangedAsync(cluster.Beta);
        await Task.WhenAll(cluster.Alpha.TerminateAsync(), cluster.Beta.TerminateAsync());
        string older = await CopyMetadataAsync(cluster.Gamma);
        await cluster.Alpha.StartAsync();
        await TestCluster.UntilChangedAsync(cluster.Gamma);
        await cluster.Gamma.DoAsync("node", "cordon", "beta");
        await TestCluster.UntilAsync(cluster.Alpha, IsCordoned, "beta is cordoned");
        await Task.WhenAll(cluster.Alpha.TerminateAsync(), cluster.Gamma.TerminateAsync());
        return older;
    }

    private static long TermOf(TestNode node) =>
        BitConverter.ToInt64(File.ReadAllBytes($"{LogOf(node)}/log/state").AsSpan(^sizeof(long)));

    private static bool IsCordoned(JsonElement status) => status.GetProperty("nodes").EnumerateArray().Any(
        node => node.GetProperty("standing").GetString() == "cordoned");

    private static void FlipBit(TestNode node)
    {
        using FileStream page = File.Open($"{LogOf(node)}/log/data/0", FileMode.Open);
        page.Position = 200;
        int before = page.ReadByte();
        page.Position--;
        page.WriteByte((byte)(before ^ 1));
    }

    private static async Task RestartAsync(TestNode node, Action meanwhile)
    {
        await node.TerminateAsync();
        meanwhile();
        await node.StartAsync();
    }

    // On ext4, an immutable file refuses writes also through descriptors that are open.
    private static Task<Outcome> SetAttributeAsync(TestNode node, string change) =>
        Qublk.ToolAsync("chattr", "-R", change, LogOf(node));

    // The last voter may never find out, because without a majority nothing is written to its log.
    private static async Task FailAsync(TestCluster cluster, int left, params TestNode[] nodes)
    {
        await Task.WhenAll(nodes.Select(node => SetAttributeAsync(node, "+i")));
        await Wait.UntilAsync(
            async () =>
            {
                _ = await cluster.Alpha.AskAsync("token", "create");
                return await cluster.Alpha.TryStatusAsync() is { } status && Voting(status) <= left;
            },
            () => "the logs have not failed");
    }

    private static int Voting(JsonElement status) => status.GetProperty("nodes").EnumerateArray().Count(
        node => node.GetProperty("isVoter").GetBoolean() && node.Member("logProblem") is null);

    private static async Task UntilRepairedAsync(TestNode node)
    {
        await node.UntilLoggedAsync("no longer a metadata voter");
        await TestCluster.UntilAsync(node, status => Voting(status) == 3, "all vote again");
    }
}
