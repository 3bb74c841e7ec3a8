namespace Ublk.ControlSim;

/// <summary>
/// Knows the whole states that each volume went through: by its hosts' writes, and by the restores, fillings
/// and rounds that have ended. No host, snapshot or reading may see anything else.
/// </summary>
internal sealed class ContentsCheck(World world) : Check
{
    private readonly Dictionary<string, List<(long AtMs, Contents Contents)>> _states =
        new(StringComparer.Ordinal);
    private readonly Dictionary<string, Contents> _cuts = new(StringComparer.Ordinal);
    private readonly Dictionary<SnapshotKey, ModelImage> _snapshots = [];
    private readonly HashSet<string> _unflushed = new(StringComparer.Ordinal);
    private readonly HashSet<string> _keptAsItIs = new(StringComparer.Ordinal);
    private readonly Dictionary<string, ulong> _keptInEpoch = new(StringComparer.Ordinal);
    private readonly List<ModelImage> _images = [];
    private readonly Dictionary<string, long> _writtenAtMs = new(StringComparer.Ordinal);
    private int _disturbances = world.Random.Next(8);

    /// <summary>What the operators have sent to the volumes that they fill, by ID or by backup.</summary>
    public Dictionary<string, Contents> Sent { get; } = new(StringComparer.Ordinal);

    /// <summary>The restores that have ended well.</summary>
    public List<(long AtMs, string Title)> Restored { get; } = [];

    public Signal OwnWrite { get; } = new();

    public static string VolumeOf(string mark) => $"{SnapshotRules.Mark(mark).Volume}";

    /// <summary>The last whole state of the volume with an ID.</summary>
    public Contents Of(string volume) => _states[volume][^1].Contents;

    public Contents At(string mark) => _cuts[mark];

    /// <summary>
    /// Whether all these cuts show their volumes at one moment, and none before a given one.
    /// </summary>
    public bool AreOfOneMoment(IReadOnlyList<string> marks, long sinceMs)
    {
        bool WasHeld(string mark, long atMs) => _states[VolumeOf(mark)] is var states && states.Index().Any(
            one => one.Item.Contents == At(mark) && one.Item.AtMs <= atMs &&
                (one.Index == states.Count - 1 || states[one.Index + 1].AtMs >= atMs));

        return marks.SelectMany(mark => _states[VolumeOf(mark)]).Select(one => Math.Max(one.AtMs, sinceMs))
            .Any(atMs => marks.All(mark => WasHeld(mark, atMs)));
    }

    public override void OnDelivered(Block?[] blocks)
    {
        if (blocks.Any(block => block is { IsRotten: true } && !UnguardedValues().Contains(block.Value())))
        {
            world.Fail("rot delivered", $"a block of {Contents.Of(blocks)} has rotted under a checksum");
        }
    }

    public override void OnCut(ModelImage cut)
    {
        AdoptIfKept(cut.Disk.Host.Cluster, cut.Replica.Name.Volume);
        _cuts[cut.Mark] = cut.Contents;
        _images.Add(cut);

        // Hosts write too seldom to meet a cut by chance.
        if (world.Random.OneIn(3) && _disturbances-- > 0)
        {
            world.Check<HealthCheck>().Use(cut.Disk.Host.Cluster);
        }
    }

    public override void OnKept(ModelImage copy)
    {
        _ = _snapshots.TryAdd(copy.Kept!.Key, copy);
        ModelImage first = _snapshots[copy.Kept.Key];
        if ((first.Mark, first.Digest) != (copy.Mark, copy.Digest))
        {
            world.Fail("copies differ", $"{copy} differs from {first}");
        }

        if (!AreOfOneMoment([copy.Mark], sinceMs: 0))
        {
            world.Fail("mixture kept", $"{copy} is no state of its volume");
        }
    }

    public override void OnWritten(ModelAttachment attachment)
    {
        if (!attachment.HasFrontend)
        {
            _ = _unflushed.Add(attachment.Id);
            OwnWrite.Raise();
            return;
        }

        _writtenAtMs[attachment.Id] = world.NowMs;
        Add(attachment.Id, Contents.Of(attachment.Daemon.Cluster.Truths[attachment.Id].Stamps));
    }

    public override void OnFlushed(ModelAttachment attachment) => _unflushed.Remove(attachment.Id);

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        foreach (VolumeRecord now in cluster.State.Volumes)
        {
            if (before.VolumeWithId(now.Id) is not { } old)
            {
                RestoreRecord? original = ((CreateVolume)command).Original;
                _states[now.Id] =
                    [(world.NowMs, original is null ? default : _snapshots[original.Source].Contents)];
            }
            else if (!ReferenceEquals(old, now))
            {
                Follow(cluster, old, now, command);
                if (now is { Standing: VolumeStanding.Ready, Unavailability: null })
                {
                    RequireWhole(cluster, now);
                }
            }
        }
    }

    // Nothing can notice the rot that came before the first checksum.
    private IEnumerable<long> UnguardedValues() =>
        _images.SelectMany(image => image.Sums ?? image.Blocks.Select(BlockBytes.Value));

    private void Follow(Cluster cluster, VolumeRecord old, VolumeRecord now, ClusterCommand command)
    {
        switch (command)
        {
            case EndRestore { Problem: null }:
                Complete(
                    cluster, now,
                    old.Restore!.IsOfBackup
                        ? Sent[old.Restore.Title] : _snapshots[old.Restore.Source].Contents);
                Restored.Add((world.NowMs, old.Restore.Title));
                break;
            case EndFilling:
                Complete(cluster, now, Sent[now.Id]);
                break;
            case EndRound:
                Complete(cluster, now, At(now.Common!.OtherMark));
                break;
            case BeginRollback or BeginStandby or AttachVolume or FailOverVolumes
                when VolumeVerbs.IsUsed(now) && now.Unavailability is not null:
                world.Fail("overwritten in use", $"{now.Name} has a host, but {now.Unavailability}");
                break;
            case ReportDamage { Found: [{ Snapshot: null } found, ..] }
                when found.Text.StartsWith("a snapshot", StringComparison.Ordinal) &&
                    !UnguardedValues().Any(value => value < 0):
                world.Fail("damage invented", $"nothing of {now.Name} has rotted, but {found.Text}");
                break;
            case BeginRollback when old.IsComplete && now.Snapshot(now.Restore!.Undo ?? "") is { } undo &&
                !AreOfOneMoment([undo.Mark], _writtenAtMs.GetValueOrDefault(now.Id) + 1):
                // Another rollback may have come between, but no write of a host.
                world.Fail("undo outdated", $"{undo.Name} has {At(undo.Mark)}, and {now.Name} {Of(now.Id)}");
                break;
            case PromoteStandby when now.Restore is { Problem: null } restore &&
                _snapshots[restore.Source].Contents != Of(now.Id):
                world.Fail("wrong point", $"{restore.Title} is not the last point, {Of(now.Id)}");
                break;
            case ResolveVolumes { Keeps: true } when old.IsPaused:
                _ = _keptAsItIs.Add(now.Id);
                break;
            case AcceptLoss when now.Unavailability is null:
                OnLoss(cluster, now);
                break;
        }
    }

    // The operator is warned of an unfinished resync or round, and that a kept volume may be partly written.
    private void OnLoss(Cluster cluster, VolumeRecord volume)
    {
        ModelReplica best = CopyCheck.GroupOf(cluster, volume)
            .MaxBy(one => (one.IsWhole, one.Position.Epoch, one.Position.Sequence))!;
        var left = Contents.Of(best.Blocks);
        bool isWarned = !best.IsWhole || _keptAsItIs.Contains(volume.Id) ||
            (_keptInEpoch.TryGetValue(volume.Id, out ulong kept) && best.Position.Epoch <= kept) ||
            (volume.Common is { } last && best.Position.Sequence < SnapshotRules.Mark(last.OwnMark).Sequence);
        if (!isWarned && !_states[volume.Id].Exists(one => one.Contents == left))
        {
            world.Fail("mixture accepted", $"{volume.Name} goes on with {left}, which it never held");
        }

        Add(volume.Id, left);
    }

    private void Complete(Cluster cluster, VolumeRecord volume, Contents contents)
    {
        Add(volume.Id, contents);
        RequireWhole(cluster, volume);
        if (_unflushed.Contains(volume.Id))
        {
            world.Fail("not flushed", $"{volume.Name} is called complete before its writes are durable");
        }
    }

    // The operator is warned that it may be partly written. What a clone holds is known once it has a writer.
    private void AdoptIfKept(Cluster cluster, string volume)
    {
        if (cluster.Truths[volume] is { IsOpen: false, Stamps: var stamps } && _keptAsItIs.Remove(volume))
        {
            ModelReplica[] group =
                cluster.State.VolumeWithId(volume) is { } record ? CopyCheck.GroupOf(cluster, record) : [];
            _keptInEpoch[volume] = group.Select(one => one.Position.Epoch).DefaultIfEmpty().Max();
            Add(volume, Contents.Of(stamps));
        }
    }

    private void RequireWhole(Cluster cluster, VolumeRecord volume)
    {
        AdoptIfKept(cluster, volume.Id);
        if (cluster.Truths[volume.Id] is { IsOpen: false, Stamps: var stamps } &&
            Contents.Of(stamps) != Of(volume.Id))
        {
            world.Fail("wrong contents", $"{volume.Name} has {Contents.Of(stamps)}, not {Of(volume.Id)}");
        }
    }

    private void Add(string volume, Contents contents) => _states[volume].Add((world.NowMs, contents));
}
