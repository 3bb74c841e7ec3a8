using System.Diagnostics;
using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Drills;

/// <summary>Three nodes that allow drills, each with its agent. Alpha coordinates.</summary>
internal sealed class DrillCluster
{
    /// <summary>Options for a short drill, with objectives that a busy host meets.</summary>
    public static readonly string[] Quick = ["--rate", "1000", "--steady", "1s", "--max-recovery", "25s"];

    private readonly Dictionary<TestNode, Process> _agents = [];

    private DrillCluster(TestCluster all) => All = all;

    public TestCluster All { get; }

    public TestNode Alpha => All.Alpha;

    public TestNode Gamma => All.Gamma;

    /// <summary>Runs a test on a new cluster.</summary>
    /// <param name="consent">The setting "drills".</param>
    public static Task RunAsync(string consent, Func<DrillCluster, Task> test) =>
        RunAsync(consent, hasWitness: false, test);

    /// <summary>The same. Gamma may be a witness, which takes part only in drills of level 3.</summary>
    public static async Task RunAsync(
        string consent, bool hasWitness, Func<DrillCluster, Task> test, Action<TestNode>? set = null)
    {
        bool isApart = consent == "node";
        Assert.SkipWhen(isApart && !Signals.IsRoot, "network namespaces and small disks need root");
        await using TestCluster all = await TestCluster.StartAsync(
            isApart: isApart, diskMebibytes: isApart ? 400 : 0, set: node =>
            {
                node.IsWitness = hasWitness && node.Name == "gamma";
                node.Settings["drills"] = node.IsWitness && !isApart ? "off" : consent;
                node.Settings["nvme"] = "on";

                // The test is the service manager that starts a killed daemon again.
                node.Program = ["env", $"NOTIFY_SOCKET={node.Run}/none", .. node.Program];
                set?.Invoke(node);
            });
        var cluster = new DrillCluster(all);
        try
        {
            await all.GuardAsync(async () =>
            {
                await Task.WhenAll(all.Nodes.Where(node => isApart || !node.IsWitness)
                    .Select(cluster.StartAgentAsync).ToArray());
                await test(cluster);
            });
        }
        finally
        {
            await Task.WhenAll(cluster._agents.Keys.ToArray().Select(cluster.KillAgentAsync).ToArray());
        }
    }

    /// <summary>How long a fault must last. On a busy host, filling a disk in memory takes seconds.</summary>
    public static int SecondsOf(string scenario, int usual) => scenario == "node-disk-full" ? 15 : usual;

    /// <summary>The arguments of a drill that hits gamma's node.</summary>
    public static string[] OnGamma(string scenario, int seconds) =>
        [scenario, "--node", "gamma", "--confirm", "gamma", "--for", $"{seconds}s"];

    public static string VerdictOf(JsonElement report) => report.GetProperty("verdict").GetString()!;

    public async Task StartAgentAsync(TestNode node)
    {
        int Starts() => node.ReadLog().AsSpan().Count("the drill agent is ready");
        int before = Starts();
        _agents[node] = node.Spawn("drill", "agent");
        await Wait.UntilAsync(() => Task.FromResult(Starts() > before), () => "the agent does not start");
    }

    public async Task KillAgentAsync(TestNode node)
    {
        _ = _agents.Remove(node, out Process? agent);
        using Process? owned = agent;
        agent?.Kill();
        await (agent?.WaitForExitAsync() ?? Task.CompletedTask);
    }

    public int AgentOf(TestNode node) => _agents[node].Id;

    public Task<Outcome> AskAsync(params string[] arguments) =>
        Alpha.AskAsync(["drill", "run", .. arguments, .. Quick]);

    /// <summary>Runs a drill that must pass, and returns its report.</summary>
    public async Task<JsonElement> PassAsync(params string[] arguments)
    {
        await UntilReadyAsync();
        using var over = new CancellationTokenSource();
        Task supervising = Task.CompletedTask;
        if (arguments[0] is "kill" or "nvme-kill")
        {
            supervising = SuperviseAsync(Gamma, over.Token);
        }

        Outcome outcome = await AskAsync([.. arguments, "--json"]);
        await over.CancelAsync();
        await supervising;
        Assert.True(outcome.Code == 0, $"{arguments[0]}: exit code {outcome.Code} {outcome.Error}" +
            (outcome.Output.Length == 0 ? "" : $"{outcome.Json.GetProperty("reasons")}"));
        JsonElement report = outcome.Json;
        Assert.Equal("pass", VerdictOf(report));
        Assert.Null(await Alpha.VolumeAsync("qublk-drill"));
        return report;
    }

    /// <summary>Waits until the prechecks hold; on a busy host a node may answer late.</summary>
    public async Task UntilReadyAsync()
    {
        Outcome? last = null;
        await Wait.UntilAsync(
            async () => (last = await AskAsync("fence", "--dry-run")).Code == 0, () => last!.Text);
    }

    /// <summary>Starts a node's daemon again whenever it ends, as systemd does.</summary>
    public static async Task SuperviseAsync(TestNode node, CancellationToken over)
    {
        while (!over.IsCancellationRequested)
        {
            if (!node.IsRunning)
            {
                node.Launch();
            }

            await Task.Delay(100, CancellationToken.None);
        }
    }

    /// <summary>
    /// Waits until the running drill has reached a stage or a later one, and returns its ID.
    /// </summary>
    public async Task<string> UntilStageAsync(DrillStage stage)
    {
        string? id = null;
        await Wait.UntilAsync(
            async () => (id = (await Alpha.GetAsync("drills")).GetProperty("drills").EnumerateArray()
                .Where(one => one.GetProperty("stage").GetString() != "done")
                .Select(one => one.GetProperty("id").GetString()).FirstOrDefault()) is not null,
            () => "no drill runs");
        while (ValueWords.Read<DrillStage>(
            (await Alpha.GetAsync($"drills/{id}")).GetProperty("stage").GetString()) < stage)
        {
            await Task.Delay(5);
        }

        return id!;
    }

    /// <summary>Waits until a drill is over, and returns its report.</summary>
    public async Task<JsonElement> ReportAsync(string drill)
    {
        await Wait.UntilAsync(
            async () => (await Alpha.GetAsync($"drills/{drill}")).GetProperty("stage").GetString() == "done",
            () => $"drill {drill} does not end");
        return (await Alpha.DoAsync("drill", "report", drill, "--json")).Json;
    }
}
