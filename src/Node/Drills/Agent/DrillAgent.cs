using System.Net;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Frontend.Nvme;
using Ublk.Node.Drills.Faults;
using Ublk.Node.Drills.History;
using Ublk.Node.Hosting;
using Ublk.Node.Volumes;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire;

namespace Ublk.Node.Drills.Agent;

/// <summary>
/// The part of a drill that must not depend on the node's daemon: it runs the load, and holds the faults that
/// hit the daemon. It has no network port. Thread-safe.
/// </summary>
/// <param name="run">The node's run directory.</param>
internal sealed class DrillAgent(string run, DrillConsent consent, TimeProvider time)
{
    public const string Stopped = "an operator stopped the drill";

    private const int MostEvents = 4000;
    private const long TrustedNs = 5 * DrillRules.Second;

    // Longer than any fault that hides the agent, with the daemon's return.
    private const long AbandonedNs = 120 * DrillRules.Second;

    private readonly SerialQueue _changes = new();
    private readonly FaultSlot _slot = new(time);

    // In the run directory, because a reboot ends every fault.
    private readonly KeptValue<PeerDrillRequest> _armed =
        new(Path.Combine(run, "drill", "armed.json"), DrillJson.Default.PeerDrillRequest);

    private volatile Work? _work;
    private volatile string? _stopped;
    private long _heardNs;

    private long SilentNs => BootClock.NowNs - Volatile.Read(ref _heardNs);

    /// <summary>Undoes the fault of an agent that died, and sets the handlers.</summary>
    public void Start(RpcRoutes routes)
    {
        if (_armed.Read() is { Local: not null } left)
        {
            FaultHolder holder = Take(left);
            holder.CleanUp("the agent died while it held the fault");
            Background.Start("end of a drill's fault", ForgetAsync(left, holder));
        }

        Background.Start("end of an earlier drill", _changes.RunAsync(CloseAsync));
        routes.Map(DrillRpcs.Ready, async (request, _) => new Readiness(await ProblemOfAsync(request)));
        routes.Map(DrillRpcs.Look, (look, _) => Task.FromResult(Look(look)));
        routes.MapOrder(DrillRpcs.StartLoad, request => _changes.RunAsync(() => StartLoadAsync(request)));
        routes.MapOrder(DrillRpcs.Arm, request => _changes.RunAsync(() => ArmAsync(request)));
        routes.MapOrder(DrillRpcs.Begin, request => Task.Run(() => _slot.Begin(request.Drill)));
        routes.MapOrder(DrillRpcs.StopLoad, request => LoadOf(request).StopAsync());
        routes.MapOrder(DrillRpcs.Sweep, SweepAsync);
        routes.MapOrder(DrillRpcs.Close, request => _changes.RunAsync(async () =>
        {
            if (_work?.Drill == request.Drill)
            {
                await CloseAsync();
            }
        }));
        routes.MapOrder(DrillRpcs.Release, _ => _changes.RunAsync(CloseAsync));
        routes.MapOrder(DrillRpcs.Stop, _ =>
        {
            _stopped = _work?.Drill;
            return _slot.EndAsync(Stopped);
        });
    }

    /// <summary>Ends the fault and the load.</summary>
    public async Task StopAsync()
    {
        await _slot.EndAsync("the agent was stopped");
        await _changes.RunAsync(CloseAsync);
    }

    private static LocalFacts LocalOf(PeerDrillRequest request) => request.Local ??
        throw new CommandException(ExitCode.Usage, "the order does not come from this node's daemon");

    private string? RefusalOf(PeerDrillRequest request) =>
        request.Scenario.RefusalOf(consent, request.Roles.Target == LocalOf(request).Node);

    private async Task<string?> ProblemOfAsync(PeerDrillRequest request) => RefusalOf(request) ??
        (request.Roles.Target == LocalOf(request).Node
            ? await AgentFaults.ProblemOfAsync(request.Scenario, LocalOf(request), run) : null);

    private DrillLoad LoadOf(PeerDrillRequest request) =>
        _work is { } work && work.Drill == request.Drill ? work.Load
        : throw new CommandException(ExitCode.NotFound, $"the agent runs no load of drill {request.Drill}");

    private async Task StartLoadAsync(PeerDrillRequest request)
    {
        if (RefusalOf(request) is { } refusal)
        {
            throw new CommandException(ExitCode.NoPermission, refusal);
        }

        await CloseAsync();
        LocalFacts local = LocalOf(request);
        var volumes = new VolumeRunDirectory(run);
        DrillMount? mount = request.Roles.IsMounted && request.Roles.Host == local.Node
            ? await DrillMount.CreateAsync(volumes.LinkOf(DrillVolume.Name), run)
            : null;
        NvmeClient? nvme = request.Roles.NvmeClient == local.Node ? NvmeClientOf(request) : null;

        // Only while the coordinator is heard does the name surely mean this drill's volume.
        Task<ILoadPort?> OpenAsync(CancellationToken limit)
        {
            if (mount is not null)
            {
                return Task.FromResult<ILoadPort?>(new FilePort(mount.FilePath));
            }

            if (nvme is not null)
            {
                return Task.FromResult<ILoadPort?>(new NvmeHostPort(nvme));
            }

            if (SilentNs > TrustedNs)
            {
                return Task.FromResult<ILoadPort?>(null);
            }

            return NbdPort.TryOpenAsync(volumes.SocketOf(DrillVolume.Name), limit);
        }

        var options = new LoadOptions(local.Name, local.Node, request.Request.Rate, OpenAsync);
        Volatile.Write(ref _heardNs, BootClock.NowNs);
        AddressWatch? address = request.Service is { } service ? new(ServiceWatch.AddressOf(service)) : null;
        Work work = _work = new Work(request.Drill, new DrillLoad(options, time), mount, nvme, address);
        Background.Start("watch of a drill's load", Task.WhenAll(
            CloseIfAbandonedAsync(work), address?.RunAsync(() => _work == work, time) ?? Task.CompletedTask));
    }

    private NvmeClient NvmeClientOf(PeerDrillRequest request) => new(
        [
            .. LocalOf(request).NvmeAddresses!
                .Select(text => HostPort.TryParse(text, out EndPoint? node) ? node : null).OfType<EndPoint>(),
        ],
        NvmeProtocol.NameOf(Guid.Parse(request.VolumeId)), request.NvmeHost, time);

    private async Task ArmAsync(PeerDrillRequest request)
    {
        _ = LoadOf(request);
        string? refusal =
            _stopped == request.Drill ? Stopped : request.Scenario.RefusalOf(consent, isTarget: true);
        if (refusal is not null)
        {
            throw new CommandException(ExitCode.NoPermission, refusal);
        }

        FaultHolder holder = Take(request);
        try
        {
            _armed.Keep(request);
        }
        catch
        {
            holder.CleanUp("the agent could not record the fault");
            throw;
        }

        Task armed = holder.ArmAsync();
        Background.Start("end of a drill's fault", ForgetAsync(request, holder));
        await armed;
    }

    private FaultHolder Take(PeerDrillRequest request) =>
        _slot.Take(
            request, AgentFaults.Of(request.Scenario, LocalOf(request), run, _work?.Load),
            LocalOf(request).DeadlineNs);

    private async Task ForgetAsync(PeerDrillRequest request, FaultHolder holder)
    {
        await holder.Over;
        Output.Note($"drill {request.Drill}: " +
            (holder.State.Undone is { } seen ? $"the fault has ended: {seen}"
            : $"the end of the fault is not confirmed; to end it: {holder.State.UndoByHand}"));
        if (_armed.Read()?.Drill == request.Drill)
        {
            _armed.Forget();
        }
    }

    private NodeObservation Look(PeerObservationRequest look)
    {
        var observation = new NodeObservation { Fault = _slot.Look(look) };
        if (_work is not { } work || work.Drill != look.Order.Drill)
        {
            return observation with { Problem = "its drill agent has lost the history" };
        }

        if (look.From is not { } from)
        {
            return observation;
        }

        Volatile.Write(ref _heardNs, BootClock.NowNs);
        return observation with
        {
            Events = work.Load.Read(from, MostEvents), Count = work.Load.Count, Mount = work.Mount?.Proof,
            Problem = _stopped == work.Drill ? Stopped : null, Address = work.Address?.Spans,
        };
    }

    private async Task SweepAsync(PeerDrillRequest request)
    {
        using var limit = new CancellationTokenSource(DrillRpcs.Sweep.Limit * 0.7, time);
        DrillLoad load = LoadOf(request);
        Volatile.Write(ref _heardNs, BootClock.NowNs);
        await load.SweepAsync(limit.Token);
    }

    private async Task CloseIfAbandonedAsync(Work work)
    {
        await Polling.WhileAsync(
            () => _work == work && SilentNs < AbandonedNs, TimeSpan.FromSeconds(5), time, default);
        await _changes.RunAsync(async () =>
        {
            if (_work == work)
            {
                await CloseAsync();
            }
        });
    }

    private async Task CloseAsync()
    {
        (Work? work, _work) = (_work, null);
        if (work is not null)
        {
            await work.Load.StopAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        if (work?.Nvme is { } nvme)
        {
            await nvme.DisposeAsync();
        }

        await DrillMount.RemoveAsync(run);
    }

    private sealed record Work(
        string Drill, DrillLoad Load, DrillMount? Mount, NvmeClient? Nvme, AddressWatch? Address);
}
