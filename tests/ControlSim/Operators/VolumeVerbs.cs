namespace Ublk.ControlSim;

/// <summary>The commands for volumes, their attachments and their replicas.</summary>
internal static class VolumeVerbs
{
    public static Verb[] Attachments { get; } =
    [
        new("attach", 3, step => AttachAsync(step, step.Prefer(one => one.Attachment is null), false)),
        new("takeover", 1, step => AttachAsync(step, step.Prefer(IsUsed), takesOver: true)),
        new("detach", 3, DetachAsync),
        new("move", 2, step => step.ChangeAsync(
            VolumeApi.MoveVolume.For(step.Prefer(IsUsed)), new(step.Node.Name),
            now => step.AttachmentOnNode(now) is not null)),
        new("share", 1, ShareAsync),
    ];

    public static Verb[] Moves { get; } =
    [
        new("add-replica", 2, step =>
            AddReplicaAsync(step, new(step.Random.OneIn(3) ? step.Node.Name : null))),
        new("remove-replica", 2, step => RemoveReplicaAsync(
            step, step.Random.Pick(step.Volume.Replicas).Id, quorum: step.Random.Next(2))),
        new("replace-replica", 4, step => ReplaceReplicaAsync(
            step, step.Random.Pick(step.Volume.Replicas).Id, step.Random.OneIn(3) ? step.Node.Name : null)),
        new("set replicas", 3, SetReplicasAsync),
        new("set class", 2, step => SetAsync(step, new() { Class = step.Random.Pick(["fast", "fast", ""]) })),
    ];

    public static Verb[] Replicas { get; } =
    [
        .. Moves,
        new("set local", 1, step => SetAsync(step, new() { Local = LocalPolicy.Follow })),
        new("set quorum", 1, step => SetAsync(
            step, new() { WriteQuorum = step.Random.Next(step.Volume.Replicas.Count) + 1 })),
        new("set degrade", 1, step => SetAsync(step, new() { Degrade = (DegradePolicy)step.Random.Next(2) })),
        new("set scrub", 1, step => SetAsync(step, new() { ScrubSeconds = 20 })),
        new("job cancel", 2, CancelAsync),
        new("scrub", 2, async step =>
            await step.AwaitAsync(await step.CallAsync(VolumeApi.ScrubVolume.For(step.Prefer(IsUsed))))),
    ];

    public static Verb[] Volumes { get; } =
    [
        new("create", 1, CreateAsync),
        new("delete", 1, step => step.AchieveAsync(
            VolumeApi.DeleteVolume.For(step.Prefer(one => !IsUsed(one))), Nothing.Value,
            state => state.Volume(step.Name) is null)),
        new("rename", 1, step => step.ChangeAsync(
            VolumeApi.RenameVolume.For(step.Prefer(one => !IsUsed(one))), new(FreeName(step)),
            now => now.Name != step.Name)),
        new("label", 1, step => step.ChangeAsync(
            VolumeApi.LabelVolume.For(step.Name),
            new() { Labels = new Dictionary<string, string>(StringComparer.Ordinal) { ["tier"] = "gold" } },
            now => now.Policies.LabelOf("tier") == "gold")),
        new("resize", 2, ResizeAsync),
        new("explain", 2, step => step.World.Check<HealthCheck>().ExplainAsync(step)),
        new("advice", 2, Adviser.FollowAsync),
    ];

    public static bool IsUsed(VolumeRecord volume) => volume.Attachment is { IsTemporary: false };

    /// <summary>Names are used again, so that a late request may meet another volume.</summary>
    public static string FreeName(Step step) =>
        Enumerable.Range(1, 99).Select(number => $"v{number}").First(name => step.State.Volume(name) is null);

    public static async Task CreateAsync(Step step)
    {
        int nodes = step.State.Nodes.Count(node => node.TakesReplicas);
        int encrypted = step.State.Nodes.Count(node => node.TakesReplicas &&
            node.Disks.Any(disk => step.Cluster.HostOf(node.Id).Disk(disk.Name).IsEncrypted));
        nodes = encrypted > 0 ? encrypted : nodes;
        var request = new VolumeRequest
        {
            Name = FreeName(step), SizeBytes = 4 * Block.Bytes, HasChecksums = step.Random.OneIn(3),
            Replicas = Math.Min(nodes, step.Random.Pick([1, 2, 2, 3, 3, 3, 5])),
            Failover = (FailoverPolicy)step.Random.Next(3),
        };
        await step.AchieveAsync(
            VolumeApi.CreateVolume, request,
            state => state.Volume(request.Name) is { Standing: VolumeStanding.Ready });
        step.Volume = step.States.Select(state => state.Volume(request.Name)).Last(one => one is not null)!;
    }

    public static async Task FindDamageAsync(Step step)
    {
        _ = step.Prefer(one => one is { HasChecksums: false, Replicas.Count: 2 });
        await Fault.Named("rot").RunAsync(step.Cluster.DiskOf(step.Random.Pick(step.Volume.Replicas)), 0);
        await SetAsync(step, new() { ScrubSeconds = 10 });
        await step.World.Time.DelayAsync(step.Random.Next(15_000));
    }

    public static async Task AttachAsync(Step step, string volume, bool takesOver)
    {
        bool IsDone(VolumeRecord now) => step.AttachmentOnNode(now) is { IsDevice: true };
        try
        {
            await step.ChangeAsync(
                VolumeApi.AttachVolume.For(volume),
                new() { Node = step.Node.Name, Ublk = true, TakesOver = takesOver }, IsDone);
        }
        catch (CommandException refusal) when (refusal.Message.Contains("is attached in epoch") &&
            step.State.Volume(volume) is { } now && IsDone(now))
        {
            step.World.Fail("attach lost to the same attach", refusal.Message);
        }
    }

    public static Task SetAsync(Step step, VolumeSettings settings) =>
        step.CallAsync(VolumeApi.SetVolume.For(step.Name), settings);

    public static Task AddReplicaAsync(Step step, ReplicaRequest request)
    {
        step.World.Check<NumberCheck>().AllowOneMore(step);

        // While a job runs, the same command only waits for it.
        string?[] begun = [.. step.State.Jobs.SelectMany(job => job.Steps).Select(one => one.Incarnation)];
        return step.ChangeAsync(
            VolumeApi.AddReplica.For(step.Name), request,
            now => now.Replicas.Any(one => now.IsWanted(one.Id) &&
                (begun.Contains(one.Incarnation) || !step.Volume.WholeGroup.Replicas.Contains(one.Id))));
    }

    public static Task RemoveReplicaAsync(Step step, uint replica, int quorum = 0)
    {
        step.World.Check<NumberCheck>().AllowOneFewer(step);
        return step.ChangeAsync(
            VolumeApi.RemoveReplica.For(step.Name, replica), new(null, quorum),
            now => !now.IsWanted(replica));
    }

    public static Task ReplaceReplicaAsync(Step step, uint replica, string? node) => step.ChangeAsync(
        VolumeApi.ReplaceReplica.For(step.Name, replica), new(node), now => !now.IsWanted(replica));

    public static async Task CancelAsync(Step step)
    {
        for (Task late = step.World.Time.DelayAsync(8000);
            !late.IsCompleted && !step.State.Jobs.Any(job => job.IsRunning);)
        {
            _ = await Task.WhenAny(late, step.Cluster.Committed.Next);
        }

        await step.World.Time.DelayAsync(step.Random.Next(5 * step.World.CopyMs));
        ulong id = step.Random.Pick(step.State.Jobs.Where(job => job.IsRunning)).Id;
        _ = await step.CallAsync(ClusterApi.CancelJob.For(id));
        if (step.State.Jobs.Any(job => job.Id == id && job.IsRunning))
        {
            step.World.Fail("not cancelled", $"job {id} still runs");
        }
    }

    private static Task SetReplicasAsync(Step step) => SetAsync(step, new()
    {
        Replicas =
            Math.Max(1, step.Volume.WholeGroup.Replicas.Count + step.Random.Pick([-2, -1, -1, 0, 1, 1])),
    });

    private static Task ResizeAsync(Step step)
    {
        long bytes = Math.Min(Block.Most * Block.Bytes, step.Volume.Configuration.SizeBytes + Block.Bytes);
        return step.ChangeAsync(
            VolumeApi.ResizeVolume.For(step.Name), new(bytes), now => now.Configuration.SizeBytes >= bytes);
    }

    // A node that answers detaches the volume itself, and its successor's commit may overtake its own.
    private static Task DetachAsync(Step step)
    {
        string name = step.Prefer(IsUsed);
        bool isForced = step.Random.OneIn(3);
        return step.ChangeAsync(
            VolumeApi.DetachVolume.For(name), new(isForced),
            now => !IsUsed(now) || (!isForced && now.Epoch != step.Volume.Epoch));
    }

    private static async Task ShareAsync(Step step)
    {
        await step.ChangeAsync(
            VolumeApi.ShareVolume.For(step.Prefer(IsUsed)), new(step.Node.Name),
            now => step.AttachmentOnNode(now) is not null);
        await step.World.Time.DelayAsync(step.Random.Next(5000));
        Host leaving =
            step.Cluster.HostOf(
                step.Random.Pick([step.Node.Id, step.Volume.Attachment?.Node ?? step.Node.Id]));
        _ = await step.CallAsync(VolumeApi.UnshareVolume.For(step.Name), new(leaving.Name));
    }
}
