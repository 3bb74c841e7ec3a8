using Ublk.Common;
using Ublk.Replication.State;

namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for volumes: their replicas and configurations.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, CreateVolume create)
    {
        int replicas = create.Replicas?.Count ?? 0;
        if ((ClusterRules.ProblemOfName(create.Name) ??
            ClusterRules.ProblemOfSize(create.SizeBytes, create.BlockBytes) ??
            ClusterRules.ProblemOfQuorum(replicas, create.WriteQuorum) ??
            ScheduleRules.ProblemOfFilling(create.Filling) ?? PolicyRules.ProblemOf(create.Policies) ??
            (ClusterRules.IsId(create.Id) ? null : "invalid volume identifier")) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        if (state.Volume(create.Name) is { } same)
        {
            return same.Id == create.Id ? Change.Nothing : Change.Not(CommandStatus.Exists,
                $"volume {create.Name} already exists" + (same.Standing != VolumeStanding.Deleting ? ""
                    : $", until its deletion has ended; see 'qublk volume explain {create.Name}'"));
        }

        if (state.Volumes.Any(other => other.Id == create.Id) ||
            state.Volumes.Count >= ClusterRules.MaxVolumes)
        {
            return Change.Not(CommandStatus.Refused,
                "the identifier is another volume's, or there are too many volumes");
        }

        if ((create.Restore ?? create.Original) is { } restore && RefusalOf(state, restore) is { } gone)
        {
            return gone;
        }

        var made = new List<ReplicaRecord>();
        foreach (ReplicaSpecification replica in create.Replicas!)
        {
            if (RefusalOf(state, made, replica) is { } refusal)
            {
                return refusal;
            }

            made.Add(replica.ToRecord((uint)made.Count + 1, place: made.Count));
        }

        return Change.To(WithVolume(state, VolumeOf(create, made, state.Revision + 1)));
    }

    private static VolumeRecord VolumeOf(CreateVolume create, List<ReplicaRecord> made, ulong at) => new()
    {
        Name = create.Name,
        Id = create.Id,
        HasHashedSerial = create.HasHashedSerial,
        BlockBytes = create.BlockBytes,
        WasCreatedWithChecksums = create.HasChecksums,
        IsConverted = create.Level >= ClusterRules.ChecksumLevel ? true : null,
        Acknowledges = create.Acknowledges,
        OnQuorumLoss = create.OnQuorumLoss,
        Failover = create.Failover,
        Degrade = create.Degrade,
        Filling = create.Filling,
        Restore = create.Restore,
        Origin = create.Original is { } original ? VolumeRecord.OriginOf(original.Title) : create.Filling,

        // A clone's replicas claim an epoch.
        Epoch = create.Original is null ? 0ul : ClusterRules.EpochsAtOnce,
        StoredPolicies = create.Policies?.ToStore(),
        Standing = VolumeStanding.Creating,
        Replicas = made,
        LastReplica = (uint)made.Count,
        Configuration = new ConfigurationRecord
        {
            Number = 1,
            Group = new GroupRecord([.. made.Select(replica => replica.Id)], create.WriteQuorum),
            SizeBytes = create.SizeBytes,
        },
        InForce = 1,
        Version = at,
    };

    private static Change Apply(ClusterState state, ChangeVolume change)
    {
        if (Find(state, change.Volume, change.Version, out VolumeRecord volume) is { } refusal)
        {
            return refusal;
        }

        VolumeStanding standing = change.Standing ?? volume.Standing;
        if (standing == VolumeStanding.Deleting && volume.Policies.IsProtected &&
            volume is { Standing: VolumeStanding.Ready, Filling: null } or { IsPaused: true })
        {
            return Change.Not(CommandStatus.Refused, PolicyRules.Protected(volume.Name), Reasons.Protected);
        }

        if (standing == VolumeStanding.Deleting && volume.Role == SiteRole.Standby)
        {
            return Change.Not(CommandStatus.Refused,
                $"volume {volume.Name} is a standby; to delete it: qublk standby delete {volume.Name}");
        }

        if (standing == VolumeStanding.Deleting &&
            ServiceRules.ObstacleToLosing(state, volume.Name) is { } inService)
        {
            return Change.Not(CommandStatus.Refused, inService);
        }

        if (change.Failover is not (null or FailoverPolicy.Auto) && volume.Attachment?.Service is { } service)
        {
            return Change.Not(CommandStatus.Refused,
                $"volume {volume.Name} fails over with service {service}; to suspend that: " +
                $"qublk service pause {service}");
        }

        if (standing == VolumeStanding.Deleting && volume.Attachment is not null)
        {
            return StillAttached(volume);
        }

        if (standing == VolumeStanding.Deleting &&
            RefusalToLose(state, source => source.Volume == volume.Id, except: volume) is { } needed)
        {
            return needed;
        }

        if (standing < volume.Standing)
        {
            return Change.Not(CommandStatus.Refused, $"volume {volume.Name} is being deleted already");
        }

        return To(state, volume with
        {
            Standing = standing,
            Acknowledges = change.Acknowledges ?? volume.Acknowledges,
            OnQuorumLoss = change.OnQuorumLoss ?? volume.OnQuorumLoss,
            Failover = change.Failover ?? volume.Failover,
            Failovers = change.ForgetsFailovers == true ? null : volume.Failovers,
            Degrade = change.Degrade ?? volume.Degrade,
            StoredVerifiesEveryRead = change.VerifiesEveryRead ?? volume.StoredVerifiesEveryRead,
            IsConverted = change.IsConverted ?? volume.IsConverted,
            IsLatched = change.Degrade is not { } degrade || degrade == volume.Degrade
                ? volume.IsLatched : degrade == DegradePolicy.Auto,
        });
    }

    private static Change Apply(ClusterState state, DeleteVolume delete)
    {
        if (Find(state, delete.Volume, delete.Version, out VolumeRecord volume) is { } refusal)
        {
            return refusal;
        }

        return volume.Standing == VolumeStanding.Deleting
            ? Change.To(state with { Volumes = [.. state.Volumes.Where(other => other != volume)] })
            : Change.Not(CommandStatus.Refused, $"volume {volume.Name} is not being deleted");
    }

    private static Change Apply(ClusterState state, AddReplica add)
    {
        if (Find(state, add.Volume, add.Version, out VolumeRecord volume) is { } refusal)
        {
            return refusal;
        }

        // Another disk of the node may have the replica that the new one is to replace.
        ReplicaRecord[] beside = [.. volume.Replicas.Where(one => one.StoredDisk == add.Replica?.Disk)];
        if (RefusalOf(state, beside, add.Replica) is { } other)
        {
            return other;
        }

        int place = FreePlace(volume.Replicas);
        if (place < 0 || volume.Standing != VolumeStanding.Ready)
        {
            return Change.Not(CommandStatus.Refused, place < 0
                ? $"volume {volume.Name} has {volume.Replicas.Count} replicas already"
                : ClusterRules.NotReady(volume));
        }

        uint number = volume.LastReplica + 1;
        ReplicaRecord replica = add.Replica.ToRecord(number, place);
        return To(state, volume with { Replicas = [.. volume.Replicas, replica], LastReplica = number }) with
        {
            Number = number,
        };
    }

    private static Change Apply(ClusterState state, DropReplica drop)
    {
        if (Find(state, drop.Volume, drop.Version, out VolumeRecord volume) is { } refusal)
        {
            return refusal;
        }

        if (volume.Replicas.All(replica => replica.Id != drop.Replica))
        {
            return Change.Not(CommandStatus.NotFound, $"volume {volume.Name} has no replica {drop.Replica}");
        }

        if (volume.IsExcluded(drop.Replica))
        {
            return Change.Not(
                CommandStatus.Refused, $"replica {drop.Replica} of volume {volume.Name} is expected back");
        }

        // Until the new configuration is in force, the previous one may still apply.
        return volume.Configuration.HasVoter(drop.Replica) || volume.InForce != volume.Configuration.Number
            ? Change.Not(CommandStatus.Refused,
                $"replica {drop.Replica} of volume {volume.Name} is, or may still be, a voting replica")
            : To(state, volume with
            {
                Replicas = [.. volume.Replicas.Where(replica => replica.Id != drop.Replica)],
            });
    }

    private static Change Apply(ClusterState state, Configure configure)
    {
        if (Find(state, configure.Volume, configure.Version, out VolumeRecord volume) is { } refusal)
        {
            return refusal;
        }

        ConfigurationRecord before = volume.Configuration;
        ConfigurationRecord? next = configure.Next;
        if (volume.InForce != before.Number || volume.Standing != VolumeStanding.Ready)
        {
            return Change.Not(CommandStatus.Refused,
                $"configuration {before.Number} of volume {volume.Name} is not in force yet");
        }

        GroupRecord? wanted = configure.Wanted ?? volume.Wanted;
        string? problem = ProblemOfConfiguration(volume, before, next, wanted);
        if (problem is not null)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        // The joint step is required: a quorum of the old group and one of the new need not overlap.
        bool isStep = before.Next is null
            ? next!.Group == before.Group
            : next is { Next: null } && (next.Group == before.Next || next.Group == before.Group);
        return isStep ? To(state, WithConfiguration(volume, next!, wanted))
            : Change.Not(CommandStatus.Invalid, "changing the voting replicas needs a joint configuration");
    }

    private static string? ProblemOfConfiguration(
        VolumeRecord volume, ConfigurationRecord before, ConfigurationRecord? next, GroupRecord? wanted)
    {
        if (next is null || next.Number != before.Number + 1)
        {
            return "wrong configuration number";
        }

        if (next.SizeBytes < before.SizeBytes)
        {
            return "a volume does not shrink";
        }

        return ClusterRules.ProblemOfSize(next.SizeBytes, volume.BlockBytes) ??
            ProblemOfGroup(volume, next.Group) ??
            (next.Next is { } group ? ProblemOfGroup(volume, group) : null) ??
            (wanted is null ? null : ProblemOfGroup(volume, wanted) ??
                (Holds(wanted, next.Next ?? next.Group) ? null : "the new group is not all wanted")) ??
            ProblemOfNodes(volume, wanted ?? next.Next);
    }

    private static Change Apply(ClusterState state, ConfirmConfiguration confirm)
    {
        if (Find(state, confirm.Volume, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        if (confirm.Number <= volume.InForce)
        {
            return Change.Nothing;
        }

        if (confirm.Number == volume.Configuration.Number)
        {
            return To(state, volume with
            {
                InForce = confirm.Number,
                Nvme = volume.Nvme is { } nvme
                    ? nvme with { SizeBytes = volume.Configuration.SizeBytes } : null,
            });
        }

        return Change.Not(CommandStatus.Conflict,
            $"volume {volume.Name} has no configuration {confirm.Number} yet");
    }

    private static Change To(ClusterState state, VolumeRecord volume)
    {
        VolumeRecord changed = volume with { Version = state.Revision + 1 };
        return Change.To(state with
        {
            Volumes = [.. state.Volumes.Select(other => other.Name == volume.Name ? changed : other)],
        });
    }

    private static Change? Find(ClusterState state, string name, out VolumeRecord volume)
    {
        volume = state.Volume(name)!;
        return volume is null ? Change.Not(CommandStatus.NotFound, $"there is no volume {name}") : null;
    }

    private static Change? Find(ClusterState state, string name, ulong version, out VolumeRecord volume) =>
        Find(state, name, out volume) ?? (volume.Version == version ? null : (Change?)Change.Not(
            CommandStatus.Conflict, $"volume {name} has changed meanwhile"));

    private static Change? RefusalOf(
        ClusterState state, IReadOnlyList<ReplicaRecord> others, ReplicaSpecification? replica)
    {
        if (replica is null || !ClusterRules.IsId(replica.Incarnation))
        {
            return Change.Not(CommandStatus.Invalid, "invalid replica identifier");
        }

        if (RefusalOf(state, replica.Node, out NodeRecord node) is { } unfit)
        {
            return unfit;
        }

        if (ClusterRules.ProblemOfStanding(node) is { } problem)
        {
            return Change.Not(CommandStatus.Refused, problem);
        }

        if (others.Any(other => other.Node == replica.Node))
        {
            return Change.Not(CommandStatus.Refused,
                $"node {node.Name} has a replica of this volume already");
        }

        return RefusalOf(node, replica.Disk ?? DiskRecord.FirstName);
    }

    private static string? ProblemOfGroup(VolumeRecord volume, GroupRecord? group)
    {
        if (group?.Replicas is null ||
            ClusterRules.ProblemOfQuorum(group.Replicas.Count, group.WriteQuorum) is not null)
        {
            return "the replica group is missing, or its size or write quorum is invalid";
        }

        bool isRising = group.Replicas.Zip(group.Replicas.Skip(1)).All(pair => pair.First < pair.Second);
        return isRising && group.Replicas.All(id => volume.Replicas.Any(replica => replica.Id == id))
            ? null : "the replica group names unknown replicas, or is not sorted";
    }

    private static int FreePlace(IReadOnlyList<ReplicaRecord> replicas)
    {
        for (int place = 0; place < ReplicaMask.Places; place++)
        {
            if (replicas.All(replica => replica.Place != place))
            {
                return place;
            }
        }

        return -1;
    }
}
