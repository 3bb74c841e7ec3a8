using System.Diagnostics;
using Ublk.ControlPlane.Contracts;
using Ublk.Tests.Cluster.Judge;
using Xunit;
using static Ublk.Tests.Cluster.Soak.AgingCluster;

namespace Ublk.Tests.Cluster.Soak;

/// <summary>The days of one soak, and its verdict. Its tasks must take turns on one scheduler.</summary>
/// <param name="folder">Where its page, steps and logs go.</param>
internal sealed class SoakRun(AgingCluster sites, SoakPlan plan, Measurements measurements, string folder)
{
    private const int MetadataClients = 4;

    private readonly long _start = Stopwatch.GetTimestamp();
    private readonly List<(int Day, string Title)> _events = [];
    private readonly List<Condition> _conditions = [];

    private JudgedCluster Cluster => sites.First;

    // Only the judgement of its growth needs compactions at the second site.
    private TestNode[] Changed => plan.IsLong ? [sites.Oldest, sites.Standby] : [sites.Oldest];

    private string Page => Path.Combine(folder, "index.html");

    /// <summary>Returns why the soak has failed, with the evidence; null if it has passed.</summary>
    public async Task<string?> RunAsync()
    {
        Task living = LiveAsync();
        Exception? failure = await Record.ExceptionAsync(() => WatchAsync(living));
        if (failure is not null)
        {
            _conditions.Add(new($"Day {sites.Clock.Day}: {failure.Message}", false));
        }

        _conditions.AddRange(sites.DaemonUnit.Refused.Select(
            setting => new Condition($"This host does not grant the unit's {setting}.", null)));
        string[] broken = [.. _conditions.Where(one => one.Holds == false).Select(one => one.Text)];
        string headline = await WritePageAsync(broken is [] ? "PASSED" : "FAILED");
        _conditions.ForEach(one => Console.WriteLine($"{SoakPage.MarkOf(one)} {one.Text}"));
        Console.WriteLine($"{headline}; see {Page}");
        string evidence = await Cluster.EvidenceAsync(Path.Combine(folder, "first-site")) + "\n" +
            await sites.Second.EvidenceAsync(Path.Combine(folder, "second-site"));
        await Task.WhenAll(Cluster.Volumes.Select(volume => volume.StopLoadAsync()));
        return broken is [] ? null : $"{string.Join('\n', broken)}\nRepeat it with: eng/soak --minutes " +
            $"{plan.Minutes} --seed {plan.Seed}\n{failure}\n{evidence}";
    }

    // Ends with the soak, or soon after a daemon or a check has failed, even if the soak's step hangs then.
    private async Task WatchAsync(Task living)
    {
        while (await Task.WhenAny(living, Task.Delay(500)) != living)
        {
            await AccuseHostsAsync();
            if (Cluster.IsAccused)
            {
                _ = await Task.WhenAny(living, Task.Delay(TimeSpan.FromSeconds(10)));
                Cluster.ThrowIfAccused();
            }

            await sites.FollowDatabaseAsync();
        }

        await AccuseHostsAsync();
        Cluster.ThrowIfAccused();
        await living;
    }

    private async Task AccuseHostsAsync()
    {
        foreach (Supervisor host in sites.Hosts)
        {
            Cluster.Accuse($"The daemon of {host.Title}", await host.ProblemAsync(sites.SiteOf(host.Node)));
        }
    }

    private async Task LiveAsync()
    {
        await CreateVolumesAsync();
        var schedules = new ScheduleAudit(sites);
        var events = new SoakEvents(sites, schedules);
        await Task.WhenAll(events.RenewAccessAsync(), schedules.SetAsync());
        await events.CheckStandbyAsync();
        await HappenAsync("the sites are upgraded from release 0.5", events.UpgradeAsync);
        for (int day = 1; day <= plan.Days; day++)
        {
            (int writes, long commits) = (sites.Load.Model.Writes, sites.Guest.Commits);
            await Task.WhenAll(
                [PassDayAsync(day, schedules, events), .. Changed.Select(node => ChangeAsync(node, day))]);
            await sites.UntilAsync(
                async () =>
                {
                    await sites.ResetFencedGuestAsync();
                    return sites.Load.Model.Writes != writes && sites.Guest.Commits > commits;
                },
                () => sites.Guest.Commits > commits ? "The load stands still." : "A database stands still.");
            while (Stopwatch.GetElapsedTime(_start) < day * plan.DayLength && !Cluster.IsAccused)
            {
                await Task.Delay(100);
            }

            measurements.Take(sites);
            if (day % 10 == 0)
            {
                Console.WriteLine(await WritePageAsync("Running"));
            }
        }

        await events.ReturnAsync();
        await events.CheckStandbyAsync();
        await sites.StopGuestAsync();
        await sites.StartGuestAsync();
        await sites.StopGuestAsync();
        await JudgeAsync(schedules, events);
    }

    private async Task CreateVolumesAsync()
    {
        await sites.InsistAsync(
            sites.Oldest, "volume", "create", Database, "--size", "256M", "--failover", "auto",
            "--scrub", "weekly", "--if-not-exists");
        await sites.InsistAsync(Cluster.Daemons.Beta, "volume", "attach", Database, "--nbd");
        await Task.WhenAll(sites.StartGuestAsync(), sites.UntilAsync(
            async () =>
            {
                Step step = await sites.StepAsync(Checked);
                return await JudgeVerb.All.First(verb => verb.Fits(step)).RunAsync(step);
            },
            () => $"Volume {Checked} cannot be created."));
        (sites.Load.KeepsScrubs, sites.Load.Timed) = (true, measurements.TimerOf("block request"));

        // Daily, so that the metadata's list of ended jobs is full before growth is judged.
        await sites.InsistAsync(
            sites.Oldest, "volume", "set", Checked, "--failover", "auto", "--scrub", "daily");
    }

    private async Task PassDayAsync(int day, ScheduleAudit schedules, SoakEvents events)
    {
        await schedules.PassNightAsync();
        await sites.ChangeMetadataAsync(sites.Oldest, isForgotten: true);
        if (events.On(day) is { } happening)
        {
            await HappenAsync(happening.Title, happening.RunAsync);
        }
        else if (day % 2 == 0)
        {
            await events.UseTemporaryVolumeAsync();
        }
    }

    private Task HappenAsync(string title, Func<Task> runAsync)
    {
        _events.Add((sites.Clock.Day, title));
        Cluster.Note($"EVENT: {title}");
        Console.WriteLine($"Day {sites.Clock.Day}: {title}.");
        return runAsync();
    }

    // Brings a site's entries to the day's number, during whatever else happens on that day.
    private async Task ChangeAsync(TestNode node, int day)
    {
        long revision = (long)(await sites.SiteOf(node).LookAsync()).Revision;
        long pairs = (plan.EntriesAfter(day) - revision + 1) / 2;
        Action<TimeSpan>? timed = node == sites.Oldest ? measurements.TimerOf("metadata change") : null;
        measurements.Add(
            day, "Entries of the metadata", node == sites.Oldest ? "first site" : "second site", revision);
        await Task.WhenAll(Enumerable.Range(0, MetadataClients).Select(async _ =>
        {
            while (pairs-- > 0)
            {
                long start = Stopwatch.GetTimestamp();
                await sites.ChangeMetadataAsync(node);
                timed?.Invoke(Stopwatch.GetElapsedTime(start) / 2);
            }
        }));
    }

    private async Task JudgeAsync(ScheduleAudit schedules, SoakEvents events)
    {
        int backups = await schedules.RestoreAllAsync();
        _conditions.Add(new(
            $"None of {sites.Load.Model.Writes} checked writes, and none of {sites.Guest.Commits} commits " +
            "of each database, is lost.", true));
        _conditions.Add(new($"All {backups} kept backups restore.", true));
        await schedules.RecoverAsync();
        _conditions.Add(new("The newest group is recovered, and its database's backup is mounted.", true));
        _conditions.Add(new("No daemon has exited unasked, or missed its watchdog.", true));
        foreach (JudgedCluster site in Changed.Select(sites.SiteOf))
        {
            string name = site == Cluster ? "first" : "second";
            long Compactions() => site.Nodes.Max(CompactionTests.CompactionsOf);
            await sites.UntilAsync(
                () => Task.FromResult(Compactions() > 0), () => $"The {name} site compacts no log.");
            ClusterView view = await site.LookAsync();
            _conditions.Add(new(
                $"The {name} site has made {view.Revision} entries. Compactions: {Compactions()}.",
                (long)view.Revision >= plan.Entries));
        }

        _conditions.Add(new($"Verbs on temporary volumes: {events.Verbs}.", events.Verbs.Hopeless is null));
        Require("Expired snapshots", schedules.ExpiredSnapshots);
        Require("Pruned backups", schedules.PrunedBackups);
        Require("Checked points of the standby", events.CheckedPoints);
        Require("Passed drills", events.PassedDrills);
        Require(
            "Scrubs", sites.Logged($"volume {Checked}: scrubbed: ", $"volume {Database}: scrubbed: ").Length);
        Require("Trial restores", sites.Logged("trial-passed: ").Length);
        Require("Renewed certificates", sites.Logged("this node has a new certificate").Length);
        int failovers = sites.Logged("] failover: ").Length, rebuilds = sites.Logged("] rebuild: ").Length;
        _conditions.Add(new($"Failovers: {failovers}. Rebuilds: {rebuilds}.", null));
        string[] alarms =
        [
            .. sites.Logged(
                "a defect of this program", $"volume {Checked}: scrub-difference",
                $"volume {Database}: scrub-difference").Except(events.RepairsOfRot, StringComparer.Ordinal),
        ];
        _conditions.Add(new(
            alarms.FirstOrDefault("No log reports a defect, or replicas that differ."), alarms is []));
        _conditions.AddRange(Growth.Judge(measurements.Samples, plan.Days)
            .Select(one => plan.IsLong ? one : one with { Holds = null }));
    }

    // A long run must do each of these things twice, or it has not shown what it claims.
    private void Require(string what, int count) =>
        _conditions.Add(new($"{what}: {count}.", plan.IsLong ? count >= 2 : null));

    // Returns the headline. A run that is interrupted leaves the page and the steps of its last ten days.
    private async Task<string> WritePageAsync(string verdict)
    {
        string headline = $"{verdict}: seed {plan.Seed}, day {sites.Clock.Day} of {plan.Days}, after " +
            $"{Stopwatch.GetElapsedTime(_start).TotalMinutes:0.0} minutes";
        await File.WriteAllTextAsync(Page, SoakPage.Of(headline, _conditions, measurements.Samples, _events));
        await File.WriteAllTextAsync(Path.Combine(folder, "steps.txt"), Cluster.Steps);
        return headline;
    }
}
