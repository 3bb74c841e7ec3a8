using System.Globalization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Storage;
using Ublk.Uring;

namespace Ublk.Node.Snapshots;

/// <summary>
/// Runs requests about snapshots on the node that receives them. It keeps nothing: a reading's ID names the
/// node that has the bytes, so any node can pass its requests on.
/// </summary>
internal sealed class SnapshotService(ClusterAccess cluster, TimeProvider time)
{
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(200);

    public void Map(AdminRoutes routes)
    {
        routes.Map(SnapshotApi.Snapshots, call => SnapshotsAsync(null, call.Ended));
        routes.Map(SnapshotApi.VolumeSnapshots, call => SnapshotsAsync(call.Volume, call.Ended));
        routes.Map(SnapshotApi.CreateSnapshot, (call, request) => CreateSnapshotAsync(request, call.Ended));
        routes.Map(SnapshotApi.Snapshot,
            call => SnapshotAsync(call.Volume, call[PathParameter.SnapshotName], call.Ended));
        routes.Map(SnapshotApi.DeleteSnapshot,
            call => DeleteSnapshotAsync(call.Volume, call[PathParameter.SnapshotName], call.Ended));
        routes.Map(SnapshotApi.KeepSnapshot,
            call => KeepAsync(call.Volume, call[PathParameter.SnapshotName], call.Ended));
        routes.Map(DataApi.OpenReading, (call, request) => OpenReadingAsync(request, call.Ended));
        routes.Map(DataApi.OpenGroupReading, (call, request) => CutAsync(
            new SnapshotRequest
            {
                Volumes = request.Volumes, Freeze = request.Freeze, Local = request.Local,
                Node = request.Node,
            },
            call.Ended));
        routes.Map(DataApi.RenewReading,
            async call => await RenewReadingAsync(await ReadingOfAsync(call), call.Ended));
        routes.Map(DataApi.CloseReading,
            async call => await CloseReadingAsync(await ReadingOfAsync(call), call.Ended));
        routes.Map(DataApi.ReadingRanges,
            async (call, request) => await RangesAsync(await ReadingOfAsync(call), request, call.Ended));
        routes.Map(DataApi.ReadBytes,
            (call, offset, buffer) => ReadAsync(call[PathParameter.ReadingId], offset, buffer, call.Ended));
    }

    /// <summary>Takes a snapshot that has as many copies as a write, or leaves none.</summary>
    public Task<IReadOnlyList<SnapshotView>> CreateSnapshotAsync(
        SnapshotRequest request, CancellationToken cancellationToken) =>
        CreateAsync(request, isScheduled: false, cancellationToken, needsQuorum: true);

    /// <summary>Takes snapshots that expire, and that give way when their node's room is used up.</summary>
    /// <param name="snapshots">By their volumes; all have one name.</param>
    public Task CreateScheduledAsync(
        IReadOnlyDictionary<string, ScheduledSnapshot> snapshots, CancellationToken cancellationToken) =>
        CreateAsync(
            new SnapshotRequest { Volumes = [.. snapshots.Keys], Name = snapshots.Values.First().Name },
            isScheduled: true, cancellationToken, scheduled: snapshots);

    public async Task<IReadOnlyList<ScheduledSnapshot>> ScheduledAsync(
        string volume, CancellationToken cancellationToken)
    {
        SnapshotInventory inventory = await SnapshotInventory.OfAsync(cluster, volume, cancellationToken);
        return [.. ScheduledSnapshot.Among(inventory.All.Select(one => one.Record))];
    }

    /// <summary>Takes a snapshot of volumes that must stay unused from its cut on.</summary>
    public Task<IReadOnlyList<SnapshotView>> CreateUnusedAsync(
        SnapshotRequest request, CancellationToken cancellationToken) =>
        CreateAsync(request, isScheduled: false, cancellationToken, mustBeUnused: true);

    /// <summary>Takes a snapshot of a standby's volumes, which gives way as a scheduled one does.</summary>
    public Task<IReadOnlyList<SnapshotView>> CreatePointAsync(
        SnapshotRequest request, CancellationToken cancellationToken) =>
        CreateAsync(request, isScheduled: true, cancellationToken, isOfStandby: true);

    public async Task<SnapshotsView> SnapshotsAsync(string? volume, CancellationToken cancellationToken)
    {
        SnapshotInventory inventory = await SnapshotInventory.OfAsync(cluster, volume, cancellationToken);
        return new SnapshotsView(
            [.. inventory.All.Select(one => one.ViewIn(inventory.Cluster.State))], inventory.Unanswered);
    }

    public async Task<SnapshotView> SnapshotAsync(
        string volume, string name, CancellationToken cancellationToken) =>
        (await FindAsync(volume, name, cancellationToken)).ViewIn(cluster.Metadata.State);

    public Task DeleteSnapshotAsync(string volume, string name, CancellationToken cancellationToken) =>
        DeleteAsync(volume, name, sparesRead: false, cancellationToken);

    /// <summary>Deletes a snapshot, unless somebody reads it.</summary>
    public Task ExpireAsync(string volume, string name, CancellationToken cancellationToken) =>
        DeleteAsync(volume, name, sparesRead: true, cancellationToken);

    public async Task<ReadingView> OpenReadingAsync(
        ReadingRequest request, CancellationToken cancellationToken)
    {
        if (request.Snapshot is { } name)
        {
            return await OpenAsync(
                request, await FindAsync(request.Volume, name, cancellationToken), cancellationToken);
        }

        var temporary = new SnapshotRequest
        {
            Volumes = [request.Volume], Freeze = request.Freeze, Local = request.Local, Node = request.Node,
        };
        return (await CutAsync(temporary, cancellationToken))[0];
    }

    /// <summary>Opens readings of volumes as they are at one moment.</summary>
    public async Task<IReadOnlyList<ReadingView>> CutAsync(
        SnapshotRequest request, CancellationToken cancellationToken, bool isForRound = false)
    {
        var planner = new SnapshotPlanner(cluster, request, isKept: false, time) { IsForRound = isForRound };
        SnapshotCoordinator cut = await planner.CutAsync(cancellationToken);
        return [.. cut.Members.Zip(cut.Cuts, (member, cuts) => ViewOf(
            new ReadingRequest { Volume = member.Volume.Name }, cuts[0].Node, cuts[0].Facts, cut.TakenAt,
            member.Consistency))];
    }

    /// <summary>The reading that a request's path names, if the caller may read its volume.</summary>
    public async Task<string> ReadingOfAsync(AdminCall call)
    {
        string reading = call[PathParameter.ReadingId];
        (NodeRecord node, string hold) = Parse(reading);
        return call.Scope is not { } scope || scope.Contains(
            await cluster.Node.Rpcs.AskAsync(node, SnapshotRpcs.VolumeOf, hold, call.Ended),
            StringComparer.Ordinal)
            ? reading : throw new CommandException(
                ExitCode.NoPermission, $"this access may not read the volume of reading {reading}");
    }

    public Task RenewReadingAsync(string reading, CancellationToken cancellationToken)
    {
        (NodeRecord node, string hold) = Parse(reading);
        return cluster.Node.Rpcs.AskAsync(node, SnapshotRpcs.Renew, hold, cancellationToken);
    }

    public Task CloseReadingAsync(string reading, CancellationToken cancellationToken)
    {
        (NodeRecord node, string hold) = Parse(reading);
        return cluster.Node.Rpcs.AskAsync(node, SnapshotRpcs.Close, hold, cancellationToken);
    }

    public Task ReadAsync(
        string reading, long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        (NodeRecord node, string hold) = Parse(reading);
        return cluster.Node.Rpcs.ReadAsync(
            node, SnapshotRpcs.Read, hold, offsetBytes, buffer, cancellationToken);
    }

    public Task<RangePage> RangesAsync(
        string reading, RangeRequest request, CancellationToken cancellationToken)
    {
        (NodeRecord node, string hold) = Parse(reading);
        return cluster.Node.Rpcs.AskAsync(
            node, SnapshotRpcs.Ranges, new PeerRangesRequest(hold, request), cancellationToken);
    }

    private ReadingView ViewOf(
        ReadingRequest request, NodeRecord node, HoldFacts hold, DateTimeOffset takenAt,
        SnapshotConsistency consistency) => new()
    {
        Id = $"{node.Id}-{hold.Id}", Volume = request.Volume, Snapshot = request.Snapshot, Node = node.Name,
        TakenAt = takenAt, SizeBytes = hold.SizeBytes, BlockBytes = hold.BlockBytes, Mark = hold.Mark,
        Consistency = consistency, LeaseSeconds = (int)SnapshotRpcs.Lease.TotalSeconds,
        Cluster = cluster.Node.Identity.Cluster,
    };

    private (NodeRecord Node, string Hold) Parse(string reading) =>
        reading.Split('-') is [var number, var hold] && ClusterRules.IsId(hold) &&
        uint.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out uint id) &&
        cluster.Metadata.State.Node(id) is { } node
            ? (node, hold) : throw new CommandException(ExitCode.NotFound, $"there is no reading {reading}");

    // This node's copy needs no network.
    private async Task<ReadingView> OpenAsync(
        ReadingRequest request, FoundSnapshot found, CancellationToken cancellationToken)
    {
        CommandException? failure = null;
        foreach ((NodeRecord node, StoredSnapshot stored) in
            found.Copies.OrderBy(copy => copy.Node.Id != cluster.Node.Identity.Node))
        {
            try
            {
                HoldFacts hold = await cluster.Node.Rpcs.AskAsync(
                    node, SnapshotRpcs.Open, stored.Id, cancellationToken);

                // After an upgrade only some copies may have a tag, but a chain of diffs needs one name.
                hold = hold with { Mark = found.Record.Mark };
                return ViewOf(request, node, hold, stored.Record.TakenAt, stored.Record.Consistency);
            }
            catch (CommandException refusal)
            {
                failure ??= refusal;
            }
        }

        throw failure ?? found.Unreadable(cluster.Metadata.State);
    }

    private async Task<IReadOnlyList<SnapshotView>> CreateAsync(
        SnapshotRequest request, bool isScheduled, CancellationToken cancellationToken,
        bool mustBeUnused = false, bool isOfStandby = false,
        IReadOnlyDictionary<string, ScheduledSnapshot>? scheduled = null, bool needsQuorum = false)
    {
        var planner = new SnapshotPlanner(cluster, request, isKept: true, time) { IsOfStandby = isOfStandby };
        SnapshotCoordinator cut = await planner.CutAsync(cancellationToken);
        if (mustBeUnused && cut.Members.FirstOrDefault(member => !member.IsUnused) is { } used)
        {
            await cut.DiscardAsync();
            throw new CommandException(ExitCode.Busy, $"volume {used.Volume.Name} was attached meanwhile");
        }

        FoundCopy[][] kept;
        Dictionary<string, string> warnings;
        try
        {
            kept = await cut.KeepAsync(isScheduled, request.Copies, cancellationToken);
        }
        finally
        {
            warnings = await ReportDamageAsync(cut);
        }

        NewSnapshot[] made = [.. kept.Zip(cut.Members, (copies, member) => new NewSnapshot(
            copies[0].Stored.Record.Replica.Volume,
            copies[0].Stored.Record.ToSnapshot(
                copies[0].Stored.Snapshot, [.. copies.Select(one => one.Place)]) with
            {
                Rules = scheduled?[member.Volume.Name].Rules,
            }))];

        // Without a metadata leader, the nodes that have the copies record them later.
        bool mayBeRecorded = cluster.Metadata.Leader is not null;
        if (mayBeRecorded && await TryRecordAsync(made, cut))
        {
            await Task.WhenAll(
                made.Select(one => AwaitSafeAsync(new(one.Volume, one.Snapshot.Id), cancellationToken)));
        }

        ClusterState state = cluster.Metadata.State;
        FoundSnapshot[] found = [.. made.Zip(kept, (one, copies) => new FoundSnapshot(
            state.VolumeWithId(one.Volume) ??
                throw new CommandException(ExitCode.NotFound, "the volume was deleted meanwhile"),
            state.Snapshot(new(one.Volume, one.Snapshot.Id)) ?? one.Snapshot, copies))];

        // Where replicas differ, the snapshot may be what saves the data.
        if (needsQuorum && warnings.Count == 0 &&
            Array.Find(found, one => one.Record.IsWeakerThanWrites(one.Volume)) is { } weak)
        {
            await UndoAsync(cut, mayBeRecorded ? found : []);
            throw TooFewCopies(weak);
        }

        return [.. found.Select(
            one => one.ViewIn(state) with { Warning = warnings.GetValueOrDefault(one.Volume.Id) })];
    }

    private static CommandException TooFewCopies(FoundSnapshot weak) => new(ExitCode.Failure,
        $"no snapshot was taken: only {Phrase.Count(weak.Record.Copies.Count, "replica")} of volume " +
        $"{weak.Volume.Name} could keep a copy, which is fewer than its write quorum",
        "see 'qublk disk list' for the space of the others, or accept that with --copies " +
        $"{weak.Record.Copies.Count}");

    private async Task UndoAsync(SnapshotCoordinator cut, FoundSnapshot[] mayBeRecorded)
    {
        foreach (FoundSnapshot one in mayBeRecorded)
        {
            // This node may not have seen the record yet, and another snapshot may have got the name.
            if ((await cluster.Metadata.ReadAsync()).Snapshot(one.Key) is { IsDeleted: false })
            {
                ObservedCluster now = await cluster.ReadAsync(CancellationToken.None, QueryTimeout.Short);
                await DeleteAsync(now, one, sparesRead: false, CancellationToken.None);
            }
        }

        await cut.DiscardAsync();
    }

    // Returns a warning for the ID of each volume whose replicas differ.
    private async Task<Dictionary<string, string>> ReportDamageAsync(SnapshotCoordinator cut)
    {
        Dictionary<string, string> warnings = new(StringComparer.Ordinal);
        foreach ((string id, DamageRecord[] found) in cut.Damage)
        {
            if (cluster.Metadata.State.VolumeWithId(id) is { } volume)
            {
                warnings[id] = $"the replicas of volume {volume.Name} differ, so reads may return wrong " +
                    $"data; repair them: qublk volume scrub {volume.Name}";
                cluster.Tell(volume.Name, EventKinds.ReplicasDiffer, warnings[id]);
                await cluster.ReportDamageAsync(volume, found, []);
            }
        }

        return warnings;
    }

    // False if the outcome is unknown.
    private async Task<bool> TryRecordAsync(NewSnapshot[] made, SnapshotCoordinator cut)
    {
        try
        {
            var record = new RecordSnapshots(made, IsAdoption: false) { IgnoresDeleted = true };
            return await cluster.ExecuteAsync(record, CancellationToken.None) is not null;
        }
        catch (MetadataException)
        {
            return false;
        }
        catch (CommandException)
        {
            await cut.DiscardAsync();
            throw;
        }
    }

    // A replica that has missed the cut copies the snapshot, unless it is away or has no room.
    private async Task AwaitSafeAsync(SnapshotKey key, CancellationToken cancellationToken)
    {
        await Polling.WhileAsync(
            async () => cluster.Metadata.State is var state && state.VolumeWithId(key.Volume) is { } volume &&
                state.Snapshot(key)?.IsSafe(state, volume) == false &&
                await cluster.PendingCopiesAsync(volume, cancellationToken) > 0,
            s_lookPause, time, cancellationToken);
        _ = await cluster.NewestAsync(cancellationToken);
    }

    // The nodes would delete their copies by themselves, but the space is to be free when this returns.
    private async Task DeleteAsync(
        string volume, string name, bool sparesRead, CancellationToken cancellationToken)
    {
        SnapshotInventory inventory = await SnapshotInventory.OfAsync(cluster, volume, cancellationToken);
        await DeleteAsync(inventory.Cluster, inventory.Required(volume, name), sparesRead, cancellationToken);
    }

    private async Task DeleteAsync(
        ObservedCluster observed, FoundSnapshot found, bool sparesRead, CancellationToken cancellationToken)
    {
        if (sparesRead && found.Copies.Any(copy => copy.Stored.IsRead))
        {
            throw new CommandException(ExitCode.Busy, $"snapshot {found.Title} is being read");
        }

        // This node's metadata may be old, and a rollback may need the snapshot by now.
        bool isRecorded = found.IsRecorded ||
            (await cluster.Metadata.ReadAsync(cancellationToken)).Snapshot(found.Key) is not null;
        if (isRecorded)
        {
            uint[]? absent = AbsentOf(observed, found.Volume);
            _ = await cluster.ExecuteAsync(
                new DeleteSnapshot(found.Key) { Absent = absent }, cancellationToken);
        }

        await ((Task)Task.WhenAll(found.Copies.Select(copy => cluster.Node.Rpcs.AskAsync(
            copy.Node, SnapshotRpcs.Delete, new PeerDeleteRequest(copy.Stored.Id, sparesRead),
            cancellationToken))))
            .ConfigureAwait(isRecorded ? ConfigureAwaitOptions.SuppressThrowing : ConfigureAwaitOptions.None);
    }

    // The replicas for which a deletion is not to wait, because too many records are waiting already.
    private static uint[]? AbsentOf(ObservedCluster observed, VolumeRecord volume)
    {
        uint[] absent = [.. volume.Replicas.Where(one => !observed.ReachesDiskOf(one)).Select(one => one.Id)];
        int waiting = observed.State.Volumes.Sum(one => one.AllSnapshots.Count(record => record.IsDeleted));
        return absent.Length > 0 && waiting >= SnapshotRecord.MaxUnconfirmed ? absent : null;
    }

    private async Task<SnapshotView> KeepAsync(
        string volume, string name, CancellationToken cancellationToken)
    {
        _ = await cluster.Metadata.ReadAsync(cancellationToken);
        FoundSnapshot found = await FindAsync(volume, name, cancellationToken);
        if (found.Record.IsScheduled)
        {
            throw new CommandException(ExitCode.Usage,
                $"snapshot {found.Title} was not taken by hand or by a rollback, and cannot be kept",
                $"to keep its contents as a volume: qublk volume create NAME --from {found.Title}");
        }

        if (found.Record.ExpiresAt is not null)
        {
            _ = await cluster.ExecuteAsync(new ChangeExpiry(found.Key, null, null), cancellationToken);
        }

        return found.ViewIn(cluster.Metadata.State) with { ExpiresAt = null };
    }

    private async Task<FoundSnapshot> FindAsync(
        string volume, string name, CancellationToken cancellationToken) =>
        (await SnapshotInventory.OfAsync(cluster, volume, cancellationToken)).Required(volume, name);
}
