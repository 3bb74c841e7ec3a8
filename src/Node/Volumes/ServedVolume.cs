using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Node.Volumes.Nvme;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;
using Ublk.Wire;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Volumes;

/// <summary>
/// A volume attached to this node, with its frontends, from its attach to its end. It ends when the metadata
/// gives the volume to another node.
/// </summary>
internal sealed partial class ServedVolume : IServedVolume, IDisposable
{
    // How long an attach waits for the volume to be served.
    private static readonly TimeSpan s_serveLimit = TimeSpan.FromSeconds(30);

    private readonly VolumeServices _host;
    private readonly PeerAttachRequest _request;
    private readonly CancellationTokenSource _ending = new();
    private readonly VolumeFrontends _frontends;
    private readonly NvmeFrontend? _nvme;
    private readonly AttachmentState _attachment;
    private readonly LocalWriter _local;
    private readonly ConfigurationFollower _follower;
    private readonly VolumeHandover _handover;
    private readonly VolumeUsers _users;
    private readonly FrontendAttempts _attempts;
    private Task _following = Task.CompletedTask;
    private Task _standbyStart = Task.CompletedTask;
    private long _filledBytes;
    private bool _isResumed;
    private bool _hasFormerUsers;

    private ServedVolume(VolumeServices host, PeerAttachRequest peerRequest, string id)
    {
        (_host, _request) = (host, peerRequest);
        _attachment = new AttachmentState(host, peerRequest, id, _ending.Token);
        _local = new LocalWriter(host, _attachment);
        _nvme = _attachment.HasNvmeHost ? new NvmeFrontend(host, _attachment, _local) : null;
        _frontends = new VolumeFrontends(host, peerRequest, _nvme);
        _follower = new ConfigurationFollower(host, _attachment, _local, _frontends);
        _handover = new VolumeHandover(host, _attachment, _local);
        _users = new VolumeUsers(host, peerRequest, _frontends);
        _attempts = new FrontendAttempts(_attachment, peerRequest.Volume, host.Time);
        Scrubber = new VolumeScrubber(host, _attachment, _local);
    }

    public string Name => _request.Volume;

    /// <inheritdoc cref="AttachmentState.Id"/>
    public string Id => _attachment.Id;

    public VolumeScrubber Scrubber { get; }

    public VolumeFrontends Frontends => _frontends;

    /// <inheritdoc cref="AttachmentState.IsRecorded"/>
    public bool IsRecorded => _attachment.IsRecorded;

    public bool HasNvmeHost => _nvme is not null;

    /// <inheritdoc cref="PeerAttachRequest.IsForService"/>
    public bool IsForService => _request.IsForService == true;

    /// <inheritdoc cref="LocalWriter.Loss"/>
    public string? Loss => _local.Loss;

    /// <summary>Completes when the volume has been lost and cleanup is done.</summary>
    public Task Gone => _following;

    /// <summary>The last epoch that it was given.</summary>
    public ulong LastEpoch => _attachment.Epochs.Last;

    /// <summary>Whether the volume is served and its frontends have started.</summary>
    public bool IsServed { get; private set; }

    /// <summary>Its writer, for the calls that any thread may make.</summary>
    /// <exception cref="CommandException">It has none now.</exception>
    public ClusterVolumeTarget Writer => _local.Target ?? throw new CommandException(
        ExitCode.Busy, $"volume {Name} is not served now", $"see 'qublk volume explain {Name}'");

    /// <summary>Whether it has ended because this node was cut off. It may still be this node's.</summary>
    public bool IsAbandoned { get; private set; }

    /// <summary>Whether it has ended because its service was moved or stopped in order.</summary>
    public bool HasLeftInOrder { get; private set; }

    public Task<TimeSpan> LeaseLeftAsync() => _local.LeaseLeftAsync();

    public Task<StreamPoint> PositionAsync(bool holds) => Writer.PositionAsync(holds);

    public Task<bool> ReleaseAsync(StreamPoint held) => Writer.ReleaseAsync(held);

    public Task ConfirmAsync(StreamPoint cut, CancellationToken ended) => Writer.ConfirmAsync(cut, ended);

    /// <inheritdoc cref="VolumeTarget.AwaitReplicasAsync"/>
    public Task AwaitReplicasAsync() => _local.Target?.AwaitReplicasAsync() ?? Task.CompletedTask;

    public long FilledBytes => Volatile.Read(ref _filledBytes);

    public SerialQueue OwnWrites { get; } = new();

    /// <summary>Its counters; null before its writer exists.</summary>
    public VolumeCounters? Counters =>
        _local.Target is { } volume ? MeterReadings.Of(Name, volume, _local.Limiter!) : null;

    public void ForgetScrub() => Scrubber.Forget();

    /// <summary>Whether a request asks for the same frontends as this attachment has.</summary>
    public bool IsAs(PeerAttachRequest peerRequest) => _frontends.AreAs(peerRequest);

    /// <summary>
    /// Records the attachment in the metadata, acquires the volume from its replicas, and starts its
    /// frontends; all or nothing.
    /// </summary>
    /// <param name="onBegun">Receives the attachment before it is recorded, for status reports.</param>
    /// <exception cref="CommandException">The volume cannot be attached; nothing was changed.</exception>
    public static async Task<ServedVolume> StartAsync(
        VolumeServices host, PeerAttachRequest peerRequest, Action<ServedVolume> onBegun,
        CancellationToken cancellationToken)
    {
        ClusterState state = await host.Metadata.ReadAsync(cancellationToken);
        VolumeRecord volume = AttachmentRules.Check(state, peerRequest, host.Node, host.Nonce);
        var served = new ServedVolume(host, peerRequest, volume.Id);
        served._frontends.Check();
        onBegun(served);
        await served._attachment.TakeAsync(volume, peerRequest.TakesOver);
        if (NvmeRules.Continues(volume, peerRequest.Nvme, peerRequest.IsReadOnly))
        {
            await served.InheritHostAsync();
            return served;
        }

        try
        {
            await served.ServeAsync(cancellationToken);
            return served;
        }
        catch
        {
            await served.UndoAsync();
            throw;
        }
    }

    /// <summary>Makes this node the standby of a volume, and starts its frontends; all or nothing.</summary>
    /// <param name="onBegun">Receives the attachment before it is recorded, for status reports.</param>
    /// <exception cref="CommandException">The volume cannot be shared; nothing was changed.</exception>
    public static async Task<ServedVolume> ShareAsync(
        VolumeServices host, PeerAttachRequest peerRequest, Action<ServedVolume> onBegun)
    {
        VolumeRecord volume = host.Metadata.State.Volume(peerRequest.Volume) ??
            throw new CommandException(ExitCode.NotFound, $"there is no volume {peerRequest.Volume}");
        var served = new ServedVolume(host, peerRequest, volume.Id);
        served._attachment.Known = volume.Epoch;
        served._frontends.Check();
        onBegun(served);
        try
        {
            await served.JoinAsync();
            return served;
        }
        catch
        {
            await served.UndoAsync();
            throw;
        }
    }

    /// <summary>
    /// Serves a volume that the metadata already assigns to this node, retrying without limit. Either the
    /// cluster attached it automatically, or the daemon restarted and takes over its device. A restart works
    /// without reachable metadata: the previous run's epochs suffice, and the replicas know whether another
    /// writer has higher ones.
    /// </summary>
    /// <param name="volume">The volume, attached to or shared with this or an earlier daemon run.</param>
    public static ServedVolume Resume(VolumeServices host, VolumeRecord volume)
    {
        if (volume.IsStandbyNode(host.Node.Value) ||
            (volume.Sharing is not null && host.Run.IsStandby(volume.Name)))
        {
            return ResumeStandby(host, volume);
        }

        AttachmentRecord before = volume.Attachment!;
        PeerAttachRequest peerRequest = PeerAttachRequest.As(volume.Name, before) with { TakesOver = true };
        var served = new ServedVolume(host, peerRequest, volume.Id);
        ServedLife? server = host.Run.ServerOf(volume.Name);
        ServedLife former = AttachmentRules.FormerOf(before, server, host.Lives.IsDead);
        served._attachment.IsRecorded = before.Nonce == host.Nonce;
        served._attachment.Epochs = served._attachment.IsRecorded
            ? new EpochBlock(before.Epoch) : EpochBlock.OfFormerLife(before.Epoch, former.Epoch);
        served._isResumed = !served._attachment.IsRecorded;
        served._hasFormerUsers = served._isResumed && server is not null;
        served._attachment.Reason = served._attachment.IsRecorded ? before.Reason : null;
        served._attachment.Known = volume.Epoch;
        served._attachment.Former = former.Nonce;
        served._following = served.ResumeServingAsync();
        return served;
    }

    /// <summary>The status of the attachment.</summary>
    public async Task<AttachmentReport> ReportAsync()
    {
        AttachmentReport report = _local.Target is { } volume
            ? await _local.Loop.InvokeAsync(() => WriterReport.Of(Name, volume))
            : WriterReport.NotBegun(Name, _attachment.Epochs.First);

        // A new device may be waiting for a lost quorum, which is diagnosed only for a serving writer.
        bool areFrontendsStarting = !IsServed && _attempts.Problem is null && !report.LacksLease;
        return report with
        {
            Stage = report.Stage switch
            {
                _ when _attachment.Loss is not null => PrimaryStage.Ended,
                PrimaryStage.Serving when areFrontendsStarting => PrimaryStage.Starting,
                var stage => stage,
            },
            Problem = _attachment.Loss ?? report.Problem ?? _frontends.DeviceEnd?.Reason ?? _attempts.Problem,
            HookProblem = _users.Problem,
            Device = _frontends.Device,
            DeviceSizeBytes = _frontends.StuckDeviceBytes,
            Nbd = _frontends.NbdUri,
            VhostUser = _frontends.VhostUser,
            RefusedNvmeAddress = _nvme?.RefusedAddress,
            NvmeSecretRefusal = _nvme?.SecretRefusal,
            Scrub = Scrubber.State,
            IsForService = IsForService ? true : null,
            IsResuming = _isResumed && !IsServed,
            IsLimited = _local.Limiter is { HasHeldBack: true },
            Acknowledges = _local.Acknowledges,
            OnQuorumLoss = _local.OnQuorumLoss,
            FilledBytes = FilledBytes > 0 ? FilledBytes : null,
        };
    }

    /// <summary>Submits a request for whole blocks, up to 1 MiB, as a frontend would.</summary>
    /// <param name="range">The caller has checked it.</param>
    /// <param name="bytes">Not used once the task has ended.</param>
    /// <param name="limit">The longest wait; a volume without a quorum holds its requests for ever.</param>
    public async Task<BlockStatus> SubmitAsync(
        BlockOperation operation, ByteRange range, Memory<byte> bytes, TimeSpan limit,
        CancellationToken cancellationToken)
    {
        _ = Interlocked.Add(ref _filledBytes, operation == BlockOperation.Read ? 0 : range.LengthBytes);
        return await new OwnRequest(_local, Gone, operation, range, bytes)
            .RunAsync(limit, _host.Time, cancellationToken);
    }

    /// <summary>Releases the volume and records the detach in the metadata.</summary>
    /// <param name="peerRequest">Whether to use force, and whether a partner keeps the volume.</param>
    /// <exception cref="Frontend.Ublk.UblkException">The device is in use; nothing was changed.</exception>
    public async Task DetachAsync(PeerDetachRequest peerRequest)
    {
        // The hook stops the volume's users first. If other users block the detach, it starts them again.
        bool wasStarted = _host.Run.IsStarted(Name);
        try
        {
            await _users.StopAsync(peerRequest.IsForced);
            if (peerRequest is { IsUnshare: true, IsForced: false })
            {
                await _frontends.StopWhenClosedAsync();
            }

            await EndAsync(peerRequest.IsForced);
        }
        catch when (IsServed)
        {
            _users.Want();
            StartHookIfDue(wasStarted);
            throw;
        }

        // A stop that has failed on a busy mount can clean up now that the device is gone.
        Background.Start($"stop hook of volume {Name}", _host.Hook.StopAsync(Name));
        await EndFollowingAsync();
        _host.Run.ForgetServer(Name); // A turn may have begun or ended meanwhile.
        await _attachment.GiveUpAsync(peerRequest.IsUnshare);
        EventKind kind = peerRequest.IsUnshare ? EventKinds.Unshared : EventKinds.Detached;
        _attachment.Tell(kind, peerRequest.IsUnshare
            ? $"volume {Name} is no longer shared with this node" : $"volume {Name} was detached");
    }

    /// <summary>
    /// Stops serving at daemon shutdown: the device waits for the next server, the replicas are released, and
    /// the metadata still lists the volume as attached here.
    /// </summary>
    public async Task LeaveAsync()
    {
        await EndFollowingAsync();
        await AbandonNewDeviceAsync();
        await _frontends.BeginLeaveAsync();
        await _local.KeepEpochAsync();
        await _local.ReleaseAsync(_frontends.LeaveAsync(), isLeft: true);
    }

    /// <summary>Frees the remaining resources after the end.</summary>
    public void Dispose() => _ending.Dispose();

    /// <summary>Continues as one of the two nodes of a sharing, after a restart of the daemon.</summary>
    /// <param name="volume">The volume; this node is its standby, or was about to become it.</param>
    private static ServedVolume ResumeStandby(VolumeServices host, VolumeRecord volume)
    {
        var peerRequest = PeerAttachRequest.As(volume.Name, volume.AttachmentOn(host.Node.Value)!);
        var served = new ServedVolume(host, peerRequest, volume.Id);
        served._attachment.Known = volume.Epoch;
        served._following = served.ResumeStandbyAsync();
        return served;
    }

    // Undoes a failed attach completely, without touching another node's attachment.
    private async Task UndoAsync()
    {
        await EndFollowingAsync();
        await EndAsync(isForced: true);
        try
        {
            await _attachment.GiveUpAsync(_request.IsShare);
        }
        catch (MetadataException)
        {
            _attachment.Tell(EventKinds.DetachNotRecorded,
                $"volume {Name} is not attached here, but the metadata could not be updated; " +
                (_request.IsShare ? $"see 'qublk volume explain {Name}'"
                    : $"correct it with 'qublk volume detach {Name} --force'"));
        }
    }

    // A forced frontend stop may wait for requests that complete only when the volume stops.
    private async Task EndAsync(bool isForced)
    {
        Task frontends = _frontends.StopAsync(isForced);
        if (!isForced)
        {
            await frontends;
        }

        await _local.ReleaseAsync(frontends);
        _host.Run.ForgetServer(Name);
    }

    private async Task EndFollowingAsync()
    {
        await _ending.CancelAsync();
        await _following.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    // At shutdown no turn will come for the partition scan of a new device, which has no users yet.
    private Task AbandonNewDeviceAsync()
    {
        if (_standbyStart.IsCompleted || _frontends.LeftDevice() is not null)
        {
            return Task.CompletedTask;
        }

        return _local.Loop.InvokeAsync(_local.Switch!.Dispose);
    }
}
