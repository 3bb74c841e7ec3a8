using System.Diagnostics;
using System.Security.Cryptography;
using Ublk.ControlPlane.Contracts;
using Xunit;

namespace Ublk.Tests.Cluster.Judge;

/// <summary>
/// The history of one seed: rounds of a few verbs with faults inside them, each ended by a repair and an
/// audit. The seed also weighs verbs, faults and kinds of volumes, so that some histories dwell on a few.
/// The daemons' timing is not seeded, so a history may take another course when it is repeated.
/// </summary>
internal sealed class JudgeRun(JudgedCluster cluster, int seed, VerbCounts counts)
{
    private const int Rounds = 3, MostStepsInARound = 5, AttemptsInTheTour = 4;

    private static readonly TimeSpan s_standstill = TimeSpan.FromSeconds(8);
    private static readonly string[] s_names = ["a", "b"];
    private static readonly (int Replicas, int Quorum, string Degrade)[] s_shapes =
        [(1, 1, "never"), (2, 2, "never"), (2, 2, "auto"), (3, 2, "never"), (3, 2, "never")];

    private int _number;

    private bool NeedsRepair => cluster.Lost.Length > 1 || cluster.Volumes.Any(one => one.Model.IsForfeited);

    public async Task PlayAsync()
    {
        await PrepareAsync();
        try
        {
            await (cluster.IsTour ? TourAsync() : PlayRoundsAsync());
        }
        finally
        {
            await Task.WhenAll(cluster.Volumes.Select(volume => volume.StopLoadAsync()));
        }
    }

    private async Task PlayRoundsAsync()
    {
        for (int round = 1; round <= Rounds; round++)
        {
            cluster.Note($"ROUND {round}");
            _number = round * 10;
            await ProvideAsync();
            int steps = RandomOf(round).Next(2, MostStepsInARound + 1);
            for (int step = 0; step < steps && !NeedsRepair; step++)
            {
                await PlayAsync(RandomOf(++_number));
            }

            await new Repair(cluster).RunAsync();
        }
    }

    // A busy host is a fault too, so a verb that fails gets new volumes and another attempt.
    private async Task TourAsync()
    {
        foreach (JudgeVerb verb in JudgeVerb.All)
        {
            for (int attempt = 1; !await VisitAsync(verb); attempt++)
            {
                Assert.True(
                    attempt < AttemptsInTheTour,
                    $"The verb '{verb.Name}' never succeeds, even without faults.");
                await Task.WhenAll(cluster.Volumes.Select(volume => volume.StopLoadAsync()));
                cluster.Volumes.Clear();
                await new Repair(cluster).RunAsync();
            }
        }
    }

    private async Task<bool> VisitAsync(JudgeVerb verb)
    {
        cluster.Note($"TOUR: {verb.Name}");
        Task<Step> NextAsync() => StepAsync(RandomOf(++_number), s_names[0]);
        if (!verb.Fits(await NextAsync()))
        {
            await ProvideAsync();
        }

        if (await NextAsync() is { IsServed: true } served && !verb.Fits(served))
        {
            _ = await served.StoppedAsync("volume", "detach", served.Name);
        }

        Step step = await NextAsync();
        await verb.PrepareAsync(step);
        await UntilWrittenAsync(step);
        bool isDone = verb.Fits(step) && await verb.RunAsync(step);
        await new Repair(cluster).RunAsync();
        return isDone;
    }

    // Creates the volumes that are missing, and gives most of them a snapshot to lose.
    private async Task ProvideAsync()
    {
        foreach (string name in s_names)
        {
            Random random = RandomOf(++_number);
            if (cluster.Volumes.All(one => one.Name != name))
            {
                _ = await JudgeVerb.CreateAsync(await StepAsync(random, name), null);
            }

            if (await StepAsync(random, name) is { IsKept: true, Snapshots: [] } step &&
                (cluster.IsTour || random.Next(4) > 0))
            {
                await UntilWrittenAsync(step);
                _ = await JudgeVerb.SnapshotAsync(step);
            }
        }
    }

    // Without new writes, a snapshot or a rollback that does nothing would pass.
    private static async Task UntilWrittenAsync(Step step)
    {
        (int? enough, long start) = (step.Volume?.Model.Writes + 10, Stopwatch.GetTimestamp());
        while (step.IsServed && step.Volume!.Model.Writes < enough &&
            Stopwatch.GetElapsedTime(start) < s_standstill)
        {
            await Task.Delay(30);
        }
    }

    private async Task PrepareAsync()
    {
        // All at once: each measures its slow disk for seconds.
        string token = await cluster.Daemons.TokenAsync("--uses", $"{cluster.Nodes.Count}");
        _ = await Task.WhenAll(cluster.Nodes.Skip(1).Select(
            node => node.DoAsync("node", "join", token, "--address", node.Address, "--name", node.Name)));
        await TestCluster.UntilVotersAsync(cluster.Daemons.Alpha, cluster.Nodes.Count);
        _ = await cluster.Daemons.Alpha.DoAsync("backup", "init", cluster.Repository);
        (VolumeModel model, string image) = (new VolumeModel(), cluster.PathOf("first.raw"));
        await File.WriteAllBytesAsync(image, [.. Enumerable.Range(0, 2048).SelectMany(block =>
        {
            (ulong stamp, byte[] bytes) = model.Begin(block);
            model.Acknowledge(block, stamp);
            return bytes;
        })]);
        model.BeginFlush()();
        cluster.Sources.Add(new("--from-image", image, model));
    }

    private async Task PlayAsync(Random random)
    {
        string name = s_names[random.Next(s_names.Length)];
        if (random.Next(3) == 0 && await StepAsync(random, name) is { IsServed: true } before)
        {
            _ = await before.StoppedAsync("volume", "detach", name);
        }

        Step step = await StepAsync(random, name);
        Random dice = RandomOf(-_number);
        JudgeVerb verb = Choose(JudgeVerb.All, dice, one => one.Fits(step) ? one.Weight : 0);
        (int changes, int thenMs) = Math.DivRem(dice.Next((verb.Changes + 1) * 200), 200);
        int lastsMs = dice.Next(2) == 0 ? dice.Next(500) : 7000;
        await verb.PrepareAsync(step);
        Task<bool> running = verb.RunAsync(step);
        if (dice.Next(5) > 0)
        {
            await UntilChangedAsync(step, changes, running);
            _ = await Task.WhenAny(running, Task.Delay(thenMs));
            await Choose(JudgeFault.All, dice, one => one.Fits(step) ? one.Weight : 0).HitAsync(step, dice);
        }

        _ = await Task.WhenAny(running, Task.Delay(lastsMs));
        if (!running.IsCompleted || cluster.Away.Count > 1 || dice.Next(2) == 0)
        {
            await cluster.EndFaultsAsync();
        }

        bool isDone = await running;
        if (isDone || !step.IsLate)
        {
            counts.Add(verb, isDone);
        }

        await Task.Delay(dice.Next(400));
        cluster.CheckCopies();
    }

    // Unlike a time, a number of changes names the same part of a verb on a busy host and on an idle one.
    private async Task UntilChangedAsync(Step step, int changes, Task running)
    {
        static string StateOf(VolumeView? view) =>
            $"{view?.Standing} {view?.Configuration} {view?.Attachment?.Stage} {view?.Sharing?.Source} " +
            $"{view?.Restore?.Snapshot} " +
            string.Join(' ', view?.Replicas.Select(replica => replica.Stage) ?? []);
        (string last, bool isBusy, long since) = (StateOf(step.View), true, Stopwatch.GetTimestamp());
        while (changes > 0 && isBusy && Stopwatch.GetElapsedTime(since) < s_standstill)
        {
            await Task.Delay(30);
            ClusterView view = await cluster.LookAsync();
            isBusy = !running.IsCompleted || Repair.IsBusy(view);
            if (StateOf(view.Volumes.FirstOrDefault(one => one.Name == step.Name)) is var now && now != last)
            {
                (changes, last, since) = (changes - 1, now, Stopwatch.GetTimestamp());
            }
        }

        cluster.Note($"  volume {step.Name} is now: {last}");
    }

    private async Task<Step> StepAsync(Random random, string name)
    {
        ClusterView view = await cluster.LookAsync();
        return new Step(cluster, _number, random, name, view.Volumes.FirstOrDefault(one => one.Name == name))
        {
            Shape = cluster.IsTour ? (2, 2, "never") : Choose(s_shapes, random, _ => 1),
        };
    }

    // The seed multiplies each weight by 1, 4, 16 or 64.
    private T Choose<T>(T[] table, Random random, Func<T, int> weightOf)
    {
        Random taste = RandomOf(1000 + table.Length);
        int[] weights = [.. table.Select(entry => weightOf(entry) << (2 * taste.Next(4)))];
        int left = (int)(random.NextDouble() * weights.Sum());
        return table[Array.FindIndex(weights, weight => (left -= weight) < 0)];
    }

    // Each step has its own numbers, so that one which takes another course does not change all later ones.
    private Random RandomOf(int purpose) => new(BitConverter.ToInt32(
        SHA256.HashData(BitConverter.GetBytes(((long)seed << 32) + purpose))));
}
