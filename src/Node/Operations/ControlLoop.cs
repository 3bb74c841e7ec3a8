using System.Diagnostics;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Logging;
using Ublk.Wire;

namespace Ublk.Node.Operations;

/// <summary>
/// Drives this node's controller: sends heartbeats to the metadata voters and, if this node is the leader,
/// executes the controller's actions. Makes no decisions itself.
/// </summary>
internal sealed partial class ControlLoop : IAsyncDisposable
{
    // Replica states come from the I/O loop, which should not be woken for every heartbeat.
    private const int BeatsPerReport = 5;

    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(ControlOptions.PeriodMs);

    // While a node is late, checks, including for leadership, run more often than heartbeats: their interval
    // adds to the time needed to detect a silent node.
    private static readonly TimeSpan s_look = s_period / 4;

    private readonly ClusterOperations _operations;
    private readonly RecentEvents _events;
    private readonly TimeProvider _time;
    private readonly ILogger _log;
    private readonly CancellationTokenSource _ending = new();
    private readonly Dictionary<string, Task> _telling = new(StringComparer.Ordinal);
    private readonly Task _running;
    private Task _timing = Task.CompletedTask;
    private Task _raising = Task.CompletedTask;
    private (ClusterState? State, IReadOnlyList<string>? Voters, uint[] Nodes) _keepers = (null, null, []);

    /// <summary>Starts the loop. The node must be running.</summary>
    public ControlLoop(ClusterOperations operations, NodeContext context)
    {
        _operations = operations;
        _events = context.Events;
        _time = context.Time;
        _log = operations.Cluster.Log;
        context.Rpcs.MapOrder(NodeRpcs.Ping, _ => Task.CompletedTask);
        _running = context.WatchAsync("control loop", Task.Run(RunAsync), _ending.Token);
    }

    /// <summary>Stops the loop, and tells the voters that the daemon is shutting down cleanly.</summary>
    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        IClusterNode node = _operations.Cluster.Node;
        Heartbeat beat = node.BeatOf([], isPausing: true);
        await Task.WhenAll(OthersOf(node).Select(voter => node.TellAsync(voter, beat)));
        _ending.Dispose();
    }

    private async Task RunAsync()
    {
        IClusterNode node = _operations.Cluster.Node;
        using var timer = new PeriodicTimer(s_look, _time);
        var probe = new LinkProbe(node, _ending.Token);
        IReadOnlyList<HeldVolume> held = [];
        long beatAt = 0;
        int beats = 0;
        while (await timer.WaitForNextTickAsync(_ending.Token))
        {
            bool leads = node.Metadata.IsLeader;
            bool isDue = beats == 0 || timer.Period == s_period ||
                _time.GetElapsedTime(beatAt) > s_period - (s_look / 2);
            if (isDue)
            {
                beatAt = _time.GetTimestamp();
                bool isReportDue = beats++ % BeatsPerReport == 0;
                held = isReportDue || held.Any(one => !one.IsServed) ? await node.HeldAsync() : held;
                Heartbeat beat = node.BeatOf(held, isPausing: false);
                Send(node, beat with
                {
                    Services = node.Work.Services,
                    Unanswered = await probe.LookAsync(HeardNonVoters(node, beat), isReportDue),
                });
            }

            if (isDue || leads)
            {
                Act(node);
            }

            if (node.Control.Failovers.IsAnyOpen && _timing.IsCompleted)
            {
                _timing = Background.WatchAsync("timing of failovers", TimeFailoversAsync(node));
            }

            // Only right after a heartbeat, because a new period starts the timer anew.
            TimeSpan period = node.Control.IsAlert ? s_look : s_period;
            if (isDue && period != timer.Period &&
                (period == s_look || _time.GetElapsedTime(beatAt) < s_look / 2))
            {
                timer.Period = period;
            }
        }
    }

    private NodeRecord[] HeardNonVoters(IClusterNode node, Heartbeat beat)
    {
        ClusterState state = node.Metadata.State;
        uint[] voters = KeepersOf(state, node.Metadata.Voters);
        return
        [
            .. beat.Heard.Where(one => one.Node != beat.Node && !voters.Contains(one.Node) &&
                one.AgeMs < node.Control.Options.SilenceMs)
                .Select(one => state.Node(one.Node)).OfType<NodeRecord>(),
        ];
    }

    private void Send(IClusterNode node, Heartbeat beat)
    {
        Heartbeat brief = beat.WithoutHealthy(node.Metadata.State);
        node.Control.Hear(beat);
        foreach (string voter in OthersOf(node))
        {
            // Send a voter no further heartbeat until the previous one is answered or times out.
            if (_telling.GetValueOrDefault(voter) is not { IsCompleted: false })
            {
                _telling[voter] = node.TellAsync(voter, brief);
            }
        }
    }

    private static IEnumerable<string> OthersOf(IClusterNode node) =>
        node.Metadata.Voters.Where(voter => voter != node.Metadata.Address);

    private void Act(IClusterNode node)
    {
        ClusterState state = node.Metadata.State;
        uint? leader = node.Metadata.Leader is { } address ? node.Addresses.Find(address)?.Node : null;

        // An NBD address that moves with its volume names a node as it is reached now.
        ControlPlan plan = node.Control.Decide(
            state with { Nodes = [.. state.Nodes.Select(node.Addresses.Current)] },
            KeepersOf(state, node.Metadata.Voters), leader);
        foreach (ControlNote note in plan.Notes)
        {
            _events.Add(note.Kind, note.Subject, note.Text);
            ControlLog.Noted(_log, note);
        }

        if (plan.Resigns)
        {
            Background.Start("resignation of the leader", node.Metadata.ResignAsync());
        }

        foreach (ServiceAction action in plan.ServiceActions)
        {
            Background.Start(
                "end of a service's move", EndAsync(node, action, ProposeAsync(node, action.Command), 0));
        }

        if (plan.Raise is { } raise && _raising.IsCompleted)
        {
            _raising = Background.WatchAsync("raise of the level", RaiseLevelAsync(node, raise));
        }

        foreach (ControlAction[] actions in plan.Actions.Chunk(FailOverVolumes.MaxParts))
        {
            Task<CommandAnswer> proposed =
                ProposeAsync(node, new FailOverVolumes([.. actions.Select(CommandOf)]));
            for (int part = 0; part < actions.Length; part++)
            {
                Background.Start("end of a failover", EndAsync(node, actions[part], proposed, part));
            }
        }
    }

    private async Task RaiseLevelAsync(IClusterNode node, ClusterCommand raise)
    {
        try
        {
            if ((await ProposeAsync(node, raise)).Status == CommandStatus.Done && raise is RaiseLevel)
            {
                LevelRaised(_log, ClusterRules.Level, ClusterRules.PreviousRelease);
            }
        }
        catch (MetadataException)
        {
            // The next heartbeat, of this leader or another, tries again.
        }
    }

    [LoggerMessage(Level = LogLevel.Information,
        Message = "All nodes are upgraded, so the level has risen to {Number}; none can return to {Release}")]
    private static partial void LevelRaised(ILogger log, int number, string release);

    // Asks the new hosts, because their heartbeats tell of a served volume up to seconds later.
    private async Task TimeFailoversAsync(IClusterNode node)
    {
        ClusterState state = node.Metadata.State;
        IReadOnlyList<VolumeRecord> volumes = node.Control.Failovers.OpenIn(state);
        ObservedCluster hosts = await _operations.Cluster.ObserveAsync(
            state, node.Metadata.Leader, one => volumes.Any(volume => volume.Attachment!.Node == one.Id),
            QueryTimeout.Short, CancellationToken.None);
        foreach (VolumeRecord volume in volumes)
        {
            node.Control.Failovers.See(volume, hosts.AttachmentOf(volume), node.Control.NowMs);
        }
    }

    // The voters' node numbers, cached: both arguments stay the same objects until they change.
    private uint[] KeepersOf(ClusterState state, IReadOnlyList<string> voters)
    {
        if (!ReferenceEquals(state, _keepers.State) || !ReferenceEquals(voters, _keepers.Voters))
        {
            _keepers = (state, voters, [.. state.Nodes.Where(one => one.Standing != NodeStanding.Removed &&
                voters.Contains(NodePorts.Normalize(one.Address), StringComparer.Ordinal))
                .Select(one => one.Id)]);
        }

        return _keepers.Nodes;
    }

    private async Task EndAsync(
        IClusterNode node, ControlAction action, Task<CommandAnswer> proposed, int part)
    {
        using Activity? span = Spans.Begin("failover")
            ?.SetTag(Spans.Volume, action.Volume).SetTag("qublk.reason", action.Reason);
        string? problem;
        try
        {
            CommandAnswer answer = await proposed;
            problem = (answer.Parts?[part] ?? answer).Problem;
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            problem = failure.Message;
        }

        span.Fail(problem);
        node.Control.End(action, problem);
        if (problem is not null)
        {
            string text = $"{action.Reason}; the action failed and will be retried: {problem}";
            _events.Add(EventKinds.ControlFailed, action.Volume, text);
            ControlLog.Noted(_log, new ControlNote(EventKinds.ControlFailed, action.Volume, text));
            return;
        }

        foreach (VolumeRecord volume in
            action.Failovers.Select(one => node.Metadata.State.Volume(one.Volume)).OfType<VolumeRecord>())
        {
            node.Control.Failovers.Begin(volume.Id, action.HeardMs);
        }
    }

    private static ClusterCommand CommandOf(ControlAction action) =>
        action is TakeOverAction attach ? attach.Command : ((ReleaseAction)action).Command;

    // Never forwarded: another leader must decide from the heartbeats that it receives itself.
    private static async Task<CommandAnswer> ProposeAsync(IClusterNode node, ClusterCommand command)
    {
        CommandAnswer answer = await node.Metadata.ExecuteHereAsync(command);
        if (answer.Status == CommandStatus.Done)
        {
            // The other voters learn of the commit in the next round; the barrier starts one at once.
            _ = await node.Metadata.BarrierHereAsync();
        }

        return answer;
    }
}
