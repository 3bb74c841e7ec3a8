namespace Ublk.ControlSim;

/// <summary>
/// Ends a history that has settled. One voter misses a command, and the log of another is zeroed. These two
/// must not elect a leader, and all three must vote again once the third is back.
/// </summary>
internal static class ZeroedLogTrial
{
    public const string Played = "a stale voter meets a zeroed one";

    private const int ElectionMs = 5000, RepairMs = 15_000;

    public static async Task PlayAsync(Step step)
    {
        Cluster cluster = step.Cluster;
        Host[] voters = [.. cluster.Voters.OrderBy(_ => step.Random.Next())];
        (Host stale, Host zeroed, Host sound) = (voters[0], voters[1], voters[2]);
        stale.Kill();
        cluster.Stir();
        await step.World.Time.DelayAsync(ElectionMs);
        step.Daemon = sound.Daemon!;
        await SafetyTrial.ChangeAsync(step, times: 1);
        await step.World.Time.DelayAsync(1000);

        sound.Kill();
        await SilentFaults.ZeroedLog.RunAsync(zeroed.Disks[0], lastsMs: 0);
        stale.Start();
        cluster.Stir();
        _ = step.World.Reached.Add(Played);
        await step.World.Time.DelayAsync(ElectionMs);

        sound.Start();
        cluster.Stir();
        await step.World.Time.DelayAsync(RepairMs);
        step.Daemon = sound.Daemon!;
        if ((await step.CallAsync(ClusterApi.Status)).Nodes.Count(node => node.Votes()) < voters.Length)
        {
            step.World.Fail("a voter stays failed", $"the log of {zeroed.Name} was zeroed");
        }
    }
}
