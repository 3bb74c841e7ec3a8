using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>How many snapshots of a volume fit on disks without reflinks.</summary>
internal sealed class FullCopies(VolumeRecord volume, ObservedCluster observed)
{
    /// <summary>For copies as large as the images; null unless full copies limit the snapshots.</summary>
    public SnapshotFit? OfImages() => FitOf((_, status) => status.AllocatedBytes);

    /// <summary>For copies like those that exist. An image may be full of zeros, which no copy has.</summary>
    public SnapshotFit? OfExisting() => FitOf((replica, status) => status.SnapshotBytes /
        Math.Max(1, volume.Snapshots.Count(one => one.Copies.Contains(CopyPlace.Of(replica)))));

    public SnapshotFit? Of(long copyBytes) => FitOf((_, _) => copyBytes);

    public CommandException Refusal(SnapshotFit fit)
    {
        IEnumerable<string> commands =
            from replica in volume.Replicas
            from disk in observed.ReportOf(replica.Node)?.Disks ?? []
            where disk.Name == replica.Disk && disk.ReflinkAdvice is not null
            select $"\n  on {disk.Node}: {disk.ReflinkAdvice}";
        return new CommandException(ExitCode.Failure,
            $"nothing was changed: each snapshot of volume {volume.Name} would be " +
            ScheduleCauses.Describe(fit),
            $"raise 'serve --snapshot-room', or use disks with reflinks{string.Concat(commands)}")
        {
            Reason = Reasons.NoSpace,
        };
    }

    // A snapshot is safe with W copies, so the N - W tightest replicas do not limit it.
    private SnapshotFit? FitOf(Func<ReplicaRecord, ReplicaStatus, long?> copyBytesOf)
    {
        SnapshotFit? On(ReplicaRecord replica) =>
            observed.StatusOf(volume, replica) is { CopiesFully: true } status &&
            copyBytesOf(replica, status) is > 0 and long copyBytes &&
            observed.ReportOf(replica.Node)?.ScheduleSpaceBytes is { } disks &&
            disks.TryGetValue(replica.Disk, out long spaceBytes) &&
            observed.State.Node(replica.Node) is { } node
                ? new SnapshotFit(node.Name, copyBytes, spaceBytes, spaceBytes / copyBytes) : null;

        GroupRecord group = volume.Configuration.Group;
        return volume.Replicas.Where(replica => group.Replicas.Contains(replica.Id)).Select(On)
            .OfType<SnapshotFit>().OrderBy(fit => fit.Count)
            .ElementAtOrDefault(group.Rule().RecoveryQuorum - 1);
    }
}
