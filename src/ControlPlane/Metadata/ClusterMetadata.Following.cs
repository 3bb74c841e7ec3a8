using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <content>
/// A non-voter follows a voter. A voter gets its state from the log; while it knows no leader, it checks
/// whether it is still a voter, and follows those that still hear one.
/// </content>
internal sealed partial class ClusterMetadata
{
    // Longer than an election takes.
    private const int RoundsWithoutLeader = 8;

    private static readonly TimeSpan s_voterPeriod = TimeSpan.FromSeconds(1);

    private readonly Dictionary<string, Task> _listening = new(StringComparer.Ordinal);
    private volatile Watched? _watched;

    /// <summary>Reports a silent or stale voter. If this node follows it, it follows another.</summary>
    /// <param name="voter">Its address.</param>
    public void Doubt(string voter)
    {
        if (_watched is { } watched && watched.Address == voter)
        {
            _ = watched.Doubted.TrySetResult();
        }
    }

    private async Task FollowAsync()
    {
        CancellationToken ending = _ending.Token;
        int rounds = 0, failures = 0;
        while (!ending.IsCancellationRequested)
        {
            if (IsVoter)
            {
                await PauseAsync(s_voterPeriod, ending);

                // An only voter always leads, also if the cluster was recovered elsewhere while it was away.
                rounds = Leader is null || Voters.Count == 1 ? rounds + 1 : 0;
                if (rounds > 1)
                {
                    ListenToVoters(ending);
                }

                if (rounds >= RoundsWithoutLeader)
                {
                    rounds = 0;
                    await LeaveIfDismissedAsync(ending);
                }

                if (IsLeader && _part is { } part)
                {
                    await HealAsync(part.Machine.State.Revision, ending);
                }
            }
            else
            {
                failures = await FollowSomebodyAsync(ending) ? 1 : failures + 1;
                await PauseAsync(s_backoff.After(failures), ending);
            }
        }
    }

    // Only the link to the leader may be cut. Then the others elect nobody, and the log brings no news.
    // A watch outlasts its round: ending it would cost a new connection, on a host that may be too busy.
    private void ListenToVoters(CancellationToken ending)
    {
        foreach (string voter in Voters.Where(voter => voter != _options.Address))
        {
            if (_listening.GetValueOrDefault(voter) is not { IsCompleted: false })
            {
                _listening[voter] = GuardAsync(() => ListenAsync(voter, ending));
            }
        }
    }

    private async Task ListenAsync(string voter, CancellationToken ending)
    {
        if (await WatchAsync(voter, State.Revision, _options.WatchLimit, ending)
            is { } view && IsLed(voter, view) && Leader is null)
        {
            _ = AcceptView(voter, view);
        }
    }

    // A voter that hangs cannot be told from one that has no news, except by the heartbeats sent to it.
    private async Task<MetadataView?> NextViewAsync(string address, CancellationToken ending)
    {
        var watched = new Watched(address, new(TaskCreationOptions.RunContinuationsAsynchronously));
        _watched = watched;
        using var done = CancellationTokenSource.CreateLinkedTokenSource(ending);
        Task<MetadataView?> watching = WatchAsync(address, State.Revision, _options.WatchLimit, done.Token);
        _ = await Task.WhenAny(watching, watched.Doubted.Task);
        await done.CancelAsync();
        return await watching;
    }

    private async Task LeaveIfDismissedAsync(CancellationToken cancellationToken)
    {
        try
        {
            await DismissAsync(cancellationToken);
        }
        catch (MetadataException stays)
        {
            if (Leader is null)
            {
                _logger.NoLeader(stays.Message);
            }
        }
    }

    // One round: tries each possible voter, and follows one that knows the leader while it answers.
    private async Task<bool> FollowSomebodyAsync(CancellationToken ending)
    {
        bool hasFollowed = false;
        var asked = new HashSet<string>(StringComparer.Ordinal);
        var next = new LinkedList<string>(Others());
        while (next.First is { Value: { } address })
        {
            next.RemoveFirst();
            if (!asked.Add(address))
            {
                continue;
            }

            // A node without contact to the leader may still know better nodes to ask.
            MetadataView? view = await LookAsync(address, ending);
            foreach (string voter in view?.Voters.Where(voter => voter != _options.Address) ?? [])
            {
                _ = next.AddFirst(voter);
            }

            while (view is not null && AcceptView(address, view) && IsLed(address, view) && !IsVoter)
            {
                hasFollowed = true;
                await HealAsync(view.State.Revision, ending);
                view = await NextViewAsync(address, ending);
            }

            ending.ThrowIfCancellationRequested();
        }

        if (!hasFollowed && !IsVoter)
        {
            // Nobody knows a leader, so the one that was heard of last leads no more.
            _heard = _heard with { Leader = null };
        }

        return hasFollowed;
    }

    // A voter is behind the revision seen here. If a read barrier confirms that, the leader is told.
    private async Task HealAsync(ulong revision, CancellationToken cancellationToken)
    {
        if (revision >= State.Revision)
        {
            return;
        }

        try
        {
            _ = await ReadAsync(cancellationToken);
        }
        catch (MetadataException failure)
        {
            _logger.IsOld(revision, failure);
        }
    }

    // Returns false for a view of another cluster, or from a program that drops parts of the state.
    private bool AcceptView(string address, MetadataView view)
    {
        if (view.Level < Math.Max(State.Level, view.State.Level))
        {
            return false;
        }

        if (!_newest.Offer(view.State, isWhole: false))
        {
            _logger.OtherCluster(address, view.State.Cluster);
            return false;
        }

        if (IsLed(address, view))
        {
            bool isNamed = view.Voters.Contains(_options.Address, StringComparer.Ordinal);
            if (isNamed && !_files.HasLog &&
                !_heard.Voters.SequenceEqual(view.Voters, StringComparer.Ordinal))
            {
                _logger.PartIsMissing(_options.Address);
            }

            _heard = new Heard(view.Voters, view.Leader);
        }

        return true;
    }

    // Whether the node is a voter that leads or hears the leader. An isolated or replaced voter is not.
    private static bool IsLed(string address, MetadataView view) =>
        view.Leader is not null && view.Voters.Contains(address, StringComparer.Ordinal);

    // Nodes to ask for the metadata: the voters, shuffled to spread the load, then all others.
    private IEnumerable<string> Others()
    {
        string[] voters = [.. Voters];
        System.Security.Cryptography.RandomNumberGenerator.Shuffle(voters.AsSpan());
        IEnumerable<string> nodes = State.Nodes.Where(node => node.Standing != NodeStanding.Removed)
            .Select(node => NodePorts.Normalize(node.Address)).OfType<string>();
        return voters.Concat(_options.KnownAddresses).Concat(nodes)
            .Where(address => address != _options.Address);
    }

    /// <summary>The voter that this node follows, and the signal that it does not answer.</summary>
    private sealed record Watched(string Address, TaskCompletionSource Doubted);
}
