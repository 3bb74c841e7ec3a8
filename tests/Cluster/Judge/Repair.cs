using System.Diagnostics;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;

namespace Ublk.Tests.Cluster.Judge;

/// <summary>
/// The end of a round: an operator follows docs/operate/recovery.md until all is healthy, and then all is
/// compared with the model. Only a volume that has lost more than it is promised to survive may be given up.
/// </summary>
internal sealed class Repair(JudgedCluster cluster)
{
    // Longer than a job waits before it undoes its change, and than a daemon takes to look at its files.
    private static readonly TimeSpan s_jobPatience = TimeSpan.FromSeconds(50);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(20);

    private readonly HashSet<JudgedVolume> _expendable = [];
    private readonly SnapshotAudit _snapshots = new(cluster);
    private long _since = Stopwatch.GetTimestamp();
    private string? _ailment;
    private bool _isOverdue;

    private TestNode Asked => cluster.Up[^1];

    public async Task RunAsync()
    {
        cluster.Note("REPAIR");
        await cluster.EndFaultsAsync();
        _snapshots.Excuse();
        if (cluster.Lost.Length > 0)
        {
            await AfterLossAsync();
        }

        await UntilWellAsync();
        await _snapshots.RunAsync();
        cluster.Volumes.ForEach(volume => volume.StartLoad());
        cluster.ThrowIfAccused();
    }

    public static bool IsBusy(ClusterView view) => view.Jobs.Any(job => job.Stage == JobStage.Running);

    public static bool IsWhole(VolumeView view) => view is { Health: "healthy", IsChanging: false } &&
        view.Replicas.All(replica => replica is { Decides: true, Stage: ReplicaStage.InSync });

    private async Task<ClusterView> LookAsync()
    {
        ClusterView view = await cluster.LookAsync();
        VolumeView[] judged = [.. view.Volumes.Where(one => !cluster.GuestVolumes.Contains(one.Name))];
        return view with { Volumes = judged };
    }

    private bool IsGone(string node) => !cluster.Up.Any(one => one.Name == node);

    private bool HasWaited(TimeSpan time) => Stopwatch.GetElapsedTime(_since) > time;

    private Task<Outcome> RunAsync(params string[] words) => cluster.RunAsync(
        Asked,
        words is ["snapshot", "delete", ..] or ["backup", ..] ? words : [.. words, "--timeout", "10s"]);

    private IEnumerable<DiskView> DrainedIn(ClusterView view) =>
        view.Nodes.SelectMany(node => node.AllDisks()).Where(disk => disk.IsDraining && !IsGone(disk.Node));

    // A drain is left to end first, unless some job seems to wait for its disk.
    private async Task EndDrainsAsync(ClusterView view)
    {
        foreach (DiskView disk in DrainedIn(view).Where(_ => !IsBusy(view) || _isOverdue))
        {
            TestNode node = cluster.Node(disk.Node);
            _ = await cluster.RunAsync(node, "disk", "add", disk.Path ?? node.Data, "--timeout", "10s");
        }
    }

    // A busy host needs minutes for many remedies, so each new ailment has the whole limit.
    private async Task UntilWellAsync()
    {
        const int MostAilments = 30;
        HashSet<string> seen = new(StringComparer.Ordinal);
        _since = Stopwatch.GetTimestamp();
        do
        {
            await Wait.UntilAsync(
                async () => await IsWellAsync() || (seen.Count < MostAilments && seen.Add(_ailment!)),
                () => $"The cluster does not recover: {_ailment}.");
        }
        while (_ailment is not null);
    }

    private async Task AfterLossAsync()
    {
        await Wait.UntilAsync(HasLeaderAsync, () => "The metadata has no leader.");
        await Wait.UntilAsync(ResumePausedAsync, () => "A volume stays paused.");
        _snapshots.Excuse();

        // What a job does to the last copies shows only if it is left to its end.
        _expendable.UnionWith(cluster.Volumes.Where(volume => volume.Model.IsForfeited));
        _since = Stopwatch.GetTimestamp();
        while (_expendable.Count > 0 && IsBusy(await LookAsync()) && !HasWaited(s_jobPatience))
        {
            await Task.Delay(500);
        }

        cluster.CheckCopies();
        foreach (JudgedVolume volume in cluster.Volumes.ToList())
        {
            _since = Stopwatch.GetTimestamp();
            await Wait.UntilAsync(() => AcceptLossAsync(volume), () => $"Volume {volume.Name} cannot go on.");
        }

        // Otherwise the job that replaces a node would try for minutes to rebuild what was given up.
        foreach (VolumeView view in (await LookAsync()).Volumes.ExceptBy(
            cluster.Volumes.Select(volume => volume.Id), view => view.Id, StringComparer.Ordinal))
        {
            _ = await RunAsync("volume", "detach", view.Name, "--force", "--yes");
            _ = await RunAsync("volume", "delete", view.Name, "--yes", "--no-wait");
        }

        foreach (TestNode node in cluster.Lost)
        {
            await node.StartAsync();
            await Wait.UntilAsync(
                async () => await Asked.AskAsync("token", "create", "--json") is { Code: 0 } token &&
                    (await cluster.RunAsync(
                        node, "node", "join", token.Json.GetProperty("token").GetString()!, "--replaces",
                        node.Name, "--without-disks", "--no-wait", "--if-not-exists")).Code == 0,
                () => $"Node {node.Name} is not replaced.");
            _ = cluster.Away.TryRemove(node, out _);
        }
    }

    private async Task<bool> HasLeaderAsync()
    {
        ClusterView view = await LookAsync();
        if (cluster.MinorityIn(view) is not [TestNode survivor, ..])
        {
            return view.Leader == view.Node;
        }

        // Only a voter knows for sure who the voters are.
        if (await JudgedCluster.TryLookAsync(survivor) is { Leader: null } own &&
            cluster.MinorityIn(own).Contains(survivor))
        {
            // Its log may be old: it may forget a volume, or name replicas that have left.
            cluster.Volumes.ForEach(volume => volume.Model.Doubt(isForfeited: true));
            await survivor.KillAsync();
            _ = (await cluster.RunAsync(survivor, "metadata", "recover", "--data", survivor.Data, "--yes"))
                .Done();
            await survivor.StartAsync();
        }

        return false;
    }

    // After a recovery, the model expects nothing of a volume, so its restore may run again.
    private async Task<bool> ResumePausedAsync()
    {
        VolumeView? paused = (await LookAsync()).Volumes.FirstOrDefault(one => one.IsPaused == true);
        if (paused is not null)
        {
            _ = await RunAsync(ResumeOf(paused));
        }

        return paused is null;
    }

    private static string[] ResumeOf(VolumeView paused) =>
        ["volume", "resolve", paused.Name, "--resume", "--yes", "--no-wait"];

    private async Task<bool> AcceptLossAsync(JudgedVolume volume)
    {
        VolumeView? view = (await LookAsync()).Volumes.FirstOrDefault(one => one.Id == volume.Id);
        ReplicaView[] voting = [.. view?.Replicas.Where(one => one.Decides || one.IsExcluded == true) ?? []];
        ReplicaView[] kept = [.. voting.Where(replica => !IsGone(replica.Node))];
        if (_expendable.Contains(volume))
        {
            await volume.StopLoadAsync();
            if (kept.Length == 0 || HasWaited(s_patience))
            {
                return await GiveUpAsync(volume);
            }

            volume.Model.Accept([.. kept.Select(volume.Read)]);
        }

        return kept.Length == voting.Length || await RunAsync(
            [
                "volume", "accept-loss", volume.Name, "--yes", "--keep", .. kept.Select(one => one.Node),
                "--is-off", .. cluster.Lost.Select(node => node.Name),
            ]) is var outcome && (outcome.Code == 0 || outcome.Error.Contains(
                "without any loss", StringComparison.Ordinal));
    }

    private async Task<bool> GiveUpAsync(JudgedVolume volume)
    {
        cluster.Note($"volume {volume.Name} is given up");
        await volume.StopLoadAsync();
        return cluster.Volumes.Remove(volume);
    }

    // After a power cut, a writer may rightly refuse to go on for the client that it had.
    private Task EndAsync(JudgedVolume volume) => _expendable.Contains(volume) ? GiveUpAsync(volume)
        : RunAsync("volume", "detach", volume.Name, "--force", "--yes");

    private async Task<bool> IsWellAsync()
    {
        cluster.ThrowIfAccused();
        ClusterView view = await LookAsync();
        await EndDrainsAsync(view);
        string[] lost = await _snapshots.ExcusedLossesAsync();
        foreach (VolumeView half in view.Volumes.Where(one => one.Restore is { } restore &&
            (lost.Contains(restore.Snapshot) || _snapshots.HasLostSource(restore))))
        {
            await Task.WhenAll(cluster.Volumes.FindAll(one => one.Id == half.Id).Select(GiveUpAsync));
        }

        string[][] remedies =
        [
            .. lost.Select(title => (string[])["snapshot", "delete", title, "--yes"]),
            .. view.Nodes.Where(node => node.Standing != NodeStanding.Active && !IsBusy(view)).Select(
                node => IsGone(node.Name) ? ["node", "remove", node.Name, "--yes"]
                    : (string[])["node", "uncordon", node.Name]),
            .. view.Volumes.Select(volume => RemedyOf(volume, IsBusy(view))).OfType<string[]>(),
        ];
        foreach (string[] remedy in remedies)
        {
            await Task.Delay((await RunAsync(remedy)).Code == 0 ? 0 : 1000);
        }

        List<JudgedVolume> unwell =
            cluster.Volumes.FindAll(volume => !view.Volumes.Any(one => one.Id == volume.Id && IsWhole(one)));
        if (HasWaited(s_patience))
        {
            _isOverdue = true;
            cluster.Note((await Asked.AskAsync("status")).Text.ReplaceLineEndings(" | "));
            foreach (JudgedVolume volume in unwell.Where(one => _expendable.Contains(one) ||
                (one.Model.IsDoubted && view.Volumes.Any(it => it.Id == one.Id && it.Health == "suspended"))))
            {
                await EndAsync(volume);
            }

            _since = Stopwatch.GetTimestamp();
        }

        _ailment = remedies is [var first, ..] ? $"'{string.Join(' ', first)}' is still needed"
            : AilmentOf(view, unwell);
        if (_ailment is null &&
            (await Task.WhenAll(cluster.Volumes.ToList().Select(AuditAsync))).Contains(false))
        {
            _ailment = "a volume that is called healthy cannot be read";
        }

        return _ailment is null;
    }

    private string? AilmentOf(ClusterView view, List<JudgedVolume> unwell)
    {
        if (view.Jobs.FirstOrDefault(one => one.Stage == JobStage.Running) is { } job)
        {
            return $"{job.Title}: {job.Step}";
        }

        if (view.Nodes.FirstOrDefault(node => !node.IsReachable) is { } away)
        {
            return $"{away.Name} does not answer";
        }

        int voters = view.Nodes.Count(node => node.IsVoter);
        if (voters != 3)
        {
            return $"{voters} nodes vote";
        }

        if (DrainedIn(view).FirstOrDefault() is { } disk)
        {
            return $"{disk.Title()} is still drained";
        }

        if (view.Volumes.Count != cluster.Volumes.Count)
        {
            return $"it has {view.Volumes.Count} volumes";
        }

        return unwell is [var first, ..]
            ? Describe(view.Volumes.FirstOrDefault(one => one.Id == first.Id))
            : null;
    }

    private static string Describe(VolumeView? view) => view is null ? "a volume is gone" :
        $"volume {view.Name} is {view.Health}, {view.Attachment?.Stage} on {view.Attachment?.Node}, with " +
        string.Join(", ", view.Replicas.Select(one => $"{one.Node} {one.Stage} {one.Problem}".TrimEnd()));

    // In any other volume, a scrub would hide that the replicas have come to differ.
    private bool MayBeDamaged(JudgedVolume volume) =>
        volume.Harmed.ContainsValue(Harm.Image) || _expendable.Contains(volume);

    private string[]? RemedyOf(VolumeView view, bool isBusy)
    {
        JudgedVolume? volume = cluster.Volumes.Find(one => one.Id == view.Id);
        ReplicaView? bad = view.Replicas.FirstOrDefault(replica => IsGone(replica.Node) ||
            (!isBusy && replica is { Decides: false, IsExcluded: not true }) ||
            (replica.Stage == ReplicaStage.Closed &&
                volume?.Harmed.GetValueOrDefault(cluster.Node(replica.Node)) == Harm.Image));
        string[] others = [.. view.Replicas.Where(one => one.Decides && one != bad).Select(one => one.Node)];

        // During a change of the replicas, the old group needs its quorum too.
        bool lacksQuorum =
            others.Length < view.WriteQuorum || view is { IsChanging: true, Health: "suspended" };
        return view switch
        {
            { Attachment: null } when volume is null => ["volume", "delete", view.Name, "--yes", "--no-wait"],
            _ when volume is null => ["volume", "detach", view.Name, "--force", "--yes"],
            { IsPaused: true } => ResumeOf(view),
            { Class: not (null or "") } or { ScrubDueAt: not null } when !volume.KeepsScrubs =>
                ["volume", "set", view.Name, "--class", "any", "--scrub", "never"],
            { Sharing: { } two } => ["volume", "unshare", view.Name, two.Source.Node, "--force", "--yes"],
            _ when bad is { Decides: true } && lacksQuorum && !IsGone(bad.Node) =>
                ["volume", "accept-loss", view.Name, "--yes", "--is-off", bad.Node, "--keep", .. others],
            { Restore: { IsOfBackup: true } begun } =>
                ["backup", "recover", volume.Repository, begun.Snapshot, "--in-place", "--yes"],
            { Restore: { Problem: not null } failed } =>
                ["snapshot", "rollback", failed.Snapshot, "--no-undo", "--yes"],
            { Restore: not null } => null,
            _ when view.Attachment?.Requested?.Nbd is null || IsGone(view.Attachment.Node) =>
                ["volume", "attach", view.Name, "--takeover", "--yes", "--nbd"],
            { Health: "degraded" } when !isBusy && MayBeDamaged(volume) &&
                view.Replicas.All(one => one is { Decides: true, Stage: ReplicaStage.InSync }) =>
                ["volume", "scrub", view.Name],
            _ when bad is null || (isBusy && bad.Decides) => null,
            _ => bad.Decides ? ["volume", "replace-replica", view.Name, $"{bad.Id}"]
                : ["volume", "remove-replica", view.Name, $"{bad.Id}", "--yes"],
        };
    }

    // Reads the volume, and then its images for as long as it is called healthy. False if it is not.
    private async Task<bool> AuditAsync(JudgedVolume volume)
    {
        await volume.StopLoadAsync();
        for (long start = Stopwatch.GetTimestamp(); ; await Task.Delay(200))
        {
            VolumeView? view = (await LookAsync()).Volumes.FirstOrDefault(one => one.Id == volume.Id);
            if (view is null || !IsWhole(view) || await ReadAsync(volume, view) is not { } bytes)
            {
                return false;
            }

            cluster.Accuse($"Volume {volume.Name}", volume.Model.Check(bytes));
            cluster.ThrowIfAccused();
            if (volume.MayHaveRot)
            {
                TestNode host = cluster.Node(view.Attachment!.Node);
                volume.MayHaveRot = (await cluster.RunAsync(host, "volume", "scrub", volume.Name)).Code != 0;
                return false;
            }

            // A resize that has failed may have made an image longer.
            string? problem = view.Replicas.Where(replica => !volume.Read(replica).AsSpan().StartsWith(bytes))
                .Select(replica => $"the image on {replica.Node} is not what the volume reads; " +
                    volume.Model.Check(volume.Read(replica))).FirstOrDefault();
            if (problem is null)
            {
                volume.Model.Audited(bytes);
                volume.Harmed.Clear();
                volume.Quorum = view.Degrade == DegradePolicy.Auto ? 1
                    : Math.Min(view.WriteQuorum, view.WantedReplicasQuorum ?? view.WriteQuorum);
                return true;
            }

            cluster.Accuse(
                $"'healthy' for volume {volume.Name}",
                Stopwatch.GetElapsedTime(start) > s_patience ? problem : null);
        }
    }

    private async Task<byte[]?> ReadAsync(JudgedVolume volume, VolumeView view)
    {
        byte[] bytes = new byte[view.SizeBytes];
        string socket = cluster.Node(view.Attachment!.Node).SocketOf(view.Name);
        try
        {
            using NbdClient client = await NbdClient.ConnectAsync(socket, view.Name, default);
            uint[] errors = await Task.WhenAll(Enumerable.Range(0, bytes.Length / AdminRequests.Mebibyte)
                .Select(piece => piece * AdminRequests.Mebibyte)
                .Select(at => client.ReadAsync(at, bytes.AsMemory(at, AdminRequests.Mebibyte))))
                .WaitAsync(Wait.Limit);
            if (errors.All(error => error == 0))
            {
                return bytes;
            }

            bool mayFail = volume.Model.IsDoubted;
            cluster.Accuse($"'healthy' for volume {view.Name}", mayFail ? null : "it cannot be read");
            await EndAsync(volume);
        }
        catch (IOException failure)
        {
            cluster.Note($"volume {view.Name} is healthy, but its export says: {failure.Message}");
        }

        return null;
    }
}
