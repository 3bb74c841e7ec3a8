namespace Ublk.ControlSim;

/// <summary>The loss of the metadata's majority in the middle of a history, and its recovery.</summary>
internal static class RecoveryVerbs
{
    public static Verb[] All { get; } =
    [
        new("metadata recover", 2, RecoverAsync),
        new("metadata recover during a rollback", 2, step =>
            step.InterruptAsync(SnapshotVerbs.RollBackAsync, RecoverAsync)),
        new("metadata recover during a copy", 2, step => step.InterruptAsync(CopyAsync, RecoverAsync)),
    ];

    public static Verb[] OfOnlyVoter { get; } =
    [
        new("an only voter loses entries", 2, FallBackAsync),
        new("an only voter loses entries during a copy", 2, step =>
            step.InterruptAsync(CopyAsync, FallBackAsync)),
    ];

    /// <summary>Where an operator may recover.</summary>
    public static IEnumerable<Host> SurvivorsIn(Cluster cluster) =>
        cluster.Voters.Where(voter => voter is { IsLost: false, IsMember: true });

    private static Task CopyAsync(Step step) =>
        VolumeVerbs.ReplaceReplicaAsync(step, step.Random.Pick(step.Volume.Replicas).Id, node: null);

    // The power fails, and its disk has ignored the last flushes of its log.
    private static Task FallBackAsync(Step step)
    {
        Cluster cluster = step.Cluster;
        var loss = new Fault("loss of the last entries", _ =>
        {
            RecoveryCheck check = step.World.Check<RecoveryCheck>();
            ClusterState old = cluster.States[^(step.Random.Next(check.Forgettable + 1) + 1)];
            if (!ReferenceEquals(old, cluster.State))
            {
                check.GuardRestoresIn(old);
            }

            cluster.FallBack(old);
            return () => cluster.Hosts.ForEach(host => host.Start());
        });
        return loss.RunCountedAsync(cluster.Voters[0].Disks[0], step.Random.Next(3000));
    }

    // The power fails. The other voters lose their logs, or all that they have.
    private static Task RecoverAsync(Step step)
    {
        Cluster cluster = step.Cluster;
        Host survivor = step.Random.Pick(SurvivorsIn(cluster));
        var loss = new Fault("loss of the majority", _ =>
        {
            foreach (Host voter in cluster.Voters.Where(one => one != survivor && step.Random.OneIn(3) &&
                Fault.LeavesACopy(cluster, disk => disk.Host == one)))
            {
                voter.Lose();
            }

            RecoveryCheck check = step.World.Check<RecoveryCheck>();
            ClusterState old = cluster.States[^(step.Random.Next(check.Forgettable + 1) + 1)];
            check.GuardRestoresIn(old);
            cluster.Recover(survivor, old);
            return () => cluster.Hosts.ForEach(host => host.Start());
        });
        return loss.RunCountedAsync(survivor.Disks[0], step.Random.Next(3000));
    }
}
