using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Node.Drills.Agent;
using Ublk.Node.Drills.Faults;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;
using Ublk.Replication.Runtime;
using Ublk.Uring.Native;
using Ublk.Wire;

namespace Ublk.Node.Drills;

/// <summary>
/// A node's part in any drill. It checks each order against this node's own settings, holds the faults that
/// live in the daemon, passes the rest to the agent, and records what was done to the node.
/// </summary>
internal sealed class DrillParticipant(DrillContext services)
{
    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(500);

    // How long after its arming a fault's end is waited for: the longest fault, and a daemon's start.
    private static readonly TimeSpan s_followLimit = TimeSpan.FromMinutes(3);

    private readonly AgentSocket _agent = new(services.Settings.Run, services.Time);
    private readonly FaultSlot _slot = new(services.Time);

    private RunningNode Node => services.Cluster.Running;

    public void Map(RpcRoutes routes)
    {
        routes.Map(DrillRpcs.Clock, (_, _) => Task.FromResult(BootClock.NowNs));
        routes.Map(DrillRpcs.Ready, (request, _) => ReadyAsync(request));
        routes.Map(DrillRpcs.Look, (look, _) => LookAsync(look));
        routes.Map(DrillRpcs.Digest, (request, _) => Task.FromResult(ImageDigest.Of(
            ImageOf(request) ??
                throw new CommandException(ExitCode.NotFound, "this node has no such image"))));
        routes.MapOrder(DrillRpcs.StartLoad, async request =>
        {
            if (!LooksOn(request))
            {
                _ = await AdmitAsync(request, request.Roles.Target == services.Self);
                _ = await _agent.AskAsync(DrillRpcs.StartLoad, WithLocal(request));
            }
        });
        routes.MapOrder(DrillRpcs.Arm, ArmAsync);
        routes.MapOrder(DrillRpcs.Begin, request => request.Scenario.IsHeldByAgent
            ? _agent.AskAsync(DrillRpcs.Begin, request) : Task.Run(() => _slot.Begin(request.Drill)));
        Rpc<PeerDrillRequest, Nothing>[] passed =
            [DrillRpcs.StopLoad, DrillRpcs.Sweep, DrillRpcs.Close];
        foreach (Rpc<PeerDrillRequest, Nothing> rpc in passed)
        {
            routes.MapOrder(rpc, async request =>
            {
                if (!LooksOn(request))
                {
                    _ = await _agent.AskAsync(rpc, request);
                }
            });
        }

        routes.MapOrder(DrillRpcs.Release, none => _agent.AskAsync(DrillRpcs.Release, none));
        routes.MapOrder(
            DrillRpcs.Note, note => services.RecordAsync(note.Drill, EventKinds.DrillVerdict, note.Text));
    }

    /// <summary>Records the end of a fault that was armed before this daemon started.</summary>
    public async Task ResumeAsync()
    {
        if (services.Files.Armed.Read() is { } request)
        {
            if (request.Former is { } former)
            {
                await MendMoveAsync(request, former);
            }

            await FollowAsync(request, wake: null, isResumed: true);
        }
    }

    /// <summary>Ends any fault on this node.</summary>
    public Task StopAsync(DrillStop stop)
    {
        Background.Start("end of a drill's fault", _slot.EndAsync(DrillAgent.Stopped));
        return ExitCodes.ProblemOfAsync(_agent.AskAsync(DrillRpcs.Stop, stop));
    }

    // A witness that is not the target needs no agent and no consent. It gives only its audit records, which
    // the report needs if it leads the metadata.
    private bool LooksOn(PeerDrillRequest request) =>
        request.Roles.Target != services.Self &&
            Node.Metadata.State.Node(services.Self) is { IsWitness: true };

    private string? RefusalOf(PeerDrillRequest request, bool isTarget)
    {
        if (request.Scenario.RefusalOf(services.Settings.Drills, isTarget) is { } refusal)
        {
            return refusal;
        }

        if (services.Files.IsForbidden)
        {
            return "an operator has forbidden drills; to lift that: qublk drill allow";
        }

        if (request.Roles is { NvmeClient: not null } roles && roles.Replicas.Contains(services.Self) &&
            !Node.Services.Nvme.IsOn)
        {
            return "it does not serve NVMe/TCP; set \"nvme\": \"on\" in qublk.json, and restart its daemon";
        }

        if (isTarget && request.Scenario.Kills && !new ServiceNotifier().HasManager)
        {
            return "no service manager would start its daemon again; run it as qublk.service";
        }

        return AuditProblem;
    }

    private string? AuditProblem =>
        services.Audit.Problem is { } problem ? $"its audit log cannot be written: {problem}" : null;

    private async Task<Readiness> ReadyAsync(PeerDrillRequest request)
    {
        bool looksOn = LooksOn(request);
        string? problem = looksOn ? AuditProblem : RefusalOf(request, request.Roles.Target == services.Self);
        if (problem is null && !looksOn && !request.Scenario.IsRehearsal)
        {
            problem = (await _agent.AskAsync(DrillRpcs.Ready, WithLocal(request))).Problem;
        }

        return new Readiness(problem, services.Audit.Head.Seq);
    }

    // Returns the drill volume. A coordinator's prechecks are not trusted.
    private async Task<VolumeRecord> AdmitAsync(PeerDrillRequest request, bool isTarget)
    {
        _ = DrillRules.Checked(request.Request);
        if (RefusalOf(request, isTarget) is { } refusal)
        {
            throw new CommandException(ExitCode.NoPermission, $"node {Node.Identity.Name}: {refusal}");
        }

        VolumeRecord volume = await services.Cluster.ReadVolumeAsync(DrillVolume.Name);
        return DrillVolume.Is(volume) && volume.Id == request.VolumeId ? volume : throw new CommandException(
            ExitCode.Busy, $"volume {volume.Name} does not belong to drill {request.Drill}");
    }

    private async Task ArmAsync(PeerDrillRequest request)
    {
        VolumeRecord volume = await AdmitAsync(request, isTarget: true);
        PeerAttachRequest? former = request is { Scenario.Harm: Harm.Move, Request.Volume: { } named } &&
            Node.Metadata.State.Volume(named)?.Attachment is { } now ? PeerAttachRequest.As(named, now)
                : null;
        services.Files.Armed.Keep(request with { Former = former });
        await services.RecordAsync(
            request.Drill, EventKinds.DrillArmed, $"this node holds {request.Scenario.Name} for at " +
            $"most {request.FaultNs / DrillRules.Second} s: {request.Scenario.Means}");
        long deadlineNs = BootClock.NowNs + request.FaultNs;

        // The second holder of a freeze: this daemon wakes at the deadline even if its agent has died.
        Background.Start("watch of a drill's fault", FollowAsync(request,
            request.Scenario.Harm == Harm.Freeze ? new SignalTimer(ProcessSignal.Continue, deadlineNs) : null,
            isResumed: false));
        if (request.Scenario.IsHeldByAgent)
        {
            _ = await _agent.AskAsync(DrillRpcs.Arm, WithLocal(request, deadlineNs));
        }
        else
        {
            await _slot.Take(request, FaultOf(request, volume, deadlineNs), deadlineNs).ArmAsync();
        }
    }

    // The daemon before this one may have died between the detach and the attach of an operator's volume.
    private async Task MendMoveAsync(PeerDrillRequest request, PeerAttachRequest former)
    {
        async Task AttachAsync()
        {
            if ((await services.Cluster.ReadVolumeAsync(former.Volume))
                .Attachment is null)
            {
                _ = await services.Cluster.AskAsync(
                    request.Roles.Host, NodeRpcs.Attach, former, CancellationToken.None);
            }
        }

        if (await ExitCodes.ProblemOfAsync(AttachAsync()) is { } problem)
        {
            _ = await ExitCodes.ProblemOfAsync(services.RecordAsync(request.Drill, EventKinds.DrillStuck,
                $"a move was interrupted ({problem}); to fix that: qublk volume attach {former.Volume}"));
        }
    }

    private IFault FaultOf(PeerDrillRequest request, VolumeRecord volume, long deadlineNs)
    {
        VolumeRecord[] volumes = request.Request.Volume is { } named
            ? [volume, ClusterAccess.VolumeIn(Node.Metadata.State, named)] : [volume];
        LinkFault Link(LinkHarm harm) => new(Node.Services.Loops, volume,
            new LinkImpairment(request.Roles.Others, harm, request.Request.Resets, deadlineNs));
        return request.Scenario.Harm switch
        {
            Harm.Move or Harm.Fence =>
                new MoveFault(services.Cluster, request, () => _slot.IsWanted(request.Drill)),
            Harm.LinkCut or Harm.QuorumLost => Link(LinkHarm.Cut),
            Harm.LinkDeaf => Link(LinkHarm.Deaf),
            Harm.LinkMute => Link(LinkHarm.Mute),
            Harm.LinkSlow => Link(LinkHarm.Slow),
            Harm.DiskSlow or Harm.DiskError or Harm.DiskFull => new DiskFault(
                [.. volumes.SelectMany(OwnOf).Select(Node.Services.Replicas.Find).OfType<ServedReplica>()],
                request.Scenario.Harm, deadlineNs),
            _ => throw new CommandException(ExitCode.Usage, $"{request.Scenario.Name} has no fault"),
        };
    }

    private async Task<NodeObservation> LookAsync(PeerObservationRequest look)
    {
        FaultState? own = _slot.Look(look);
        var observation = new NodeObservation { Count = 0 };
        if (!LooksOn(look.Order))
        {
            Task<NodeObservation> asked = _agent.AskAsync(DrillRpcs.Look, look);
            observation = await ExitCodes.ProblemOfAsync(asked) is { } problem
                ? new NodeObservation { Problem = problem } : await asked;
        }

        FaultState? held = look.Order.Scenario.IsHeldByAgent ? observation.Fault : own;
        return observation with
        {
            BootId = BootClock.BootId, Nonce = Node.Services.Nonce,
            Problem = observation.Problem ?? AuditProblem,
            Fault = look.Order.Roles.Holder == services.Self ? held : null,
        };
    }

    private async Task FollowAsync(PeerDrillRequest request, IDisposable? wake, bool isResumed)
    {
        using IDisposable? owned = wake;
        long began = services.Time.GetTimestamp();
        FaultState? fault = null;
        for (bool ends = false; fault?.Undone is null && services.Time.GetElapsedTime(began) < s_followLimit;)
        {
            await Task.Delay(s_look, services.Time);
            fault = (await LookAsync(new PeerObservationRequest(request, From: null, ends))).Fault;

            // If nobody holds the fault by now, nobody may take it any more.
            ends = fault is null &&
                (isResumed || services.Time.GetElapsedTime(began) > DrillRpcs.Arm.Limit);
        }

        string? problem = await ExitCodes.ProblemOfAsync(fault?.Undone is { } seen
            ? services.RecordAsync(
                request.Drill, EventKinds.DrillUndone, $"this node's fault is gone: {seen}")
            : services.RecordAsync(request.Drill, EventKinds.DrillStuck,
                "the end of this node's fault is not confirmed; " +
                $"to end it: {fault?.UndoByHand ?? "systemctl restart qublk-drill.service"}"));
        if (problem is null && services.Files.Armed.Read()?.Drill == request.Drill)
        {
            services.Files.Armed.Forget();
        }
    }

    private IEnumerable<ReplicaName> OwnOf(VolumeRecord volume) => volume.Replicas
        .Where(replica => replica.Node == services.Self).Select(one => new ReplicaName(volume.Id, one.Id));

    private string? ImageOf(PeerDrillRequest request) =>
        Node.Metadata.State.Volume(DrillVolume.Name) is { } volume && DrillVolume.Is(volume) &&
        volume.Id == request.VolumeId
            ? OwnOf(volume).Select(Node.Services.Replicas.ImageOf).FirstOrDefault() : null;

    private PeerDrillRequest WithLocal(PeerDrillRequest request, long deadlineNs = 0)
    {
        string[] AddressesOf(bool isOwn) =>
        [
            .. services.Nodes.Where(node => node.Id == services.Self == isOwn).Select(Node.Addresses.Of)
                .SelectMany(contact => (string?[])[contact.Address, contact.DataAddress]).OfType<string>(),
        ];
        return request with
        {
            Local = new LocalFacts
            {
                Node = services.Self, Name = Node.Identity.Name, Daemon = HostProcess.Current,
                Data = Path.GetFullPath(Node.Directory.Root), Image = ImageOf(request),
                DeadlineNs = deadlineNs,
                Addresses = AddressesOf(isOwn: true), PeerAddresses = AddressesOf(isOwn: false),
                NvmeAddresses =
                    [.. NvmePort.All(Node.Metadata.State, Node.Addresses).Select(one => one.Address)],
            },
        };
    }
}
