using Ublk.Replication.State;
using Ublk.Replication.Store;

namespace Ublk.Replication.Primary;

/// <summary>
/// What a replica misses, and in which order it is copied: first what somebody waits for, then by place. A
/// bit for each region of the volume, however much is missing.
/// </summary>
/// <param name="missing">The regions.</param>
internal sealed class CopyBacklog(GrainMap missing)
{
    // By CopyWaiter. The lines take turns: a write is not behind all that a flush needs, nor the reverse.
    private readonly Queue<int>[] _wanted = [new(), new()];
    private readonly HashSet<(int Region, int Line)> _isWanted = [];
    private readonly HashSet<int> _taken = [];
    private readonly List<int> _postponed = [];
    private int _line;
    private int _next;

    /// <summary>Regions that are missing; they leave it when they are durably whole.</summary>
    public GrainMap Missing { get; } = missing;

    /// <summary>Those whose bytes never were of this volume there.</summary>
    public GrainMap New { get; } = new(missing.Grains);

    /// <summary>Whether nothing is left to be taken up.</summary>
    public bool IsEmpty => Missing.Count == _taken.Count;

    /// <summary>Somebody waits for a region: it comes before all that nobody waits for.</summary>
    /// <param name="region">The region.</param>
    /// <param name="waiter">Who.</param>
    public void Want(int region, CopyWaiter waiter)
    {
        if (region < Missing.Grains && Missing.Contains(region) && !_taken.Contains(region) &&
            _isWanted.Add((region, (int)waiter)))
        {
            _wanted[(int)waiter].Enqueue(region);
        }
    }

    /// <summary>Takes up a region that somebody waits for; −1 for none.</summary>
    public int TakeWanted()
    {
        while (_isWanted.Count > 0)
        {
            _line = (_line + 1) % _wanted.Length;
            if (_wanted[_line].TryDequeue(out int region) && _isWanted.Remove((region, _line)) &&
                Missing.Contains(region) && _taken.Add(region))
            {
                return region;
            }
        }

        return -1;
    }

    /// <summary>Takes up the next region by place; −1 for none.</summary>
    public int TakeNext()
    {
        for (int turn = 0; turn < 2 && !IsEmpty; turn++)
        {
            for (int region = Missing.NextIn(_next); region < Missing.Grains;
                region = Missing.NextIn(region + 1))
            {
                if (_taken.Add(region))
                {
                    _next = region + 1;
                    return region;
                }
            }

            _next = 0;
        }

        return -1;
    }

    /// <summary>A region could not be copied: it is taken up once more.</summary>
    /// <param name="region">The region.</param>
    /// <param name="isLater">Whether only when some time has passed.</param>
    public void Return(int region, bool isLater)
    {
        if (isLater)
        {
            _postponed.Add(region);
        }
        else
        {
            _ = _taken.Remove(region);
        }
    }

    /// <summary>A region is whole, durably.</summary>
    /// <param name="region">The region.</param>
    public void Finish(int region)
    {
        Missing.Remove(region, 1);
        _ = _taken.Remove(region);
    }

    /// <summary>Time has passed.</summary>
    public void OnTick()
    {
        _postponed.ForEach(region => _taken.Remove(region));
        _postponed.Clear();
    }
}
