using Ublk.Replication.Store;

namespace Ublk.Replication.Replica;

/// <content>
/// Checksums that are unknown: the process that had them has died, or their page could not be read after the
/// image changed.
/// </content>
internal sealed partial class ChecksumPages
{
    // A checksum that is forgotten is taken from the next read, with any damage that the block has by then.
    private void NoteHot(GrainMap intents, Predicate<int> isSynced)
    {
        for (int grain = intents.NextIn(0); grain < intents.Grains; grain = intents.NextIn(grain + 1))
        {
            if (!isSynced(grain / StoreFormat.GrainsPerRegion))
            {
                NoteHot(grain);
            }
        }
    }

    private void NoteHot(int grain)
    {
        int page = grain / GrainsPerPage;
        _ = _hot.TryGetValue(page, out ulong grains);
        if (grains == 0)
        {
            _hotPages.Enqueue(page);
        }

        _hot[page] = grains | 1ul << grain % GrainsPerPage;
    }

    /// <summary>
    /// Marks checksums as unknown because the image changed and their page could not be read. This takes
    /// effect when the page is loaded, and is durable with the next sync.
    /// </summary>
    /// <param name="first">First block.</param>
    /// <param name="end">One past the last block.</param>
    public void Doubt(long first, long end)
    {
        for (int grain = (int)(first / BlocksPerGrain); grain * (long)BlocksPerGrain < end; grain++)
        {
            int page = grain / GrainsPerPage;
            if (TryGet(page, out Span<uint> checksums))
            {
                Forget(checksums, grain % GrainsPerPage);
                HasChanged(page);
            }
            else
            {
                NoteHot(grain);
            }
        }
    }

    /// <summary>
    /// Has the next sync load the pages of the missing regions that nothing has read. A recovery does not
    /// read a region that it takes from this replica, and no later process would know of the doubt.
    /// </summary>
    public void DoubtMissing()
    {
        for (int region = _missing?.NextIn(0) ?? 0; region < _missing?.Grains;)
        {
            NoteHot(region * StoreFormat.GrainsPerRegion);
            region = _missing.NextIn(region + 1);
        }
    }

    /// <summary>Ends the doubt about missing regions that become whole without being read.</summary>
    public void Trust(int firstRegion, int count)
    {
        if (firstRegion < _missing?.Grains)
        {
            _missing.Remove(firstRegion, Math.Min(count, _missing.Grains - firstRegion));
        }
    }

    /// <summary>Whether a block's checksum will be unknown once its page is loaded.</summary>
    /// <param name="block">A block whose page is not in memory.</param>
    public bool IsInDoubt(long block)
    {
        int grain = (int)(block / BlocksPerGrain), region = grain / StoreFormat.GrainsPerRegion;
        bool isHot = _hot.TryGetValue(grain / GrainsPerPage, out ulong grains) &&
            (grains >> grain % GrainsPerPage & 1) != 0;
        return isHot || (region < (_missing?.Grains ?? 0) && _missing!.Contains(region));
    }

    // Runs when a page is first loaded, which is before a missing region becomes whole. A region that becomes
    // missing later keeps the checksums that this process knows.
    private void ApplyDoubt(int frame)
    {
        int page = _frames[frame].Page;
        _ = _hot.Remove(page, out ulong grains);
        int end = Math.Min((page + 1) * RegionsPerPage, _missing?.Grains ?? 0);
        for (int region = page * RegionsPerPage; region < end; region++)
        {
            if (_missing!.Contains(region))
            {
                const ulong One = (1ul << StoreFormat.GrainsPerRegion) - 1;
                grains |= One << region % RegionsPerPage * StoreFormat.GrainsPerRegion;
                _missing.Remove(region, 1);
            }
        }

        if (grains == 0)
        {
            return;
        }

        Span<uint> checksums = ChecksumsOf(frame);
        for (int grain = 0; grain < GrainsPerPage; grain++)
        {
            if ((grains >> grain & 1) != 0)
            {
                Forget(checksums, grain);
            }
        }

        _frames[frame].IsDirty = true;
    }

    private static void Forget(Span<uint> checksums, int grain) =>
        checksums.Slice(grain * BlocksPerGrain, BlocksPerGrain).Fill(BlockChecksum.Unknown);

    // The regions that were missing when the replica was opened.
    private static GrainMap MissingOf(MissingMap missing)
    {
        var regions = new GrainMap(missing.Regions);
        for (int first = missing.NextMissing(0); first < missing.Regions;)
        {
            int end = missing.EndOfRun(first);
            regions.Add(first, end - first);
            first = missing.NextMissing(end);
        }

        return regions;
    }
}
