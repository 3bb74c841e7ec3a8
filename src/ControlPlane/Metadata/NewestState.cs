namespace Ublk.ControlPlane.Metadata;

/// <summary>The newest state that this node has seen, from any source. Any thread.</summary>
/// <param name="onLevel">Learns of a higher level before any state shows it.</param>
internal sealed class NewestState(ClusterState first, Action<int>? onLevel = null)
{
    // A node that is further behind gets the whole state. Each costs up to 8 bytes for every volume.
    public const int KeptStates = 128;

    private readonly Lock _lock = new();
    private readonly Queue<ClusterState> _former = [];
    private volatile ClusterState _state = first;
    private TaskCompletionSource _changed = New();

    /// <summary>The state; its revision never falls.</summary>
    public ClusterState State => _state;

    /// <summary>Reports that the cluster has a level.</summary>
    public void Reach(int level) => onLevel?.Invoke(level);

    /// <summary>Adopts a state if it is newer and belongs to the same cluster.</summary>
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

            if (state.Revision < now.Revision || (state.Revision == now.Revision && !isWhole))
            {
                return true;
            }

            if (state.Level > now.Level)
            {
                Reach(state.Level);
            }

            if (isWhole && state.Revision > now.Revision)
            {
                Remember(now);
            }

            _state = state;
            changed = _changed;
            _changed = New();
        }

        changed.SetResult();
        return true;
    }

    /// <summary>The present state or, on a voter, a recent one; null if none has that mark.</summary>
    public ClusterState? Find(StateMark? mark)
    {
        ClusterState? found;
        lock (_lock)
        {
            found = _former.Append(_state).LastOrDefault(state => state.Revision == mark?.Revision);
        }

        return found is not null && StateMark.Of(found) == mark ? found : null;
    }

    /// <summary>Drops the secrets when this node stops being a voter.</summary>
    public void ForgetSecrets()
    {
        lock (_lock)
        {
            _state = _state.WithoutSecrets();
            _former.Clear();
        }
    }

    /// <summary>Waits for a state with at least the given revision.</summary>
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

            await changed.WaitAsync(cancellationToken);
        }
    }

    private void Remember(ClusterState state)
    {
        _former.Enqueue(state);
        if (_former.Count > KeptStates)
        {
            _ = _former.Dequeue();
        }
    }

    private static TaskCompletionSource New() => new(TaskCreationOptions.RunContinuationsAsynchronously);
}
