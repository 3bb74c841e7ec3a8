using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Csi.Mounting;

/// <summary>What 'qublk csi node' runs.</summary>
internal static class NodePlugin
{
    private static readonly TimeSpan s_registrationLimit = TimeSpan.FromSeconds(5);

    /// <param name="endpoint">The socket of the CSI; null for one in the kubelet's directory.</param>
    /// <param name="kubelet">The directory of the kubelet to register with; null for none.</param>
    /// <param name="trimSeconds">The time between two trims of a filesystem; 0 for none.</param>
    public static async Task RunAsync(
        AdminClient daemon, string? endpoint, string? kubelet, long trimSeconds, ILoggerFactory logs,
        TimeProvider time, CancellationToken ending)
    {
        ILogger log = logs.CreateLogger("qublk");
        endpoint ??= $"{kubelet}/plugins/{DriverNames.Driver}/csi.sock";
        var directory = new KubeletDirectory(kubelet);
        directory.RequireKubelet();
        NodeView own = await OwnNode.WaitAsync(
            daemon, needsLeader: false, new FailureLog(log, "the node service waits"), time, ending);
        var node = new NodeService(daemon, own, directory, log, time);
        var registration = new RegistrationService(endpoint, log);
        string[] sockets =
            kubelet is null
                ? [endpoint] : [endpoint, $"{kubelet}/plugins_registry/{DriverNames.Driver}.sock"];
        await using WebApplication server =
            await CsiServer.StartAsync(sockets, daemon, logs, node: node, registration: registration);
        log.Said($"the node service listens at {endpoint}");
        try
        {
            // A directory that a former kubelet has left looks right, but nobody watches it.
            await await Task.WhenAny(registration.Refused, Task.Delay(s_registrationLimit, time, ending));
            if (kubelet is not null && !registration.IsRegistered && !registration.Refused.IsCompleted)
            {
                log.Failed("the driver is not registered yet",
                    $"no kubelet has found it in {kubelet}; if that lasts, {KubeletDirectory.GeneralAdvice}");
            }

            await await Task.WhenAny(registration.Refused, node.Trimmer.RunAsync(trimSeconds, ending))
                .WaitAsync(ending);
            throw new CommandException(ExitCode.Failure,
                $"the kubelet has refused the driver: {await registration.Refused}");
        }
        finally
        {
            await server.StopAsync(CancellationToken.None);
        }
    }
}
