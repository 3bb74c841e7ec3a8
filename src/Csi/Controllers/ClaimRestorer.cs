using System.Collections.Concurrent;
using Grpc.Core;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Provisioning;

namespace Ublk.Csi.Controllers;

/// <summary>Makes the volumes of claims whose source is a backup. Any thread.</summary>
internal sealed class ClaimRestorer(ControllerContext context, ChartBackups backups)
{
    // A restore may take hours, and the other work of the controller needs the rest of the loop's places.
    private const int MaxRunning = 3;

    // After a failure, a claim waits ten times as long as its attempt took. Otherwise a damaged backup would
    // be downloaded without a pause.
    private const int PauseFactor = 10;
    private static readonly TimeSpan s_longestPause = TimeSpan.FromMinutes(15);

    private readonly ConcurrentDictionary<string, (Status Cause, Task Pause)> _failures =
        new(StringComparer.Ordinal);

    private int _running;

    /// <summary>Returns the volume when it has all data.</summary>
    public async Task<VolumeView> RestoreAsync(Claim claim, VolumeRequest wanted, CancellationToken ended)
    {
        foreach (var old in _failures.Where(one => one.Value.Pause.IsCompleted))
        {
            _ = _failures.TryRemove(old);
        }

        if (_failures.TryGetValue(wanted.Name, out var last))
        {
            throw new RpcException(last.Cause);
        }

        long began = context.Time.GetTimestamp();
        try
        {
            return Interlocked.Increment(ref _running) <= MaxRunning
                ? await FillWhileWantedAsync(claim, wanted, ended)
                : throw CsiErrors.Fail(StatusCode.Aborted, $"the restore waits for {MaxRunning} others");
        }
        catch (Exception failure) when (CsiErrors.StatusOf(failure) is { } cause)
        {
            TimeSpan pause = context.Time.GetElapsedTime(began) * PauseFactor;
            pause = pause < s_longestPause ? pause : s_longestPause;
            _failures[wanted.Name] = (cause, Task.Delay(pause, context.Time, ended));
            throw;
        }
        finally
        {
            _ = Interlocked.Decrement(ref _running);
        }
    }

    private async Task<VolumeView> FillWhileWantedAsync(
        Claim claim, VolumeRequest wanted, CancellationToken ended)
    {
        using var over = CancellationTokenSource.CreateLinkedTokenSource(ended);
        Task<VolumeView> filling = FillAsync(claim, wanted, over.Token);
        while (!filling.IsCompleted)
        {
            Task changed = context.Changed;
            if (context.State.Claims.GetValueOrDefault(claim.Key) is not { IsDeleted: false })
            {
                await over.CancelAsync();
                await ((Task)filling).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                throw CsiErrors.Fail(StatusCode.Aborted, "the claim was deleted during its restore");
            }

            _ = await Task.WhenAny(filling, changed);
        }

        return await filling;
    }

    // The next attempt, or the claim's finalizer, deletes a volume that this leaves unfinished.
    private async Task<VolumeView> FillAsync(Claim claim, VolumeRequest wanted, CancellationToken ended)
    {
        Reference source = claim.Spec.DataSourceRef!;
        if (source.Kind != "Backup")
        {
            throw CsiErrors.Invalid($"the driver has no source of the kind {source.Kind}; use Backup");
        }

        if (backups.Repository is not { } repository)
        {
            throw CsiErrors.Invalid("a restore needs the chart's value backup.secret");
        }

        AdminClient daemon = context.Daemon;
        ClusterView cluster = await daemon.CallAsync(ClusterApi.Status, ended);
        string own = cluster.Cluster ??
            throw CsiErrors.Fail(StatusCode.Unavailable, "the daemon is starting");
        var scope = new BackupScope(
            claim.Metadata.Namespace!, backups.RestoresFromAnyCluster ? null : own,
            [.. cluster.Volumes.Select(one => one.Id)]);
        await using IClaimBackup backup = await repository.OpenAsync(scope, source.Name!, ended);

        // Not cancelled, or the volume might appear after the finalizer has looked for it.
        VolumeRequest request = VolumeProvisioner.RequestToRestore(wanted, backup);
        VolumeView volume = await daemon.CallAsync(VolumeApi.CreateVolume, request, CancellationToken.None);
        await context.Events.TellAsync(KubeKind.Claims, claim, "Restoring",
            $"volume {volume.Name} is being filled from backup {backup.Id}", ended, isWarning: false);
        FillView fill = await daemon.CallAsync(DataApi.BeginFill.For(volume.Name), new(volume.Id), ended);
        await backup.CopyAsync(daemon, volume.Name, fill, ended);
        return await daemon.CallAsync(DataApi.EndFill.For(volume.Name, volume.Id), ended);
    }
}
