using Grpc.Core;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Protocol;
using Expansion = Ublk.Csi.Protocol.PluginCapability.Types.VolumeExpansion.Types.Type;
using Service = Ublk.Csi.Protocol.PluginCapability.Types.Service.Types.Type;

namespace Ublk.Csi;

internal sealed class IdentityService(AdminClient daemon) : Identity.IdentityBase
{
    public override Task<GetPluginInfoResponse> GetPluginInfo(
        GetPluginInfoRequest request, ServerCallContext context) => Task.FromResult(
        new GetPluginInfoResponse { Name = DriverNames.Driver, VendorVersion = ProgramVersion.Text });

    public override Task<GetPluginCapabilitiesResponse> GetPluginCapabilities(
        GetPluginCapabilitiesRequest request, ServerCallContext context) =>
        Task.FromResult(new GetPluginCapabilitiesResponse
        {
            Capabilities =
            {
                new PluginCapability { Service = new() { Type = Service.ControllerService } },
                new PluginCapability { Service = new() { Type = Service.VolumeAccessibilityConstraints } },
                new PluginCapability { VolumeExpansion = new() { Type = Expansion.Online } },
            },
        });

    public override async Task<ProbeResponse> Probe(ProbeRequest request, ServerCallContext context) => new()
    {
        Ready = (await daemon.CallAsync(ClusterApi.Status, context.CancellationToken)).Node is not null,
    };
}
