using Ublk.Node.Volumes;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;
using Ublk.Replication.State;

namespace Ublk.ControlSim;

/// <summary>
/// One epoch of a writer, with the quorums of docs/internals/replication.md. It reaches its replicas without
/// messages, so a write goes to all of its stream or to none.
/// </summary>
internal sealed class ModelWriter(ModelAttachment attachment, ulong epoch)
{
    private const int SilenceMs = 1500, SteadyMs = 10_000;

    private readonly Daemon _daemon = attachment.Daemon;
    private readonly long _beganMs = attachment.Daemon.World.NowMs;
    private readonly Dictionary<uint, long> _changedMs = [];
    private StreamPoint[] _written = [];
    private bool _isCopying, _isTicking;

    public ulong Epoch => epoch;

    public PrimaryStage Stage { get; private set; }

    public StreamPoint Position { get; private set; }

    public ConfigurationRecord InForce { get; private set; } = attachment.Volume.Configuration;

    /// <summary>The highest epoch that one of its replicas has promised.</summary>
    public ulong Promised { get; private set; }

    public bool IsSettled => Stage == PrimaryStage.Serving && HasQuorum(InForce, IsWhole);

    /// <summary>The replicas that it reached at its last look.</summary>
    public List<ModelReplica> Stream { get; private set; } = [];

    /// <summary>Whether it has overwritten a rotten block of the replica that it reads first.</summary>
    public bool HasRepaired { get; private set; }

    public bool HasLease => Stage == PrimaryStage.Serving && HasQuorum(InForce, IsPresent);

    private VolumeRecord Volume => attachment.Volume;

    private VolumeTruth Truth => _daemon.Cluster.Truths[Volume.Id];

    public bool CanServe()
    {
        Step();
        return IsSettled;
    }

    public void Step()
    {
        Connect();
        if (Stage == PrimaryStage.Claiming)
        {
            Claim();
        }

        if (Stage is not (PrimaryStage.Reconciling or PrimaryStage.Serving))
        {
            return;
        }

        Stream.ForEach(replica => replica.IsWhole &= replica.Written.AsSpan().SequenceEqual(_written));
        if (Stage == PrimaryStage.Reconciling && HasQuorum(InForce, IsWhole))
        {
            Stage = PrimaryStage.Serving;
        }
        else if (Stage == PrimaryStage.Reconciling && !HasQuorum(InForce, IsPresent))
        {
            Stage = PrimaryStage.Claiming;
        }

        if (Stage == PrimaryStage.Serving)
        {
            Serve();
        }

        if (!_isCopying && Stream.Exists(one => !one.IsWhole) && Stream.Exists(one => one.IsWhole))
        {
            _isCopying = true;
            _daemon.Time.After(_daemon.World.CopyMs, Copy);
        }
    }

    public bool TryWrite(int block, long stamp)
    {
        if (stamp != 0 && Stream.Count(replica => replica.Admits(block)) < Stream.Count && !CanServe())
        {
            _daemon.Time.After(0, attachment.Follow);
            return false;
        }

        _written[block] = Position = Position with { Sequence = Position.Sequence + 1 };
        HasRepaired |= Stream.Find(one => one.IsWhole)?.Blocks[block] is { IsRotten: true };
        foreach (ModelReplica replica in Stream)
        {
            replica.Put(block, stamp == 0 ? null : new Block(stamp), Position);
            replica.Position = Position;
        }

        Truth.Write(block, stamp);
        _daemon.World.Checks.ForEach(check => check.OnWritten(attachment));
        _daemon.World.Trace?.Invoke($"  {Volume.Name}[{block}] = {stamp}: {string.Join(", ", Stream)}");
        return true;
    }

    /// <summary>The replica from which a block is read; null if it fails its checksum on all.</summary>
    public ModelReplica? SourceOf(int block)
    {
        foreach (ModelReplica replica in Stream.Where(one => one.IsWhole))
        {
            if (!Volume.HasChecksums || replica.Blocks[block] is not { IsRotten: true })
            {
                return replica;
            }

            replica.DamageSeenBy = replica.Disk.Host.Daemon;
        }

        return null;
    }

    public PlaceReport PlaceOf(ReplicaRecord replica) => Find(replica.Id) switch
    {
        null => new(replica.Place, ReplicaStage.Closed, "it does not answer", null),
        _ when Stage != PrimaryStage.Serving => new(replica.Place, ReplicaStage.Behind, null, null),
        { IsWhole: true } whole => new(replica.Place, ReplicaStage.InSync, null, whole.Damage),
        _ => new(replica.Place, ReplicaStage.Resyncing, null, null)
        {
            MissingRegions = 1, CountsWhereWhole = true,
        },
    };

    /// <summary>What it proposes now. An exclusion or a hand-over ends its epoch.</summary>
    public ClusterCommand? NextCommand(bool mayYield)
    {
        bool isAllThere = Volume.Replicas.All(one => IsPresent(one.Id));
        if (Volume.MayRegroup && !_isTicking && (!isAllThere || Volume.Wanted is not null))
        {
            _isTicking = true;
            _daemon.Time.After(SilenceMs, () =>
            {
                _isTicking = false;
                attachment.Follow();
            });
        }

        bool IsAwaited(uint replica) => IsPresent(replica) || AgeOf(replica) < SilenceMs;
        bool lacksQuorum = !HasQuorum(InForce, IsAwaited) || !HasQuorum(Volume.Configuration, IsAwaited) ||
            (Stage == PrimaryStage.Claiming &&
                WriterNeeds.ShortageOfAll(Volume, one => IsAwaited(one.Id)) is not null);
        if (Stage != PrimaryStage.Ended && lacksQuorum &&
            WriterNeeds.CanExcludeOthers(Volume, one => IsWhole(one.Id)))
        {
            Stage = PrimaryStage.Failed;
            uint[] survivors = [.. Volume.Configuration.Group.Replicas.Where(IsWhole)];
            return new ExcludeReplicas(Volume.Name, epoch, Volume.Configuration.Number, survivors);
        }

        if (Stage != PrimaryStage.Serving || InForce.Number != Volume.Configuration.Number)
        {
            return null;
        }

        if (Volume.InForce < InForce.Number)
        {
            return new ConfirmConfiguration(Volume.Name, InForce.Number);
        }

        if (mayYield && Volume.Sharing is { IsTurnWanted: true })
        {
            Stage = PrimaryStage.Failed;
            return new PassTurn(Volume.Name, epoch);
        }

        if (Volume.IsLatched && Volume.Replicas.All(one => !Volume.IsWanted(one.Id) || IsWhole(one.Id)))
        {
            return new UnlatchVolume(Volume.Name, Volume.Version);
        }

        return !Volume.MayRegroup || NextGroup() is not { } next ? null
            : new Configure(Volume.Name, Volume.Version, next with { Number = InForce.Number + 1 })
            {
                Wanted = Volume.WholeGroup,
            };
    }

    private static bool HasQuorum(GroupRecord? group, Func<uint, bool> counts) =>
        group is null || group.Replicas.Count(counts) >= group.WriteQuorum;

    private static bool HasQuorum(ConfigurationRecord configuration, Func<uint, bool> counts) =>
        HasQuorum(configuration.Group, counts) && HasQuorum(configuration.Next, counts);

    private ModelReplica? Find(uint replica) => Stream.Find(one => one.Name.Replica == replica);

    private bool IsPresent(uint replica) => Find(replica) is not null;

    private bool IsWhole(uint replica) => Find(replica) is { IsWhole: true };

    private long AgeOf(uint replica) => _daemon.World.NowMs - _changedMs.GetValueOrDefault(replica, _beganMs);

    private void Connect()
    {
        List<ModelReplica> reached = [];
        foreach (ReplicaRecord record in Volume.Replicas)
        {
            ModelReplica? replica = _daemon.Cluster.Find(Volume, record);
            bool isThere = replica is { IsOpen: true, Disk.Host: { IsRunning: true } host } &&
                _daemon.Host.Reaches(host);
            if (isThere != IsPresent(record.Id))
            {
                _changedMs[record.Id] = _daemon.World.NowMs;
            }

            if (isThere)
            {
                reached.Add(replica!);
                Stage = replica!.Promised > epoch ? PrimaryStage.Ended : Stage;
                replica.Promised = Math.Max(replica.Promised, epoch);
                Promised = Math.Max(Promised, replica.Promised);
            }
        }

        Stream = reached;
    }

    private void Claim()
    {
        InForce = Volume.Configuration;
        if (WriterNeeds.ShortageOfAll(Volume, one => IsPresent(one.Id)) is null &&
            Stream.Where(one => InForce.HasVoter(one.Name.Replica) && (one.IsWhole || Truth.IsOpen))
                .MaxBy(one => (one.IsWhole, one.Position.Epoch, one.Position.Sequence)) is { } best &&
            (Truth.IsOpen || Stream.TrueForAll(one => one.Position.Sequence <= best.Position.Sequence)))
        {
            best.IsWhole = true;
            (_written, Position) = ([.. best.Written], best.Position with { Epoch = epoch });
            Stage = PrimaryStage.Reconciling;
        }
    }

    private void Serve()
    {
        if (Truth.IsOpen && epoch == _daemon.Cluster.State.VolumeWithId(Volume.Id)?.Attachment?.Epoch)
        {
            Truth.Adopt(Stream.First(one => one.IsWhole));
        }

        if (Volume.Configuration.Number > InForce.Number && HasLease &&
            HasQuorum(Volume.Configuration, IsPresent))
        {
            InForce = Volume.Configuration;
        }

        foreach (ModelReplica one in Stream)
        {
            (one.Position, one.Configuration, one.SizeBytes) = (Position, InForce.Number, InForce.SizeBytes);
            one.IsInDoubt &= !one.IsWhole;
            _ = one.Epochs.Add(epoch);
        }
    }

    private void Copy()
    {
        if (attachment.Writer != this)
        {
            return;
        }

        Step();
        foreach (ModelReplica target in Stream.Where(
            one => !one.IsWhole && Stream.Exists(any => any.IsWhole) &&
            Stage is PrimaryStage.Serving or PrimaryStage.Reconciling))
        {
            int block = target.Written.AsSpan().CommonPrefixLength(_written);
            if (block == Block.Most)
            {
                target.IsWhole = true;
                _daemon.World.Trace?.Invoke($"  {target} of {Volume.Name} is in sync");
            }
            else if (target.Admits(block))
            {
                // A block that is lost everywhere is copied as lost.
                ModelReplica source = SourceOf(block) ?? Stream.First(one => one.IsWhole);
                target.Put(block, source.Blocks[block]?.Copy(), _written[block]);
            }
        }

        _isCopying = false;
        attachment.Follow();
    }

    private ConfigurationRecord? NextGroup()
    {
        if (InForce.Next is { } begun)
        {
            return Volume.Wanted is not null && IsSettled
                ? InForce with { Group = begun, Next = null } : null;
        }

        Degrading degrading = VolumePlaces.DegradingOf(Volume, _daemon.Log.State);
        bool Leaves(ReplicaRecord one) => degrading.MayShrink &&
            (degrading.Leaving.Has(one.Place) || (!IsPresent(one.Id) && AgeOf(one.Id) >= SteadyMs));
        uint[] members = [.. Volume.Replicas.Where(one => !Leaves(one)).Select(one => one.Id)
            .Intersect(Volume.WholeGroup.Replicas)
            .Where(one => InForce.HasVoter(one) || (IsWhole(one) && AgeOf(one) >= SteadyMs))];
        if (members.Length == 0 || !members.All(IsWhole) || !HasQuorum(InForce, IsWhole))
        {
            return null;
        }

        GroupRecord next = VolumeGroups.RecordOf(Volume, ExclusionRules.PartOf(
            VolumeGroups.GroupOf(Volume, Volume.WholeGroup), VolumeGroups.PlacesOf(Volume, members)));
        return next == InForce.Group ? null : InForce with { Next = next };
    }
}
