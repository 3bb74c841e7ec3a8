using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Drills;
using Ublk.Node.Drills.Reports;

namespace Ublk.Cli.Drill;

/// <summary>
/// The verb <c>drill run</c>. The daemon runs the drill; this command asks for consent, and watches.
/// </summary>
internal sealed class DrillRunCommand(CompletionNames names)
{
    private const int UsualCheckSeconds = 600;

    private static readonly HelpGroup[] s_runGroups =
    [
        new("Safety", ["--dry-run", "--confirm", "--accept-io-errors", "--abort-if", "--max-stall"]),
        new("Measurement", ["--rate", "--steady", "--probe", "--check", "--max-recovery", "--max-resync"]),
    ];

    private static readonly DrillRequest s_usual = new() { Scenario = "" };
    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(500);

    private readonly Argument<string> _scenario = ScenarioCommands.Name();
    private readonly Option<string?> _node = names.NodeOption("The node on which to cause the fault");
    private readonly Option<string?> _volume =
        Text("--volume", "NAME", "Drill on this volume too (level 2), or on this standby in the scenario " +
            "'site'");
    private readonly Option<string?> _service =
        Text("--service", "NAME", "Hit this service's host, and measure the outage at its address");
    private readonly Option<string?> _confirm =
        Text("--confirm", "NAME", "Confirm the drill by repeating the name of the volume, service or node");
    private readonly Option<string?> _reason = Text("--reason", "TEXT", "Why the drill runs, for the report");
    private readonly Option<string?> _abortIf = Text("--abort-if", "COMMAND",
        "Your health check, run here every 2 s; the drill is aborted if it fails or takes 5 s");
    private readonly Option<string?> _probe = Text("--probe", "COMMAND",
        "Like --abort-if, but its failures are only counted in the report");
    private readonly Option<string?> _check = Text("--check", "COMMAND",
        "In the scenario 'site': your check, run here once; $1, $2 and so on are the clones' devices, or " +
        "their NBD URIs");
    private readonly Option<long> _for = Time(
        "--for", s_usual.Seconds,
        "How long the check of the scenario 'site' may take (default: 10m), or how long a fault lasts");
    private readonly Option<long> _steady = Time(
        "--steady", s_usual.SteadySeconds, "How long the load must be steady before the fault, and after it");
    private readonly Option<long> _maxStall = Time(
        "--max-stall", s_usual.MaxStallSeconds, "Abort if no write is acknowledged for this long");
    private readonly Option<long> _maxRecovery = Time(
        "--max-recovery", s_usual.MaxRecoverySeconds, "FAIL if writes pause for longer");
    private readonly Option<long> _maxResync = Time(
        "--max-resync", s_usual.MaxResyncSeconds, "FAIL if replicas need longer to be in sync again");

    private readonly Option<int> _rate = new("--rate")
    {
        Description = "Requests a second on the drill volume", DefaultValueFactory = _ => s_usual.Rate,
    };

    private readonly Option<string[]> _accept = new("--accept-io-errors")
    {
        Description = "Volumes whose users may get I/O errors; repeat it, or use commas", HelpName = "VOLUME",
    };

    private readonly Option<bool> _reset = new("--reset")
    {
        Description = "End a link's fault by resetting its connections, instead of delivering the delayed " +
            "bytes",
    };

    private readonly Option<bool> _dryRun = new("--dry-run")
    {
        Description = "Show the prechecks and what would be affected, and change nothing",
    };

    public Command Build()
    {
        _volume.CompletionSources.Add(_ => names.Volumes);
        _service.CompletionSources.Add(_ => names.Services);
        return new Verb("run", "Run a drill and show its verdict",
            "The exit code is 0 for PASS, 10 for FAIL, 11 for INCONCLUSIVE, and 6 if the drill is refused.",
            examples: ["drill run fence", "drill run kill --node gamma --dry-run"],
            groups: s_runGroups)
        {
            _scenario, _volume, _service, _node, _for, _dryRun, _confirm, _accept, _reason, _abortIf, _probe,
            _check, _reset, _steady, _rate, _maxStall, _maxRecovery, _maxResync,
        }.Runs(RunAsync);
    }

    private static Option<string?> Text(string name, string help, string description) =>
        new(name) { Description = description, HelpName = help };

    private static Option<long> Time(string name, int seconds, string description) => new(name)
    {
        Description = $"{description} (default: {seconds}s)", HelpName = "DURATION",
        CustomParser = ArgumentParsers.Duration,
    };

    private DrillRequest RequestOf(AdminSession session)
    {
        int Seconds(Option<long> option, int usual) =>
            session.Value(option) is > 0 and long given ? int.CreateSaturating(given) : usual;
        return new DrillRequest
        {
            Scenario = session.Value(_scenario), Volume = session.Value(_volume), Node = session.Value(_node),
            Confirm = session.Value(_confirm), Reason = session.Value(_reason), Rate = session.Value(_rate),
            AcceptIoErrors = [.. (session.Value(_accept) ?? []).SelectMany(list => list.Split(','))],
            Check = session.Value(_check), Service = session.Value(_service),
            Seconds = Seconds(_for, session.Value(_check) is null ? s_usual.Seconds : UsualCheckSeconds),
            SteadySeconds = Seconds(_steady, s_usual.SteadySeconds),
            MaxStallSeconds = Seconds(_maxStall, s_usual.MaxStallSeconds),
            MaxRecoverySeconds = Seconds(_maxRecovery, s_usual.MaxRecoverySeconds),
            MaxResyncSeconds = Seconds(_maxResync, s_usual.MaxResyncSeconds),
            Resets = session.Value(_reset), IsDryRun = session.Value(_dryRun),
            HasHealthCheck = session.Value(_abortIf) is not null,
        };
    }

    private async Task<int> RunAsync(AdminSession session)
    {
        DrillRequest request = RequestOf(session);
        if (request is { Service: { } service, Node: null })
        {
            ServiceView now = await session.Cluster.CallAsync(ServiceApi.Service.For(service), session.Ended);
            request = request with
            {
                Node = now.Node ?? throw CommandException.Unchanged(
                    $"service {service} is stopped", $"start it: qublk service start {service}"),
            };
        }

        if (request is { Confirm: null, IsDryRun: false } && CanAsk(session) &&
            DrillRules.ConsentFor(request) is { } name)
        {
            DrillView plan = await StartAsync(session, request with { IsDryRun = true });
            string named = request.Service is null ? "volume" : "service";
            session.AskForName(plan.Level == 3 ? "node" : named, name);
            request = request with { Confirm = name };
        }

        _ = DrillRules.Checked(request);
        OperatorProbe[] probes =
        [
            .. new[] { _abortIf, _probe }.Where(option => session.Value(option) is not null)
                .Select(option => new OperatorProbe(session, session.Value(option)!, option == _abortIf)),
        ];
        await Task.WhenAll(probes.Select(probe => probe.TryAsync()));
        DrillView view = await StartAsync(session, request);
        if (request.IsDryRun)
        {
            return session.Answer(view, AdminJson.Default.DrillView, (_, output) => output.Say(
                string.Concat(view.Prechecks.Select(check => $"ok  {check.Text}\n")) +
                    "nothing was changed"));
        }

        using var over = new CancellationTokenSource();
        Task probing = Task.WhenAll(probes.Select(probe => probe.RepeatAsync(view.Id, over.Token)));
        try
        {
            return await WatchAsync(session, view, request);
        }
        catch (OperationCanceledException) when (session.Ended.IsCancellationRequested)
        {
            return await LeaveAsync(session, view.Id, request.HasHealthCheck || request.Check is not null);
        }
        finally
        {
            await over.CancelAsync();
            await probing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static bool CanAsk(AdminSession session) => session.Context.HasOperator && !session.Output.IsJson;

    private static async Task<DrillView> StartAsync(AdminSession session, DrillRequest request)
    {
        DrillView view = await session.Cluster.CallAsync(DrillApi.StartDrill, request, session.Ended);
        if (view.Stage == DrillStage.Refused)
        {
            throw new CommandException(ExitCode.Busy, "the drill is refused, and nothing was changed:" +
                string.Concat(
                    view.Prechecks.Where(check => !check.Holds).Select(check => $"\n  {check.Text}")));
        }

        session.Output.Say($"{(request.IsDryRun ? "plan" : $"drill {view.Id}")}: {view.Scenario} on node " +
            $"{view.Node}, level {view.Level}" + string.Concat(view.Affected
                .Select(one => $"\n  volume {one.Volume} {one.Effect}")
                .DefaultIfEmpty("; none of your volumes is affected")));
        return view;
    }

    private static async Task<int> WatchAsync(AdminSession session, DrillView view, DrillRequest request)
    {
        (int shown, bool isChecked) = (0, false);
        do
        {
            await Task.Delay(s_look, session.Context.Time, session.Ended);
            try
            {
                view = await session.Cluster.CallAsync(DrillApi.Drill.For(view.Id), session.Ended);
            }
            catch (CommandException lost)
            {
                throw new CommandException(lost.Code, $"{lost.Message}. The fault of drill {view.Id} ends " +
                    "by itself, and the daemon closes the drill at its next start");
            }

            for (; shown < view.Steps.Count; shown++)
            {
                session.Output.Say(view.Steps[shown]);
            }

            if (view.Clones is { } clones && !isChecked)
            {
                isChecked = true;
                await new OperatorProbe(session, request.Check!, isHealthCheck: false)
                    .CheckAsync(view.Id, clones, TimeSpan.FromSeconds(request.Seconds));
            }
        }
        while (view.Stage != DrillStage.Done);
        if (view.Verdict is null)
        {
            throw new CommandException(ExitCode.Failure,
                $"drill {view.Id} has no report",
                "see 'qublk events --since 1h', then 'qublk drill clean'");
        }

        session.Output.Say($"\nreport: {view.Directory}/report.html\n");
        _ = session.Output.Answer(
            await ReportCommands.ReadAsync(session, view.Id), DrillReportJson.Default.DrillReport,
            ReportText.Show);
        return view.Verdict switch
        {
            Verdict.Pass => (int)ExitCode.Success,
            Verdict.Fail => (int)ExitCode.DrillFailed,
            _ => (int)ExitCode.DrillInconclusive,
        };
    }

    // Without this command nobody would run the operator's check.
    private static async Task<int> LeaveAsync(AdminSession session, string drill, bool mustStop)
    {
        if (!mustStop && CanAsk(session))
        {
            session.Output.Ask("\nstop the drill? [Y/n] ");
            mustStop = await session.Context.Input.ReadLineAsync(CancellationToken.None)
                is not ['n' or 'N', ..];
        }

        if (mustStop)
        {
            _ = await session.Cluster.CallAsync(DrillApi.StopDrill, new DrillStop(), CancellationToken.None);
        }

        return session.Output.Fail(ExitCode.Interrupted, mustStop
            ? $"drill {drill} is aborted; see 'qublk drill status'"
            : $"drill {drill} goes on; see 'qublk drill status', or end it: qublk drill stop");
    }
}
