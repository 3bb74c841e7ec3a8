using Grpc.Core;
using Microsoft.Extensions.Logging;
using Ublk.Csi.Protocol;

namespace Ublk.Csi.Mounting;

/// <summary>Tells the kubelet where the driver is.</summary>
internal sealed class RegistrationService(string socket, ILogger log) : Registration.RegistrationBase
{
    private readonly TaskCompletionSource<string> _refused = new(
        TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Completes with the kubelet's reason if it refuses the driver.</summary>
    public Task<string> Refused => _refused.Task;

    public bool IsRegistered { get; private set; }

    public override Task<PluginInfo> GetInfo(InfoRequest request, ServerCallContext context) =>
        Task.FromResult(new PluginInfo
        {
            Type = "CSIPlugin", Name = DriverNames.Driver, Endpoint = socket, SupportedVersions = { "1.0.0" },
        });

    public override Task<RegistrationStatusResponse> NotifyRegistrationStatus(
        RegistrationStatus request, ServerCallContext context)
    {
        if (request.PluginRegistered)
        {
            IsRegistered = true;
            log.Said("the kubelet has registered the driver");
        }
        else
        {
            _ = _refused.TrySetResult(request.Error);
        }

        return Task.FromResult(new RegistrationStatusResponse());
    }
}
