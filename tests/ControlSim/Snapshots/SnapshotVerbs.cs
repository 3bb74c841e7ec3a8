using Ublk.Node.Snapshots.Storage;

namespace Ublk.ControlSim;

/// <summary>The commands that keep, read and restore the contents of volumes.</summary>
internal static class SnapshotVerbs
{
    public static Verb[] All { get; } =
    [
        new("attach and write", 2, WriteAsync),
        new("rollback", 5, RollBackAsync),
        new("snapshot", 4, step => TakeAsync(step, [step.Name])),
        new("snapshot of a group", 2, step =>
            TakeAsync(step, [.. step.State.Volumes.Select(one => one.Name)])),
        new("snapshot after rot", 1, async step =>
        {
            await Fault.Named("rot").RunCountedAsync(
                step.Cluster.DiskOf(step.Random.Pick(step.Volume.Replicas)), lastsMs: 0);
            await TakeAsync(step, [step.Name]);
        }),
        new("snapshot delete", 2, DeleteAsync),
        new("snapshot keep", 1, KeepAsync),
        new("attach during a rollback", 1, step => step.InterruptAsync(RollBackAsync, WriteAsync)),
        new("delete during a copy", 1, step => step.InterruptAsync(
            adding => VolumeVerbs.AddReplicaAsync(adding, new()), DeleteAsync)),
        new("read", 1, ReadAsync),
        new("read a group", 1, ReadGroupAsync),
        new("clone", 2, CloneAsync),
        new("import", 1, FillAsync),
        new("restore in place", 2, RefillAsync),
    ];

    /// <summary>Gives the volumes a snapshot, and one of them later writes.</summary>
    public static async Task PrepareAsync(Step step)
    {
        if (step.Random.OneIn(6))
        {
            step.Cluster.SnapshotRoom = new SnapshotRoom(0, step.Random.Next(8, 20) * Block.Bytes);
        }

        await TakeAsync(step, [.. step.State.Volumes.Select(one => one.Name)]);
        await WriteAsync(step);
    }

    /// <summary>Writes and discards some blocks, and leaves the volume as attached as it was.</summary>
    public static async Task WriteAsync(Step step)
    {
        _ = step.Prefer(one => one.Role == SiteRole.Primary);
        if (!VolumeVerbs.IsUsed(step.Volume))
        {
            await VolumeVerbs.AttachAsync(step, step.Name, takesOver: false);
        }

        ModelAttachment device = step.Random.Pick(step.Cluster.Daemons.SelectMany(one => one.Volumes.All)
            .Where(one => one.Id == step.Volume.Id && one is { HasFrontend: true, IsServed: true }));
        Task writes = Task.WhenAll(Enumerable.Range(0, 3).Select(
            _ => device.WriteAsync(step.Random.Next(4), step.Random.OneIn(5) ? 0 : step.World.NextStamp())));
        await await Task.WhenAny(writes, step.World.Time.DelayAsync(1000));
        if (!VolumeVerbs.IsUsed(step.Volume))
        {
            await DetachAsync(step, [step.Name]);
        }
    }

    /// <summary>Mostly detaches the volumes, as the manual asks before some commands.</summary>
    public static Task DetachAsync(Step step, IEnumerable<string> volumes) => Task.WhenAll(volumes
        .Where(name => !step.Random.OneIn(8) && step.State.Volume(name) is { Attachment.IsTemporary: false })
        .Select(name => step.CallAsync(VolumeApi.DetachVolume.For(name), new())));

    /// <summary>Lets a second operator act after some commits of a first one's command.</summary>
    public static async Task InterruptAsync(this Step step, Func<Step, Task> first, Func<Step, Task> second)
    {
        Task begun = step.TryAsync(first);
        step.World.Watch(begun);
        for (int commits = step.Random.Next(step.Random.Pick([2, 9])); commits > 0; commits--)
        {
            _ = await Task.WhenAny(begun, step.Cluster.Committed.Next);
        }

        await step.World.Time.DelayAsync(step.Random.Next(100 + step.World.CopyMs));
        await second(new Step(step.Cluster, step.Random.Next()));
        await begun;
    }

    private static SnapshotRecord AnySnapshot(Step step)
    {
        step.Volume = step.Random.Pick(step.State.Volumes.Where(one => one.Snapshots.Any()));
        return step.Random.OneIn(3) ? step.Volume.Snapshots.Last() : step.Random.Pick(step.Volume.Snapshots);
    }

    private static async Task TakeAsync(Step step, string[] volumes)
    {
        long beganMs = step.World.NowMs;
        string name = $"s{step.Random.Next(1000)}";
        List<string> taking = step.World.Check<SnapshotCheck>().Taking;
        taking.Add(name);
        IReadOnlyList<SnapshotView> taken = await step.CallAsync(SnapshotApi.CreateSnapshot, new()
        {
            Volumes = volumes, Name = name, Local = true,
            Copies = step.Random.OneIn(6) ? step.Random.Next(1, 3) : null,
        });
        _ = taking.Remove(name);
        RequirePresent(step, [.. taken.Select(one => one.Mark)], beganMs);
        foreach (SnapshotView view in taken)
        {
            step.World.Check<SnapshotCheck>().Confirm(step, view);
        }
    }

    private static void RequirePresent(Step step, string[] marks, long beganMs)
    {
        if (!step.World.Check<ContentsCheck>().AreOfOneMoment(marks, beganMs))
        {
            step.World.Fail("cut of no moment", "the volumes did not hold that together during the command");
        }
    }

    private static Task DeleteAsync(Step step)
    {
        string name = AnySnapshot(step).Name;
        int Count(VolumeRecord volume) => volume.Snapshots.Count(one => one.Name == name);
        _ = step.World.Check<SnapshotCheck>().Unwanted.Add(name);

        // After two creations at once, the name means the newer snapshot, which may not be recorded.
        int Twins() => step.Cluster.Hosts.SelectMany(host => host.Disks).SelectMany(disk => disk.Images)
            .Count(image => image.Kept?.Record.Name == name && step.State.Snapshot(image.Kept.Key) is null);
        int twins = Twins();
        return step.ChangeAsync(
            SnapshotApi.DeleteSnapshot.For(step.Name, name), Nothing.Value,
            now => Count(now) < Count(step.Volume) || Twins() < twins);
    }

    private static async Task KeepAsync(Step step)
    {
        step.Volume = step.Random.Pick(step.State.Volumes.Where(one => one.Snapshots.Any(Expires)));
        SnapshotRecord undo = step.Volume.Snapshots.Last(Expires);
        _ = await step.CallAsync(SnapshotApi.KeepSnapshot.For(step.Name, undo.Name));
        _ = step.World.Check<SnapshotCheck>().Kept.Add(undo.Id);

        static bool Expires(SnapshotRecord one) => one.ExpiresAt is not null;
    }

    private static async Task ReadAsync(Step step)
    {
        long beganMs = step.World.NowMs;
        string? name = step.Random.OneIn(2) ? AnySnapshot(step).Name : null;
        ReadingView reading = await step.CallAsync(
            DataApi.OpenReading, new() { Volume = step.Name, Snapshot = name, Local = name is null });
        RequirePresent(step, [reading.Mark], name is null ? beganMs : 0);
        await CheckBytesAsync(step, reading);
    }

    private static async Task ReadGroupAsync(Step step)
    {
        long beganMs = step.World.NowMs;
        IReadOnlyList<ReadingView> readings = await step.CallAsync(
            DataApi.OpenGroupReading, new([.. step.State.Volumes.Select(one => one.Name)], Local: true));
        RequirePresent(step, [.. readings.Select(one => one.Mark)], beganMs);
        await Task.WhenAll(readings.Select(reading => CheckBytesAsync(step, reading)));
    }

    private static async Task CheckBytesAsync(Step step, ReadingView reading)
    {
        await step.World.Time.DelayAsync(step.Random.Next(4000));
        _ = await step.CallAsync(DataApi.RenewReading.For(reading.Id));
        byte[] bytes = await step.CallAsync(DataApi.ReadBytes.For(reading.Id, 0, reading.SizeBytes));
        step.World.Check<ContentsCheck>().OnDelivered(BlockBytes.Decode(bytes));
        if (Contents.Of(BlockBytes.Decode(bytes)) != step.World.Check<ContentsCheck>().At(reading.Mark))
        {
            step.World.Fail(
                "wrong bytes read", $"a reading of {reading.Volume} does not have the bytes of its mark");
        }

        _ = await step.CallAsync(DataApi.CloseReading.For(reading.Id));
    }

    public static async Task RollBackAsync(Step step)
    {
        string name = AnySnapshot(step).Name;
        string[] volumes = [.. step.State.Volumes
            .Where(
                one => one.Id == step.Volume.Id || (one.Snapshot(name) is not null && step.Random.OneIn(3)))
            .Select(one => one.Name)];
        await DetachAsync(step, volumes);
        DataFaults.MaySpoil(step);
        (int first, long beganMs) = (step.Cluster.States.Count - 1, step.World.NowMs);
        IEnumerable<VolumeRecord> Records() =>
            step.Cluster.States.Skip(first).SelectMany(state => state.Volumes)
                .Where(one => volumes.Contains(one.Name));

        try
        {
            await step.AwaitAsync(await step.CallAsync(
                SnapshotApi.RollBack, new([.. volumes.Select(volume => $"{volume}@{name}")])
                {
                    SkipsUndo = step.Random.OneIn(3), IsFull = step.Random.OneIn(8) ? true : null,
                }));
        }
        catch (CommandException refusal) when (refusal.Message.Contains("was attached after") &&
            step.World.Check<SnapshotCheck>().LastFaultMs == 0 &&
            !step.World.Reached.Overlaps([VolumeApi.MoveVolume.Name, "detach"]) &&
            !Records().Any(one => VolumeVerbs.IsUsed(one) || !one.IsComplete))
        {
            step.World.Fail("reader taken for a user", refusal.Message);
        }

        if (!step.World.Check<ContentsCheck>().Restored.Exists(
            one => one.AtMs >= beganMs && one.Title.EndsWith($"@{name}", StringComparison.Ordinal)))
        {
            step.World.Fail("not rolled back", $"the rollback of {step.Name} to {name} claims success");
        }
    }

    // An operator whose restore fails gives it up, or has died.
    private static async Task RefillAsync(Step step)
    {
        string[] volumes = [.. step.State.Volumes
            .Where(one => one.Id == step.Volume.Id || step.Random.OneIn(3)).Select(one => one.Name)];
        Block[] blocks = [.. Enumerable.Range(0, 3).Select(_ => new Block(step.World.NextStamp()))];
        string backup = $"backup/{step.World.NextStamp()}";
        step.World.Check<ContentsCheck>().Sent[backup] = Contents.Of(blocks);
        await DetachAsync(step, volumes);
        DataFaults.MaySpoil(step);
        RefillView refill = await step.CallAsync(
            RefillApi.BeginRefill, new([.. volumes.Select(name => new RefilledVolume(name, backup))]));
        try
        {
            foreach (string name in volumes)
            {
                RangePage data = await step.CallAsync(RefillApi.RefillRanges.For(name, refill.Id), new());
                byte[] bytes = BlockBytes.Encode(blocks);
                _ = await step.CallAsync(RefillApi.RenewRefill.For(refill.Id));
                Array.Resize(ref bytes, (int)Math.Max(bytes.Length, data.Ranges.TakeLast(2).Sum()));
                _ = await step.CallAsync(RefillApi.RefillBytes.For(name, refill.Id, 0), bytes)
                    .WaitAsync(TimeSpan.FromMinutes(1), step.World.Time);
            }

            _ = await step.CallAsync(RefillApi.EndRefill.For(refill.Id))
                .WaitAsync(TimeSpan.FromMinutes(1), step.World.Time);
        }
        catch (Exception failure) when (failure is CommandException or TimeoutException)
        {
            if (!step.Random.OneIn(3))
            {
                _ = await step.CallAsync(RefillApi.AbandonRefill.For(refill.Id));
            }

            throw new CommandException(ExitCode.Failure, failure.Message);
        }
    }

    private static Task<VolumeView> CloneAsync(Step step)
    {
        SnapshotRecord source = AnySnapshot(step);
        DataFaults.MaySpoil(step);
        return step.CallAsync(VolumeApi.CreateVolume, new()
        {
            Name = VolumeVerbs.FreeName(step), From = $"{step.Name}@{source.Name}",
            SizeBytes = source.SizeBytes, Replicas = step.Random.Next(1, 4),
        });
    }

    private static async Task FillAsync(Step step)
    {
        Block[] blocks = [.. Enumerable.Range(0, 3).Select(_ => new Block(step.World.NextStamp()))];
        DataFaults.MaySpoil(step);
        VolumeView volume = await step.CallAsync(
            VolumeApi.CreateVolume,
            new() { Name = VolumeVerbs.FreeName(step), SizeBytes = 4 * Block.Bytes, Filling = "an image" });
        step.World.Check<ContentsCheck>().Sent[volume.Id] = Contents.Of(blocks);
        try
        {
            _ = await step.CallAsync(DataApi.BeginFill.For(volume.Name), new(volume.Id));
            _ = await step.CallAsync(
                DataApi.FillBytes.For(volume.Name, volume.Id, 0), BlockBytes.Encode(blocks));

            // Its flush waits ten minutes for a quorum, which is longer than a history.
            _ = await step.CallAsync(DataApi.EndFill.For(volume.Name, volume.Id))
                .WaitAsync(TimeSpan.FromMinutes(1), step.World.Time);
        }
        catch (Exception failure) when (failure is CommandException or TimeoutException)
        {
            _ = await step.CallAsync(DataApi.AbandonFill.For(volume.Name, volume.Id));
            throw new CommandException(ExitCode.Failure, failure.Message);
        }
    }
}
