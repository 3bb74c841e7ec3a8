using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;
using Ublk.Wire;

namespace Ublk.Node.Snapshots.Refills;

/// <summary>
/// Lets a client give existing volumes the contents of backups. To the metadata, that is a rollback which no
/// job can finish. So an interrupted one leaves the volumes unusable, until it is repeated or undone.
/// </summary>
internal sealed class RefillService(ClusterAccess cluster, RestoreStart start, CancellationToken ending)
{
    private readonly ConcurrentDictionary<string, Refill> _refills = new(StringComparer.Ordinal);

    public void Map(AdminRoutes routes)
    {
        routes.Map(RefillApi.BeginRefill, (call, request) => BeginAsync(request, call.Ended));
        routes.Map(RefillApi.RefillRanges, (call, request) =>
            Find(call).UseAsync(call.Volume, target => target.RangesAsync(request, call.Ended), call.Ended));
        routes.Map(RefillApi.RefillBytes, (call, offset, bytes) =>
            Find(call).UseAsync(call.Volume, target => target.PutAsync(offset, bytes), call.Ended));
        routes.Map(RefillApi.RenewRefill, call =>
        {
            Find(call).Renew();
            return Task.CompletedTask;
        });
        routes.Map(RefillApi.EndRefill, call => Find(call).EndAsync(call.Ended));
        routes.Map(RefillApi.AbandonRefill, call =>
        {
            _refills.GetValueOrDefault(call[PathParameter.FillId])?.Close();
            return Task.CompletedTask;
        });
    }

    private Refill Find(AdminCall call) => _refills.GetValueOrDefault(call[PathParameter.FillId]) ??
        throw new CommandException(ExitCode.NotFound,
            $"node {cluster.Node.Identity.Name} is no longer restoring these volumes: its daemon has " +
            "restarted, the command has paused for too long, or other work has taken them over");

    private async Task<RefillView> BeginAsync(RefillRequest request, CancellationToken ended)
    {
        cluster.RequireDataNode("it restores no volume");
        ClusterState state = await cluster.Metadata.ReadAsync(ended);
        if (state.Level < ClusterRules.Level)
        {
            throw new CommandException(ExitCode.Unsupported,
                "a restore in place needs this release on all nodes", "see 'qublk upgrade plan'");
        }

        VolumeRecord[] volumes =
            [.. request.Volumes.Select(one => ClusterAccess.VolumeIn(state, one.Volume))];
        string id = HexIds.NextText();
        Rollback[] parts = await Task.WhenAll(volumes.Zip(request.Volumes, (volume, wanted) =>
            start.PlanAsync(
                volume, RestoreRecord.OfBackup(volume, wanted.Backup) with { Group = id }, isFull: false,
                ended)));
        start.RequirePossible(parts);
        await RequireRoomAsync(volumes, request.Volumes);
        await start.BeginAsync(parts, volumes, request.SkipsUndo, ended);

        var refill = new Refill(cluster);
        try
        {
            await refill.OpenAsync([.. parts.Select(part => part.Restore)], ended);
        }
        catch
        {
            await refill.DisposeAsync();
            throw;
        }

        _refills[id] = refill;
        Background.Start("refill", KeepAsync(id, refill), ending);
        state = cluster.Metadata.State;
        VolumeRecord first = ClusterAccess.NewestOf(volumes[0], state);
        RestoreGroup? group = first.Restore is { } begun ? new(state, first, begun) : null;
        return new(id, group is { CanBeUndone: true } ? group.UndoWords : null);
    }

    // Otherwise a restore without an undo snapshot could leave neither the old nor the new contents.
    private async Task RequireRoomAsync(VolumeRecord[] volumes, IEnumerable<RefilledVolume> wanted)
    {
        ReplicaSpace[][] spaces = await Task.WhenAll(
            volumes.Zip(wanted, (volume, one) => cluster.SpaceOfAsync(volume, backupBytes: one.DataBytes)));
        if (RestoreRequests.ShortageOf(volumes, spaces) is { } shortage)
        {
            throw RestoreRequests.NoSpace($"nothing was changed, because {shortage}");
        }
    }

    private async Task KeepAsync(string id, Refill refill)
    {
        await using (refill)
        {
            await refill.UntilOverAsync(ending);
            _ = _refills.TryRemove(id, out _);
        }
    }
}
