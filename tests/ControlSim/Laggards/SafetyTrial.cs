namespace Ublk.ControlSim;

/// <summary>
/// Ends a history that has settled: whatever the cluster calls safe beside a silent fault must be safe. It
/// stops a node that the plans allow, and the metadata and the volumes must go on.
/// </summary>
internal sealed class SafetyTrial(Step step)
{
    public const string Stopped = "a node is stopped beside a silent fault";
    public const string Unwarned = "a volume fails over beside an unnoticed fault";

    private const int NoticeMs = 15_000, FailoverMs = 20_000;

    // More than a slow link carries until the plans are asked.
    private const int Changes = (NoticeMs / SilentFaults.EntryMs) + 2;

    private readonly Cluster _cluster = step.Cluster;
    private readonly World _world = step.World;

    public static Task RunAsync(Step step) => step.TryAsync(_ => new SafetyTrial(step).PlayAsync());

    public static async Task ChangeAsync(Step step, int times)
    {
        for (int time = 0; time < times; time++)
        {
            _ = await step.CallAsync(VolumeApi.LabelVolume.For(step.Name), new()
            {
                Labels = new Dictionary<string, string>(StringComparer.Ordinal) { ["trial"] = $"{time}" },
            });
        }
    }

    private async Task PlayAsync()
    {
        if (_cluster.Hosts.Exists(host => host.IsMember && (!host.IsUp || host.Level < ClusterRules.Level)) ||
            _cluster.Voters.Count < 3)
        {
            return;
        }

        // A node that has just returned is not judged yet.
        await _world.Time.DelayAsync(NoticeMs);
        if (step.Random.OneIn(5))
        {
            await ZeroedLogTrial.PlayAsync(step);
            return;
        }

        Host silent = step.Random.Pick(_cluster.Hosts.Where(host => host.IsMember));
        step.Daemon = step.Random.Pick(_cluster.Daemons.Where(one => one.Host != silent));
        _world.Watch(step.Random.Pick(SilentFaults.Lasting).RunAsync(silent.Disks[0], lastsMs: 600_000));
        if (step.Random.OneIn(3))
        {
            await FailOverUnwarnedAsync(silent);
            return;
        }

        await _world.Time.DelayAsync(2000);

        // The other faults of a voter show without a change.
        bool needsChanges = silent.Silence == Silence.SlowLink || !_cluster.Voters.Contains(silent);
        _ = await step.TryAsync(_ => ChangeAsync(step, needsChanges ? Changes : step.Random.Next(2)));
        await _world.Time.DelayAsync(NoticeMs - 2000);
        await RequireShownAsync(silent);

        // As in a rolling upgrade: the cluster has not judged the new daemon yet.
        if (silent.Silence == Silence.ClosedLogPort && step.Random.OneIn(2))
        {
            await Fault.Stop.RunAsync(silent.Disks[0], lastsMs: 100);
            await _world.Time.DelayAsync(2000);
        }

        await StopWhatIsSafeAsync(silent);
    }

    private async Task RequireShownAsync(Host silent)
    {
        if (_cluster.Leader?.Host == silent)
        {
            _world.Fail("a failed voter leads", $"{silent.Name} has a {silent.Silence}");
        }

        NodeView shown = (await step.CallAsync(ClusterApi.Status)).Nodes.Single(one => one.Id == silent.Id);
        if ((_cluster.Voters.Contains(silent) && shown.Votes()) ||
            (silent.Silence == Silence.HungLog && shown.TakesWork()))
        {
            _world.Fail("silent fault is not shown", $"{silent.Name} has a {silent.Silence}, but seems well");
        }
    }

    private async Task StopWhatIsSafeAsync(Host silent)
    {
        UpgradeView plan = await step.CallAsync(NodeApi.PlanUpgrade);
        string name = step.Random.Pick(plan.Restarts.Where(one => one.IsSafe)).Node;
        Host stopped = _cluster.HostOf(step.State.Nodes.First(one => one.IsMember && one.Name == name).Id);
        VolumeRecord[] served = [.. step.State.Volumes.Where(volume => HostOf(volume.Id) is { } host &&
            host != stopped && host != silent && volume.Attachment is { IsTemporary: false } &&
            WriterNeeds.ShortageOf(volume, one => one.Node != stopped.Id) is null)];
        VolumeRecord[] moving = MustFailOver(stopped, silent);
        _ = _world.Reached.Add(Stopped);
        stopped.Kill();
        _cluster.Stir();
        await _world.Time.DelayAsync(FailoverMs);
        if (_cluster.Leader is null)
        {
            _world.Fail("a safe stop stops the metadata", $"{name} was needed beside {silent.Name}");
        }

        RequireServed([.. served, .. moving], stopped);
        bool WasGiven(VolumeRecord volume) => _cluster.States.Any(state =>
            state.Revision > volume.Version && state.VolumeWithId(volume.Id)?.Attachment?.Node == silent.Id);
        if (silent != stopped && silent.Silence == Silence.HungLog &&
            Array.Find(moving, WasGiven) is { } given)
        {
            _world.Fail("given to a node that lags", $"{silent.Name} got {given.Name}");
        }
    }

    // Nothing has changed since the fault began, so the cluster cannot know of it before the failover.
    private async Task FailOverUnwarnedAsync(Host silent)
    {
        Host dead = step.Random.Pick(_cluster.Hosts.Where(host => host != silent && host.IsMember &&
            !(_cluster.Voters.Contains(host) && _cluster.Voters.Contains(silent)) &&
            MustFailOver(host, silent) is not []));
        VolumeRecord[] moving = MustFailOver(dead, silent);
        _ = _world.Reached.Add(Unwarned);
        dead.Kill();
        _cluster.Stir();

        await _world.Time.DelayAsync(FailoverMs);
        RequireServed(moving, dead);
    }

    private VolumeRecord[] MustFailOver(Host from, Host silent) =>
    [
        .. step.State.Volumes.Where(volume =>
            volume is { Failover: FailoverPolicy.Auto, Failovers: null, Sharing: null } &&
            volume is { Attachment.IsTemporary: false, IsChanging: false } && HostOf(volume.Id) == from &&
            WriterNeeds.ShortageOfAll(volume, one => one.Node != from.Id &&
                (one.Node != silent.Id || silent.Silence != Silence.ClosedPeerPort) &&
                _cluster.Find(volume, one) is { } replica && CopyCheck.IsSound(replica)) is null &&
            _cluster.Hosts.Exists(host => host != from && host != silent && host.HasDevices &&
                step.State.Node(host.Id) is { TakesData: true })),
    ];

    private void RequireServed(VolumeRecord[] volumes, Host stopped)
    {
        if (Array.Find(volumes, volume => HostOf(volume.Id) is null) is { } unserved)
        {
            _world.Fail("stops beside a silent fault", $"{unserved.Name} needed {stopped.Name}");
        }
    }

    private Host? HostOf(string volume) =>
        step.State.VolumeWithId(volume) is { Attachment: { } attachment } record &&
        _cluster.HostOf(attachment.Node) is { Daemon: { } daemon } host &&
        daemon.Volumes.Find(record.Name) is { IsServed: true } ? host : null;
}
