using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>Creates, shows, labels, renames and deletes volumes.</summary>
internal sealed class VolumeService(
    ClusterAccess cluster, JobRegistry jobs, RecentEvents events, TimeProvider time)
{
    private const int MaxPlacings = 3;

    public void Map(AdminRoutes routes)
    {
        routes.Map(VolumeApi.Volumes, call => VolumesAsync(call.Ended));
        routes.Map(VolumeApi.Volume, call => VolumeAsync(call.Volume, call.Ended));
        routes.Map(VolumeApi.ExplainVolume, call => cluster.ExplainAsync(call.Volume, call.Ended));
        routes.Map(VolumeApi.CreateVolume, (call, request) => CreateVolumeAsync(request, call.Ended));
        routes.Map(VolumeApi.DeleteVolume, call => DeleteVolumeAsync(call.Volume, call.Ended));
        routes.Map(VolumeApi.LabelVolume, (call, change) => LabelAsync(call.Volume, change, call.Ended));
        routes.Map(VolumeApi.RenameVolume, (call, request) => RenameAsync(call.Volume, request, call.Ended));
    }

    public async Task<IReadOnlyList<VolumeView>> VolumesAsync(CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.LookAsync(cancellationToken);
        return [.. observed.State.Volumes.Select(observed.ViewOf)];
    }

    public async Task<VolumeView> VolumeAsync(string volume, CancellationToken cancellationToken)
    {
        ClusterState state = cluster.Metadata.State;
        VolumeRecord record = VolumeIn(state, volume);
        ObservedCluster observed = await cluster.ObserveAsync(
            state, cluster.Metadata.Leader, _ => true, QueryTimeout.Short, cancellationToken,
            ClusterRequests.ScopeOf(state, volume));
        return observed.ViewOf(record);
    }

    public async Task<VolumeView> CreateVolumeAsync(
        VolumeRequest request, CancellationToken cancellationToken)
    {
        if (request.Filling is not null)
        {
            cluster.RequireDataNode("it fills no volume");
        }

        ClonePlan? clone = await ClonePlan.OfAsync(cluster, request, cancellationToken);
        if (clone is { Shareable.Count: > 0 })
        {
            try
            {
                return await PlaceVolumeAsync(request, HexIds.NextText(), cancellationToken, clone);
            }
            catch (CommandException failure) when (failure.Code == ExitCode.Failure)
            {
                // Too few of the snapshot's disks can take a replica, so a job copies it.
                clone = clone with { Shareable = [] };
            }
        }

        for (int attempt = 1; ; attempt++)
        {
            try
            {
                return await PlaceVolumeAsync(request, HexIds.NextText(), cancellationToken, clone);
            }
            catch (CommandException failure) when (
                failure.Code == ExitCode.Failure && request.Nodes.Count == 0 && attempt < MaxPlacings)
            {
                // Another volume may have taken the space, or a node has found that its disk is bad.
            }
        }
    }

    /// <summary>Creates a volume with the given ID, in one attempt.</summary>
    /// <param name="clone">
    /// Null for an empty volume. If it has shareable copies, each replica needs one.
    /// </param>
    public async Task<VolumeView> PlaceVolumeAsync(
        VolumeRequest request, string id, CancellationToken cancellationToken, ClonePlan? clone = null)
    {
        ObservedCluster observed = await cluster.ReadForAsync(request.Name, cancellationToken);
        CreateVolume command;
        try
        {
            command = CommandFor(request, id, clone, observed);
        }
        catch (CommandException tooFew) when (tooFew.Reason == Reasons.TooFewNodes &&
            observed.Nodes.FirstOrDefault(node => node.Name == cluster.Node.Identity.Name) is
                { Problem: { } problem } own)
        {
            // This daemon runs, so it has not answered itself for want of something, such as open files.
            throw tooFew.WithAdvice($"node {own.Name} cannot report on itself: {problem}");
        }

        bool hashes = request.HasHashedSerial == true ||
            SerialNumbers.IsTaken(cluster.Metadata.State, request.Name, oldName: null);
        command = command with { HasHashedSerial = hashes };

        // An operator who stops waiting must not leave the volume half created: it is finished or undone.
        _ = await cluster.ExecuteAsync(command, CancellationToken.None);
        VolumeRecord volume = VolumeIn(cluster.Metadata.State, request.Name);
        try
        {
            await Task.WhenAll(
                volume.Replicas.Select(replica => cluster.AskAsync(
                    replica.Node, NodeRpcs.MakeReplica,
                    PeerRequestOf(volume, replica, isFirst: true) with { CloneOf = command.Original?.Source },
                    cancellationToken)));
        }
        catch (Exception failure) when (failure is not OutOfMemoryException)
        {
            await UndoAsync(volume);
            throw;
        }

        await cluster.UpdateVolumeAsync(
            volume, now => new ChangeVolume(now.Name, now.Version) { Standing = VolumeStanding.Ready },
            CancellationToken.None);
        events.Add(EventKinds.VolumeCreated, volume.Name,
            $"volume {volume.Name} was created with {Sizes.Format(request.SizeBytes)} and " +
            Phrase.Count(volume.Replicas.Count, "replica"));
        if (volume.Restore is not null)
        {
            _ = await jobs.BeginAsync(JobRecord.Restore([volume]), CancellationToken.None);
        }

        return await cluster.ChangedVolumeAsync(volume.Name, cancellationToken);
    }

    private CreateVolume CommandFor(
        VolumeRequest request, string id, ClonePlan? clone, ObservedCluster observed)
    {
        bool shares = clone is { Shareable.Count: > 0 };
        ReplicaGoal goal = GoalOf(request, observed.State);
        DegradePolicy degrade = request.Degrade ?? DegradeRules.UsualFor(observed.State, goal.Replicas);
        DiskChoice disks = DisksFor(request, observed, clone);
        IReadOnlyList<uint> nodes = NodesFor(request, goal, degrade, observed.State, disks);
        if (nodes.FirstOrDefault(node => observed.ReportOf(node) is null) is > 0 and uint silent)
        {
            throw new CommandException(ExitCode.TimedOut,
                $"node {observed.State.Node(silent)?.Name} does not answer; nothing was changed");
        }

        long nowMs = time.GetUtcNow().ToUnixTimeMilliseconds();
        var usual = new VolumePolicies
        {
            Goal = nodes.Count < goal.Replicas ? goal : null,
            Scrub = observed.State.HasChecksumLevel ? ScrubSchedule.Usual(nowMs) : null,
        };
        VolumePolicies policies = request.ApplyTo(usual, nowMs);
        policies = request.Labels is { } labels ? new LabelChange { Labels = labels }.ApplyTo(policies)
            : policies;
        int quorum = nodes.Count < goal.Replicas ? Math.Min(goal.WriteQuorum, nodes.Count) : goal.WriteQuorum;
        return new CreateVolume(
            request.Name, id, request.SizeBytes, request.BlockBytes, quorum, [.. nodes.Select(ReplicaOn)])
        {
            HasChecksums = request.HasChecksums || clone is { HasChecksums: true },
            Acknowledges = request.Acknowledges,
            OnQuorumLoss = request.OnQuorumLoss,
            Failover = request.Failover,
            Degrade = degrade,
            Policies = policies.ToStore(),
            Filling = clone is null || shares ? request.Filling : $"snapshot {clone.Restore.Title}",
            Restore = shares ? null : clone?.Restore,
            Original = shares ? clone!.Restore : null,
        };

        ReplicaSpecification ReplicaOn(uint node) => new(node, HexIds.NextText())
        {
            Disk = disks.On(node),
            SharedBytes = !shares ? 0 : clone!.SharedOn(node, disks.On(node)) ??
                throw new CommandException(ExitCode.Failure, "a named node has no copy of the snapshot"),
        };
    }

    public async Task DeleteVolumeAsync(string volume, CancellationToken cancellationToken) =>
        await DeleteVolumeAsync(
            await cluster.ReadVolumeAsync(volume, cancellationToken),
            cancellationToken);

    /// <summary>Deletes this volume, and never a later one that has its name.</summary>
    public async Task DeleteVolumeAsync(VolumeRecord record, CancellationToken cancellationToken)
    {
        string volume = record.Name;
        if (record.Standing != VolumeStanding.Deleting)
        {
            await cluster.ReleaseFillingAsync(record, cancellationToken);
            await cluster.UpdateDetachedAsync(
                record,
                now => now.Standing == VolumeStanding.Deleting ? null
                    : new ChangeVolume(volume, now.Version) { Standing = VolumeStanding.Deleting },
                cancellationToken);
            record = NewestOf(record, cluster.Metadata.State);
        }

        string?[] kept;
        try
        {
            kept = await Task.WhenAll(record.Replicas
                .Where(
                    replica => cluster.Metadata.State.Node(replica.Node) is not null) // Skip removed nodes.
                .Select(replica => cluster.RemoveFilesAsync(
                    replica.Node, new PeerRemovalRequest(record.Id, replica.Id, RemovalCause.Retired),
                    cancellationToken)));
        }
        catch (CommandException failure)
        {
            throw new CommandException(failure.Code,
                $"volume {volume} is being deleted, but a replica remains: {failure.Message}; deletion " +
                "finishes when its node is back or has been removed from the cluster");
        }

        // A second command may have finished the deletion already.
        await cluster.UpdateAsync(
            state => Task.FromResult<ClusterCommand?>(state.Volume(volume) is { } now && now.Id == record.Id
                ? new DeleteVolume(volume, now.Version) : null),
            cancellationToken);
        events.Add(EventKinds.VolumeDeleted, volume, kept.OfType<string>().FirstOrDefault() is { } reason
            ? $"volume {volume} was deleted, but files of a replica may stay as an orphan: {reason}"
            : $"volume {volume} and its replicas were deleted");
    }

    private async Task<VolumeView> LabelAsync(
        string volume, LabelChange change, CancellationToken cancellationToken)
    {
        await cluster.ChangePoliciesAsync(
            await cluster.ReadVolumeAsync(volume, cancellationToken),
            now => change.Expected?
                .FirstOrDefault(label => now.Policies.LabelOf(label.Key) != label.Value).Key is { } key
                ? throw new CommandException(ExitCode.Busy,
                    $"nothing was changed: the label {key} of volume {volume} is " +
                    (now.Policies.LabelOf(key) is { Length: > 0 } value ? value : "absent"))
                {
                    Reason = Reasons.LabelsDiffer,
                }
                : change.ApplyTo(now.Policies),
            cancellationToken);
        return await cluster.ChangedVolumeAsync(volume, cancellationToken);
    }

    private async Task<VolumeView> RenameAsync(
        string volume, RenameRequest request, CancellationToken cancellationToken)
    {
        VolumeRecord record = await cluster.ReadVolumeAsync(volume, cancellationToken);
        if (DrillVolume.Is(record))
        {
            throw new CommandException(
                ExitCode.Busy, $"volume {volume} belongs to a drill, which needs that name");
        }

        if (request.Name != volume)
        {
            bool hashes = SerialNumbers.IsTaken(cluster.Metadata.State, request.Name, volume);
            await cluster.UpdateDetachedAsync(
                record,
                now => new RenameVolume(volume, now.Version, request.Name) { HasHashedSerial = hashes },
                cancellationToken);
            events.Add(
                EventKinds.VolumeRenamed, request.Name, $"volume {volume} is named {request.Name} now");
        }

        return await cluster.ChangedVolumeAsync(request.Name, cancellationToken);
    }

    private static ReplicaGoal GoalOf(VolumeRequest request, ClusterState state)
    {
        int count = request switch
        {
            { Nodes.Count: > 0 } => request.Nodes.Count,
            { Replicas: > 0 } => request.Replicas,
            _ => GoalRules.UsualAmong(GoalRules.NodesOf(state)),
        };
        ReplicaGoal goal =
            ReplicaGoal.Of(count, request.WriteQuorum) with { RequiresDomains = request.RequiresDomains };
        return request.AllowsDegraded == true ? GoalRules.Checked(goal, state) : goal;
    }

    // A drill's volume lies in the data directory if it can, because that is the disk which a drill fills.
    private static DiskChoice DisksFor(VolumeRequest request, ObservedCluster observed, ClonePlan? clone)
    {
        IReadOnlyList<NodeCapacity> disks = observed.Rooms;
        if (clone is { Shareable.Count: > 0 })
        {
            disks = [.. disks.Where(disk => clone.SharedOn(disk.Node, disk.Disk) is not null)];
        }
        else if (request.Name == DrillVolume.Name)
        {
            disks = [.. disks.OrderBy(disk => disk.Obstacle is not null).DistinctBy(disk => disk.Node)];
        }

        string? diskClass = request.Class == "" ? null : request.Class;
        bool wasEncrypted =
            clone is null ? request.WasEncrypted == true : DiskChoice.IsEncrypted(disks, clone.Source);
        bool isUsual = clone is null && request.Name != DrillVolume.Name &&
            DiskChoice.IsEncryptionUsual(observed.State, disks, diskClass, request.Nodes);
        return new(observed.State, disks, request.SizeBytes, diskClass)
        {
            NeedsEncryption = isUsual || (wasEncrypted && !DiskChoice.IsPlainClass(diskClass)),
        };
    }

    private static IReadOnlyList<uint> NodesFor(
        VolumeRequest request, ReplicaGoal goal, DegradePolicy degrade, ClusterState state,
        DiskChoice disks) =>
        request.Nodes.Count > 0 ? [.. request.Nodes.Select(name => DataNodeIn(state, name).Id)]
        : Placement.Require(
            state, disks.Best, [], goal.Replicas,
            GoalRules.FirstOf(
                goal, degrade, state.Nodes.Count(node => node.TakesReplicas), isChosen: request.Replicas > 0,
                allowsDegraded: request.AllowsDegraded == true),
            request.SizeBytes, request.RequiresDomains ? DomainSpread.Require : DomainSpread.Prefer,
            state.Nodes.FirstOrDefault(node => node.IsMember && node.Name == request.PreferredNode)?.Id,
            GoalRules.LeastOf(goal, degrade));

    // Deleting is safe: nothing was ever written to the volume.
    private async Task UndoAsync(VolumeRecord volume)
    {
        try
        {
            await DeleteVolumeAsync(volume, CancellationToken.None);
        }
        catch (Exception failure) when (failure is CommandException or MetadataException)
        {
            events.Add(EventKinds.VolumeLeft, volume.Name,
                $"volume {volume.Name} could not be created, and cleanup failed: {failure.Message}; delete " +
                $"it: qublk volume delete {volume.Name}");
        }
    }
}
