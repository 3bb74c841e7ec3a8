using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Operations;

namespace Ublk.Node.Monitoring.Page;

/// <summary>
/// Answers the browsers. Each part of the page has a look of its own, which all browsers share, so a part
/// that is slow holds up no other. Thread-safe.
/// </summary>
internal sealed class StatusPageService
{
    private const int ShownDrills = 50;

    // Longer than the plan waits for a leader, and then for a node, that has just stopped answering.
    private static readonly TimeSpan s_planLimit = TimeSpan.FromSeconds(5);

    private readonly IPageSource _source;
    private readonly TimeProvider _time;
    private readonly CachedQuery<LossAnswer> _answer;
    private readonly CachedQuery<StatusPageModel> _cluster;
    private readonly CachedQuery<EventsPage> _events;
    private readonly CachedQuery<DrillsView> _drills;
    private readonly Lock _lock = new();
    private readonly Dictionary<string, CachedQuery<IReadOnlyList<PlotPoint>>> _plots =
        new(StringComparer.Ordinal);

    public StatusPageService(IPageSource source, TimeProvider time)
    {
        (_source, _time) = (source, time);
        var events = new LatestEvents(source.AuditAsync, time);
        _answer = new(PlanAsync, TimeSpan.FromSeconds(1.5), time);
        _cluster = new(LookAsync, TimeSpan.FromSeconds(0.9), time);
        _events = new(
            async () => await events.ReadAsync((await CurrentAsync()).Nodes),
            TimeSpan.FromSeconds(2), time);
        _drills = new(ListDrillsAsync, TimeSpan.FromSeconds(5), time);
    }

    /// <summary>Whether any one node may be lost, and how long before this call that was asked.</summary>
    public (Task<LossAnswer> Reading, TimeSpan Age) Answer() => _answer.Join();

    /// <inheritdoc cref="StatusPageModel.Select"/>
    public async Task<ClusterPage> ClusterAsync(string filter, int limit, VolumeOrder order = default)
    {
        try
        {
            return (await CurrentAsync()).Select(filter, limit, order);
        }
        catch (CommandException absent) when (absent.Code is ExitCode.NotFound or ExitCode.Busy)
        {
            return new ClusterPage { IsNew = absent.Code == ExitCode.NotFound };
        }
    }

    public Task<EventsPage> EventsAsync() => _events.Join().Reading;

    public Task<DrillsView> DrillsAsync() => _drills.Join().Reading;

    /// <summary>The last hour of a volume; of all volumes if the name is empty.</summary>
    public async Task<IReadOnlyList<PlotPoint>> PlotAsync(string volume)
    {
        if (volume.Length > 0 && !(await CurrentAsync()).Has(volume))
        {
            throw new CommandException(
                ExitCode.NotFound, $"there is no volume {volume}", "see 'qublk volume list'");
        }

        Task<IReadOnlyList<PlotPoint>> reading;
        lock (_lock)
        {
            foreach (string old in _plots.Where(pair => pair.Value.IsOver).Select(pair => pair.Key).ToList())
            {
                _ = _plots.Remove(old);
            }

            _ = _plots.TryAdd(volume, new(
                async () => PlotPoint.Of(
                    await _source.HistoryAsync(volume.Length == 0 ? null : volume)),
                TimeSpan.FromSeconds(4), _time));
            reading = _plots[volume].Join().Reading;
        }

        return await reading;
    }

    private Task<StatusPageModel> CurrentAsync() => _cluster.Join().Reading;

    private async Task<StatusPageModel> LookAsync()
    {
        (ObservedCluster observed, ClusterView view) = await _source.LookAsync();
        return new StatusPageModel(observed, view);
    }

    private async Task<LossAnswer> PlanAsync()
    {
        using var limit = new CancellationTokenSource(s_planLimit, _time);
        try
        {
            return LossAnswer.Of(await _source.PlanAsync(limit.Token));
        }
        catch (OperationCanceledException) when (limit.IsCancellationRequested)
        {
            return LossAnswer.Without(ExitCode.TimedOut,
                $"the metadata leader has not answered within {s_planLimit.TotalSeconds} s",
                "see 'qublk node list'");
        }
        catch (CommandException failure)
        {
            return LossAnswer.Without(failure.Code, failure.Problem, failure.Advice);
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is { } code)
        {
            var error = CommandException.FromMessage(code, failure.Message, advice: null);
            return LossAnswer.Without(code, error.Problem, error.Advice);
        }
    }

    private async Task<DrillsView> ListDrillsAsync()
    {
        DrillsView all = await _source.DrillsAsync();
        return all with
        {
            Drills =
            [
                .. all.Drills.Reverse().Take(ShownDrills)
                    .Select(drill => drill with { Affected = [], Prechecks = [], Directory = null }),
            ],
        };
    }
}
