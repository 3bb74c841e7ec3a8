using System.Diagnostics;
using Grpc.Core;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.Csi.Kubernetes;
using Ublk.Uring.Native;

namespace Ublk.Csi.Daemons;

/// <summary>
/// Runs the daemon in a pod, and restarts it at once. The kubelet would wait up to minutes, and the cluster
/// would take the node for dead.
/// </summary>
internal static class DaemonSupervisor
{
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(100);

    /// <summary>Returns when the daemon was stopped.</summary>
    /// <exception cref="CommandException">It has failed in a way that no restart can mend.</exception>
    public static async Task RunAsync(
        ClusterFormation formation, AdminClient daemon, ILoggerFactory logs, TimeProvider time,
        CancellationToken ending)
    {
        using var api = new KubeClient();
        ILogger log = logs.CreateLogger("qublk");
        await LoadDriversAsync(log, time);
        Task serving = ServeAsync(log, time, ending);
        Task first = await Task.WhenAny(serving, formation.RunAsync(daemon, api, log, time, ending));
        await (first.IsCanceled ? serving : first);
    }

    private static async Task ServeAsync(ILogger log, TimeProvider time, CancellationToken ending)
    {
        while (!ending.IsCancellationRequested)
        {
            ProcessStartInfo start = OwnProgram.StartOf(["serve"]);
            start.RedirectStandardInput = start.RedirectStandardOutput = start.RedirectStandardError = false;
            using Process daemon = Process.Start(start)!;
            await using (ending.Register(
                () => ProcessSignals.Send(daemon.Id, ProcessSignal.Terminate, () => !daemon.HasExited)))
            {
                await daemon.WaitForExitAsync(CancellationToken.None);
            }

            if ((ExitCode)daemon.ExitCode is ExitCode.Usage or ExitCode.NoPermission or ExitCode.BadImage)
            {
                throw new CommandException((ExitCode)daemon.ExitCode, "the daemon cannot run", "see above");
            }

            log.Said($"the daemon has ended with exit code {daemon.ExitCode}");
            await Task.Delay(s_pause, time, CancellationToken.None);
        }
    }

    // Both, because only the daemon can tell whether the kernel's ublk is new enough.
    private static async Task LoadDriversAsync(ILogger log, TimeProvider time)
    {
        foreach (string[] module in (string[][])[["ublk_drv"], ["nbd", "nbds_max=0"]])
        {
            try
            {
                await new SystemPrograms(time).RunAsync(["modprobe", .. module]);
            }
            catch (RpcException failure)
            {
                log.Said($"the module {module[0]} is not loaded: {failure.Status.Detail}");
            }
        }
    }
}
