using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Frontend.Nvme;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Wire.Ids;

namespace Ublk.Node.Volumes.Nvme;

/// <summary>Lends an attachment's writer to its NVMe host, or fences a host that must not go on.</summary>
internal sealed class NvmeFrontend(VolumeServices host, AttachmentState attachment, LocalWriter local)
{
    private static readonly TimeSpan s_retryPause = TimeSpan.FromMilliseconds(200);

    private VolumeRecord? _checked;
    private NvmeVolume? _volume;
    private Task? _closed;
    private bool _isOutdated;

    /// <summary>The address of a second machine that was refused lately; null for none.</summary>
    public string? RefusedAddress => _volume?.Refusal?.Address;

    public NvmeSecretRefusal? SecretRefusal => _volume?.SecretRefusal;

    public static CommandException InUse(string volume) => new(ExitCode.Busy,
        $"an NVMe host uses volume {volume}",
        $"unmount and disconnect it first, as 'qublk volume show {volume}' says, or use --force");

    public static CommandException IsOff(string? node) => new(ExitCode.Unsupported,
        $"node {node} does not serve NVMe/TCP",
        "set \"nvme\": \"on\" in its /etc/qublk/qublk.json, and restart its daemon");

    /// <summary>
    /// Checks that no other writer has passed the host, and records that this one's writes are the host's. A
    /// restarted daemon needs no leader for that, while it has epochs left.
    /// </summary>
    /// <returns>False if it must be repeated, unless the attachment is lost.</returns>
    public async Task<bool> TryAdmitHostAsync(ClusterVolumeTarget writer)
    {
        try
        {
            if (!IsRecorded(writer))
            {
                await RecordAsync(writer, await host.Metadata.ReadAsync(attachment.Ending));
            }
        }
        catch (Exception failure) when (failure is MetadataException or InvalidOperationException)
        {
            VolumeLog.Warned(host.Log, attachment.Name, failure.Message);
        }

        if (local.Loss is null && IsRecorded(writer))
        {
            attachment.Namespace ??= _checked!.Nvme!.Namespace;
            return true;
        }

        await Task.Delay(s_retryPause, host.Time, attachment.Ending);
        return false;
    }

    public Task StartAsync()
    {
        NvmeVolume volume = _volume = host.Nvme.Hold(_checked!);
        volume.Refusal = null; // A new export may be meant for the machine that the last one has refused.
        volume.SecretRefusal = null;
        var writer = new NvmeWriter(local.Limiter!, local.Pool!, attachment.Namespace!.Value, CanAnswer);
        return volume.Loop.InvokeAsync(() => volume.Subsystem.Open(writer, volume.Loop.NowNs));
    }

    /// <summary>Disconnects the host, which repeats its open requests at the next writer.</summary>
    /// <exception cref="CommandException">It is not forced, and the volume is in use.</exception>
    public async Task BeginStopAsync(bool isForced)
    {
        if (_volume is { } volume)
        {
            _closed ??= await volume.Loop.InvokeAsync(() => isForced || !volume.Subsystem.IsInUse
                ? volume.Subsystem.CloseAsync() : throw InUse(attachment.Name));
        }
    }

    /// <summary>Also waits until the writer has completed the host's requests.</summary>
    public async Task StopAsync(bool isForced)
    {
        await BeginStopAsync(isForced);
        if (Interlocked.Exchange(ref _volume, null) is { } volume)
        {
            await _closed!;
            host.Nvme.Release(volume);
        }
    }

    /// <summary>Decides whether the host must be fenced, while the lost writer still exists.</summary>
    public void OnLost(string why)
    {
        _isOutdated |= local.Target is { HasLostWrites: true };
        attachment.Tell(_isOutdated ? EventKinds.HostFenced : EventKinds.Detached, _isOutdated
            ? $"{why}; its NVMe host cannot use it until it disconnects and connects again"
            : $"{why}; its writer on this node has ended");
    }

    /// <inheritdoc cref="NvmeRules.Restart"/>
    public async Task RestartAsync()
    {
        while (true)
        {
            try
            {
                ClusterState state = await host.Metadata.ReadAsync(attachment.Ending);
                AttachVolume? restart = NvmeRules.Restart(
                    state.VolumeWithId(attachment.Id), host.Node.Value, host.Nonce, attachment.Epochs.Last,
                    _isOutdated);
                if (restart is null ||
                    (await attachment.ProposeAsync(restart)).Status != CommandStatus.Conflict)
                {
                    return;
                }
            }
            catch (MetadataException)
            {
                await Task.Delay(s_retryPause, host.Time, attachment.Ending);
            }
        }
    }

    private bool IsRecorded(ClusterVolumeTarget writer)
    {
        _checked = host.Metadata.State.VolumeWithId(attachment.Id);
        return _checked?.NvmeExport()?.Epoch >= writer.Epoch.Value;
    }

    private async Task RecordAsync(ClusterVolumeTarget writer, ClusterState state)
    {
        attachment.Loss ??= attachment.LossIn(state);
        if (attachment.Loss is not null || state.VolumeWithId(attachment.Id)?.NvmeExport() is not { } export)
        {
            attachment.Loss ??= AttachmentRules.LossOf(attachment.Name, state);
            return;
        }

        // Between two attempts the writer has no claims to judge by.
        (PrimaryStage stage, _isOutdated) = await local.Loop.InvokeAsync(() => (writer.Stage,
            writer.Stage == PrimaryStage.Serving && export.Epoch > 0 &&
            writer.WasWrittenSince(new Epoch(export.Epoch))));
        if (_isOutdated)
        {
            attachment.Loss = $"volume {attachment.Name} has had another writer since its NVMe host used it";
        }
        else if (stage == PrimaryStage.Ended)
        {
            attachment.Loss = local.Loss ?? local.Superseded;
        }
        else if (stage == PrimaryStage.Serving)
        {
            attachment.Namespace = export.Namespace;
            await attachment.RecordAsync(writer.Epoch.Value);
        }
    }

    private bool CanAnswer() => local.Target is { HasLostWrites: false } writer &&
        (writer is { Stage: PrimaryStage.Serving, HasLease: true } ||
            (writer.Stage != PrimaryStage.Ended && FailsWithoutQuorum()));

    // A node without a leader would not learn of a failover, and would keep the host from the new writer.
    private bool FailsWithoutQuorum() => local.OnQuorumLoss == QuorumLossPolicy.Error &&
        (host.Nvme.HasLeader ||
            host.Metadata.State.Volume(attachment.Name)?.Failover == FailoverPolicy.Manual);
}
