using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Drills.Faults;
using Ublk.Node.Drills.Reports;
using Ublk.Uring.Native;
using Ublk.Wire;

namespace Ublk.Node.Drills;

/// <summary>
/// Coordinates one drill: carries out what its <see cref="DrillMachine"/> decides. If the daemon stops
/// meanwhile, the next one closes the drill. Thread-safe.
/// </summary>
internal sealed class DrillRun(DrillContext services, OpenDrill drill)
{
    private const string Restarted = "the coordinator's daemon restarted";

    private static readonly TimeSpan s_tick = TimeSpan.FromMilliseconds(100);

    private readonly PeerDrillRequest _request = drill.Order;
    private readonly long _beganNs = BootClock.NowNs - (long)Math.Max(
        (services.Time.GetUtcNow() - drill.Report.BeganAt).TotalNanoseconds, 0);

    private readonly HashSet<EventKind> _recorded = [];
    private readonly TaskCompletionSource<ProbeResult> _checked = new();
    private volatile DrillView _view = DrillService.ViewOf(drill, DrillStage.Preparing);
    private volatile DrillWatch? _watch;
    private string? _abort;

    public DrillView View => _view;

    public void Abort(string reason) => Interlocked.CompareExchange(ref _abort, reason, null);

    public void Hear(ProbeResult result)
    {
        if (_view.Clones is not null)
        {
            _ = _checked.TrySetResult(result);
        }

        if (result is { IsHealthCheck: true, Problem: { } problem })
        {
            Abort($"the operator's health check failed: {problem}");
        }

        if (_view.Stage < DrillStage.Judging)
        {
            _watch?.Hear(result, _view.Stage);
        }
    }

    /// <summary>Runs the drill to its report.</summary>
    /// <param name="isResumed">Whether an earlier daemon began it.</param>
    /// <param name="ending">Cancelled when the daemon stops.</param>
    public async Task RunAsync(bool isResumed, CancellationToken ending)
    {
        DrillView end;
        try
        {
            var closing = new DrillClosing(services, drill);
            DrillReport report = await (_request.Scenario.IsRehearsal
                ? closing.CloseAsync(await RehearseAsync(isResumed, ending))
                : LoadAsync(closing, isResumed, ending));
            string directory = services.Files.Reports.PathOf(report.Id);
            end = _view with { Verdict = report.Verdict, Directory = directory };
        }
        catch (Exception failure) when (failure is not OutOfMemoryException)
        {
            // No drill may take the daemon down. Its fault ends without the coordinator.
            if (ending.IsCancellationRequested)
            {
                return;
            }

            DrillLog.Failed(services.Log, _request.Drill, failure);
            await RecordAsync(EventKinds.DrillFailed, $"the drill ended without a report: {failure.Message}");
            end = _view;
        }

        _ = await ExitCodes.ProblemOfAsync(Task.Run(services.Files.Open.Forget, CancellationToken.None));

        // The service keeps this run for its view, but not its history.
        (_watch, _view) = (null, end with { Stage = DrillStage.Done, Clones = null });
    }

    private Task<RehearsalResult> RehearseAsync(bool isResumed, CancellationToken ending)
    {
        if (_request.Scenario.Harm == Harm.MetadataRestore)
        {
            return MetadataRehearsal.RunAsync(
                services.Cluster.Running.Metadata, services.Cluster.Running.Directory.MetadataPath,
                Path.Combine(services.Files.Root, "rehearsal"), services.Time);
        }

        _abort ??= isResumed ? Restarted : null;
        return new SiteRehearsal(services, _request, () => Volatile.Read(ref _abort), ending).RunAsync(
            async clones =>
            {
                await RecordAsync(EventKinds.DrillBegun, $"the clones are served at {Phrase.And(clones)}");
                _view = _view with { Stage = DrillStage.Active, Clones = clones };
            },
            _checked.Task);
    }

    private async Task<DrillReport> LoadAsync(DrillClosing closing, bool isResumed, CancellationToken ending)
    {
        if ((isResumed ? Restarted : await ExitCodes.ProblemOfAsync(PrepareAsync())) is { } problem)
        {
            Abort(problem);
        }

        DrillWatch watch = _watch = new DrillWatch(services, drill, _beganNs);
        await watch.CompareClocksAsync();
        var machine = new DrillMachine(_request, BootClock.NowNs);
        if (isResumed)
        {
            watch.Arm();
            machine.Arm(BootClock.NowNs);
        }

        using var watched = CancellationTokenSource.CreateLinkedTokenSource(ending);
        Task watching = watch.RunAsync(watched.Token);
        try
        {
            while (machine.Stage != DrillStage.Judging)
            {
                await StepAsync(machine, watch);
                await Task.Delay(s_tick, services.Time, ending);
            }
        }
        finally
        {
            await watched.CancelAsync();
            await watching.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return await closing.JudgeAsync(machine, watch, _beganNs);
    }

    private async Task PrepareAsync()
    {
        var attach = new PeerAttachRequest { Volume = DrillVolume.Name };
        attach = _request.Roles switch
        {
            { IsMounted: true } => attach with { IsDevice = true },
            { NvmeClient: not null } => attach with { Nvme = new(_request.NvmeHost) { MayBegin = true } },
            _ => attach with { Nbd = "" },
        };
        _ = await services.AskAsync(_request.Roles.Host, NodeRpcs.Attach, attach);
        _ = await Task.WhenAll(
            drill.Nodes.Select(node => services.AskAsync(node.Id, DrillRpcs.StartLoad, _request)));
    }

    private DrillMoment Advance(DrillMachine machine, DrillWatch watch)
    {
        DrillMoment moment = watch.Moment;
        machine.Step(moment with { Alarm = Volatile.Read(ref _abort) ?? moment.Alarm });
        _view = _view with { Stage = machine.Stage };
        return moment;
    }

    private async Task StepAsync(DrillMachine machine, DrillWatch watch)
    {
        DrillStage before = machine.Stage;
        FaultState? fault = Advance(machine, watch).Fault;
        if (machine.Stage == DrillStage.Arming &&
            await ExitCodes.ProblemOfAsync(ArmAsync(machine, watch)) is { } problem)
        {
            Abort(problem);
        }

        if (machine.Stage == DrillStage.Ending && before != DrillStage.Ending)
        {
            watch.EndFault();
        }

        (EventKind Step, string? Text)[] steps =
        [
            (EventKinds.DrillBaseline, machine.Stage == DrillStage.Baseline
                ? $"the load runs undisturbed for at least {_request.Request.SteadySeconds} s" : null),
            (EventKinds.DrillProven, fault?.Proof is { } proof ? $"the fault took effect: {proof}" : null),
            (EventKinds.DrillAborted, machine.Abort is { } why ? $"the drill is aborted: {why}" : null),
            (EventKinds.DrillEnded, fault?.Undone is { } seen ? $"the fault is over: {seen}" : null),
            (EventKinds.DrillStuck, machine.IsStuck
                ? $"the end of the fault is not confirmed; {DrillReview.UndoOf(drill, fault)}" : null),
            (EventKinds.DrillInSync, machine.InSyncNs is null ? null : "all affected replicas are in sync"),
        ];
        foreach ((EventKind step, string? text) in steps.Where(one => one.Text is not null))
        {
            await RecordAsync(step, text!);
        }
    }

    private async Task ArmAsync(DrillMachine machine, DrillWatch watch)
    {
        DrillSurvey survey = await DrillSurvey.TakeAsync(services, _request);
        bool isSame = survey.Affected.SequenceEqual(drill.Report.Affected) &&
            survey.Nodes.Select(node => node.Id).SequenceEqual(drill.Nodes.Select(node => node.Id));
        string? change = survey.Refusal ?? (isSame ? null : "the fault would reach other volumes or nodes");
        if (change is not null)
        {
            throw new CommandException(ExitCode.Busy, $"the cluster has changed since the start: {change}");
        }

        await RecordAsync(
            EventKinds.DrillArming, $"the prechecks still hold; {_request.Scenario.Name} is next");
        _ = Advance(machine, watch);
        if (machine.Abort is not null)
        {
            return;
        }

        watch.Arm();
        try
        {
            _ = await services.AskAsync(_request.Roles.Holder, DrillRpcs.Arm, _request);
        }
        finally
        {
            // Also if the answer was lost.
            machine.Arm(BootClock.NowNs);
        }

        await RecordAsync(EventKinds.DrillBegun, $"the drill {_request.Scenario.Summary}: node {_view.Node}");
        if (Volatile.Read(ref _abort) is null)
        {
            // The fault itself may swallow the answer. One that never began shows as not proven.
            Background.Start(
                "start of a fault", services.TryAsync(_request.Roles.Holder, DrillRpcs.Begin, _request));
        }
    }

    // Each step is recorded once.
    private async Task RecordAsync(EventKind step, string text)
    {
        if (!_recorded.Add(step))
        {
            return;
        }

        double second = (double)(BootClock.NowNs - _beganNs) / DrillRules.Second;
        _view = _view with { Steps = [.. _view.Steps, $"{second,5:F1} s  {text}"] };
        if (await ExitCodes.ProblemOfAsync(
            services.RecordAsync(_request.Drill, step, text)) is { } problem)
        {
            Abort($"the audit log cannot be written: {problem}");
        }
    }
}
