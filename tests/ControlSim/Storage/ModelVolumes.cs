using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Node.Volumes;
using Ublk.Replication.Primary;
using Ublk.Wire.Ids;

namespace Ublk.ControlSim;

/// <summary>Stands for <see cref="NodeVolumes"/>: one attach or detach of a volume at a time.</summary>
internal sealed class ModelVolumes(Daemon daemon)
{
    private const int ServeMs = 30_000;

    private readonly SerialQueue _changes = new();
    private readonly Dictionary<string, ulong> _endedEpochs = new(StringComparer.Ordinal);
    private readonly HashSet<string> _changing = new(StringComparer.Ordinal);
    private readonly HashSet<string> _retaking = new(StringComparer.Ordinal);

    public List<ModelAttachment> All { get; } = [];

    /// <summary>A host connects to each node that it reaches, as soon as that knows of its export.</summary>
    public NvmePathReport[] NvmePaths =>
    [
        .. from volume in daemon.Log.State.Volumes
            where volume.Attachment?.Nvme is not null && !daemon.Host.IsOutOfReach
            let isServed = Find(volume.Name) is { IsServed: true }
            select new NvmePathReport(
                volume.Name, isServed ? NvmePathState.Optimized : NvmePathState.Inaccessible, 2000),
    ];

    private uint Node => daemon.Host.Id;

    public void Map(RpcRoutes routes)
    {
        routes.Map(
            NodeRpcs.Attach,
            (request, ended) => InTurnAsync(request.Volume, () => AttachAsync(request, ended)));
        routes.Map(NodeRpcs.Detach, (request, _) => InTurnAsync(request.Volume, () => DetachAsync(request)));
        routes.MapOrder(NodeRpcs.Scrub, request =>
        {
            (Find(request.Volume) ?? throw new CommandException(
                ExitCode.NotFound, $"volume {request.Volume} is not attached here")).Scrub.Start();
            return Task.CompletedTask;
        });
        routes.MapOrder(NodeRpcs.StopScrub, request =>
        {
            Find(request.Volume)?.Scrub.IsStopped = true;
            return Task.CompletedTask;
        });
        Follow();
    }

    public ModelAttachment? Find(string volume) => All.Find(one => one.Name == volume && one.IsKept);

    /// <summary>Acts on news. It takes the volumes of an earlier run, of a failover and of a turn.</summary>
    public void Follow()
    {
        foreach (ModelAttachment attachment in All.ToArray())
        {
            attachment.Follow();
        }

        foreach (VolumeRecord volume in daemon.Log.State.Volumes)
        {
            if (volume.AttachmentOn(Node) is not { } own || _changing.Contains(volume.Name) ||
                (own.Nonce == daemon.Nonce && !AttachmentRules.IsGiven(own, new(Node), daemon.Nonce)) ||
                Find(volume.Name) is not null)
            {
                continue;
            }

            if (volume.Epoch > _endedEpochs.GetValueOrDefault(volume.Id))
            {
                Begin(volume, PeerAttachRequest.As(volume.Name, own)).IsKept = true;
            }
            else if (own.Service is not null && _retaking.Add(volume.Id))
            {
                daemon.World.Watch(RetakeAsync(volume.Id));
            }
        }
    }

    public void Forget(ModelAttachment attachment)
    {
        _endedEpochs[attachment.Id] = attachment.Volume.Epoch;
        _ = All.Remove(attachment);
        daemon.Host.Services.OnDetached(attachment.Name);
    }

    // Asks for new epochs for a volume of a service, whose attachment has ended here.
    private async Task RetakeAsync(string id)
    {
        await AskAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await daemon.Time.DelayAsync(200);
        _ = _retaking.Remove(id);
        Follow();

        async Task AskAsync()
        {
            if ((await daemon.Log.ReadAsync()).VolumeWithId(id) is { Attachment.Service: not null } volume &&
                volume.Attachment.Node == Node && volume.Epoch <= _endedEpochs[id])
            {
                _ = await daemon.Log.ExecuteAsync(AttachVolume.Keeping(volume, Node, daemon.Nonce).For(id));
            }
        }
    }

    private Task<T> InTurnAsync<T>(string volume, Func<Task<T>> change) =>
        _changes.RunAsync(volume, async () =>
        {
            _ = _changing.Add(volume);
            try
            {
                return await change();
            }
            finally
            {
                _ = _changing.Remove(volume);
                Follow();
            }
        });

    private ModelAttachment Begin(VolumeRecord volume, PeerAttachRequest request)
    {
        All.Add(new ModelAttachment(daemon, volume, request));
        daemon.Time.After(0, All[^1].Follow);
        return All[^1];
    }

    private async Task<AttachmentReport> AttachAsync(PeerAttachRequest request, CancellationToken ended)
    {
        ClusterState state = await daemon.Log.ReadAsync(ended);
        Follow();
        if (Find(request.Volume) is { } there)
        {
            AttachmentRules.RequireNotReserved(daemon.Log.State, request, there.IsForService);
            if (AttachmentRules.KeepsClients(request) &&
                there.Volume is { Sharing.Standby.Node: var standby } shared)
            {
                uint partner = standby == Node ? shared.Attachment!.Node : standby;
                await ExecuteAsync(new UnshareVolume(there.Name, partner).For(there.Id));
                return there.Report();
            }

            if (!there.IsAs(request))
            {
                throw new CommandException(
                    ExitCode.Busy, $"volume {request.Volume} is attached here with different options");
            }

            there.HasOtherUser |= request.IsForService != true;
            return there.Report();
        }

        if (request.IsDevice && !daemon.Host.HasDevices)
        {
            throw new CommandException(ExitCode.Unsupported, $"node {daemon.Host.Name} has no ublk driver");
        }

        VolumeRecord volume = AttachmentRules.Check(
            state, request.IsShare ? request with { TakesOver = true } : request,
            new NodeId(Node), daemon.Nonce);
        var record = new AttachmentRecord
        {
            Node = Node, Nonce = daemon.Nonce, Epoch = 0, IsDevice = request.IsDevice, Nbd = request.Nbd,
            IsReadOnly = request.IsReadOnly,
        };
        await ExecuteAsync(request.IsShare
            ? new ShareVolume(volume.Name, record, daemon.Time.GetUtcNow().ToUnixTimeMilliseconds())
            : ModelAttachment.CommandOf(daemon, volume, request));
        ModelAttachment begun = Begin(daemon.Log.State.VolumeWithId(volume.Id) ?? volume, request);
        if (request.IsForService == true)
        {
            // The device takes a moment to appear, in which another command can overtake this one.
            await daemon.Time.DelayAsync(daemon.World.Random.Next(200));
        }

        long limitMs = daemon.World.NowMs + ServeMs;
        daemon.Time.After(ServeMs, begun.Changed.Raise);
        await using CancellationTokenRegistration waking = ended.Register(begun.Changed.Raise);
        while (begun is { IsServed: false, Loss: null } && daemon.World.NowMs < limitMs &&
            !ended.IsCancellationRequested)
        {
            await begun.Changed.Next;
        }

        if (!begun.IsServed && !NvmeRules.Continues(volume, request.Nvme, request.IsReadOnly) &&
            (ended.IsCancellationRequested || begun.Stage != PrimaryStage.Reconciling))
        {
            await GiveUpAsync(begun, request.IsShare).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw new CommandException(ExitCode.TimedOut, $"volume {volume.Name} was not ready in time");
        }

        begun.IsKept = true;
        return begun.Report() with { IsNew = true };
    }

    private async Task<Nothing> DetachAsync(PeerDetachRequest request)
    {
        if (Find(request.Volume) is { } there &&
            !AttachmentRules.Spares(request, there.IsForService, there.IsAs))
        {
            AttachmentRules.RequireNoService(daemon.Log.State.Volume(request.Volume));
            string? problem = request switch
            {
                { IsUnshare: true } => SharingRules.ProblemOfUnsharing(daemon.Log.State, there.Volume, Node),
                { IsForced: false } => SharingRules.ObstacleOf(daemon.Log.State, there.Volume),
                _ => null,
            };
            if (problem is not null)
            {
                throw new CommandException(ExitCode.Busy, problem);
            }

            await GiveUpAsync(there, request.IsUnshare);
        }

        return Nothing.Value;
    }

    private async Task GiveUpAsync(ModelAttachment attachment, bool isUnshare)
    {
        attachment.End("it was detached");
        await attachment.Proposed;
        if ((await daemon.Log.ReadAsync()).Volume(attachment.Name) is { Attachment: { } now } volume &&
            volume.AttachmentOn(Node) is not null)
        {
            ClusterCommand end = isUnshare && volume.Sharing is not null
                ? new UnshareVolume(volume.Name, Node) : new DetachVolume(volume.Name, now.Epoch);
            _ = await daemon.Log.ExecuteAsync(end.For(attachment.Id));
        }
    }

    private async Task ExecuteAsync(ClusterCommand command)
    {
        if (await daemon.Log.ExecuteAsync(command) is { Status: not CommandStatus.Done } refusal)
        {
            throw AttachmentRules.Refusal(refusal);
        }
    }
}
