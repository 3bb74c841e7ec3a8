using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;

namespace Ublk.Tests.Cluster.Judge;

/// <summary>Something that an operator does. It may fail, and tells the model what it has done.</summary>
/// <param name="Weight">How often it is chosen, relative to the others.</param>
/// <param name="Changes">How often the volume's status changes during it; its fault follows one.</param>
/// <param name="Fits">Whether it makes sense now.</param>
/// <param name="RunAsync">Does it, and returns whether it has succeeded.</param>
internal sealed record JudgeVerb(
    string Name, int Weight, int Changes, Func<Step, bool> Fits, Func<Step, Task<bool>> RunAsync)
{
    private const string AddedClass = "fast";

    /// <summary>The tour takes them in this order, so a verb follows those whose results it needs.</summary>
    public static JudgeVerb[] All { get; } =
    [
        new("create", 3, 2, step => step.View is null, step => CreateAsync(step, null)),
        new("delete", 2, 3, step => step.View is not null, step => RecreateAsync(step, null)),
        new("attach", 6, 1, step => step.IsKept && !step.IsServed, step => AttachAsync(step)),
        new("takeover", 2, 1, step => step.IsServed, step => AttachAsync(step, "--takeover", "--yes")),
        new("node takeover", 2, 1, step => step.IsServed, TakeOverNodeAsync),
        new("move", 2, 2, step => step.IsServed,
            step => step.StoppedAsync("volume", "move", step.Name, step.Other.Name)),
        new("share", 2, 3, step => step.IsServed, MigrateAsync),
        new("resize", 2, 1, step => step.IsKept, step => step.ChangeAsync(
            "volume", "resize", step.Name, $"{step.View!.SizeBytes + AdminRequests.Mebibyte}")),
        new("snapshot create", 2, 0, step => step.IsKnown, SnapshotAsync),
        new("rollback", 3, 7, step => step.IsKnown && step.Snapshots is not [], step => RollBackAsync(step)),
        new("rollback --no-undo", 2, 4, step => step.IsKnown && step.Snapshots is not [],
            step => RollBackAsync(step, "--no-undo")),
        new("snapshot delete", 1, 0, step => step.Snapshots is not [], DeleteSnapshotAsync),
        new("backup", 2, 0, step => step.IsKnown, BackUpAsync),
        new("recover --in-place", 2, 6, step => step.IsKnown && step.Volume!.Backups is not [], PutBackAsync),
        new("scrub", 1, 0, step => step.IsServed, step => step.ChangeAsync("volume", "scrub", step.Name)),
        new("replace-replica", 4, 5, step => step.IsKept, step => step.ChangeAsync(
        [
            "volume", "replace-replica", step.Name, $"{step.Replica.Id}", "--node", step.Spare.Name,
            .. step.MayDropSnapshots(step.Volume!),
        ])),
        new("add-replica", 3, 5, step => step.IsKept && step.View!.Replicas.Count < 3,
            step => step.ChangeAsync("volume", "add-replica", step.Name, "--node", step.Spare.Name)),
        new("remove-replica", 1, 2, step => step.IsKept && step.View!.Replicas.Count > 1, RemoveReplicaAsync),
        new("node drain", 1, 4, step => step.IsKept, step => step.StoppedAsync(step.Cluster.Volumes,
            ["node", "drain", step.Replica.Node, .. step.MayDropSnapshots(step.Cluster.Volumes)])),
        new("node clean", 1, 0, _ => true, step => step.ChangeAsync("node", "clean", step.Other.Name)),
        new("disk add", 3, 0, _ => true, AddDiskAsync)
        {
            PrepareAsync = step => step.Cluster.Disks.MountSecondAsync(step.Asked),
        },
        new("disk drain", 3, 5, step => step.IsKept, DrainDiskAsync),
        new("set --replicas", 3, 5, step => step.IsKept, SetReplicasAsync),
        new("set --class", 2, 4, step => step.IsKept && step.Cluster.Disks.HasSecond,
            step => step.ChangeAsync("volume", "set", step.Name, "--class", AddedClass)),
        new("set", 2, 1, step => step.IsKept, step => step.ChangeAsync(
            "volume", "set", step.Name, "--ack", step.OneOf(["applied", "durable"]),
            "--on-quorum-loss", step.OneOf(["suspend", "error"]), "--scrub", step.OneOf(["never", "10s"]),
            "--failover", step.OneOf(["manual", "auto"]), "--local", step.OneOf(["stay", "follow"]),
            "--limit-iops", step.OneOf(["none", "100"]))),
        Restore("--from", 2), Restore("--from-backup", 2), Restore("--from-image", 1),
    ];

    /// <summary>What is done to the hosts first, where no fault may interrupt it.</summary>
    public Func<Step, Task> PrepareAsync { get; private init; } = _ => Task.CompletedTask;

    /// <summary>Creates the step's volume, empty or from a source, and attaches it.</summary>
    public static async Task<bool> CreateAsync(Step step, Source? from)
    {
        Random random = step.Random;
        (int replicas, int quorum, string degrade) = step.Shape;
        TestNode[] nodes = [.. step.Cluster.Up.OrderBy(_ => random.Next()).Take(replicas)];
        var volume = new JudgedVolume(step.Cluster, step.Name, from?.Model.Copy() ?? new(), random.Next())
        {
            Quorum = degrade == "auto" ? 1 : quorum,
        };
        step.Cluster.Volumes.Add(volume);
        step.Concerned = nodes;
        Outcome made = await step.RunAsync(
        [
            "volume", "create", step.Name, "--quorum", $"{quorum}", "--degrade", degrade, "--json",
            "--failover", step.OneOf(["manual", "auto"]), .. step.OneOf<string[]>([[], [], ["--checksums"]]),
            .. from is { } source ? [source.Option, source.Name] : (string[])["--size", "4M"],
            .. nodes.SelectMany(node => (string[])["--node", node.Name]), .. step.Timeout(),
        ]);
        if (made.Code != 0)
        {
            _ = step.Cluster.Volumes.Remove(volume);
            return false;
        }

        volume.Id = made.Json.GetProperty("id").GetString();
        _ = await AttachAsync(step);
        volume.StartLoad();
        return true;
    }

    public static async Task<bool> SnapshotAsync(Step step)
    {
        (string name, JudgedVolume volume) = ($"s{step.Number}", step.Volume!);
        Func<VolumeModel> cut = volume.Model.BeginCut();
        Outcome made = await step.RunAsync("snapshot", "create", step.Name, "--name", name, "--json");
        if (made.Code == 0)
        {
            int copies = made.Json.GetProperty("snapshots")[0].GetProperty("copies").GetArrayLength();
            volume.Snapshots.Add(new($"{step.Name}@{name}", cut()) { Copies = copies });
        }

        return made.Code == 0;
    }

    private static JudgeVerb Restore(string option, int weight) => new(
        $"create {option}", weight, 5, step => step.SourcesFor(option) is not [],
        step => RecreateAsync(step, step.OneOf(step.SourcesFor(option))));

    // A delete that fails may still happen, so the volume is given up in any case.
    private static async Task<bool> RecreateAsync(Step step, Source? from)
    {
        if (step.Volume is { } old)
        {
            _ = step.Cluster.Volumes.Remove(old);
            await old.StopLoadAsync();
        }

        _ = await step.ChangeAsync("volume", "detach", step.Name, "--force", "--yes");
        return await step.ChangeAsync("volume", "delete", step.Name, "--yes", "--if-exists") &&
            await CreateAsync(step, from);
    }

    private static Task<bool> AttachAsync(Step step, params string[] options) =>
        step.ChangeAsync(["volume", "attach", step.Name, "--node", step.Other.Name, .. options, "--nbd"]);

    // Without faults the host answers, and the refusal is the success.
    private static async Task<bool> TakeOverNodeAsync(Step step)
    {
        string host = step.View!.Attachment!.Node;
        if (!step.Cluster.IsCalm)
        {
            return await step.ChangeAsync("node", "takeover", host, "--yes");
        }

        return (await step.RunAsync("node", "takeover", host, "--yes")).Code == (int)ExitCode.Busy;
    }

    private static async Task<bool> MigrateAsync(Step step)
    {
        JudgedVolume volume = step.Volume!;
        volume.IsMigrated = false;
        if (!await step.ChangeAsync("volume", "share", step.Name, step.Other.Name))
        {
            return false;
        }

        await volume.StopLoadAsync();
        volume.IsMigrated = true;
        volume.StartLoad();
        await Task.Delay(step.Random.Next(600));
        return await step.ChangeAsync("volume", "unshare", step.Name, step.View!.Attachment!.Node);
    }

    private static Task<bool> RollBackAsync(Step step, params string[] options)
    {
        JudgedSnapshot target = step.OneOf(step.Snapshots);
        return GoBackAsync(
            step, target.Model,
            ["snapshot", "rollback", target.Title, .. options, .. step.Timeout(seconds: 20)]);
    }

    private static Task<bool> PutBackAsync(Step step)
    {
        (string backup, VolumeModel model) = step.OneOf([.. step.Volume!.Backups]);
        return GoBackAsync(step, model, ["backup", "recover", step.Cluster.Repository, backup, "--in-place"]);
    }

    // A command that fails may still happen. The volume then has no load until the audit has found out.
    private static async Task<bool> GoBackAsync(Step step, VolumeModel target, string[] command)
    {
        JudgedVolume volume = step.Volume!;
        await volume.StopLoadAsync();
        if (step.IsServed && !await step.ChangeAsync("volume", "detach", step.Name))
        {
            volume.StartLoad();
            return false;
        }

        Func<VolumeModel> present = volume.Model.BeginCut();
        volume.Model.BeginRollback(target);
        Outcome outcome = await step.RunAsync([.. command, "--yes"]);
        if (outcome.Code != 0)
        {
            return false;
        }

        string? undo = outcome.Output.Split()
            .LastOrDefault(word => word.Contains("@undo-", StringComparison.Ordinal))?.TrimEnd('.', ';');
        bool hasUndo = undo is not null && undo != command[2];
        if (hasUndo)
        {
            volume.Snapshots.Add(new(undo!, present()) { Copies = 1 });
        }

        volume.Model.EndRollback();
        _ = await AttachAsync(step);
        volume.StartLoad();
        return hasUndo != command.Contains("--no-undo");
    }

    private static async Task<bool> DeleteSnapshotAsync(Step step)
    {
        JudgedSnapshot snapshot = step.OneOf(step.Snapshots);
        snapshot.IsDeleted = true;
        return (await step.RunAsync("snapshot", "delete", snapshot.Title, "--yes")).Code == 0 &&
            await step.RunAsync("snapshot", "delete", snapshot.Title, "--yes")
                is { Code: (int)ExitCode.NotFound };
    }

    private static async Task<bool> BackUpAsync(Step step)
    {
        (JudgedCluster cluster, JudgedVolume volume) = (step.Cluster, step.Volume!);
        Func<VolumeModel> cut = volume.Model.BeginCut();
        Outcome run =
            await step.RunAsync("backup", "run", cluster.Repository, step.Name, "--local", "--json");
        if (run.Code == 0)
        {
            (VolumeModel model, string file) = (cut(), cluster.PathOf($"{step.Number}.raw"));
            string name = run.Json.GetProperty("backup").GetString()!;
            _ = (await step.RunAsync("backup", "restore", cluster.Repository, name, file)).Done();
            cluster.Accuse($"Backup {name}", model.Check(await File.ReadAllBytesAsync(file)));
            cluster.Sources.Add(new("--from-backup", $"{cluster.Repository}:{name}", model));
            cluster.Sources.Add(new("--from-image", file, model));
            volume.Backups.Add((name, model));
        }

        return run.Code == 0;
    }

    private static Task<bool> RemoveReplicaAsync(Step step)
    {
        // Another removal may be under way, so one replica may be all that is left.
        step.Volume!.Quorum = 1;
        return step.ChangeAsync(
        [
            "volume", "remove-replica", step.Name, $"{step.Replica.Id}", "--yes",
            .. step.MayDropSnapshots(step.Volume),
        ]);
    }

    private static Task<bool> SetReplicasAsync(Step step)
    {
        int count = step.OneOf([.. Enumerable.Range(1, 3).Where(one => one != step.View!.Replicas.Count)]);
        step.Volume!.Quorum = Math.Min(step.Volume.Quorum, count);
        return step.ChangeAsync("volume", "set", step.Name, "--replicas", $"{count}", "--yes", "--wait");
    }

    private static Task<bool> AddDiskAsync(Step step) =>
        step.ChangeAsync("disk", "add", JudgedDisks.SecondOf(step.Asked), "--class", AddedClass);

    private static Task<bool> DrainDiskAsync(Step step)
    {
        ReplicaView replica = step.Replica;
        return step.ChangeAsync(
        [
            "disk", "drain", replica.Disk ?? DiskRecord.FirstName, "--node", replica.Node,
            .. step.MayDropSnapshots(step.Cluster.Volumes),
        ]);
    }
}
