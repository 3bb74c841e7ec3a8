using System.Diagnostics;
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
    private static readonly TimeSpan s_askLimit = TimeSpan.FromSeconds(3);

    /// <summary>Returns when the daemon was stopped, or must begin anew.</summary>
    /// <exception cref="CommandException">It has failed in a way that no restart can mend.</exception>
    public static async Task RunAsync(
        ClusterFormation formation, string groups, IPodDisk? file, AdminClient daemon, ILoggerFactory logs,
        TimeProvider time, DaemonHold hold, CancellationToken ending)
    {
        using var api = KubeClient.OfPod();
        ILogger log = logs.CreateLogger("qublk");
        await KernelModules.LoadAsync(new SystemPrograms(time), log);
        NodeGroup group = await NodeGroup.FindAsync(groups, formation.Host, api, log, time, ending);
        group.ExportSettings();
        File.Delete(PodFiles.SlowRestart);

        // In any group, because a file from earlier may still have replicas.
        string? pool = file is null ? null : await file.MountAsync();
        PodFiles.SetAsideIfRemoved(PodFiles.Data, pool, time.GetUtcNow());
        using var stopping = new CancellationTokenSource();
        Task serving = ServeAsync(hold, log, time, stopping.Token);
        await using var storage = new PodStorage(group, file, formation.GuardName, daemon, api, log, time);
        Task forming = formation.RunAsync(daemon, api, storage, log, time, ending);
        Task first = await Task.WhenAny(serving, forming);
        if (ending.IsCancellationRequested)
        {
            await AnnounceReplacementAsync(api, log, time);
        }

        await stopping.CancelAsync();
        await serving;
        await first;
        if (forming.IsCompletedSuccessfully)
        {
            PodFiles.MarkRemoved(PodFiles.Data);
            log.Said("this node was removed from the cluster, and joins as a new one after a restart");
        }
    }

    // A deleted pod has a successor, which a busy kubelet may be slow to start. The pod of a host that shuts
    // down is not deleted, so its volumes fail over as soon as ever.
    private static async Task AnnounceReplacementAsync(KubeClient api, ILogger log, TimeProvider time)
    {
        using var limit = new CancellationTokenSource(s_askLimit, time);
        try
        {
            if (Environment.GetEnvironmentVariable("POD_NAME") is { } name &&
                await api.GetAsync(KubeKind.Pods, KubeObject.KeyOf(api.Namespace, name), limit.Token) is
                    { IsDeleted: true })
            {
                await File.WriteAllTextAsync(PodFiles.SlowRestart, "", CancellationToken.None);
            }
        }
        catch (Exception failure) when (failure is KubeException or OperationCanceledException or IOException)
        {
            log.Failed("the cluster is not told that a new pod follows", failure.Message);
        }
    }

    private static async Task ServeAsync(
        DaemonHold hold, ILogger log, TimeProvider time, CancellationToken ending)
    {
        while (!ending.IsCancellationRequested)
        {
            await hold.WaitWhileAskedAsync(ending);
            ProcessStartInfo start = OwnProgram.StartOf(["serve"]);
            start.RedirectStandardInput = start.RedirectStandardOutput = start.RedirectStandardError = false;
            using Process daemon = Process.Start(start)!;
            await using (ending.Register(
                () => ProcessSignals.Send(daemon.Id, ProcessSignal.Terminate, () => !daemon.HasExited)))
            {
                Task exited = daemon.WaitForExitAsync(CancellationToken.None);
                if (await hold.IsAskedBeforeAsync(exited))
                {
                    _ = ProcessSignals.Send(daemon.Id, ProcessSignal.Terminate, () => !daemon.HasExited);
                }

                await exited;
            }

            if ((ExitCode)daemon.ExitCode is ExitCode.Usage or ExitCode.NoPermission or ExitCode.BadImage)
            {
                throw new CommandException((ExitCode)daemon.ExitCode, "the daemon cannot run", "see above");
            }

            log.Said($"the daemon has ended with exit code {daemon.ExitCode}");
            await Task.Delay(s_pause, time, CancellationToken.None);
        }
    }
}
