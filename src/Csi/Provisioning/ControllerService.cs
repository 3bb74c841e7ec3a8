using Grpc.Core;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Protocol;
using Capability = Ublk.Csi.Protocol.ControllerServiceCapability.Types.RPC.Types.Type;

namespace Ublk.Csi.Provisioning;

/// <summary>The Controller service of the CSI, for the standard sidecars.</summary>
internal sealed class ControllerService(
    AdminClient daemon, VolumeProvisioner volumes, SnapshotProvisioner snapshots) : Controller.ControllerBase
{
    private const string TokenPrefix = "from/";

    private static readonly Capability[] s_capabilities =
    [
        Capability.CreateDeleteVolume, Capability.ListVolumes, Capability.GetCapacity,
        Capability.CreateDeleteSnapshot, Capability.ListSnapshots, Capability.CloneVolume,
        Capability.ExpandVolume, Capability.VolumeCondition, Capability.GetVolume,
        Capability.SingleNodeMultiWriter,
    ];

    public override Task<ControllerGetCapabilitiesResponse> ControllerGetCapabilities(
        ControllerGetCapabilitiesRequest request, ServerCallContext context) =>
        Task.FromResult(new ControllerGetCapabilitiesResponse
        {
            Capabilities =
            {
                s_capabilities.Select(one => new ControllerServiceCapability { Rpc = new() { Type = one } }),
            },
        });

    public override Task<CreateVolumeResponse> CreateVolume(
        CreateVolumeRequest request, ServerCallContext context) =>
        volumes.CreateAsync(request, context.CancellationToken);

    public override Task<DeleteVolumeResponse> DeleteVolume(
        DeleteVolumeRequest request, ServerCallContext context) =>
        volumes.DeleteAsync(request, context.CancellationToken);

    public override Task<ControllerExpandVolumeResponse> ControllerExpandVolume(
        ControllerExpandVolumeRequest request, ServerCallContext context) =>
        volumes.ExpandAsync(request, context.CancellationToken);

    public override Task<GetCapacityResponse> GetCapacity(
        GetCapacityRequest request, ServerCallContext context) =>
        volumes.CapacityAsync(request, context.CancellationToken);

    public override Task<CreateSnapshotResponse> CreateSnapshot(
        CreateSnapshotRequest request, ServerCallContext context) =>
        snapshots.CreateAsync(request, context.CancellationToken);

    public override Task<DeleteSnapshotResponse> DeleteSnapshot(
        DeleteSnapshotRequest request, ServerCallContext context) =>
        snapshots.DeleteAsync(request, context.CancellationToken);

    public override async Task<ValidateVolumeCapabilitiesResponse> ValidateVolumeCapabilities(
        ValidateVolumeCapabilitiesRequest request, ServerCallContext context)
    {
        _ = CsiErrors.Required(request.VolumeCapabilities.FirstOrDefault(), "a capability");
        _ = await daemon.VolumeAsync(request.VolumeId, context.CancellationToken);
        return request.VolumeCapabilities.Select(VolumeUse.ProblemOf).OfType<string>().ToArray() switch
        {
            [var problem, ..] => new() { Message = problem },
            _ => new() { Confirmed = new() { VolumeCapabilities = { request.VolumeCapabilities } } },
        };
    }

    public override async Task<ControllerGetVolumeResponse> ControllerGetVolume(
        ControllerGetVolumeRequest request, ServerCallContext context)
    {
        VolumeView volume = await daemon.VolumeAsync(request.VolumeId, context.CancellationToken);
        VolumeCondition condition = await daemon.ConditionAsync(volume, context.CancellationToken);
        return new()
        {
            Volume = VolumeProvisioner.Describe(volume), Status = new() { VolumeCondition = condition },
        };
    }

    public override async Task<ListVolumesResponse> ListVolumes(
        ListVolumesRequest request, ServerCallContext context)
    {
        (VolumeView[] page, string next) = PageOf(
            await daemon.CallAsync(VolumeApi.Volumes, context.CancellationToken), one => one.Name,
            request.StartingToken, request.MaxEntries);
        var response = new ListVolumesResponse { NextToken = next };
        foreach (VolumeView volume in page)
        {
            VolumeCondition condition = await daemon.ConditionAsync(volume, context.CancellationToken);
            response.Entries.Add(new ListVolumesResponse.Types.Entry
            {
                Volume = VolumeProvisioner.Describe(volume), Status = new() { VolumeCondition = condition },
            });
        }

        return response;
    }

    public override async Task<ListSnapshotsResponse> ListSnapshots(
        ListSnapshotsRequest request, ServerCallContext context)
    {
        (Snapshot[] page, string next) = PageOf(
            (await snapshots.ListAsync(context.CancellationToken)).Where(one =>
                (request.SnapshotId == "" || one.SnapshotId == request.SnapshotId) &&
                (request.SourceVolumeId == "" || one.SourceVolumeId == request.SourceVolumeId)),
            one => one.SnapshotId, request.StartingToken, request.MaxEntries);
        return new()
        {
            Entries = { page.Select(one => new ListSnapshotsResponse.Types.Entry { Snapshot = one }) },
            NextToken = next,
        };
    }

    // A token names the next entry, so that deletions between two pages make the second miss nothing.
    private static (T[] Page, string Next) PageOf<T>(
        IEnumerable<T> all, Func<T, string> idOf, string token, int most)
    {
        if (most < 0 || !(token == "" || token.StartsWith(TokenPrefix, StringComparison.Ordinal)))
        {
            throw most < 0 ? CsiErrors.Invalid("max_entries is negative")
                : CsiErrors.Fail(
                    StatusCode.Aborted, "the starting token is not valid; list from the beginning");
        }

        T[] rest =
        [
            .. all.Where(one => string.CompareOrdinal(TokenPrefix + idOf(one), token) >= 0)
                .OrderBy(idOf, StringComparer.Ordinal),
        ];
        return most == 0 || rest.Length <= most ? (rest, "") : (rest[..most], TokenPrefix + idOf(rest[most]));
    }
}
