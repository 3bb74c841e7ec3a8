using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Ids;

namespace Ublk.Node.Volumes;

/// <summary>
/// One volume that this node has: the volume itself, and the frontends before it. From the moment it is
/// served it follows the metadata: other replicas, another configuration, another size; and it ends when the
/// metadata give the volume to somebody else.
/// </summary>
internal sealed partial class ServedVolume : IDisposable
{
    // Of a change that was recorded, and of a volume that another node has taken.
    private static readonly TimeSpan s_serveLimit = TimeSpan.FromSeconds(30);

    private readonly VolumeServices _host;
    private readonly AttachOrder _order;
    private readonly CancellationTokenSource _ending = new();
    private readonly VolumeFrontends _frontends;
    private Task _following = Task.CompletedTask;
    private Task _proposed = Task.CompletedTask;
    private PayloadPool? _pool;
    private ClusterVolumeTarget? _volume;
    private LoopSeat? _seat;
    private volatile EpochBlock _epochs = new(1);
    private ulong _former;
    private ulong _known;
    private bool _isRecorded;
    private bool _isResumed;
    private string? _reason;
    private volatile string? _loss;
    private ScrubState? _scrub;

    private ServedVolume(VolumeServices host, AttachOrder order)
    {
        _host = host;
        _order = order;
        _frontends = new VolumeFrontends(host, order);
    }

    /// <summary>Name of the volume.</summary>
    public string Name => _order.Volume;

    /// <summary>Ends when the volume was lost to somebody else and all is cleaned up.</summary>
    public Task Gone => _following;

    /// <summary>Why it was lost, and it may not be cleaned up yet; null while it was not.</summary>
    public string? Loss => _loss;

    /// <summary>The last epoch that it was given.</summary>
    public ulong LastEpoch => _epochs.Last;

    /// <summary>Whether its frontends are there, too.</summary>
    public bool IsServed { get; private set; }

    /// <summary>Whether it is the same attachment that is asked for again.</summary>
    /// <param name="order">What is asked for.</param>
    public bool IsAs(AttachOrder order) => _frontends.AreAs(order);

    /// <summary>
    /// Has the metadata give the volume to this node, gets it from its replicas, and starts its frontends;
    /// all or nothing.
    /// </summary>
    /// <param name="host">This node.</param>
    /// <param name="order">What is asked for.</param>
    /// <param name="onBegun">Takes it before the metadata have the volume here: it can tell how it stands.
    /// </param>
    /// <param name="cancellationToken">Gives up.</param>
    /// <exception cref="CommandException">It cannot be; nothing was changed.</exception>
    public static async Task<ServedVolume> StartAsync(
        VolumeServices host, AttachOrder order, Action<ServedVolume> onBegun,
        CancellationToken cancellationToken)
    {
        ClusterState state = await host.Metadata.ReadAsync(cancellationToken).ConfigureAwait(false);
        VolumeRecord volume = AttachmentRules.Check(state, order, host.Node, host.Nonce);
        var attachment = new ServedVolume(host, order);
        attachment._frontends.Check();
        onBegun(attachment);
        await attachment.TakeAsync(volume, order.TakesOver, cancellationToken).ConfigureAwait(false);
        try
        {
            await attachment.ServeAsync(cancellationToken).ConfigureAwait(false);
            return attachment;
        }
        catch
        {
            await attachment.UndoAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>
    /// A volume that the metadata have here, and this daemon does not yet: taken as often as it takes. Either
    /// the cluster gave it to this node by itself; or the node had it before its daemon was started anew, and
    /// its device is taken over. Then the metadata need not answer: the former life's epochs will do, and the
    /// replicas know whether somebody else has been given higher ones.
    /// </summary>
    /// <param name="host">This node.</param>
    /// <param name="volume">The volume, attached to this node or an earlier life of it.</param>
    public static ServedVolume Resume(VolumeServices host, VolumeRecord volume)
    {
        AttachmentRecord before = volume.Attachment!;
        AttachOrder order = AttachOrder.As(volume.Name, before) with { TakesOver = true };
        var attachment = new ServedVolume(host, order);
        ServedLife former = AttachmentRules.FormerOf(
            before, host.Run.ServerOf(volume.Name), host.Lives.IsDead);
        attachment._isRecorded = before.Nonce == host.Nonce;
        attachment._epochs = attachment._isRecorded
            ? new EpochBlock(before.Epoch) : EpochBlock.OfFormerLife(before.Epoch, former.Epoch);
        attachment._isResumed = !attachment._isRecorded;
        attachment._reason = attachment._isRecorded ? before.Reason : null;
        attachment._known = volume.Epoch;
        attachment._former = former.Nonce;
        attachment._following = attachment.ResumeServingAsync();
        return attachment;
    }

    /// <summary>Gives the volume back, and has the metadata know it.</summary>
    /// <param name="isForced">Also where the device is in use.</param>
    /// <exception cref="Frontend.Ublk.UblkException">The device is in use; nothing was changed.</exception>
    public async Task DetachAsync(bool isForced)
    {
        // Who uses it ends first, in order. Where somebody else does, too, all goes on.
        await _host.Hook.StopAsync(Name).ConfigureAwait(false);
        try
        {
            await EndAsync(isForced).ConfigureAwait(false);
        }
        catch
        {
            _ = _host.Hook.StartAsync(Name, _frontends.Device, _frontends.NbdUri);
            throw;
        }

        await EndFollowingAsync().ConfigureAwait(false);
        await GiveUpAsync().ConfigureAwait(false);
        Tell("detached", $"volume {Name} was detached");
    }

    /// <summary>
    /// The daemon ends: the device waits for the next server, the replicas are given back, and the metadata
    /// go on saying that this node has the volume.
    /// </summary>
    public async Task LeaveAsync()
    {
        await EndFollowingAsync().ConfigureAwait(false);
        await _frontends.BeginLeaveAsync().ConfigureAwait(false);
        await ReleaseAsync(_frontends.LeaveAsync(), isLeft: true).ConfigureAwait(false);
    }

    /// <summary>Frees what is left of it when it has ended; its memory went back before.</summary>
    public void Dispose() => _ending.Dispose();

    // The volume is this node's in the metadata from here on, with epochs of its own.
    private async Task TakeAsync(VolumeRecord volume, bool takesOver, CancellationToken cancellationToken)
    {
        _known = volume.Epoch;
        _former = volume.Attachment is { } before && before.Node == _host.Node.Value
            ? AttachmentRules.FormerOf(before, _host.Run.ServerOf(Name), _host.Lives.IsDead).Nonce : 0;
        CommandAnswer answer = await _host.Metadata.ExecuteAsync(
            CommandOf(above: 0) with { TakesOver = takesOver }, cancellationToken).ConfigureAwait(false);
        AcceptEpochs(answer.Status == CommandStatus.Done ? answer : throw AttachmentRules.Refusal(answer));
    }

    private AttachVolume CommandOf(ulong above) => new(
        Name, _host.Node.Value, _host.Nonce, After: _known, Above: above)
    {
        IsDevice = _order.IsDevice,
        Nbd = _order.Nbd,
        SecureNbd = _order.SecureNbd,
    };

    private void AcceptEpochs(CommandAnswer answer)
    {
        _epochs = new EpochBlock(answer.Epoch);
        _known = _epochs.Last;
        _isRecorded = true;
    }

    private async Task<Epoch> NextEpochAsync(Epoch above)
    {
        if (_epochs.TryNext(above.Value, out ulong next))
        {
            return new Epoch(next);
        }

        await RecordAsync(above.Value).ConfigureAwait(false);
        _ = _epochs.TryNext(above.Value, out next);
        return new Epoch(next);
    }

    // Asks for more epochs; a life that goes on with those of the former one is recorded by that, too.
    private async Task RecordAsync(ulong above)
    {
        CommandAnswer answer = await ProposeAsync(above).ConfigureAwait(false);
        if (answer.Status == CommandStatus.Conflict && !_isRecorded)
        {
            // By somebody else, or by the life before this one, whose last epochs are heard of only now.
            ClusterState state = await _host.Metadata.ReadAsync(_ending.Token).ConfigureAwait(false);
            if (LossIn(state) is null)
            {
                _known = state.Volume(Name)!.Epoch;
                answer = await ProposeAsync(above).ConfigureAwait(false);
            }
        }

        if (answer.Status != CommandStatus.Done)
        {
            _loss ??= answer.Problem;
            throw new InvalidOperationException(answer.Problem);
        }

        AcceptEpochs(answer);
    }

    private Task<CommandAnswer> ProposeAsync(ulong above)
    {
        Task<CommandAnswer> proposed = _host.Metadata.ExecuteAsync(
            CommandOf(above) with { TakesOver = !_isRecorded });
        _proposed = proposed;
        return proposed.WaitAsync(_ending.Token);
    }

    private async Task ServeAsync(CancellationToken cancellationToken)
    {
        await BeginAsync().ConfigureAwait(false);
        try
        {
            await _volume!.Served.WaitAsync(s_serveLimit, _host.Time, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            PrimaryStage stage = await Loop.InvokeAsync(() => _volume!.Stage).ConfigureAwait(false);
            if (stage is PrimaryStage.Reconciling or PrimaryStage.Starting)
            {
                // Given up, it would begin anew the next time, and with much to copy never end.
                _following = ResumeServingAsync();
                return;
            }

            throw new CommandException(ExitCode.TimedOut,
                $"volume {Name} was not had within {s_serveLimit.TotalSeconds} s: " +
                $"{await ProblemAsync().ConfigureAwait(false)}; see 'qublk volume explain {Name}'");
        }

        await StartFrontendsAsync(_volume!).ConfigureAwait(false);
        Tell("attached", $"volume {Name} is attached in epoch {_volume!.Epoch}{_frontends.Describe()}");
        _following = FollowAsync();
    }

    private async Task StartFrontendsAsync(ClusterVolumeTarget volume)
    {
        await DropIfOldAsync(volume).ConfigureAwait(false);
        _host.Run.KeepServer(Name, new ServedLife(_host.Nonce, volume.Epoch.Value));
        await _frontends.StartAsync(Loop, volume, _pool!).ConfigureAwait(false);
        IsServed = true;
        _ = _host.Hook.StartAsync(Name, _frontends.Device, _frontends.NbdUri);
    }

    // Who uses a device remembers what it read. Where others have written since, going on would destroy that,
    // whatever the metadata say of who had the volume: they may have been put back to what they were before.
    private async Task DropIfOldAsync(ClusterVolumeTarget volume)
    {
        if (_host.Run.DeviceOf(Name) is null && !_host.Run.IsStarted(Name))
        {
            return;
        }

        ServedLife? before = _host.Run.ServerOf(Name);
        bool isOld = before is null || await Loop.InvokeAsync(
            () => volume.WasWrittenSince(new Epoch(before.Epoch))).ConfigureAwait(false);
        if (isOld)
        {
            Tell("outdated", $"volume {Name} was written to elsewhere since it was served here" +
                $"{(before is null ? "" : $" in epoch {before.Epoch}")}; its device of then fails every " +
                "request, and is removed");
            await _frontends.DropAsync().ConfigureAwait(false);
            await _host.Hook.StopAsync(Name).ConfigureAwait(false);
        }
    }

    private async Task BeginAsync()
    {
        ClusterState state = _host.Metadata.State;
        VolumeRecord volume = state.Volume(Name) ??
            throw new CommandException(ExitCode.NotFound, $"there is no volume {Name}");
        _seat = _host.Loops.AssignLoop(VolumePlaces.IdOf(volume));
        var options = new ClusterVolumeOptions
        {
            Volume = VolumePlaces.IdOf(volume),
            Writer = new Writer(_host.Node, _host.Nonce),
            Former = _former,
            AcknowledgesDurable = volume.Acknowledges == Acknowledgement.Durable,
            OnQuorumLoss = volume.OnQuorumLoss == QuorumLossPolicy.Error
                ? QuorumLoss.Error : QuorumLoss.Suspend,
            Configuration = VolumePlaces.ConfigurationOf(volume),
            Places = VolumePlaces.Of(volume, state, _host, _seat.Home),
            SizeBytes = volume.Configuration.SizeBytes,
            BlockBytes = volume.BlockBytes,
            HasChecksums = volume.HasChecksums,
            NextEpoch = NextEpochAsync,
            MaxRequests = VolumeFrontends.MaxRequests,
        };
        _replicas = volume.Replicas;
        Loop loop = Loop;
        PayloadPool pool = await Task.Run(
            () => new PayloadPool(_host.WindowBytes, table: null)).ConfigureAwait(false);
        _pool = pool;
        _volume = await loop.InvokeAsync(() =>
        {
            try
            {
                pool.Join(loop.Buffers);
                return ClusterVolumeTarget.Create(options, loop, pool, _host.Time);
            }
            catch
            {
                pool.Dispose(); // The loop may be full, and others go on there.
                throw;
            }
        }).ConfigureAwait(false);
    }

    // The metadata have the volume here no more, by whichever epoch: what was proposed last may have been
    // recorded when nobody waited for the answer any more.
    private async Task GiveUpAsync()
    {
        await _proposed.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        ClusterState state = await _host.Metadata.ReadAsync().ConfigureAwait(false);
        if (state.Volume(Name)?.Attachment is { } now && now.Node == _host.Node.Value)
        {
            _ = await _host.Metadata.ExecuteAsync(new DetachVolume(Name, now.Epoch)).ConfigureAwait(false);
        }
    }

    // Nothing may be left of it but what others have.
    private async Task UndoAsync()
    {
        await EndFollowingAsync().ConfigureAwait(false);
        await EndAsync(isForced: true).ConfigureAwait(false);
        try
        {
            await GiveUpAsync().ConfigureAwait(false);
        }
        catch (MetadataException)
        {
            Tell("detach-not-recorded",
                $"volume {Name} is not attached here, and the metadata could not be told; they say so " +
                $"again after 'qublk volume detach {Name} --force'");
        }
    }

    // Who uses a frontend that is torn away may wait for the volume, which answers when it ends.
    private async Task EndAsync(bool isForced)
    {
        Task frontends = _frontends.StopAsync(isForced);
        if (!isForced)
        {
            await frontends.ConfigureAwait(false);
        }

        await ReleaseAsync(frontends).ConfigureAwait(false);
        _host.Run.ForgetServer(Name);
    }

    private async Task ReleaseAsync(Task frontends, bool isLeft = false)
    {
        if (Interlocked.Exchange(ref _volume, null) is { } volume)
        {
            await volume.StopAsync(isLeft).ConfigureAwait(false);
            await frontends.ConfigureAwait(false);
            await Loop.InvokeAsync(_pool!.Dispose).ConfigureAwait(false);
        }

        await frontends.ConfigureAwait(false);
        _seat?.Dispose();
    }

    // Where the volume is, while there is one.
    private Loop Loop => _seat!.Home.Loop;

    private async Task EndFollowingAsync()
    {
        await _ending.CancelAsync().ConfigureAwait(false);
        await _following.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private void Tell(string kind, string text) => _host.Tell(Name, kind, text);
}
