using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <content>
/// Zeroing a hole changes nothing, so it saves nothing. Otherwise fstrim would read all free space that mkfs
/// has discarded. A write to such a hole is saved as usual.
/// </content>
internal sealed partial class Overlay
{
    private const long Region = StoreFormat.RegionBytes;

    // Regions that were searched, and those among them whose unsaved grains are zeros.
    private readonly GrainMap _searched;
    private readonly GrainMap _holes;
    private bool _isSearching;

    /// <summary>Like <see cref="TrySave"/>, for a range that becomes zeros.</summary>
    public bool TrySaveData(long offsetBytes, long lengthBytes)
    {
        long endBytes = Math.Min(offsetBytes + lengthBytes, Table.SizeBytes);
        if (!IsOpen || endBytes - offsetBytes <= Region)
        {
            return TrySave(offsetBytes, lengthBytes);
        }

        (int first, int last) = StoreFormat.RegionsOf(offsetBytes, endBytes - offsetBytes);
        if (!_searched.ContainsAll(first, last + 1 - first))
        {
            Search(first, last + 1 - first);
            return false;
        }

        bool isSaved = true;
        for (int region = first; region <= last && (isSaved || _scratch.Count > 0); region++)
        {
            long start = Math.Max(offsetBytes, region * Region);
            isSaved &= _holes.Contains(region) ||
                TrySave(start, Math.Min(endBytes, (region + 1) * Region) - start);
        }

        return isSaved;
    }

    private void Search(int first, int count)
    {
        if (_isSearching)
        {
            return;
        }

        _isSearching = true;
        _inFlight++;
        _cut.Effects.FindHoles(new RegionRuns([new VersionRun(first, count, Sequence.None)]), holes =>
        {
            // The grains that are not saved by now were as at the cut throughout the search.
            foreach (VersionRun run in holes.Runs)
            {
                _holes.Add((int)run.FirstRegion, (int)run.Count);
            }

            _searched.Add(first, count);
            _isSearching = false;
            _image.GoOn();
            _inFlight--;
            EndIfUnused();
        });
    }
}
