using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots;

/// <summary>The steps that rollbacks, clones, imports and the rounds of standbys share.</summary>
internal static class RestoreRequests
{
    /// <summary>The space of those replicas that answer.</summary>
    public static async Task<ReplicaSpace[]> SpaceOfAsync(
        this ClusterAccess cluster, VolumeRecord volume, SnapshotKey? source = null,
        bool keepsPresent = false, long? backupBytes = null)
    {
        ObservedCluster observed = await cluster.ObserveAsync(
            cluster.Metadata.State, cluster.Metadata.Leader,
            node => volume.Replicas.Any(replica => replica.Node == node.Id), QueryTimeout.Long,
            CancellationToken.None, new ReportScope(volume.Id));
        Task<ReplicaSpace>[] asked =
        [
            .. from replica in volume.Replicas
               where observed.ReportOf(replica.Node) is not null
               select cluster.Node.Rpcs.AskAsync(
                   observed.State.Node(replica.Node)!, SnapshotRpcs.Space,
                   new(new(volume.Id, replica.Id), source, keepsPresent) { BackupBytes = backupBytes },
                   CancellationToken.None),
        ];
        await ((Task)Task.WhenAll(asked)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return await Task.WhenAll(asked.Where(one => one.IsCompletedSuccessfully));
    }

    /// <summary>Why the writes to some volumes do not fit together; null if they do.</summary>
    /// <param name="spaces">For each volume, those of its replicas.</param>
    public static string? ShortageOf(IEnumerable<VolumeRecord> volumes, ReplicaSpace[][] spaces)
    {
        ReplicaSpace[] all = [.. spaces.SelectMany(replicas => replicas)];
        return volumes.Zip(spaces, (one, replicas) =>
                SpaceAdmission.ProblemOf(replicas, one.Configuration.Group.WriteQuorum, all))
            .FirstOrDefault(problem => problem is not null);
    }

    /// <summary>Refuses a new replica whose data would cost a snapshot.</summary>
    public static async Task AdmitReplicaAsync(
        this ClusterAccess cluster, VolumeRecord volume, CopyTarget target, long bytes,
        CancellationToken ended)
    {
        ReplicaSpace space;
        try
        {
            space = await cluster.AskAsync(
                target.Node, SnapshotRpcs.Space, new(new(volume.Id, 0), null, false) { Disk = target.Disk },
                ended);
        }
        catch (CommandException)
        {
            // A node or disk that is out of order fails the next step.
            return;
        }

        ReplicaSpace[] disks = [space with { Cost = new(bytes), OlderPointBytes = null }];
        if (SpaceAdmission.ProblemOf(disks, writeQuorum: 0, disks) is { } problem)
        {
            throw NoSpace(problem);
        }
    }

    /// <summary>Refuses a client's write that is not whole blocks of a volume.</summary>
    public static void RequireBlocks(VolumeRecord volume, long offsetBytes, int lengthBytes)
    {
        (long size, int block) = (volume.Configuration.SizeBytes, volume.BlockBytes);
        if ((offsetBytes | (long)lengthBytes) % block != 0 || offsetBytes > size - lengthBytes)
        {
            throw new CommandException(ExitCode.Usage,
                $"{lengthBytes} bytes at {offsetBytes} are not whole blocks of {block} bytes within the " +
                $"{size} bytes of volume {volume.Name}");
        }
    }

    public static CommandException NoSpace(string problem) =>
        new(ExitCode.Failure, problem) { Reason = Reasons.NoSpace };

    /// <summary>Remembers where the writes have ended, because only a quorum is sure to have them.</summary>
    public static async Task RecordSpanAsync(
        this ClusterAccess cluster, IServedVolume served, VolumeRecord volume, CancellationToken ended)
    {
        StreamPoint end = await served.PositionAsync(holds: false);
        var span = new RestoreSpan(end.Epoch, end.Sequence, volume.Restore, volume.Filling);
        _ = await cluster.ExecuteAsync(new RecordRestore(volume.Id, span), ended);
    }
}
