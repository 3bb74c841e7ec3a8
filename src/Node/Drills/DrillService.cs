using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Audit;
using Ublk.Node.Drills.Agent;
using Ublk.Node.Drills.History;
using Ublk.Node.Drills.Reports;
using Ublk.Node.Operations;
using Ublk.Node.Services;
using Ublk.Wire;

namespace Ublk.Node.Drills;

/// <summary>
/// Answers an operator's requests about drills, and starts those that this node coordinates.
/// </summary>
internal sealed class DrillService
{
    private readonly DrillContext _services;
    private readonly DrillParticipant _participant;
    private readonly DrillArchive _archive;
    private readonly WhatIfService _whatIf;
    private readonly CancellationToken _ending;
    private readonly SerialQueue _starts = new();
    private volatile DrillRun? _run;

    /// <summary>Creates the service, and sets the handlers for other nodes' questions.</summary>
    /// <param name="ending">Cancelled when the daemon stops.</param>
    public DrillService(DrillContext services, CancellationToken ending)
    {
        (_services, _ending) = (services, ending);
        RpcRoutes routes = services.Context.Rpcs;
        _whatIf = new WhatIfService(services.Cluster, routes);
        _archive = new DrillArchive(services, () => Running?.View);
        _participant = new DrillParticipant(services);
        _participant.Map(routes);
        routes.Map(AuditLog.Rpc, (request, _) => Task.FromResult(services.Audit.Read(request)));
        routes.MapOrder(DrillRpcs.Stop, StopHereAsync);
        routes.MapOrder(DrillRpcs.Allow, _ => Task.FromResult(services.Files.IsForbidden = false));
        if (services.Files.Open.Read() is { } left &&
            !Directory.Exists(services.Files.Reports.PathOf(left.Order.Drill)))
        {
            _run = new DrillRun(services, left);
        }
    }

    private DrillRun? Running => _run is { View.Stage: not DrillStage.Done } run ? run : null;

    /// <summary>A drill before it has a report.</summary>
    public static DrillView ViewOf(OpenDrill drill, DrillStage stage) =>
        DrillArchive.ViewOf(drill.Report) with
    {
        Stage = stage, Verdict = null,
        Node = drill.Nodes.FirstOrDefault(node => node.Id == drill.Order.Roles.Target)?.Name,
    };

    /// <summary>Closes what the daemon before this one left open.</summary>
    /// <param name="started">Completes when the node runs.</param>
    public async Task ResumeAsync(Task started)
    {
        DrillRun? left = _run;
        await started;
        List<Task> resumed = [_participant.ResumeAsync()];
        if (left is not null)
        {
            resumed.Add(left.RunAsync(isResumed: true, _ending));
        }

        await Task.WhenAll(resumed);
    }

    public void Map(AdminRoutes routes)
    {
        routes.Map(NodeApi.ReadAudit, (call, request) => AuditAsync(call.Node, request, call.Ended));
        routes.Map(DrillApi.WhatIf, call => PlanAsync(null, call.Ended));
        routes.Map(DrillApi.WhatIfNode, call => PlanAsync(call.Node, call.Ended));
        routes.Map(DrillApi.Drills, call => ListAsync(call.Ended));
        routes.Map(DrillApi.StartDrill, (call, request) => StartAsync(request, call.Caller, call.Ended));
        routes.Map(DrillApi.StopDrill, (call, request) => StopAsync(request, call.Ended));
        routes.Map(DrillApi.AllowDrills, call => AllowAsync(call.Ended));
        routes.Map(DrillApi.CleanDrills, call => CleanAsync(call.Ended));
        routes.Map(DrillApi.Drill, call => ViewAsync(call[DrillApi.DrillId]));
        routes.Map(DrillApi.ProbeDrill, (call, result) => ProbeAsync(call[DrillApi.DrillId], result));
        routes.Map(DrillApi.DrillFile, call =>
            ReadAsync(call[DrillApi.DrillId], call[DrillApi.ReportFileName], call.After ?? 0, call.Ended));
    }

    public Task<AuditPage> AuditAsync(
        string node, AuditRequest request, CancellationToken cancellationToken) =>
        _services.AskAsync(
            ClusterAccess.NodeIn(_services.Cluster.Metadata.State, node).Id, AuditLog.Rpc, request);

    public Task<WhatIfView> PlanAsync(string? without, CancellationToken cancellationToken) =>
        _whatIf.AskAsync(without, cancellationToken);

    public Task<DrillView> StartAsync(
        DrillRequest request, Caller caller, CancellationToken cancellationToken) =>
        _starts.RunAsync(async () =>
        {
            if (Running is { } other)
            {
                throw new CommandException(ExitCode.Busy,
                    $"drill {other.View.Id} is running", "wait for it, or end it: qublk drill stop");
            }

            PeerDrillRequest asked = await PeerRequestOfAsync(request, cancellationToken);
            DrillSurvey survey = await DrillSurvey.TakeAsync(_services, asked);
            var drill = new OpenDrill(asked, OutlineOf(asked, survey, caller), survey.Nodes);
            if (survey.Refusal is { } refusal && !request.IsDryRun)
            {
                _ = await ExitCodes.ProblemOfAsync(_services.RecordAsync(
                    asked.Drill, EventKinds.DrillRefused,
                    $"{request.Scenario} is refused: {refusal}", caller));
            }

            if (survey.Refusal is not null || request.IsDryRun)
            {
                return ViewOf(drill, survey.Refusal is null ? DrillStage.Planned : DrillStage.Refused);
            }

            cancellationToken.ThrowIfCancellationRequested();
            return await BeginAsync(drill);
        });

    public Task<DrillsView> ListAsync(CancellationToken cancellationToken) => _archive.ListAsync();

    public Task<DrillView> ViewAsync(string drill) =>
        Task.FromResult(_run?.View is { } view && view.Id == drill ? view : _archive.StoredView(drill));

    public Task<DrillView> ProbeAsync(string drill, ProbeResult result)
    {
        if (Running is { } run && run.View.Id == drill)
        {
            run.Hear(result);
        }

        return ViewAsync(drill);
    }

    public Task<FilePart> ReadAsync(
        string drill, string file, ulong offset, CancellationToken cancellationToken) =>
            _archive.ReadAsync(new PeerFileRequest(drill, file, offset));

    public Task<DrillsView> StopAsync(DrillStop request, CancellationToken cancellationToken) =>
        TellAsync(DrillRpcs.Stop, request);

    public Task<DrillsView> AllowAsync(CancellationToken cancellationToken) =>
        TellAsync(DrillRpcs.Allow, Nothing.Value);

    public async Task<DrillsView> CleanAsync(CancellationToken cancellationToken)
    {
        // The volume is read first: a drill that starts later has another.
        VolumeRecord? volume = (await _services.Cluster.Metadata.ReadAsync(cancellationToken))
            .Volume(DrillVolume.Name);
        DrillsView all = await _archive.ListAsync();
        if (all.Drills.FirstOrDefault(drill => drill.Stage != DrillStage.Done) is { } running)
        {
            throw new CommandException(ExitCode.Busy,
                $"drill {running.Id} is running", "wait for it, or end it: qublk drill stop");
        }

        if (DrillVolume.Is(volume))
        {
            _ = await _services.TellAllAsync(DrillRpcs.Release, Nothing.Value);
            await _services.ReleaseVolumeAsync(volume.Id, deletes: true);
        }

        return all;
    }

    private async Task<DrillsView> TellAsync<TRequest>(Rpc<TRequest, Nothing> rpc, TRequest asked)
    {
        string[] silent = await _services.TellAllAsync(rpc, asked);
        return await _archive.ListAsync() with { Unreached = silent };
    }

    private async Task StopHereAsync(DrillStop stop)
    {
        Running?.Abort(DrillAgent.Stopped);
        await _participant.StopAsync(stop);
        if (stop.Forbids)
        {
            _services.Files.IsForbidden = true;
        }
    }

    private async Task<PeerDrillRequest> PeerRequestOfAsync(
        DrillRequest request, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await _services.Cluster.ReadAsync(cancellationToken);
        foreach (string volume in request.AcceptIoErrors.Append(request.Volume).OfType<string>())
        {
            _ = ClusterAccess.VolumeIn(observed.State, volume);
        }

        ServiceRecord? service =
            request.Service is null ? null : ServiceOperations.ServiceIn(observed.State, request.Service);
        uint? named = request.Node is { } name
            ? ClusterAccess.NodeIn(observed.State, name).Id : service?.HostIn(observed.State);
        DrillRoles roles = DrillRoles.Choose(request, observed.State, _services.Self, named);
        bool isMounted = Scenarios.Named(request.Scenario).Harm == Harm.Restart && !roles.HitsWitness &&
            observed.ReportOf(roles.Host)?.HasDevices == true;
        return new PeerDrillRequest(
            $"{_services.Time.GetUtcNow():yyyyMMdd-HHmmss}-{HexIds.NextText()[..4]}", request,
            roles with { IsMounted = isMounted }, DrillVolume.NextId())
        {
            Service = service?.Definition,
        };
    }

    private DrillReport OutlineOf(PeerDrillRequest asked, DrillSurvey survey, Caller caller) => new()
    {
        Id = asked.Drill, Cluster = _services.Cluster.Metadata.State.Cluster,
        Coordinator = _services.Cluster.Node.Identity.Name, BeganAt = _services.Time.GetUtcNow(),
        Scenario = asked.Scenario.Name, Summary = $"The drill {asked.Scenario.Summary}.",
        Level = asked.Scenario.LevelOn(asked.Request.Volume ?? asked.Request.Service),
        StartedBy = caller, Parameters = asked.Request,
        Affected = survey.Affected, Prechecks = survey.Checks, Verdict = Verdict.Inconclusive,
    };

    // Creating the drill volume takes the cluster's lock: the metadata refuses a second one.
    private async Task<DrillView> BeginAsync(OpenDrill drill)
    {
        PeerDrillRequest asked = drill.Order;
        _services.Files.Open.Keep(drill);
        DrillRun run = _run = new DrillRun(_services, drill);
        try
        {
            await _services.RecordAsync(asked.Drill, EventKinds.DrillStarted,
                $"{asked.Scenario.Name} at level {drill.Report.Level} on node {run.View.Node}; it affects " +
                string.Join(", ",
                    drill.Report.Affected.Select(one => one.Volume).DefaultIfEmpty("no volume")),
                drill.Report.StartedBy);
            if (!asked.Scenario.IsRehearsal)
            {
                _ = await _services.Operations.Volumes.PlaceVolumeAsync(
                    VolumeFor(drill), asked.VolumeId, CancellationToken.None);
            }
        }
        catch
        {
            _run = null;
            _services.Files.Open.Forget();
            throw;
        }

        Background.Start(
            "drill", Task.Run(() => run.RunAsync(isResumed: false, _ending), CancellationToken.None));
        return run.View;
    }

    private VolumeRequest VolumeFor(OpenDrill drill)
    {
        PeerDrillRequest asked = drill.Order;
        VolumeRecord? model =
            asked.Request.Volume is { } name ? _services.Cluster.Metadata.State.Volume(name) : null;
        return new VolumeRequest
        {
            Name = DrillVolume.Name, SizeBytes = DrillLoad.VolumeBytes, WriteQuorum = asked.Roles.WriteQuorum,
            Nodes = [.. asked.Roles.Replicas.Select(id => drill.Nodes.First(node => node.Id == id).Name)],
            HasChecksums = model is { VerifiesEveryRead: true },
            Acknowledges = model?.Acknowledges ?? default,
            Failover = asked.Scenario.Silences ? FailoverPolicy.Auto : FailoverPolicy.Manual,
            Degrade = asked.Roles.Degrades ? DegradePolicy.Auto : DegradePolicy.Never,
        };
    }
}
