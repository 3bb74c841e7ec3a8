using Ublk.Node.Common;

namespace Ublk.Node.Metadata;

/// <content>
/// A node that is no voter follows one that is. A voter hears from the log; it looks whether it is one still
/// when nobody leads, as far as it knows.
/// </content>
internal sealed partial class ClusterMetadata
{
    // Longer than an election takes.
    private const int RoundsWithoutLeader = 8;

    private static readonly TimeSpan s_voterPeriod = TimeSpan.FromSeconds(1);

    private async Task FollowAsync()
    {
        CancellationToken ending = _ending.Token;
        TimeSpan pause = s_shortestPause;
        int rounds = 0;
        while (!ending.IsCancellationRequested)
        {
            if (IsVoter)
            {
                await PauseAsync(s_voterPeriod, ending).ConfigureAwait(false);
                rounds = Leader is null ? rounds + 1 : 0;
                if (rounds >= RoundsWithoutLeader)
                {
                    rounds = 0;
                    await LeaveIfDismissedAsync(ending).ConfigureAwait(false);
                }

                if (IsLeader && _part is { } part)
                {
                    await HealAsync(part.Machine.State.Revision, ending).ConfigureAwait(false);
                }
            }
            else
            {
                bool hasFollowed = await FollowSomebodyAsync(ending).ConfigureAwait(false);
                pause = hasFollowed ? s_shortestPause : pause;
                await PauseAsync(pause, ending).ConfigureAwait(false);
                pause = pause * 2 < s_longestPause ? pause * 2 : s_longestPause;
            }
        }
    }

    private async Task LeaveIfDismissedAsync(CancellationToken cancellationToken)
    {
        try
        {
            await DismissAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (MetadataException stays)
        {
            _logger.NoLeader(stays);
        }
    }

    // One round: whoever may be a voter, until one is found that knows the leader, for as long as it answers.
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

            // Who does not lead, nor hears from the leader, may know better ones.
            MetadataView? view = await LookAsync(address, ending).ConfigureAwait(false);
            foreach (string voter in view?.Voters.Where(voter => voter != _options.Address) ?? [])
            {
                _ = next.AddFirst(voter);
            }

            while (view is not null && AcceptView(address, view) && IsLed(address, view) && !IsVoter)
            {
                hasFollowed = true;
                await HealAsync(view.State.Revision, ending).ConfigureAwait(false);
                view = await WatchAsync(address, State.Revision, _options.WatchLimit, ending)
                    .ConfigureAwait(false);
            }

            ending.ThrowIfCancellationRequested();
        }

        return hasFollowed;
    }

    // A voter has less than was seen here: if that is so after a point of reading, who leads is told.
    private async Task HealAsync(ulong revision, CancellationToken cancellationToken)
    {
        if (revision >= State.Revision)
        {
            return;
        }

        try
        {
            _ = await ReadAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (MetadataException failure)
        {
            _logger.IsOld(revision, failure);
        }
    }

    // False for another cluster's.
    private bool AcceptView(string address, MetadataView view)
    {
        if (!_newest.Offer(view.State, isWhole: false))
        {
            _logger.OtherCluster(address, view.State.Cluster);
            return false;
        }

        if (IsLed(address, view))
        {
            bool isNamed = view.Voters.Contains(_options.Address, StringComparer.Ordinal);
            if (isNamed && _part is null && !_heard.Voters.SequenceEqual(view.Voters, StringComparer.Ordinal))
            {
                _logger.PartIsMissing(_options.Address);
            }

            _heard = new Heard(view.Voters, view.Leader);
        }

        return true;
    }

    // Whether it is a voter that hears from the leader, or leads: one that was cut off or replaced does not.
    private static bool IsLed(string address, MetadataView view) =>
        view.Leader is not null && view.Voters.Contains(address, StringComparer.Ordinal);

    // Who may tell of the metadata: voters, each first for some nodes; and whoever there is.
    private IEnumerable<string> Others()
    {
        string[] voters = [.. Voters];
        System.Security.Cryptography.RandomNumberGenerator.Shuffle(voters.AsSpan());
        IEnumerable<string> nodes = State.Nodes.Where(node => node.Standing != NodeStanding.Removed)
            .Select(node => NodePorts.Normalize(node.Address)).OfType<string>();
        return voters.Concat(_options.KnownAddresses).Concat(nodes)
            .Where(address => address != _options.Address);
    }
}
