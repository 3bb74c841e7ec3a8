using System.Diagnostics;
using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Drills;

/// <summary>A fault ends by itself after its deadline, whatever dies, and the drill is closed.</summary>
[Trait("Kind", "Long")]
public sealed class DeadlineTests
{
    private static readonly string[] s_victims = ["terminal", "coordinator", "agent", "network", "daemon"];
    private static readonly string[] s_faults = ["node-disk-full", "kill", "freeze", "cut-off"];

    // A full run has every victim in every stage, and with every fault while it is active.
    public static TheoryData<string, string, string> Cases =>
    [
        .. from victim in s_victims.Index()
           from stage in Enum.GetValues<DrillStage>()
               .Where(one => one is >= DrillStage.Baseline and < DrillStage.Done)
           from fault in s_faults.Index()
           let isUsual = fault.Index == (victim.Index + stage - DrillStage.Active + 8) % s_faults.Length
           where Thoroughness.IsFull ? isUsual || stage == DrillStage.Active
               : isUsual && stage == DrillStage.Active
           select (victim.Item, ValueWords.Of(stage), fault.Item),
    ];

    public static TheoryData<string> Faults => Thoroughness.IsFull ? [.. s_faults] : ["freeze"];

    [Theory]
    [MemberData(nameof(Cases))]
    public Task AFaultEndsWhateverDies(string victim, string stage, string fault) =>
        DrillCluster.RunAsync("node", async cluster =>
        {
            await cluster.UntilReadyAsync();
            await using var witness = new FaultWitness(cluster, fault);
            using Process terminal = cluster.Alpha.Spawn(
                ["drill", "run", .. DrillCluster.OnGamma(fault, SecondsOf(fault)), .. DrillCluster.Quick]);
            string drill = await cluster.UntilStageAsync(ValueWords.Read<DrillStage>(stage)!.Value);
            if (stage == "active")
            {
                await witness.Begun;
            }

            Func<Task> revive = await KillAsync(cluster, victim, terminal, isSupervised: fault == "kill");
            await witness.OutlastAsync(SecondsOf(fault));
            await revive();

            // Only a drill that lost nothing that it needs may still pass.
            JsonElement report = await cluster.ReportAsync(drill);
            bool isHarmed = victim is not ("terminal" or "network") && stage == "active" && fault != "kill";
            Assert.True(
                DrillCluster.VerdictOf(report) == "inconclusive" ||
                    (DrillCluster.VerdictOf(report) == "pass" && !isHarmed),
                $"{DrillCluster.VerdictOf(report)}: {report.GetProperty("reasons")}");
            await Wait.UntilAsync(
                async () => (await cluster.Alpha.AskAsync("drill", "clean")).Code == 0, () =>
                    "it is not cleaned");
            await cluster.UntilReadyAsync();
            witness.AssertOver();
        });

    [Theory]
    [MemberData(nameof(Faults))]
    public Task AFaultEndsIfItsAgentStandsStill(string fault) =>
        DrillCluster.RunAsync("node", async cluster =>
    {
        await cluster.UntilReadyAsync();
        await using var witness = new FaultWitness(cluster, fault);
        using Process terminal = cluster.Alpha.Spawn(
            ["drill", "run", .. DrillCluster.OnGamma(fault, SecondsOf(fault)), .. DrillCluster.Quick]);
        await witness.Begun;
        Signals.Send(cluster.AgentOf(cluster.Gamma), Signals.Stop);
        await witness.OutlastAsync(SecondsOf(fault));
        witness.AssertOver();
        terminal.Kill();
    });

    [Fact]
    public Task StopOnTheFrozenNodeEndsTheFaultAtOnce() => DrillCluster.RunAsync("node", async cluster =>
    {
        await cluster.UntilReadyAsync();
        await using var witness = new FaultWitness(cluster, "freeze");
        Task<Outcome> running = cluster.AskAsync(DrillCluster.OnGamma("freeze", 15));
        await witness.Begun;
        await cluster.Gamma.DoAsync("drill", "stop");
        Outcome outcome = await running;
        Assert.True(outcome.Code == 11, outcome.Text);
        Assert.Contains("an operator stopped the drill", outcome.Output);
        witness.AssertOver();
        Assert.True(witness.HasEndedEarly);
    });

    private static int SecondsOf(string fault) => DrillCluster.SecondsOf(fault, usual: 4);

    // Returns what brings it back.
    private static async Task<Func<Task>> KillAsync(
        DrillCluster cluster, string victim, Process terminal, bool isSupervised)
    {
        switch (victim)
        {
            case "terminal":
                terminal.Kill();
                return () => Task.CompletedTask;
            case "coordinator":
                await cluster.Alpha.KillAsync();
                return cluster.Alpha.StartAsync;
            case "agent":
                await cluster.KillAgentAsync(cluster.Gamma);
                return () => cluster.StartAgentAsync(cluster.Gamma);
            case "network":
                cluster.All.Network.Plug(2, isIn: false);
                return () => Task.Run(() => cluster.All.Network.Plug(2, isIn: true));
            default:
                await Wait.UntilAsync(
                    () => Task.FromResult(cluster.Gamma.IsRunning), () => "gamma stays down");
                Signals.Send(cluster.Gamma.ProcessId, Signals.Kill);
                return isSupervised ? cluster.Gamma.ReadyAsync : cluster.Gamma.StartAsync;
        }
    }
}
