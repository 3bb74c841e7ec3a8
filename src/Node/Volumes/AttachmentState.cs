using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Ublk.Wire.Ids;

namespace Ublk.Node.Volumes;

/// <summary>An attachment on this node as the metadata knows it: its epochs, and what it proposes.</summary>
internal sealed class AttachmentState(
    VolumeServices host, PeerAttachRequest request, string id, CancellationToken ending) : IVolumeLog
{
    private Task _proposed = Task.CompletedTask;
    private volatile EpochBlock _epochs = new(1);
    private volatile ProposedExclusion? _excluding = host.Run.ExclusionOf(request.Volume);
    private volatile string? _loss;
    private volatile TurnStage _stage;

    public string Name => request.Volume;

    public bool IsReadOnly => request.IsReadOnly;

    public bool IsDevice => request.IsDevice;

    /// <summary>The volume's ID. Epochs count for each ID: a later volume may have the same name.</summary>
    public string Id => id;

    /// <summary>Cancelled when the attachment ends.</summary>
    public CancellationToken Ending => ending;

    /// <summary>The epochs that it may use.</summary>
    public EpochBlock Epochs
    {
        get => _epochs;
        set => _epochs = value;
    }

    /// <summary>The highest epoch of the volume that it knows; metadata below that is outdated.</summary>
    public ulong Known { get; set; }

    /// <summary>
    /// The nonce of this node's former writer, if that is known to have ended; otherwise 0.
    /// </summary>
    public ulong Former { get; set; }

    /// <summary>Whether the metadata names this run of the daemon as the writer.</summary>
    public bool IsRecorded { get; set; }

    /// <summary>Why the cluster has attached the volume here by itself; null if it has not.</summary>
    public string? Reason { get; set; }

    public bool HasNvmeHost => request.Nvme is not null;

    /// <summary>The namespace in which its NVMe host may go on; null until that is checked.</summary>
    public uint? Namespace { get; set; }

    /// <summary>Why the volume was lost; null if it was not.</summary>
    public string? Loss
    {
        get => _loss;
        set => _loss = value;
    }

    /// <summary>Its part in a sharing.</summary>
    public TurnStage Stage
    {
        get => _stage;
        set => _stage = value;
    }

    VolumeTerms? IVolumeLog.Terms =>
        host.Metadata.State is var state && state.Volume(Name) is { } volume && volume.Id == Id
            ? VolumePlaces.TermsOf(volume, state) : null;

    Task IVolumeLog.ReachAsync() => IsRecorded ? host.Metadata.ReadAsync() : RecordAsync(above: 0);

    // Records the attachment in the metadata, which grants it a block of epochs. It cannot be cancelled,
    // because the caller would not know whether there is a record to undo.
    public async Task TakeAsync(VolumeRecord volume, bool takesOver)
    {
        Known = volume.Epoch;
        Former = volume.Attachment is { } before && before.Node == host.Node.Value
            ? AttachmentRules.FormerOf(before, host.Run.ServerOf(Name), host.Lives.IsDead).Nonce : 0;
        CommandAnswer answer = await host.Metadata.ExecuteAsync(
            CommandOf(above: 0) with { TakesOver = takesOver, Nvme = request.Nvme });
        AcceptEpochs(
            answer.Status == CommandStatus.Done ? answer.Epoch : throw AttachmentRules.Refusal(answer));
    }

    public AttachVolume CommandOf(ulong above) => new(
        Name, host.Node.Value, host.Nonce, After: Known, Above: above)
    {
        VolumeId = Id,
        IsDevice = request.IsDevice,
        Nbd = request.Nbd,
        SecureNbd = request.SecureNbd,
        VhostUser = request.VhostUser,
        Nvme = request.Nvme is { } order ? new NvmeOrder(order.Host) { Serves = Namespace } : null,
        IsReadOnly = request.IsReadOnly,
    };

    public void AcceptEpochs(ulong first)
    {
        _epochs = new EpochBlock(first);
        Known = _epochs.Last;
        IsRecorded = true;
    }

    public async Task<Epoch> NextEpochAsync(Epoch above)
    {
        // The answer to a request for epochs may have been lost.
        if (host.Metadata.State.Volume(Name) is { Attachment: { } given } volume && volume.Id == Id &&
            given.Node == host.Node.Value && given.Nonce == host.Nonce && given.Epoch > _epochs.First)
        {
            AcceptEpochs(given.Epoch);
        }

        if (!NeedsLog() && _epochs.TryNext(above.Value, out ulong next))
        {
            return new Epoch(next);
        }

        await RecordAsync(above.Value);
        if (NeedsLog())
        {
            throw new InvalidOperationException($"this node lacks the newest state of volume {Name}");
        }

        _ = _epochs.TryNext(above.Value, out next);
        return new Epoch(next);
    }

    // Requests more epochs. This also records a daemon run that has been using its predecessor's epochs.
    public async Task RecordAsync(ulong above)
    {
        // The replicas know a writer that the metadata has forgotten. New epochs would hide that from the
        // leader, which pauses the volume instead of attaching it again.
        if (host.Metadata.State.VolumeWithId(Id) is { } volume && volume.MayBeOverwritten() &&
            above > Math.Max(volume.Epoch, Known))
        {
            _loss ??= $"the replicas of volume {Name} have had a newer writer";
            throw new InvalidOperationException(_loss);
        }

        Task<CommandAnswer> AttachAsync() => ProposeAsync(CommandOf(above) with { TakesOver = !IsRecorded });
        CommandAnswer answer = await AttachAsync();
        if (answer.Status == CommandStatus.Conflict && !IsRecorded)
        {
            // The conflict is with another node, or with the previous run's last epochs, seen only now.
            ClusterState state = await host.Metadata.ReadAsync(ending);
            if (state.Volume(Name)?.IsStandbyNode(host.Node.Value) == true)
            {
                throw new InvalidOperationException(
                    $"the other node that shares volume {Name} is its writer now");
            }

            if (LossIn(state) is null)
            {
                Known = state.Volume(Name)!.Epoch;
                answer = await AttachAsync();
            }
        }

        if (answer.Status != CommandStatus.Done)
        {
            _loss ??= answer.Problem;
            throw new InvalidOperationException(answer.Problem);
        }

        AcceptEpochs(answer.Epoch);
    }

    async Task IVolumeLog.ProposeAsync(Epoch epoch, Exclusion exclusion)
    {
        // Another node may have been given epochs between that of the promises and those of this run.
        ulong first = _epochs.First;
        if (epoch.Value < first || host.Metadata.State.Volume(Name) is not { } volume)
        {
            return;
        }

        var proposed = new ProposedExclusion(first, exclusion.Configuration);
        host.Run.KeepExclusion(Name, proposed);
        _excluding = proposed;
        uint[] survivors = VolumeGroups.ReplicasIn(volume, exclusion.Survivors);
        _ = await ProposeAsync(new ExcludeReplicas(Name, first, exclusion.Configuration, survivors));
        TellOfGroup(volume, host.Metadata.State);
    }

    public Task<CommandAnswer> ProposeAsync(ClusterCommand command)
    {
        Task<CommandAnswer> proposed = host.Metadata.ExecuteAsync(command.For(Id));
        _proposed = proposed;
        return proposed.WaitAsync(ending);
    }

    // Removes this node's attachment from the metadata, whatever its epoch: the last proposal may have been
    // committed after the wait for it was cancelled.
    public async Task GiveUpAsync(bool isUnshare)
    {
        await _proposed.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        ClusterState state = await host.Metadata.ReadAsync();
        if (state.Volume(Name) is { Attachment: { } now } volume &&
            volume.AttachmentOn(host.Node.Value) is not null)
        {
            ClusterCommand end = isUnshare && volume.Sharing is not null
                ? new UnshareVolume(Name, host.Node.Value) : new DetachVolume(Name, now.Epoch);
            _ = await host.Metadata.ExecuteAsync(end.For(Id));
        }
    }

    // Why this node has lost the volume; null if it has not. An outdated state proves no loss.
    public string? LossIn(ClusterState state)
    {
        if (_loss is { } told)
        {
            return told;
        }

        if (state.Volume(Name) is not { } volume)
        {
            return state.Revision > 0 ? AttachmentRules.LossOf(Name, state) : null;
        }

        if (volume.Id != Id)
        {
            return $"volume {Name} was deleted, and another volume has its name now";
        }

        if (Namespace is { } served && host.Metadata.State.Volume(Name)?.Nvme?.Namespace != served)
        {
            return $"volume {Name} has another NVMe namespace now";
        }

        if (volume.Epoch < Known || volume.IsStandbyNode(host.Node.Value))
        {
            return null;
        }

        if (!AttachmentRules.IsOf(volume.Attachment, host.Node, host.Nonce, IsRecorded))
        {
            return AttachmentRules.LossOf(Name, state);
        }

        return HandoverRules.HasMissedEnd(volume, _stage) ? $"volume {Name} was unshared by force" : null;
    }

    public void TellOfGroup(VolumeRecord before, ClusterState state)
    {
        if (state.Volume(Name) is not { Configuration.Next: null } after ||
            after.Configuration.Number == before.Configuration.Number)
        {
            return;
        }

        string[] away = [.. after.Replicas.Where(replica => after.IsExcluded(replica.Id))
            .Select(replica => $"node {state.Node(replica.Node)?.Name}")];
        Tell(away.Length == 0 ? EventKinds.Regrouped : EventKinds.Excluded, away.Length == 0
            ? $"volume {Name} writes to all its replicas again"
            : $"volume {Name} goes on with {after.Configuration.Group.Replicas.Count} of its " +
            $"{after.Wanted!.Replicas.Count} replicas, without {Phrase.And(away)}");
    }

    /// <summary>Records the event of a volume that is served here after a restart or a takeover.</summary>
    public void RecordResumption(string where)
    {
        if (Reason is null)
        {
            Tell(EventKinds.Resumed, $"volume {Name} is served again {where}");
        }
        else
        {
            Tell(EventKinds.TakenOver, $"volume {Name} is served here now, {where}, because {Reason}");
        }
    }

    public void Tell(EventKind kind, string text) => host.Tell(Name, kind, text);

    private bool NeedsLog() => host.Metadata.State.Volume(Name) is { } volume && AttachmentRules.NeedsLog(
        volume, _excluding,
        mayBeOutdated: IsRecorded ? volume.Epoch < Known : host.Run.ServerOf(Name) is null);
}
