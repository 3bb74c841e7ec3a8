using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Volumes;

/// <summary>
/// Passes a volume from one writer to the next while its frontends stay: to the node that shares it, as
/// <see cref="HandoverRules"/> decides, or to a new writer on this node.
/// </summary>
internal sealed class VolumeHandover(VolumeServices host, AttachmentState attachment, LocalWriter local)
{
    // How often a node looks at its writer while a hand-over waits for it.
    private static readonly TimeSpan s_turnPause = TimeSpan.FromMilliseconds(10);

    public async Task StandByAsync()
    {
        await local.SeatAsync();
        await local.Loop.InvokeAsync(local.Switch!.Hold);
        await local.StopWriterAsync();

        // Only the mark shows that this node's writes are flushed. Metadata that calls it the standby may be
        // from before a turn that a crash has ended; a flush then has to take a turn.
        if (host.Run.IsStandby(attachment.Name))
        {
            await local.Loop.InvokeAsync(local.Switch.HoldFlushed);
        }

        (attachment.Stage, attachment.IsRecorded) = (TurnStage.Standby, false);
    }

    // Takes one step. The task that it returns completes when another may be due without new metadata.
    public async Task<Task?> TakeTurnsAsync(VolumeRecord volume)
    {
        if (local.IsReleased || local.Switch is null ||
            (volume.Sharing is null && attachment.Stage == TurnStage.Serving))
        {
            return null;
        }

        Task holding = local.Switch.Holding;
        ClusterVolumeTarget? writer = local.Target;
        var facts = new TurnFacts(host.Node.Value, host.Nonce, attachment.Stage, attachment.Known)
        {
            HoldsRequests = holding.IsCompleted,
            HasWriter = writer is not null,
            IsWriterReady = writer is not null && attachment.IsRecorded && await local.Loop.InvokeAsync(
                () => writer.Stage == PrimaryStage.Serving && writer.SizeBytes >= local.Switch.SizeBytes),
            TurnAge = host.Time.GetElapsedTime(local.TurnBeganAt),
        };
        TurnStep step = HandoverRules.Next(volume, facts);
        await (step switch
        {
            TurnStep.Ask => AnnounceAsync(new WantTurn(attachment.Name, host.Node.Value, host.Nonce)),
            TurnStep.Take => TakeTurnAsync(volume.Attachment!.Epoch),
            TurnStep.Renew => RenewAsync(volume),
            TurnStep.Claim => local.BeginAsync(),
            TurnStep.Open => OpenTurnAsync(writer!),
            TurnStep.Yield => YieldAsync(writer!),
            TurnStep.StandBack => StandByAsync(),
            _ => Task.CompletedTask,
        });
        if (step != TurnStep.Wait)
        {
            return Task.CompletedTask;
        }

        if (attachment.Stage == TurnStage.Standby)
        {
            return facts.HoldsRequests ? null : holding;
        }

        if (attachment.Stage == TurnStage.Claiming || volume.Sharing is { IsTurnWanted: true })
        {
            return Task.Delay(s_turnPause, host.Time, attachment.Ending);
        }

        return null;
    }

    /// <summary>Hands the volume to a new writer on this node, if that can read a local replica.</summary>
    public async Task RestartIfDueAsync(VolumeRecord volume)
    {
        if (attachment.Stage == TurnStage.Serving && local.Target is { } writer &&
            await local.ShouldRestartAsync(writer, volume) && await DrainAsync(writer, onDrained: () => { }))
        {
            await local.StopWriterAsync();
            attachment.Stage = TurnStage.Claiming;
            attachment.Tell(
                EventKinds.LocalAgain,
                $"volume {attachment.Name} reads its replica on this node from now on");
        }
    }

    // Voters learn of a commit in the leader's next round. The partner waits, and a read starts one at once.
    private async Task AnnounceAsync(ClusterCommand command)
    {
        _ = await attachment.ProposeAsync(command);
        await ((Task)host.Metadata.ReadAsync(attachment.Ending))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    // From now on flushes wait for the writer: the former turn may have ended without one.
    private Task TakeTurnAsync(ulong epoch)
    {
        attachment.AcceptEpochs(epoch);
        attachment.Stage = TurnStage.Claiming;
        return local.Loop.InvokeAsync(local.Switch!.Hold);
    }

    private async Task RenewAsync(VolumeRecord volume)
    {
        CommandAnswer answer = await attachment.ProposeAsync(
            attachment.CommandOf(above: 0) with { After = volume.Epoch, TakesOver = true });
        if (answer.Status != CommandStatus.Done)
        {
            throw new InvalidOperationException(answer.Problem);
        }

        await TakeTurnAsync(answer.Epoch);
    }

    private async Task OpenTurnAsync(ClusterVolumeTarget writer)
    {
        if (await local.IsOutdatedAsync(writer))
        {
            attachment.Loss ??= $"volume {attachment.Name} was written to by a node that does not share it";
            return;
        }

        await local.OpenAsync(writer);
    }

    private async Task YieldAsync(ClusterVolumeTarget writer)
    {
        // Requests go on meanwhile. Without a leader this throws: the partner could not get the turn.
        ClusterState state = await host.Metadata.ReadAsync(attachment.Ending);
        if (state.Volume(attachment.Name) is not { Sharing.IsTurnWanted: true, Attachment: { } own } ||
            own.Epoch != attachment.Epochs.First)
        {
            throw new InvalidOperationException(
                $"the writer of shared volume {attachment.Name} has changed meanwhile");
        }

        if (await DrainAsync(writer, () => host.Run.KeepStandby(attachment.Name)))
        {
            await StandByAsync();
            await PassAsync(own.Epoch);
        }
    }

    // Holds new requests, and makes all writes durable. If that fails, the requests pass again.
    private async Task<bool> DrainAsync(ClusterVolumeTarget writer, Action onDrained)
    {
        bool isDrained = false;
        await local.Loop.InvokeAsync(local.Switch!.Hold);
        try
        {
            // A writer cannot stop while a local disk that hangs has its memory.
            if (await WriterDrain.RunAsync(writer, local.Loop, host.Time, attachment.Ending) &&
                !await local.Loop.InvokeAsync(() => writer.WaitsForLocal))
            {
                onDrained();
                local.LastTurnEpoch = await local.Loop.InvokeAsync(() => writer.Epoch.Value);
                isDrained = true;
            }
        }
        finally
        {
            if (!isDrained && !local.IsReleased)
            {
                await local.OpenAsync(writer);
            }
        }

        return isDrained;
    }

    // If the outcome is unknown, this node stays a standby until the metadata tells who has the turn.
    private async Task PassAsync(ulong epoch)
    {
        try
        {
            await AnnounceAsync(new PassTurn(attachment.Name, epoch));
        }
        catch (MetadataException failure) when (failure.Error == MetadataError.Unavailable)
        {
            // Nothing was done, so the rest of its epochs are still this node's.
            (attachment.Stage, attachment.IsRecorded) = (TurnStage.Claiming, true);
        }
    }
}
