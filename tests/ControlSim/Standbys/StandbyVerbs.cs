namespace Ublk.ControlSim;

/// <summary>The commands for standbys. Each cluster may follow the other.</summary>
internal static class StandbyVerbs
{
    public static Verb[] All { get; } =
    [
        new("standby create", 5, step => CreateAsync(step, maySpoil: true)),
        new("standby set", 1, Where(SiteRole.Standby, step => step.CallAsync(
            StandbyApi.SetStandby.For(step.Name),
            new() { EverySeconds = step.Random.Next(2, 20), Access = step.Random.OneIn(3) ? "{ }" : null }))),
        new("standby promote", 4, Where(SiteRole.Standby, SwitchAsync)),
        new("standby promote --force", 2, Where(SiteRole.Standby, ForceAsync)),
        new("promote during a round", 2, Where(SiteRole.Standby, ForceInRoundAsync)),
        new("standby delete", 1, Where(SiteRole.Standby, step => step.AchieveAsync(
            StandbyApi.DeleteStandby.For(step.Name), Nothing.Value,
            state => state.Volume(step.Name) is null))),
        new("call a switch off", 1, Where(SiteRole.Standby, step => step.InterruptAsync(
            SwitchAsync, other => other.CallAsync(StandbyApi.CancelSwitch.For(step.Name))))),
        new("take the source back", 2, Where(SiteRole.Standby, step => step.InterruptAsync(
            SwitchAsync, Where(SiteRole.Demoted, ForceAsync)))),
    ];

    /// <summary>
    /// Lets the second cluster follow, and sometimes take over, so that there is a way back.
    /// </summary>
    public static async Task PrepareAsync(Step step)
    {
        if (step.Random.OneIn(3))
        {
            await SnapshotVerbs.PrepareAsync(step);
        }

        Step there = StepIn(step.Cluster.Other, step);
        await CreateAsync(there, maySpoil: false);
        bool waits = !step.Random.OneIn(8);
        while (waits && there.State.Standbys[0] is { Point: null, Problem: null })
        {
            await step.World.Time.DelayAsync(200);
        }

        if (!step.Random.OneIn(3))
        {
            // Only before the faults must a rollback get past the rounds that read its volume.
            bool rollsBack = there.State.Standbys[0].Policy.EverySeconds == 1 &&
                step.State.Volumes[0].Snapshots.Any();
            _ = await StepIn(step.Cluster, step)
                .TryAsync(rollsBack ? SnapshotVerbs.RollBackAsync : SnapshotVerbs.WriteAsync);
            return;
        }

        // Only a scheduled snapshot can be pushed out by the way back.
        if (step.Random.OneIn(2))
        {
            _ = await StepIn(step.Cluster, step).TryAsync(ScheduleVerbs.SetOwnAsync);
        }

        await Where(SiteRole.Standby, step.Random.OneIn(2) ? SwitchAsync : ForceAsync)(there);
        _ = await Task.WhenAll(
            step.World.Clusters.Select(cluster => StepIn(cluster, step).TryAsync(SnapshotVerbs.WriteAsync)));
        if (step.Random.OneIn(3))
        {
            var added = new VolumeRequest { Name = "log", SizeBytes = 4 * Block.Bytes };
            _ = await there.CallAsync(VolumeApi.CreateVolume, added);
        }

        if (!step.Random.OneIn(4))
        {
            await CreateAsync(step, maySpoil: true);
        }
    }

    private static Step StepIn(Cluster cluster, Step step) => new(cluster, step.Random.Next());

    // Goes to a volume with that role, in either cluster.
    private static Func<Step, Task> Where(SiteRole role, Func<Step, Task> work) => step =>
    {
        (Cluster cluster, VolumeRecord volume) = step.Random.Pick(step.World.Clusters.SelectMany(
            one => one.State.Volumes.Where(volume => volume.Role == role), (one, volume) => (one, volume)));
        return work(new Step(cluster, step.Random.Next()) { Volume = volume });
    };

    private static async Task CreateAsync(Step step, bool maySpoil)
    {
        string[] sources = [.. step.Cluster.Other.State.Volumes.Where(one => one.Role != SiteRole.Standby)
            .Select(one => one.Name).OrderBy(_ => step.Random.Next()).Take(step.Random.OneIn(3) ? 1 : 2)];
        string suffix = step.Random.OneIn(8) ? "-too" : "";
        string[] names = [.. sources.Select(source => source + suffix)];
        await SnapshotVerbs.DetachAsync(step, names);
        if (maySpoil)
        {
            bool mayHaveDiverged = names.Any(name => step.State.Volume(name)?.Role == SiteRole.Primary);
            DataFaults.MaySpoil(step, isOften: mayHaveDiverged);
        }

        _ = await step.CallAsync(StandbyApi.CreateStandby, new()
        {
            Volumes = names, Sources = sources, Access = "{}",
            EverySeconds = step.Random.Pick([1, 5, 10, 10]),
            Keep = step.Random.Next(1, 3), KeepHourly = 0, Replicas = step.Random.Next(3),
        });
    }

    private static async Task SwitchAsync(Step step)
    {
        StandbyRecord standby = step.State.StandbyOf(step.Volume.Id)!;
        await SnapshotVerbs.DetachAsync(
            StepIn(step.Cluster.Other, step), standby.Members.Select(one => one.SourceName));
        _ = await step.CallAsync(StandbyApi.PromoteStandby.For(step.Name), new());
        step.World.Check<StandbyCheck>().RequireNothingLost(step);
    }

    private static async Task ForceInRoundAsync(Step step)
    {
        _ = await StepIn(step.Cluster.Other, step).TryAsync(SnapshotVerbs.WriteAsync);
        _ = await Task.WhenAny(
            step.World.Check<ContentsCheck>().OwnWrite.Next, step.World.Time.DelayAsync(10_000));
        await step.World.Time.DelayAsync(step.Random.Next(200));
        await ForceAsync(step);
    }

    private static async Task ForceAsync(Step step)
    {
        if (await step.CallAsync(StandbyApi.PromoteStandby.For(step.Name), new(IsForced: true))
            is { Job: { } job })
        {
            await step.AwaitAsync(job);
        }
    }
}
