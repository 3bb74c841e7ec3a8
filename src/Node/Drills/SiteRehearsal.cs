using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Drills.Reports;
using Ublk.Node.Operations;
using Ublk.Node.Standbys;
using Ublk.Uring;

namespace Ublk.Node.Drills;

/// <summary>Serves clones of a standby's newest point, for the check that the client runs.</summary>
/// <param name="abort">Why the drill is aborted; null while it is not.</param>
internal sealed class SiteRehearsal(
    DrillContext services, PeerDrillRequest request, Func<string?> abort, CancellationToken ending)
{
    private const int MostExpiredPoints = 3;

    private static readonly TimeSpan s_tick = TimeSpan.FromMilliseconds(50);

    // For the snapshots of a point that has just arrived, and for the client's report of its own time limit.
    private static readonly TimeSpan s_grace = TimeSpan.FromSeconds(30);

    private readonly ClusterAccess _cluster = services.Cluster;
    private readonly string _prefix = $"drill-{request.Drill}-";
    private ServedPoint? _served;
    private int _expiredPoints;

    private ClusterState State => _cluster.Metadata.State;

    /// <param name="offer">Tells the client where the clones are.</param>
    /// <param name="check">Completes with the client's result.</param>
    public async Task<RehearsalResult> RunAsync(Func<string[], Task> offer, Task<ProbeResult> check)
    {
        RehearsalResult result;
        try
        {
            result = await CheckAsync(offer, check);
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null && !ending.IsCancellationRequested)
        {
            result = abort() is { } why ? new(Verdict.Inconclusive, $"the drill was aborted: {why}")
                : new(_served is null ? Verdict.Fail : Verdict.Inconclusive, failure.Message);
        }

        return result with
        {
            Point = _served,
            Text = result.Text + (await ExitCodes.ProblemOfAsync(RemoveAsync()) is { } left
                ? $"; delete the volumes whose names begin with {_prefix}, which are left: {left}" : ""),
        };
    }

    private async Task<RehearsalResult> CheckAsync(Func<string[], Task> offer, Task<ProbeResult> check)
    {
        (ClusterState state, StandbyRecord standby) = await PointAsync();
        long start = services.Time.GetTimestamp();
        StandbyView view = StandbyView.Of(standby, state, services.Time.GetUtcNow());
        if (await ServeAllAsync(standby.VolumesIn(state), view.Point!) is not { } places)
        {
            await RemoveAsync();
            return await CheckAsync(offer, check);
        }

        _served = new ServedPoint(
            [.. view.Volumes.Select(volume => $"{volume}@{view.Point}")], view.PointAt!.Value,
            view.AgeSeconds!.Value, Math.Round(services.Time.GetElapsedTime(start).TotalSeconds, 3));
        await offer([.. places]);
        await UntilAsync(
            () => check.IsCompleted, TimeSpan.FromSeconds(request.Request.Seconds) + s_grace,
            "the command that runs the check has not reported its result");
        if ((await check).Problem is { } problem)
        {
            return new(Verdict.Fail, $"the check failed: {problem}");
        }

        if (view.IsBehind)
        {
            return new(Verdict.Fail,
                $"the check passed, but the data is {Durations.Format((long)view.AgeSeconds)} old, " +
                $"although the standby should follow every {Durations.Format(view.EverySeconds)}");
        }

        return new(Verdict.Pass, "the check ended with exit code 0");
    }

    private async Task<(ClusterState, StandbyRecord)> PointAsync()
    {
        (ClusterState state, string name) = (State, request.Request.Volume!);
        await UntilAsync(
            () => !StandbyService.StandbyIn(state = State, name).SnapshotsIn(state).Contains(null), s_grace,
            $"the newest point has no snapshot; see 'qublk volume explain {name}'");
        return (state, StandbyService.StandbyIn(state, name));
    }

    // A point does not expire while it is read. Returns null if it has expired just before that.
    private async Task<List<string>?> ServeAllAsync(VolumeRecord[] volumes, string point)
    {
        using var daemon = new AdminClient(services.Settings.AdminSocket);
        Task<SnapshotReading>[] holds = [.. volumes.Select(volume => SnapshotReading.OpenAsync(
            daemon, new() { Volume = volume.Name, Snapshot = point }, services.Time, ending))];
        List<string> places = [];
        try
        {
            _ = await Task.WhenAll(holds);
            foreach (VolumeRecord volume in volumes)
            {
                places.Add(await ServeAsync(volume, point, $"{_prefix}{places.Count + 1}"));
            }

            return places;
        }
        catch (CommandException gone) when (gone.Code == ExitCode.NotFound &&
            State.StandbyOf(volumes[0].Id)?.Point?.Name != point && ++_expiredPoints <= MostExpiredPoints)
        {
            return null;
        }
        finally
        {
            await Task.WhenAll(holds.Where(hold => hold.IsCompletedSuccessfully)
                .Select(async hold => await (await hold).DisposeAsync()));
        }
    }

    private async Task<string> ServeAsync(VolumeRecord volume, string point, string clone)
    {
        _ = await services.Operations.Volumes.CreateVolumeAsync(
            new VolumeRequest
            {
                Name = clone, From = $"{volume.Name}@{point}", SizeBytes = volume.Configuration.SizeBytes,
                BlockBytes = volume.BlockBytes, Replicas = volume.WholeGroup.Replicas.Count,
                Class = volume.Policies.Class, AllowsDegraded = true,
            },
            ending);
        await UntilAsync(() => State.Volume(clone)?.Restore is not { Problem: null }, TimeSpan.MaxValue, "");
        bool isDevice = _cluster.Running.Volumes.HasDevices;
        await _cluster.AttachAsync(
            State.Node(services.Self)!,
            new PeerAttachRequest { Volume = clone, IsDevice = isDevice, Nbd = isDevice ? null : "" },
            ending);
        AttachmentView? served = (await _cluster.ChangedVolumeAsync(clone, ending)).Attachment;
        return served?.Device ?? served?.Nbd ??
            throw new CommandException(ExitCode.Failure, $"the clone of volume {volume.Name} is not served");
    }

    private async Task UntilAsync(Func<bool> isSo, TimeSpan limit, string late)
    {
        if (!await Polling.UntilAsync(
            () => abort() is not null || isSo(), s_tick, limit, services.Time, ending) || abort() is not null)
        {
            throw new CommandException(ExitCode.TimedOut, late);
        }
    }

    private async Task RemoveAsync()
    {
        foreach (VolumeRecord clone in (await _cluster.Metadata.ReadAsync(ending)).Volumes
            .Where(volume => volume.Name.StartsWith(_prefix, StringComparison.Ordinal)))
        {
            if (clone.Attachment is { } attachment)
            {
                await _cluster.DetachAsync(clone.Name, attachment, isForced: true, ending);
            }

            await services.Operations.Volumes.DeleteVolumeAsync(clone, ending);
        }
    }
}
