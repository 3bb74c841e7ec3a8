using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;

namespace Ublk.Node.Operations;

/// <summary>Ends the pause of a volume and of its group, as an operator has decided.</summary>
internal sealed class PauseService(ClusterAccess cluster, JobRegistry jobs)
{
    public void Map(AdminRoutes routes) => routes.Map(
        VolumeApi.ResolveVolume, (call, request) => ResolveAsync(call.Volume, request, call.Ended));

    private async Task<ResolutionView> ResolveAsync(
        string name, ResolutionRequest request, CancellationToken ended)
    {
        ObservedCluster observed = await cluster.ReadAsync(ended);
        VolumeRecord volume = ClusterAccess.VolumeIn(observed.State, name);
        VolumeRecord[] paused =
            volume.IsPaused ? [.. PauseRules.GroupOf(observed.State, volume).Where(one => one.IsPaused)] : [];
        var view = new ResolutionView([.. paused.Select(one => one.Name)]);
        if (paused is [] || request.IsPlan)
        {
            return view;
        }

        ResolvedVolume[] parts =
            [.. paused.Select(one => new ResolvedVolume(one.Id, observed.LagOf(one).Epoch))];
        _ = await cluster.ExecuteAsync(new ResolveVolumes(parts, Keeps: !request.Resumes), ended);
        VolumeRecord[] restoring =
        [
            .. paused.Select(one => cluster.Metadata.State.VolumeWithId(one.Id)).OfType<VolumeRecord>()
                .Where(one => one.Restore is { Problem: null }),
        ];
        return restoring is [] ? view
            : view with { Job = await jobs.BeginAsync(JobRecord.Restore(restoring), CancellationToken.None) };
    }
}
