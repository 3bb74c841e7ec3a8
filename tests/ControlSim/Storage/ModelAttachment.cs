using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Node.Volumes;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.ControlSim;

/// <summary>Stands for <see cref="ServedVolume"/>: follows the metadata, and has a writer.</summary>
internal sealed class ModelAttachment(Daemon daemon, VolumeRecord first, PeerAttachRequest request)
{
    private readonly uint? _firstNamespace = first.Nvme?.Namespace;
    private bool _isProposing;
    private int _waiting;
    private bool _mustFence;

    public Daemon Daemon => daemon;

    public string Name => request.Volume;

    public string Id => Volume.Id;

    /// <summary>The last record that has given the volume to this node.</summary>
    public VolumeRecord Volume { get; private set; } = first;

    public bool HasFrontend => request.IsDevice || request.Nbd is not null || request.Nvme is not null;

    /// <summary>The namespace in which it serves an NVMe host; null for none.</summary>
    public uint? Namespace { get; private set; }

    public bool IsReadOnly => request.IsReadOnly;

    /// <summary>Whether its I/O loop leaves the question for its lease unanswered.</summary>
    public bool IsStalled { get; set; }

    public bool IsForService => request.IsForService == true;

    /// <summary>Whether anybody but the creation of a service was told that it may use the volume.</summary>
    public bool HasOtherUser { get; set; } = request.IsForService != true;

    /// <summary>False while the request that attaches it may still fail.</summary>
    public bool IsKept { get; set; }

    public bool IsServed { get; private set; }

    /// <summary>Why it has ended; null until then.</summary>
    public string? Loss { get; private set; }

    /// <summary>Null while it has no epochs, or its partner has the turn.</summary>
    public ModelWriter? Writer { get; private set; }

    public PrimaryStage Stage => Writer?.Stage ?? PrimaryStage.Claiming;

    public ModelScrub Scrub => field ??= new ModelScrub(this);

    public ModelServed Served => field ??= new ModelServed(this);

    public Signal Changed { get; } = new();

    public Task Proposed { get; private set; } = Task.CompletedTask;

    public static AttachVolume CommandOf(Daemon daemon, VolumeRecord volume, PeerAttachRequest request) =>
        new(volume.Name, daemon.Host.Id, daemon.Nonce, After: volume.Epoch, Above: 0)
        {
            VolumeId = volume.Id, TakesOver = request.TakesOver, IsDevice = request.IsDevice,
            Nbd = request.Nbd, IsReadOnly = request.IsReadOnly, Nvme = request.Nvme,
        };

    public bool IsAs(PeerAttachRequest other) =>
        (other.IsDevice, other.Nbd, other.IsReadOnly) ==
            (request.IsDevice, request.Nbd, request.IsReadOnly) &&
        other.Nvme?.Host == request.Nvme?.Host;

    public void End(string why)
    {
        (Loss, Writer) = (why, null);
        daemon.Volumes.Forget(this);
        Changed.Raise();
    }

    public void Follow()
    {
        if (Loss is not null)
        {
            return;
        }

        if (daemon.Log.State.VolumeWithId(Id) is not { } volume ||
            volume.AttachmentOn(daemon.Host.Id) is not { } own)
        {
            End(AttachmentRules.LossOf(Name, daemon.Log.State));
            return;
        }

        if (own.Nvme != request.Nvme?.Host ||
            (request.Nvme is not null && volume.Nvme!.Namespace != _firstNamespace))
        {
            End("its export has changed");
            return;
        }

        Volume = volume;
        bool isStandby = volume.IsStandbyNode(own.Node);
        if (isStandby || own.Nonce != daemon.Nonce)
        {
            Writer = null;
        }
        else if (Writer?.Epoch != own.Epoch)
        {
            Writer = new ModelWriter(this, own.Epoch);
        }

        Writer?.Step();
        if ((isStandby || (Stage == PrimaryStage.Serving && AdmitsHost())) && !IsServed)
        {
            IsServed = true;
            daemon.World.Checks.ForEach(check => check.OnServed(this));
        }

        if (!_isProposing && NextCommand(isStandby) is { } command)
        {
            daemon.World.Watch(Proposed = ProposeAsync(command));
        }

        Changed.Raise();
    }

    /// <summary>
    /// Waits until a request succeeds at a writer with a quorum; false if the volume is gone.
    /// </summary>
    public async Task<bool> SubmitAsync(Func<ModelWriter, bool> attempt)
    {
        _waiting++;
        await daemon.Time.DelayAsync(daemon.World.Random.Next(1, 20));
        Follow();
        while (Loss is null &&
            !(!Served.IsHeld && Writer is { } writer && writer.CanServe() && attempt(writer)))
        {
            await Changed.Next;
        }

        _waiting--;
        return Loss is null;
    }

    /// <param name="stamp">0 for zeros.</param>
    public Task<bool> WriteAsync(int block, long stamp) =>
        SubmitAsync(writer => writer.TryWrite(block, stamp));

    public HeldVolume Held() => new(
        Name, IsServed,
        [.. Report().Places.Where(place => place.Stage == ReplicaStage.InSync).Select(place => place.Place)]);

    public AttachmentReport Report() => new()
    {
        Volume = Name, Epoch = Volume.Attachment?.Epoch ?? 0, Stage = Stage, Scrub = Scrub.State,
        Device = IsServed && request.IsDevice ? "/dev/ublkb0" : null,
        Nbd = IsServed && request.Nbd is not null ? "nbd+unix:///" : null,
        Configuration = Stage == PrimaryStage.Serving ? Writer!.InForce.Number : 0,
        SizeBytes = Writer?.InForce.SizeBytes ?? 0, IsSettled = Writer is { IsSettled: true },
        LacksLease = Writer is not { HasLease: true }, IsForService = IsForService ? true : null,
        FilledBytes = Served.FilledBytes > 0 ? Served.FilledBytes : null,
        Places = Writer is null ? [] : [.. Volume.Replicas.Select(Writer.PlaceOf)],
    };

    // Stands for NvmeFrontend, and for the writer's check before a recovery.
    private bool AdmitsHost()
    {
        VolumeTruth truth = daemon.Cluster.Truths[Id];
        if (truth.HasLostUnflushed && Writer!.HasLease)
        {
            _mustFence =
                request.Nvme is not null && (IsServed || NvmeRules.MayHaveUnflushed(Volume, daemon.Nonce));
            if (!_mustFence)
            {
                truth.HasLostUnflushed = false;
                daemon.World.Check<NvmeCheck>().OnChanged(Id);
            }
        }

        Namespace = request.Nvme is null ? null : Volume.Nvme!.Namespace;
        return request.Nvme is null || (!_mustFence && Volume.Nvme!.Epoch >= Writer!.Epoch);
    }

    private ClusterCommand? NextCommand(bool isStandby)
    {
        if (isStandby)
        {
            return _waiting > 0 && !Volume.Sharing!.IsTurnWanted
                ? new WantTurn(Name, daemon.Host.Id, daemon.Nonce) : null;
        }

        if (_mustFence)
        {
            return NvmeRules.Restart(Volume, daemon.Host.Id, daemon.Nonce, Volume.Epoch, fences: true);
        }

        // After a recovery, replicas may have promised epochs that the metadata has forgotten.
        ulong forgotten = Writer?.Promised > daemon.Cluster.State.VolumeWithId(Id)?.Epoch &&
            !Volume.MayBeOverwritten() ? Writer!.Promised : 0;
        if (Writer is null or { Stage: PrimaryStage.Failed } || forgotten > 0 ||
            (Namespace is not null && Volume.Nvme!.Epoch < Writer.Epoch))
        {
            NvmeOrder? order = request.Nvme is { } nvme ? new(nvme.Host) { Serves = Namespace } : null;
            return CommandOf(daemon, Volume, request with { TakesOver = Writer is null, Nvme = order })
                with { Above = forgotten };
        }

        return Writer.NextCommand(mayYield: _waiting == 0);
    }

    // Only the metadata knows whether the volume was detached while this node was away.
    private async Task SendAsync(ClusterCommand command)
    {
        if (command is not AttachVolume ||
            (await daemon.Log.ReadAsync()).VolumeWithId(Id)?.Attachment?.Node == daemon.Host.Id)
        {
            _ = await daemon.Log.ExecuteAsync(command.For(Id));
        }
    }

    private async Task ProposeAsync(ClusterCommand command)
    {
        _isProposing = true;
        await SendAsync(command).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        daemon.Time.After(100, () =>
        {
            _isProposing = false;
            Follow();
        });
    }
}
