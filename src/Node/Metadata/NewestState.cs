namespace Ublk.Node.Metadata;

/// <summary>The newest state that this node has seen, from any source. Any thread.</summary>
/// <param name="first">The state to begin with.</param>
internal sealed class NewestState(ClusterState first)
{
    private readonly Lock _lock = new();
    private volatile ClusterState _state = first;
    private TaskCompletionSource _changed = New();

    /// <summary>The state; its revision never falls.</summary>
    public ClusterState State => _state;

    /// <summary>Adopts a state if it is newer and belongs to the same cluster.</summary>
    /// <param name="state">The state.</param>
    /// <param name="isWhole">Whether it includes secrets; if so, it also replaces an equal revision.</param>
    /// <returns>False if the state belongs to another cluster.</returns>
    public bool Offer(ClusterState state, bool isWhole)
    {
        TaskCompletionSource changed;
        lock (_lock)
        {
            ClusterState now = _state;
            if (now.Cluster.Length > 0 && state.Cluster.Length > 0 && now.Cluster != state.Cluster)
            {
                return false;
            }

            // An older release drops the logins and accesses from a state that it stores or passes on.
            bool hasMore = isWhole || state.Logins.Count > now.Logins.Count ||
                state.Accesses.Count > now.Accesses.Count;
            if (state.Revision < now.Revision || (state.Revision == now.Revision && !hasMore))
            {
                return true;
            }

            _state = state;
            changed = _changed;
            _changed = New();
        }

        changed.SetResult();
        return true;
    }

    /// <summary>Drops the secrets when this node stops being a voter.</summary>
    public void ForgetSecrets()
    {
        lock (_lock)
        {
            _state = _state.WithoutSecrets();
        }
    }

    /// <summary>Waits for a state with at least the given revision.</summary>
    /// <param name="revision">The revision.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async Task<ClusterState> ReachedAsync(ulong revision, CancellationToken cancellationToken)
    {
        while (true)
        {
            Task changed;
            ClusterState state;
            lock (_lock)
            {
                changed = _changed.Task;
                state = _state;
            }

            if (state.Revision >= revision)
            {
                return state;
            }

            await changed.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    private static TaskCompletionSource New() => new(TaskCreationOptions.RunContinuationsAsynchronously);
}
