using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Raft;
using Ublk.Wire;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Maintains the right number of voters (<see cref="VoterPlan"/>). Runs on every node, but acts only on the
/// leader.
/// </summary>
internal sealed class VoterReconciler : IAsyncDisposable
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_alertPeriod = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_askLimit = TimeSpan.FromSeconds(2);
    private static readonly Backoff s_backoff = new(TimeSpan.FromSeconds(1), TimeSpan.FromMinutes(1));

    private readonly ClusterMetadata _metadata;
    private readonly IMetadataPeers _peers;
    private readonly Func<uint, NodeSilence> _silenceOf;
    private readonly Func<uint, LogFault?> _faultOf;
    private readonly VoterWatch _watch = new();
    private readonly TimeProvider _time;
    private readonly long _began;
    private readonly ILogger _logger;
    private readonly CancellationTokenSource _ending = new();
    private readonly Task _running;

    // Non-voters that may still have a copy of the log. If one is missed here and believes it is a voter, it
    // finds out by itself; otherwise it does no harm.
    private readonly HashSet<string> _guests = new(StringComparer.Ordinal);

    private VoterReconciler(
        ClusterMetadata metadata, IMetadataPeers peers, Func<uint, NodeSilence> silenceOf,
        Func<uint, LogFault?> faultOf, TimeProvider time, ILogger logger)
    {
        _metadata = metadata;
        _peers = peers;
        _silenceOf = silenceOf;
        _faultOf = faultOf;
        _time = time;
        _began = time.GetTimestamp();
        _logger = logger;
        _running = Background.WatchAsync("choice of voters", Task.Run(RunAsync), _ending.Token);
    }

    /// <summary>Starts the keeper.</summary>
    /// <param name="metadata">This node's metadata; must outlive the keeper.</param>
    /// <param name="silenceOf">The silence of a node, by its number. Any thread.</param>
    /// <param name="faultOf">What a node that answers says of its log. Any thread.</param>
    public static VoterReconciler Start(
        ClusterMetadata metadata, IMetadataPeers peers, Func<uint, NodeSilence> silenceOf,
        Func<uint, LogFault?> faultOf, TimeProvider time, ILogger logger) =>
        new(metadata, peers, silenceOf, faultOf, time, logger);

    /// <summary>Stops, and interrupts any change of voters.</summary>
    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await _running;
    }

    private async Task RunAsync()
    {
        CancellationToken ending = _ending.Token;
        int failures = 0;
        while (!ending.IsCancellationRequested)
        {
            ulong revision = _metadata.State.Revision;
            try
            {
                await ActAsync(ending);
                failures = 0;
                await ChangedAsync(revision, ending);
            }
            catch (Exception failure) when (!ending.IsCancellationRequested)
            {
                _logger.VotersStay(failure);
                await Task.Delay(s_backoff.After(++failures), _time, ending);
            }
        }
    }

    // Waits for a change, or for the next periodic check.
    private async Task ChangedAsync(ulong revision, CancellationToken ending)
    {
        using var limit = new CancellationTokenSource(_watch.IsAlert ? s_alertPeriod : s_period, _time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, ending);
        try
        {
            _ = await _metadata.ChangedAsync(revision, both.Token);
        }
        catch (OperationCanceledException) when (!ending.IsCancellationRequested)
        {
        }
    }

    private async Task ActAsync(CancellationToken ending)
    {
        // Also on a follower, so that it knows whom to doubt when it becomes the leader.
        ClusterState state = _metadata.State;
        _watch.See(state, _silenceOf, (long)_time.GetElapsedTime(_began).TotalMilliseconds);
        foreach (NodeRecord node in state.Nodes.Where(node => node.IsMember))
        {
            _watch.SeeLog(VoterPlan.AddressOf(node), _faultOf(node.Id));
        }

        while (_metadata.IsLeader)
        {
            VoterStep step = await NextAsync(ending);
            if (step.Kind == VoterStepKind.None)
            {
                await DismissGuestsAsync(ending);
                return;
            }

            await ChangeAsync(step, ending);
        }
    }

    // Probes nodes only if a step is needed.
    private async Task<VoterStep> NextAsync(CancellationToken ending)
    {
        ClusterState state = _metadata.State;
        VoterStep step = VoterPlan.Next(
            state, _metadata.Voters, _metadata.Address, address => !_watch.IsAbsent(address), _watch);
        if (step.Kind == VoterStepKind.None)
        {
            return step;
        }

        HashSet<string> reachable = await ReachableAsync(state, ending);
        return VoterPlan.Next(state, _metadata.Voters, _metadata.Address, reachable.Contains, _watch);
    }

    private async Task ChangeAsync(VoterStep step, CancellationToken cancellationToken)
    {
        _guests.UnionWith(step.Joining);
        if (step.Leaving is { } leaving)
        {
            _ = _guests.Add(leaving);
            _watch.SeeLog(leaving, null);
        }

        try
        {
            await _metadata.ChangeVotersAsync(step, cancellationToken);
        }
        catch (Exception failure) when (BlamedFor(failure) is { } joining)
        {
            // The next attempt must not wait for the same node again.
            _watch.Fail(joining, hasLeftTwo: _metadata.Voters.Count == 2);
            throw;
        }

        IReadOnlyList<string> voters = _metadata.Voters;
        _logger.VotersChanged(step.Kind, voters);

        string? BlamedFor(Exception failure) => (failure, step.Joining) switch
        {
            (RaftException { Joining: { } voter }, _) => NodePorts.OfLog(voter),
            (MetadataException or RaftException { Error: RaftError.Membership }, [var only]) => only,
            _ => null,
        };
    }

    private async Task DismissGuestsAsync(CancellationToken ending)
    {
        _guests.ExceptWith(_metadata.Voters);
        foreach (string guest in _guests.Where(guest => !_watch.IsAbsent(guest)).ToArray())
        {
            try
            {
                using var limit = new CancellationTokenSource(2 * s_askLimit, _time);
                using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, ending);
                await _peers.DismissAsync(guest, both.Token);
                _ = _guests.Remove(guest);
            }
            catch (Exception failure) when (!ending.IsCancellationRequested &&
                failure is MetadataException or OperationCanceledException)
            {
                _logger.NotDismissed(guest, failure);
            }
        }
    }

    private async Task<HashSet<string>> ReachableAsync(
        ClusterState state, CancellationToken cancellationToken)
    {
        string[] others = [.. VoterPlan.NodesOf(state).Concat(_metadata.Voters)
            .Distinct(StringComparer.Ordinal).Where(address => address != _metadata.Address)];
        bool[] answers = await Task.WhenAll(others.Select(
            address => IsReachableAsync(address, cancellationToken)));
        return others.Where((_, at) => answers[at]).Append(_metadata.Address)
            .ToHashSet(StringComparer.Ordinal);
    }

    private async Task<bool> IsReachableAsync(string address, CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(s_askLimit, _time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        try
        {
            _ = await _metadata.ViewOfAsync(address, 0, both.Token);
            return true;
        }
        catch (Exception failure) when (!cancellationToken.IsCancellationRequested &&
            failure is MetadataException or OperationCanceledException)
        {
            return false;
        }
    }
}
