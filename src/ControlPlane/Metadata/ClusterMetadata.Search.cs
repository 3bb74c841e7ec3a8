using Ublk.Wire;

namespace Ublk.ControlPlane.Metadata;

/// <content>
/// Finds the leader. A volume may stand still meanwhile, so a node that hangs must not hold up the search,
/// and a leader that only another node reaches is asked through that node.
/// </content>
internal sealed partial class ClusterMetadata
{
    private static readonly Backoff s_searchBackoff =
        new(TimeSpan.FromMilliseconds(50), TimeSpan.FromMilliseconds(200));

    // How long a request that may be repeated waits for one node before the next one is asked as well.
    private static readonly TimeSpan s_patience = TimeSpan.FromMilliseconds(250);

    // Shorter than an election: until then no other leader can be known than the one that has answered.
    private static readonly TimeSpan s_wayLife = TimeSpan.FromSeconds(1);

    private volatile Found? _found;

    private Task<(ulong Revision, Way Leader)> FindLeaderAsync(CancellationToken cancellationToken) =>
        AskLeaderAsync(way => BarrierAsync(way, cancellationToken), mayRepeat: true, cancellationToken);

    // Asks each possible leader once per round; a node named as the leader is asked next.
    private async Task<(T Answer, Way Leader)> AskLeaderAsync<T>(
        Func<Way, Task<T>> ask, bool mayRepeat, CancellationToken cancellationToken)
    {
        long start = _time.GetTimestamp();
        var search = new Search<T>(this, ask, mayRepeat);
        for (int round = 1; ; round++)
        {
            ThrowIfEnded();
            (T Answer, Way Leader)? found = await search.RoundAsync(cancellationToken);
            if (found is null && _time.GetElapsedTime(start) >= _options.RetryLimit)
            {
                throw new MetadataException(MetadataError.Unavailable,
                    "the cluster's metadata has no leader, or this node cannot reach it; voters: " +
                    string.Join(", ", Voters.Select(voter => _options.Addresses?.Resolve(voter) ?? voter)
                        .DefaultIfEmpty("none known")) +
                    $"; last answer: {search.Last?.Message ?? "none"}", search.Last);
            }

            found ??= await search.ListenAsync(PauseAsync(s_searchBackoff.After(round), cancellationToken));
            if (found is { } answered)
            {
                _found = new Found(answered.Leader, _time.GetTimestamp());
                return answered;
            }

            cancellationToken.ThrowIfCancellationRequested();
        }
    }

    // A voter that hears the leader needs neither a relay nor an earlier answer.
    private bool HearsLeader() => IsVoter && Leader is not null;

    private Way? FreshWay() =>
        _found is { } found && _time.GetElapsedTime(found.At) < s_wayLife ? found.Way : null;

    private List<Way> MayLead()
    {
        IEnumerable<Way> fresh = !HearsLeader() && FreshWay() is { } way ? [way] : [];
        IEnumerable<string> self = _part is null ? [] : [_options.Address];
        IEnumerable<string> leader = Leader is { } known ? [known] : [];
        return [.. fresh.Concat(self.Concat(leader).Concat(Voters).Concat(_options.KnownAddresses)
            .Where(address => _part is not null || address != _options.Address)
            .Select(address => new Way(address)))];
    }

    /// <summary>A way to the leader.</summary>
    /// <param name="Address">The node that is asked.</param>
    /// <param name="IsRelayed">Whether it is to pass the request on to its leader.</param>
    private readonly record struct Way(string Address, bool IsRelayed = false);

    /// <summary>The way on which the leader has last answered, and the timestamp of that.</summary>
    private sealed record Found(Way Way, long At);

    /// <summary>One request. Only one that may be repeated is with several nodes at once.</summary>
    private sealed class Search<T>(ClusterMetadata metadata, Func<Way, Task<T>> ask, bool mayRepeat)
    {
        private readonly Dictionary<Way, Task<T>> _pending = [];
        private List<Way> _next = [];

        public MetadataException? Last { get; private set; }

        public async Task<(T, Way)?> RoundAsync(CancellationToken cancellationToken)
        {
            var asked = new HashSet<Way>(_pending.Keys);
            _next = metadata.MayLead();
            while (_next.Count > 0)
            {
                cancellationToken.ThrowIfCancellationRequested();
                Way way = _next[0];
                _next.RemoveAt(0);
                if (!asked.Add(way))
                {
                    continue;
                }

                Task asking = _pending[way] = ask(way);
                Task until = !mayRepeat ? asking
                    : Task.WhenAny(asking, Task.Delay(s_patience, metadata._time, cancellationToken));
                if (await ListenAsync(until) is { } found)
                {
                    return found;
                }
            }

            return null;
        }

        // Takes the answers that come until a task ends; returns early with that of the leader.
        public async Task<(T, Way)?> ListenAsync(Task until)
        {
            for (bool isOver = false; !isOver;)
            {
                _ = await Task.WhenAny([until, .. _pending.Values]);
                isOver = until.IsCompleted;
                foreach ((Way way, Task<T> answer) in _pending.Where(one => one.Value.IsCompleted).ToArray())
                {
                    _ = _pending.Remove(way);
                    try
                    {
                        return (await answer, way);
                    }
                    catch (MetadataException failure) when (
                        mayRepeat || failure.Error != MetadataError.OutcomeUnknown)
                    {
                        Note(way, failure);
                    }
                }
            }

            return null;
        }

        private void Note(Way way, MetadataException failure)
        {
            Last = failure;
            if (failure.Leader is not { } leader)
            {
                return;
            }

            _next.Insert(0, new Way(leader));
            if (way.Address != metadata._options.Address && !metadata.HearsLeader())
            {
                _next.Add(way with { IsRelayed = true });
            }
        }
    }
}
