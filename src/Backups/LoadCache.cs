namespace Ublk.Backups;

/// <summary>
/// Keeps what was loaded, and lets callers share a load that is under way. Damage is remembered, but any
/// other failure is tried again. Thread-safe.
/// </summary>
/// <param name="capacity">Above this sum of weights, the entries that were used longest ago go.</param>
internal sealed class LoadCache<TKey, TValue>(long capacity)
    where TKey : notnull
{
    private readonly Dictionary<TKey, LinkedListNode<Entry>> _entries = [];
    private readonly LinkedList<Entry> _byUse = [];
    private long _weight;

    /// <param name="uses">The entry goes once the amounts of <see cref="Consume"/> add up to this.</param>
    public Task<TValue> GetAsync(TKey key, Func<Task<TValue>> load, int weight = 1, long uses = long.MaxValue)
    {
        lock (_entries)
        {
            Entry? entry = Remove(key);
            if (entry is null || entry.Value.IsCanceled ||
                entry.Value.Exception?.InnerException is not (null or DamageException))
            {
                entry = new Entry(key, Task.Run(load), weight) { Uses = uses };
            }

            _entries[key] = _byUse.AddLast(entry);
            _weight += entry.Weight;
            while (_weight > capacity)
            {
                _ = Remove(_byUse.First!.Value.Key);
            }

            return entry.Value;
        }
    }

    public void Consume(TKey key, long amount)
    {
        lock (_entries)
        {
            if (_entries.TryGetValue(key, out LinkedListNode<Entry>? node) &&
                (node.Value.Uses -= amount) <= 0)
            {
                _ = Remove(key);
            }
        }
    }

    private Entry? Remove(TKey key)
    {
        if (!_entries.Remove(key, out LinkedListNode<Entry>? node))
        {
            return null;
        }

        _byUse.Remove(node);
        _weight -= node.Value.Weight;
        return node.Value;
    }

    private sealed record Entry(TKey Key, Task<TValue> Value, int Weight)
    {
        public long Uses { get; set; }
    }
}
