using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Ublk.Wire;

namespace Ublk.Node.Volumes;

/// <summary>
/// Applies each change that the metadata records to the writer, and confirms it once it is in force. A change
/// therefore completes even if the process that requested it dies. It also proposes the joint steps by which
/// excluded replicas leave the group and return.
/// </summary>
internal sealed class ConfigurationFollower(
    VolumeServices host, AttachmentState attachment, LocalWriter local, VolumeFrontends frontends)
{
    private Task? _change;

    // Returns whether a change in the metadata is still pending.
    public async Task<bool> ReconcileAsync(VolumeRecord volume, ClusterState state)
    {
        if (attachment.Stage == TurnStage.Standby && volume.InForce == volume.Configuration.Number)
        {
            await local.Loop.InvokeAsync(() => local.Switch!.Grow(volume.Configuration.SizeBytes));
            await frontends.ResizeAsync(volume.Configuration.SizeBytes);
            return false;
        }

        if (local.Target is not { } attached)
        {
            return true;
        }

        Degrading degrading = VolumePlaces.DegradingOf(volume, state);
        (PrimaryStage stage, VolumeConfiguration? served, long size) = await local.Loop.InvokeAsync(() =>
        {
            attached.Allow(degrading);
            return (attached.Stage, attached.Configuration, attached.SizeBytes);
        });
        if (stage == PrimaryStage.Ended || attached.HasLostWrites)
        {
            attachment.Loss = local.Loss ?? local.Superseded;
            return true;
        }

        await local.KeepEpochAsync();

        // The next writer must know that this epoch's writes are the NVMe host's own.
        bool isNewsToHost = stage == PrimaryStage.Serving && attachment.Namespace is not null &&
            volume.Nvme?.Epoch < attached.Epoch.Value;
        if (!attachment.IsRecorded || isNewsToHost)
        {
            await attachment.RecordAsync(attached.Epoch.Value);
        }

        await local.ReplacePlacesAsync(attached, volume, state);
        await frontends.ResizeAsync(size);
        if (served is null)
        {
            return true;
        }

        // Recovered metadata may have given the writer's number to another group, and must then stay latched.
        VolumeConfiguration recorded = VolumeGroups.ConfigurationOf(volume);
        if ((served.Number, served.Group, served.Next) == (recorded.Number, recorded.Group, recorded.Next))
        {
            return await ConfirmAsync(volume) | await RegroupAsync(attached, volume);
        }

        if (served.Number < recorded.Number && _change is not { IsCompleted: false })
        {
            _change = Background.WatchAsync(
                $"change of the replicas of volume {attachment.Name}",
                ReconfigureAsync(attached, recorded, volume.Configuration.SizeBytes));
        }

        return true;
    }

    public Task AllowAsync(ClusterVolumeTarget attached, ClusterState state)
    {
        if (state.Volume(attachment.Name) is not { } volume)
        {
            return Task.CompletedTask;
        }

        return local.Loop.InvokeAsync(() => attached.Allow(VolumePlaces.DegradingOf(volume, state)));
    }

    private async Task<bool> ConfirmAsync(VolumeRecord volume)
    {
        if (volume.InForce < volume.Configuration.Number)
        {
            _ = await host.Metadata.ExecuteAsync(
                new ConfirmConfiguration(attachment.Name, volume.Configuration.Number).For(attachment.Id),
                attachment.Ending);
        }

        return volume.Configuration.Next is not null;
    }

    // Like I/O requests, this waits until a quorum of replicas is reachable.
    private async Task ReconfigureAsync(ClusterVolumeTarget attached, VolumeConfiguration next, long size)
    {
        try
        {
            await attached.ReconfigureAsync(next, size);
            attachment.Tell(
                EventKinds.Configured,
                $"configuration {next.Number} of volume {attachment.Name} is in force");
        }
        catch (InvalidOperationException refused)
        {
            VolumeLog.Warned(host.Log, attachment.Name, refused.Message);
        }
    }

    // Returns whether it has proposed something. The record's configuration is in force at the writer.
    private async Task<bool> RegroupAsync(ClusterVolumeTarget attached, VolumeRecord volume)
    {
        if (!volume.MayRegroup || volume.InForce != volume.Configuration.Number)
        {
            return false;
        }

        (VolumeConfiguration? next, bool areAllInSync) =
            await local.Loop.InvokeAsync(() => (attached.NextGroup, attached.AreAllInSync));
        ClusterCommand? command = null;
        if (volume.IsLatched && areAllInSync)
        {
            command = new UnlatchVolume(attachment.Name, volume.Version);
        }
        else if (next is not null)
        {
            command = new Configure(attachment.Name, volume.Version, VolumeGroups.RecordOf(volume, next))
            {
                Wanted = volume.Wanted ?? volume.Configuration.Group,
            };
        }

        if (command is not null && await host.Metadata.ExecuteAsync(command, attachment.Ending)
            is { Status: CommandStatus.Done })
        {
            attachment.TellOfGroup(volume, host.Metadata.State);
        }

        return command is not null;
    }
}
