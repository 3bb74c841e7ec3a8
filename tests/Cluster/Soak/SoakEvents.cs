using System.Diagnostics;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Drills;
using Ublk.Tests.Cluster.Judge;
using Ublk.Tests.Cluster.Services;
using Ublk.Tests.Cluster.Snapshots;
using static Ublk.Tests.Cluster.Soak.AgingCluster;

namespace Ublk.Tests.Cluster.Soak;

/// <summary>What happens to the sites on some days, and what their operator does about it.</summary>
internal sealed class SoakEvents(AgingCluster sites, ScheduleAudit schedules)
{
    private const string Temporary = "temp", TemporaryInAbsence = "temp2";

    // The judge's verbs that leave the other volumes alone, and theirs with three replicas.
    private static readonly string[] s_comings =
        ["create", "delete", "create --from", "create --from-backup", "create --from-image"];

    private static readonly string[] s_uses =
    [
        "attach", "takeover", "move", "share", "resize", "snapshot create", "rollback", "rollback --no-undo",
        "snapshot delete", "backup", "recover --in-place", "scrub", "replace-replica",
    ];

    // Those of qublk-drill-volume.service.
    private static readonly string[][] s_drills =
        [["fence"], ["link-cut", "--for", "3s"], ["disk-error", "--for", "3s"], ["rot"]];

    private static readonly double[] s_clockErrorDays = [13 * 365, 45, -0.25, -3 * 365];

    private int _reboots;
    private int _verbs;
    private string? _access;

    public VerbCounts Verbs { get; } = new();

    public int PassedDrills { get; private set; }

    public int CheckedPoints { get; private set; }

    /// <summary>The lines in which a scrub has repaired a replica just after an event made it rot.</summary>
    public List<string> RepairsOfRot { get; } = [];

    private JudgedCluster Cluster => sites.First;

    private TestNode[] Younger => [.. Cluster.Nodes.Where(node => node != sites.Oldest)];

    /// <summary>The event of a day; null for a day on which only the temporary volume is used.</summary>
    public (string Title, Func<Task> RunAsync)? On(int day)
    {
        // The second absence outlasts a certificate, and the ten real minutes before a rebuild.
        (int season, int date) = Math.DivRem(day, SoakPlan.SeasonDays);
        return (season % 4, date) switch
        {
            (0 or 2, 8) => ("a host goes away", LeaveAsync),
            (0, 39) or (2, 91) => ("the host returns", ReturnAsync),
            (_, 10) => ("the standby gets a new access", RenewAccessAsync),
            (_, 20 or 40 or 60 or 80) => ("the standby is checked", CheckStandbyAsync),
            (_, 13 or 53) => ("a service moves, fails and is deleted", RunServiceAsync),
            _ when !Cluster.Away.IsEmpty => null,
            (_, 1 or 22 or 43 or 64 or 85) => ("a host reboots", RebootAsync),
            (_, 2 or 32 or 62) => ("a drill runs", DrillAsync),
            (_, 3 or 50) => ("a clock is wrong", SpoilClockAsync),
            (_, 4) => ("a disk is replaced", ReplaceDiskAsync),
            (_, 5) => ("a host is replaced", ReplaceHostAsync),
            (_, 6 or 70) => ("a daemon is killed", KillAsync),
            (_, 11 or 71) => ("a replica rots", RotAsync),
            (_, 7 or 77) => ("the databases' host hangs", FreezeAsync),
            _ => null,
        };
    }

    /// <summary>Installs today's program on one host after another, while the volumes are in use.</summary>
    public async Task UpgradeAsync()
    {
        foreach (Supervisor host in sites.Hosts.Reverse())
        {
            await sites.InsistAsync(host.Node, "upgrade", "plan", "--node", host.Node.Name);
            host.Install([.. host.Systemd.Variables, .. Qublk.Command]);
            await sites.RestartAsync(host.Node);
            Cluster.Accuse($"The daemon of {host.Title}", host.HasLockedMemory ? null : "it locks no memory");
        }

        await sites.RepairAsync();
    }

    /// <summary>Runs one of the judge's verbs on a volume that comes and goes.</summary>
    public async Task UseTemporaryVolumeAsync()
    {
        bool isWhole = Cluster.Away.IsEmpty;
        Step step = await sites.StepAsync(isWhole ? Temporary : TemporaryInAbsence);
        string[] names = _verbs++ % 4 == 0 || !step.IsKept ? s_comings : s_uses;
        JudgeVerb verb = step.OneOf<JudgeVerb>(
        [
            .. JudgeVerb.All.Where(one => names.Contains(one.Name) && one.Fits(step) &&
                (isWhole || one.Name != "replace-replica")),
        ]);
        bool isDone = await verb.RunAsync(step);
        Verbs.Add(verb, isDone);
        if (!isDone && isWhole)
        {
            await sites.RepairAsync();
        }
    }

    /// <summary>Gives the second site an access that outlasts a season, and creates its standby.</summary>
    public async Task RenewAccessAsync()
    {
        (string name, string file) = ("", "");
        int attempts = 0;
        await sites.UntilAsync(
            async () =>
            {
                // The key of an attempt whose answer is lost cannot be had again.
                name = $"standby-{sites.Clock.Day}-{++attempts}";
                file = Cluster.PathOf($"{name}.json");
                return (await Cluster.RunAsync(
                    sites.Oldest, "access", "create", name, "--role", "standby", "--volumes", Checked,
                    "--expires", "120d", "--output", file)).Code == 0;
            },
            () => "No access can be created.");
        if (_access is null)
        {
            await sites.InsistAsync(
                sites.Standby, "standby", "create", Checked, "--from", file, "--if-not-exists");
        }
        else
        {
            await sites.InsistAsync(sites.Standby, "standby", "set", Checked, "--from", file);
            await sites.InsistAsync(sites.Oldest, "access", "revoke", _access, "--if-exists");
        }

        _access = name;
    }

    /// <summary>Waits for a recovery point of today, and compares it with the model.</summary>
    public async Task CheckStandbyAsync()
    {
        StandbyView? standby = null;
        await sites.UntilAsync(
            async () =>
            {
                standby = (await sites.Second.LookAsync()).Volumes.Single().Standby;
                if (!sites.Clock.IsToday(standby?.PointAt))
                {
                    return false;
                }

                byte[] bytes =
                    await sites.Standby.BytesAsync($"{Checked}@{standby!.Point}").WaitAsync(Wait.Limit);
                Cluster.Accuse($"The standby's {standby.Point}", schedules.ModelOfToday().Check(bytes));
                return true;
            },
            () => $"The standby stays at {standby?.Point}: {standby?.Problem}");
        CheckedPoints++;
    }

    /// <summary>Ends an absence, if there is one, and audits the cluster.</summary>
    public async Task ReturnAsync()
    {
        foreach (JudgedVolume volume in Cluster.Volumes.FindAll(one => one.Name == TemporaryInAbsence))
        {
            await volume.StopLoadAsync();
            _ = Cluster.Volumes.Remove(volume);
        }

        await sites.RepairAsync();
    }

    // As docs/operate/maintenance.md says.
    private async Task RebootAsync()
    {
        TestNode node = _reboots++ == 0 ? sites.Oldest : Younger[_reboots % Younger.Length];
        TestNode next = Younger.Where(one => one != node).ElementAt(sites.Random.Next(Younger.Length - 1));
        await sites.StopGuestAsync();
        await sites.InsistAsync(node, "volume", "move", Database, next.Name);
        await sites.StartGuestAsync();
        await Task.WhenAll(Cluster.Volumes.Select(volume => volume.StopLoadAsync()));
        await sites.InsistAsync(node, "node", "maintain", node.Name);
        Cluster.Volumes.ForEach(volume => volume.StartLoad());
        await sites.RestartAsync(node, () => Cluster.Disks.RebootAsync(node));
        await sites.InsistAsync(node, "node", "maintain", node.Name, "--end");
        await sites.RepairAsync();
    }

    private async Task RunServiceAsync()
    {
        Supervisor[] hosts = [.. sites.Hosts.Where(
            host => host.Node != sites.Standby && !Cluster.Away.ContainsKey(host.Node))];
        sites.Random.Shuffle(hosts);
        await Task.WhenAll(hosts.Select(host => host.Systemd.StartAsync()));
        await sites.InsistAsync(sites.Oldest, "volume", "create", "data", "--size", "16M", "--if-not-exists");
        await sites.InsistAsync(
            sites.Oldest, "service", "create", "web", "--volume", "data", "--unit", "app",
            "--address", ServiceCluster.Address, "--check", $"tcp:{TestSystemd.Port}", "--if-not-exists");
        await sites.InsistAsync(sites.Oldest, "service", "move", "web", hosts[0].Node.Name);
        await File.WriteAllTextAsync(hosts[0].Systemd.Broken, "");
        _ = await hosts[0].Systemd.AskAsync("kill", "app");
        await sites.UntilAsync(
            async () => (await Cluster.LookAsync()).Services is [{ State: ServiceState.Running } service] &&
                service.Node != hosts[0].Node.Name,
            () => $"The service does not leave {hosts[0].Title}.");
        File.Delete(hosts[0].Systemd.Broken);
        await sites.InsistAsync(sites.Oldest, "service", "delete", "web", "--yes", "--if-exists");
        await sites.InsistAsync(sites.Oldest, "volume", "delete", "data", "--yes", "--if-exists");
        await Task.WhenAll(hosts.Select(host => host.Systemd.DisposeAsync().AsTask()));
    }

    // A busy host may leave a drill inconclusive, but must not make it fail.
    private async Task DrillAsync()
    {
        Process[] agents =
        [
            .. Cluster.Nodes.Select(node => node.Spawn(
                [.. sites.DrillUnit.Confinement, .. node.WithClock(), .. Qublk.Command], "drill", "agent")),
        ];
        string[] drill = s_drills[sites.Random.Next(s_drills.Length)];
        Outcome? outcome = null;
        await sites.UntilAsync(
            async () =>
            {
                await Task.Delay(500);
                outcome = await Cluster.RunAsync(
                    sites.Oldest, ["drill", "run", .. drill, .. DrillCluster.Quick]);
                return outcome.Code != (int)ExitCode.Busy;
            },
            () => $"The drill stays refused: {outcome?.Text}");
        Cluster.Note(outcome!.Output.ReplaceLineEndings(" | "));
        Cluster.Accuse(
            $"Drill {drill[0]}", outcome.Code is 0 or (int)ExitCode.DrillInconclusive ? null : outcome.Text);
        PassedDrills += outcome.Code == 0 ? 1 : 0;
        foreach (Process agent in agents)
        {
            Cluster.Accuse("A drill agent", agent.HasExited ? $"it has exited with {agent.ExitCode}" : null);
            Cluster.ThrowIfAccused();
            Signals.Send(agent.Id, Signals.Terminate);
            await agent.WaitForExitAsync().WaitAsync(Wait.Limit);
            agent.Dispose();
        }

        await sites.RepairAsync();
    }

    // Half of these hit the leader, whose clock dates the snapshots and judges the authority.
    private async Task SpoilClockAsync()
    {
        Step step = await sites.StepAsync(Checked);
        string? leader = (await Cluster.LookAsync()).Leader;
        TestNode node = step.OneOf([step.Asked, leader is null ? step.Asked : Cluster.Node(leader)]);
        var error = TimeSpan.FromDays(step.OneOf(s_clockErrorDays));
        Cluster.Note($"FAULT: the clock of {node.Name} is wrong by {error.TotalDays:+0.##;-0.##} days");
        await sites.Clock.SetErrorAsync(node, error);
        await Task.Delay(TimeSpan.FromSeconds(5));
        await sites.Clock.SetErrorAsync(node, TimeSpan.Zero);
        await sites.RepairAsync();
        await schedules.UntilBackupsAsync();
    }

    // As "Practising a disk failure" in docs/operate/disks.md says.
    private async Task ReplaceDiskAsync()
    {
        Step step = await sites.StepAsync(Checked);
        TestNode node = step.OneOf(step.Concerned);
        string path = JudgedDisks.SecondOf(node), name = Path.GetFileName(path);
        await Cluster.Disks.MountSecondAsync(node);
        await sites.InsistAsync(node, "disk", "add", path);
        await sites.InsistAsync(node, "disk", "drain", "data");
        await sites.InsistAsync(node, "disk", "add", node.Data);

        Cluster.Note($"FAULT: {node.Name} loses its disk {name}");
        Cluster.Volumes.FindAll(volume => volume.MayBeOn(node)).ForEach(volume => volume.CopyLosses++);
        await Cluster.Disks.PullSecondAsync(node);
        await sites.UntilAsync(
            async () => (await Cluster.LookAsync()).Nodes.SelectMany(one => one.AllDisks()).Any(
                disk => disk.Node == node.Name && disk.Name == name && disk.State == DiskState.Missing),
            () => $"Disk {name} of {node.Name} is not missed.");
        await sites.InsistAsync(node, "disk", "drain", name);
        await sites.InsistAsync(node, "disk", "remove", name, "--if-exists");
        await Cluster.Disks.MountSecondAsync(node);
        await sites.InsistAsync(node, "disk", "add", path);
        await sites.RepairAsync();
    }

    private async Task ReplaceHostAsync()
    {
        _ = await HitAsync("loses its disk");
        await sites.RepairAsync();
    }

    private async Task KillAsync()
    {
        int code = await (await HitAsync("is killed")).EndedAsync();
        Cluster.Accuse("The unit", sites.DaemonUnit.Restarts(code) ? null : "it leaves a killed daemon down");
        await Task.Delay(sites.DaemonUnit.RestartPause);
        await sites.RepairAsync();
    }

    private async Task RotAsync()
    {
        Step step = await sites.StepAsync(Checked);
        ReplicaView replica = step.OneOf<ReplicaView>([.. step.View!.Replicas]);

        // A block that is being written has no sure checksum, so only a comparison finds its rot.
        string repaired = $"of volume {Checked} differed on replicas {replica.Id}: repaired from the others";
        string[] earlier = sites.Logged(repaired);
        JudgeFault rot = JudgeFault.All.First(one => one.Name == JudgeFault.Rot);
        await rot.HitAsync(step, [Cluster.Node(replica.Node)]);
        await sites.RepairAsync();
        RepairsOfRot.AddRange(sites.Logged(repaired).Except(earlier, StringComparer.Ordinal));
    }

    private async Task FreezeAsync()
    {
        Step step = await sites.StepAsync(Database);
        string host = step.View!.Attachment!.Node;
        await JudgeFault.All.First(one => one.Name == "is frozen").HitAsync(step, [Cluster.Node(host)]);
        await sites.UntilAsync(
            async () => (await sites.VolumeAsync(Database))?.Attachment?.Node is { } next && next != host,
            () => $"Volume {Database} does not fail over from {host}.");
        await sites.FollowDatabaseAsync();
        await sites.RepairAsync();
    }

    private async Task LeaveAsync() => _ = await HitAsync("is killed");

    // The victim is a node that serves or stores one of the two lasting volumes, and most often the host.
    private async Task<TestNode> HitAsync(string fault)
    {
        Step step = await sites.StepAsync(sites.Random.Next(2) == 0 ? Database : Checked);
        TestNode[] hosts = [.. Younger.Where(one => one.Name == step.View!.Attachment?.Node)];
        TestNode node = step.OneOf<TestNode>([.. hosts, .. hosts, .. Younger.Intersect(step.Concerned)]);
        await JudgeFault.All.First(one => one.Name == fault).HitAsync(step, [node]);
        return node;
    }
}
