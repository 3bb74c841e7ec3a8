namespace Ublk.ControlSim;

/// <summary>
/// One seed: some volumes, then commands among faults, and then the wait until all is settled.
/// </summary>
internal sealed class History(World world, Profile profile)
{
    private const int SettleMs = 240_000, RemedyMs = 4000;

    private readonly Random _random = world.Random;
    private readonly List<(string Name, Task Work)> _commands = [];

    public static async Task<World> RunAsync(int seed, Action<string>? print)
    {
        var world = new World(seed, print);
        HexIds.Source = count =>
        {
            byte[] bytes = new byte[count];
            world.Random.NextBytes(bytes);
            return bytes;
        };
        world.Checks.AddRange(Check.AllFor(world));
        world.Time.After(0, () => world.Watch(new History(world, ProfileOf(seed)).PlayAsync()));
        world.Time.After(3 * SettleMs, () => world.Fail("history never ends", "a request is not answered"));
        await world.Clock.RunAsync();
        return world;
    }

    public static Profile ProfileOf(int seed) => Profile.All[seed % Profile.All.Length];

    private async Task PlayAsync()
    {
        await PrepareAsync();
        foreach (Host older in world.Clusters.SelectMany(cluster => cluster.Hosts)
            .Where(host => host.Level < ClusterRules.Level && !_random.OneIn(3)))
        {
            world.Watch(StrikeAsync(Fault.Upgrade, older.Cluster, older.Disks[0]));
        }

        Verb[] verbs =
        [
            .. SomeOf(profile.Verbs, 2, 10).Concat(SomeOf(profile.OwnVerbs, 1, 4))
                .SelectMany(one => Enumerable.Repeat(one, one.Weight)),
        ];
        Fault[] faults = SomeOf([.. Fault.All, .. profile.Faults], 1, 4);
        int calm = _random.Pick([1, 2, 2, 4]);
        for (int left = profile.IsStormy ? 4 : _random.Next(4, 13); left > 0; left--)
        {
            Cluster cluster = _random.Pick(world.Clusters);
            (Verb verb, int seed) = (_random.Pick(verbs), _random.Next());
            for (int times = _random.OneIn(8) ? 2 : 1; times > 0; times--)
            {
                _commands.Add((verb.Name, GiveAsync(verb, new Step(cluster, seed))));
                world.Watch(_commands[^1].Work);
            }

            int usual = _random.OneIn(calm) ? 1 : 0;
            for (int strikes = profile.IsStormy ? 2 * usual : usual; strikes > 0; strikes--)
            {
                world.Watch(StrikeAsync(_random.Pick(faults), _random.Pick(world.Clusters)));
            }

            await world.Time.DelayAsync(_random.Next(_random.Pick([30, 1000, 3000, 6000])));
            world.Check<HealthCheck>().Use(cluster);
        }

        await SettleAsync();
        if (profile.MayForget && _random.OneIn(2))
        {
            Step step = StepIn(_random.Pick(world.Clusters));
            _ = await step.TryAsync(world.Check<RecoveryCheck>().ForgetMuchAsync);
        }

        await profile.EndAsync(StepIn(world.Clusters[0]));
        world.Clock.Stop();
    }

    private T[] SomeOf<T>(T[] all, int least, int most) =>
        [.. all.OrderBy(_ => _random.Next()).Take(_random.Next(least, most + 1))];

    private Step StepIn(Cluster cluster) => new(cluster, _random.Next());

    private async Task PrepareAsync()
    {
        for (int number = 0; number < profile.Clusters; number++)
        {
            int nodes = profile.Clusters > 1 ? 3 : _random.Next(profile.LeastNodes, profile.MostNodes + 1);
            bool hasWitness = _random.OneIn(profile.WitnessOneIn);
            var made = new Cluster(world, $"{(char)('a' + number)}", nodes, hasWitness, profile.Encrypts);
            if (_random.OneIn(4))
            {
                _random.Pick(made.Hosts).Level = ClusterRules.PreviousLevel;
            }
            else
            {
                _ = made.Commit(CommandLevels.At(made.State.Level, new RaiseLevel()));
            }

            foreach (NodeRecord node in made.State.Nodes.Where(one => !one.IsWitness && _random.OneIn(2)))
            {
                string kind = made.Encrypts && !made.HostOf(node.Id).Disks[1].IsEncrypted && _random.OneIn(2)
                    ? "plain" : "fast";
                var extra = new DiskRecord("extra", "/extra") { Class = _random.OneIn(4) ? null : kind };
                _ = made.Commit(new SetDisks(node.Id, node.Version, [.. node.Disks, extra]));
            }

            made.Start();
        }

        await world.Time.DelayAsync(100);
        Cluster cluster = world.Clusters[0];
        for (int left = _random.Pick([1, 1, 2, 3]); left > 0; left--)
        {
            Step step = StepIn(cluster);
            step.Node = _random.Pick(cluster.State.Nodes.Where(node => node.TakesData));
            await VolumeVerbs.CreateAsync(step);
            await VolumeVerbs.AttachAsync(step, step.Name, takesOver: false);
            ModelAttachment device = cluster.HostOf(step.Node.Id).Daemon!.Volumes.Find(step.Name)!;
            _ = await Task.WhenAll(
                Enumerable.Range(0, 3).Select(at => device.WriteAsync(at, world.NextStamp())));
            if (_random.OneIn(2))
            {
                _ = await step.CallAsync(VolumeApi.DetachVolume.For(step.Name), new());
            }
        }

        // A job that it waits for may need an operator, who comes only later.
        _commands.Add(("preparation", StepIn(cluster).TryAsync(profile.PrepareAsync)));
        world.Watch(_commands[^1].Work);
        _ = await Task.WhenAny(_commands[^1].Work, world.Time.DelayAsync(60_000));
    }

    private async Task GiveAsync(Verb verb, Step step)
    {
        if (await step.TryAsync(verb.RunAsync))
        {
            _ = world.Reached.Add(verb.Name);
        }
    }

    // Right after a commit, work is between two of its steps.
    private async Task StrikeAsync(Fault fault, Cluster cluster, ModelDisk? target = null)
    {
        world.Faults++;
        Task late = world.Time.DelayAsync(_random.Next(6000));
        for (int commits = _random.Next(8); commits > 0; commits--)
        {
            _ = await Task.WhenAny(late, cluster.Committed.Next);
        }

        await world.Time.DelayAsync(_random.Next(_random.Pick([3, 30, 1000])));
        int longestMs = profile.IsStormy ? 25_000 : _random.Pick([1000, 8000, 8000, 30_000]);
        await fault.RunAsync(target ?? Fault.TargetIn(cluster), _random.Next(longestMs));
        world.Faults--;
    }

    private async Task SettleAsync()
    {
        while (world.Faults > 0)
        {
            await world.Time.DelayAsync(500);
        }

        // Some histories go on for a while, to see whether the cluster stays at rest.
        int leastMs = _random.OneIn(10) ? 40_000 : 2000;
        for (int waitedMs = 500; waitedMs < leastMs || Unsettled() is not null; waitedMs += 500)
        {
            if (waitedMs > SettleMs && Unsettled() is { } left)
            {
                await Task.WhenAll(
                    world.Clusters.Select(StepIn).Select(world.Check<HealthCheck>().FinishAsync));
                world.Fail(left.Check, left.Text);
            }

            if (waitedMs % RemedyMs == 0)
            {
                world.Watch(ForAllAsync((check, step) => step.TryAsync(check.RemedyAsync)));
            }

            await world.Time.DelayAsync(500);
        }

        await ForAllAsync((check, step) => check.FinishAsync(step));
    }

    private Failure? Unsettled() => world.Faults > 0 ? new("fault never ends", "") : world.Clusters
        .SelectMany(cluster => world.Checks.SelectMany(check => check.Unsettled(cluster)))
        .Concat(_commands.Where(one => !one.Work.IsCompleted)
            .Select(one => new Failure("command never ends", one.Name)))
        .FirstOrDefault();

    private async Task ForAllAsync(Func<Check, Step, Task> work)
    {
        foreach (Cluster cluster in world.Clusters)
        {
            foreach (Check check in world.Checks)
            {
                await work(check, StepIn(cluster));
            }
        }
    }
}
