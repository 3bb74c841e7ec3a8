using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// A replica's missing regions, and the order of copying: first those that a request waits for, then by
/// offset. Takes three bits per region of the volume, however many are missing.
/// </summary>
internal sealed class CopyBacklog(GrainMap missing)
{
    // One queue per CopyWaiter. They take turns, so writes and flushes do not starve each other.
    private readonly Queue<int>[] _wanted = [new(), new()];
    private readonly HashSet<(int Region, int Line)> _isWanted = [];
    private readonly GrainMap _taken = new(missing.Grains);
    private readonly List<int> _postponed = [];
    private int _line;
    private int _next;

    /// <summary>Regions that are missing; they leave it when they are durably whole.</summary>
    public GrainMap Missing { get; } = missing;

    /// <summary>Missing regions in which the replica never had data of this volume.</summary>
    public GrainMap New { get; } = new(missing.Grains);

    /// <summary>Whether no region is left to take.</summary>
    public bool IsEmpty => Missing.Count == _taken.Count;

    /// <summary>Whether a region is missing, and not taken.</summary>
    public bool IsFree(int region) =>
        region < Missing.Grains && Missing.Contains(region) && !_taken.Contains(region);

    /// <summary>The volume may have grown.</summary>
    public void Grow(int regions)
    {
        Missing.Grow(regions);
        New.Grow(regions);
        _taken.Grow(regions);
    }

    /// <summary>Gives a region priority, because a request waits for it.</summary>
    public void Want(int region, CopyWaiter waiter)
    {
        if (IsFree(region) && _isWanted.Add((region, (int)waiter)))
        {
            _wanted[(int)waiter].Enqueue(region);
        }
    }

    /// <summary>Takes a region that a request waits for; −1 for none.</summary>
    public int TakeWanted()
    {
        while (_isWanted.Count > 0)
        {
            _line = (_line + 1) % _wanted.Length;
            if (_wanted[_line].TryDequeue(out int region) && _isWanted.Remove((region, _line)) &&
                IsFree(region))
            {
                _taken.Add(region, 1);
                return region;
            }
        }

        return -1;
    }

    /// <summary>Takes the next region by offset; −1 for none.</summary>
    /// <param name="end">Only a region below this one is taken.</param>
    public int TakeNext(int end = int.MaxValue)
    {
        for (int turn = 0; turn < 2 && !IsEmpty; turn++)
        {
            for (int region = Missing.NextIn(_next); region < Math.Min(end, Missing.Grains);
                region = Missing.NextIn(region + 1))
            {
                if (!_taken.Contains(region))
                {
                    _taken.Add(region, 1);
                    _next = region + 1;
                    return region;
                }
            }

            _next = 0;
        }

        return -1;
    }

    /// <summary>Returns a region whose copy failed, so that it is retried.</summary>
    /// <param name="isLater">Whether the retry waits for the next tick.</param>
    public void Return(int region, bool isLater)
    {
        if (isLater)
        {
            _postponed.Add(region);
        }
        else
        {
            _taken.Remove(region, 1);
        }
    }

    /// <summary>A region is whole, durably.</summary>
    public void Finish(int region)
    {
        Missing.Remove(region, 1);
        _taken.Remove(region, 1);
    }

    /// <summary>Takes free regions that may become whole without a copy.</summary>
    public void Take(RegionRuns regions)
    {
        foreach (VersionRun run in regions.Runs)
        {
            _taken.Add((int)run.FirstRegion, (int)run.Count);
        }
    }

    /// <summary>Returns such regions, of which some are whole, durably.</summary>
    /// <returns>How many are whole.</returns>
    public int Finish(RegionRuns taken, RegionRuns whole)
    {
        int before = Missing.Count;
        foreach (VersionRun run in taken.Runs)
        {
            _taken.Remove((int)run.FirstRegion, (int)run.Count);
        }

        foreach (VersionRun run in whole.Runs)
        {
            Missing.Remove((int)run.FirstRegion, (int)run.Count);
        }

        return before - Missing.Count;
    }

    /// <summary>Makes postponed regions available again.</summary>
    public void OnTick()
    {
        _postponed.ForEach(region => _taken.Remove(region, 1));
        _postponed.Clear();
    }
}
