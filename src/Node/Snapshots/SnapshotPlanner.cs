using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Snapshots;

/// <summary>
/// Finds the writers and source replicas for one request, and has its volumes cut. A detached volume is
/// attached without a frontend until its cut is confirmed. An operator's attach ends such an attachment at
/// once, and the metadata leader ends one that is left behind.
/// </summary>
/// <param name="isKept">Whether the cuts are to become snapshots.</param>
internal sealed class SnapshotPlanner(
    ClusterAccess cluster, SnapshotRequest request, bool isKept, TimeProvider time)
{
    private const int MostAttempts = 3;

    // A replica that is only just getting in sync is worth a wait: it would have to copy the snapshot later.
    private const int MostLooksForAll = 10;

    // For a volume that was just attached or has just moved, and for its replicas to get in sync.
    private static readonly TimeSpan s_readyLimit = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(100);

    private readonly WriterLeases _writers = new(cluster, "a snapshot");
    private int _looksForAll;

    /// <summary>Whether a standby keeps its point. Nobody else cuts its volumes.</summary>
    public bool IsOfStandby { get; init; }

    /// <summary>Whether a standby asks. A later round gets what the host has cached now.</summary>
    public bool IsForRound { get; init; }

    /// <summary>Returns confirmed cuts.</summary>
    public async Task<SnapshotCoordinator> CutAsync(CancellationToken cancellationToken)
    {
        try
        {
            for (int attempt = 1; ; attempt++)
            {
                (ClusterState state, SnapshotCoordinator cut) = await PlanAsync(cancellationToken);
                try
                {
                    await cut.CutAsync(cancellationToken);
                    return cut;
                }
                catch (CommandException) when (attempt < MostAttempts)
                {
                    // A real attach, or another request's end, may have taken a temporary writer away.
                    (ClusterState now, _) = await cluster.NewestAsync(cancellationToken);
                    if (!request.Volumes.Any(name => state.Volume(name)!.Attachment!.IsTemporary ||
                        state.Volume(name)!.Attachment != now.Volume(name)?.Attachment))
                    {
                        throw;
                    }

                    await Task.Delay(s_lookPause, time, cancellationToken);
                }
            }
        }
        finally
        {
            await _writers.DisposeAsync();
        }
    }

    private static CommandException Refusal(VolumeRecord volume, string why, string? advice = null) =>
        new(ExitCode.Busy, $"no snapshot of volume {volume.Name} can be taken: {why}", advice);

    private VolumeRecord Checked(VolumeRecord volume) => volume switch
    {
        { Standing: not VolumeStanding.Ready } => throw Refusal(volume, "it is being created or deleted"),
        { Incompleteness: { } why } => throw new CommandException(ExitCode.Busy, why),
        { Role: SiteRole.Standby } when !IsOfStandby => throw Refusal(
            volume, "it is a standby", $"use one of its points, see 'qublk snapshot list {volume.Name}'"),
        _ when DrillVolume.Is(volume) => throw Refusal(volume, "it belongs to a drill"),
        _ => volume,
    };

    private async Task<(ClusterState State, SnapshotCoordinator Cut)> PlanAsync(
        CancellationToken cancellationToken)
    {
        for (long start = time.GetTimestamp(); ;)
        {
            // The writer vouches for the cut, so an attached volume needs no majority of the voters.
            (ClusterState state, _) = await cluster.NewestAsync(cancellationToken);
            VolumeRecord[] volumes = [.. request.Volumes.Select(name => Checked(VolumeIn(state, name)))];
            Array.ForEach(volumes, volume => _writers.Of(volume));
            if (request.Node is { } node)
            {
                _ = NodeIn(state, node);
            }

            SnapshotInventory inventory = await SnapshotInventory.AskAsync(
                cluster, state, volumes is [var only] ? only.Id : null, _ => true, cancellationToken);
            string? name = isKept ? NameAmong(inventory) : null;
            bool mayWait = time.GetElapsedTime(start) < s_readyLimit;

            // A node that is asked about all volumes reports the space of its first disk.
            CutMember?[] members = await Task.WhenAll(volumes.Select(async volume => MemberOf(
                volume,
                volumes is [_] || volume.Replicas.All(one => one.Disk == DiskRecord.FirstName) ? inventory
                    : await SnapshotInventory.AskAsync(
                        cluster, state, volume.Id, _ => true, cancellationToken),
                mayWait)));
            if (Array.TrueForAll(members, member => member is not null))
            {
                return (state, new SnapshotCoordinator(cluster.Node.Rpcs, members!, name, time));
            }

            VolumeRecord[] detached = [.. volumes.Where(volume => volume.Attachment is null)];
            if (detached.Length > 0)
            {
                await Task.WhenAll(detached.Select(AttachAsync));
            }
            else
            {
                await Task.Delay(s_lookPause, time, cancellationToken);
            }
        }
    }

    private string NameAmong(SnapshotInventory inventory)
    {
        // A node goes on listing the copy of a point that was given up with its dead disk.
        FoundSnapshot? Find(string name) => inventory.All.FirstOrDefault(one =>
            (one.IsRecorded || !IsOfStandby) &&
            one.Record.Name == name && request.Volumes.Contains(one.Volume.Name, StringComparer.Ordinal));

        if (request.Name is { } given)
        {
            return Find(given) is not { } taken ? given : throw new CommandException(ExitCode.Busy,
                $"snapshot {taken.Title} exists already",
                $"choose another name, or delete it: qublk snapshot delete {taken.Title}");
        }

        return SnapshotRecord.FreeName("snap", time.GetUtcNow(), name => Find(name) is not null);
    }

    // Null while it is worth waiting.
    private CutMember? MemberOf(VolumeRecord volume, SnapshotInventory inventory, bool mayWait)
    {
        ObservedCluster look = inventory.Cluster;
        NodeRecord? writer = volume.Attachment is { } attachment ? look.State.Node(attachment.Node) : null;

        // An attach without a quorum would hold up the node's other attaches for half a minute.
        GroupRecord group = volume.Configuration.Group;
        if (writer is null && look.OpenIn(volume, group) < group.WriteQuorum &&
            !look.LagOf(volume).MayAttach)
        {
            throw Refusal(
                volume, "too few replicas are reachable", $"see 'qublk volume explain {volume.Name}'");
        }

        SourceReplicaVerdict verdict = ChoiceFor(volume, inventory).Decide();
        if (verdict is { Sources: [], MayPass: false })
        {
            throw Refusal(volume, verdict.Problem);
        }

        string? problem = null;
        if (writer is null ||
            look.AttachmentOf(volume) is not { Stage: PrimaryStage.Serving, LacksLease: false })
        {
            problem = "it is not served";
        }
        else if (volume.IsChanging)
        {
            problem = "its replicas or its size are being changed";
        }
        else if (verdict.Sources is [])
        {
            problem = verdict.Problem;
        }

        if (problem is not null)
        {
            return mayWait ? null
                : throw Refusal(volume, problem, $"see 'qublk volume explain {volume.Name}'");
        }

        // Only the copies of a kept snapshot are compared with each other.
        if (volume.IsInDoubt() && volume.ImageDamage().Any(found => found.Replica is null) &&
            request.Node is null && !(isKept && verdict.Sources is [_, _, ..]))
        {
            throw Refusal(volume,
                "its replicas differ, and it is not known which is correct",
                $"choose one with --node, or see 'qublk volume explain {volume.Name}'");
        }

        return verdict.MayPass && _looksForAll++ < MostLooksForAll ? null : new CutMember(
            new VolumeName(volume.Name, volume.Id), writer!,
            [.. verdict.Sources.Select(
                one => new CutSource(look.State.Node(ReplicaIn(volume, one.Replica).Node)!, one.Replica))],
            request.Freeze && !volume.Attachment!.IsTemporary)
        {
            Needed = SnapshotCopies.NeededBy(volume, request.Copies),

            // A host of release 0.5 does not know that request.
            Syncs = !IsForRound && !request.Freeze && look.AttachmentOf(volume)!.Device is not null &&
                look.ReportOf(writer!.Id)?.Level >= ClusterRules.Level,
            IsUnused = volume.Attachment!.IsTemporary,
        };
    }

    private SourceReplicaChoice ChoiceFor(VolumeRecord volume, SnapshotInventory inventory)
    {
        ObservedCluster look = inventory.Cluster;
        Candidate CandidateOf(ReplicaRecord replica)
        {
            NodeRecord? node = look.State.Node(replica.Node);
            ReplicaStatus? status = look.StatusOf(volume, replica);
            SnapshotStoreReport? store = inventory.Reports.GetValueOrDefault(replica.Node);
            return new Candidate(replica.Id, node?.Name ?? $"{replica.Node}")
            {
                IsOfHost = volume.AttachmentOn(replica.Node) is { IsTemporary: false },
                RoomBytes = store?.RoomBytes,
                Shortage = store?.Shortage,
                HasLostFiles = look.HasLostFiles(volume, replica),
                AllocatedBytes = status?.AllocatedBytes ?? 0,
                IsInSync = look.PlaceOf(volume, replica)?.Stage == ReplicaStage.InSync &&
                    status is { IsOpen: true, MissingRegions: 0 },
                IsDamaged = (status?.Damage ?? volume.DamageOf(replica.Id)) is not null,
                NewestAt = store?.Snapshots
                    .Where(one => one.Record.Replica == new ReplicaName(volume.Id, replica.Id))
                    .Max(one => (DateTimeOffset?)one.Record.TakenAt),
            };
        }

        // The volume's ID spreads the snapshots of many volumes over the nodes.
        GroupRecord group = volume.Configuration.Group;
        int first = (int)((HexIds.Parse(volume.Id) >> 1) % (uint)group.Replicas.Count);
        return new SourceReplicaChoice(
            [
                .. group.Replicas.Skip(first).Concat(group.Replicas.Take(first))
                    .Select(replica => CandidateOf(ReplicaIn(volume, replica))),
            ])
        {
            Volume = volume.Name, AllowsHost = request.Local, Node = request.Node,
            Copies = isKept ? request.Copies ?? QuorumRule.MaxReplicas : null,
        };
    }

    // This node is preferred, because it is known to answer.
    private Task AttachAsync(VolumeRecord volume) => _writers.Of(volume).AttachAsync(
        cluster.Metadata.State.Node(cluster.Node.Identity.Node) is { TakesData: true } own ? own : null);
}
