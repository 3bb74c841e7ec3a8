using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Tests.Simulation.Judge;
using Ublk.Wire.Blocks;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>
/// One disk at a time is silently corrupted during the history. Corrupt data
/// is never returned or copied. At the end a scrub repairs it, and the host rewrites blocks that have no
/// intact copy.
/// </content>
internal sealed partial class ClusterHistory
{
    private ReplicaHost? _victim;

    private void Rot()
    {
        ReplicaMask decide = Newest.Configuration.Members;
        ReplicaHost[] members =
            [.. _hosts.Where(host => decide.Has(host.Place) && host.Machine is not null)];
        if (_victim is not { Image.HasDecayed: true })
        {
            _victim = members.Length > 0 ? members[_random.Below(members.Length)] : null;
        }

        if (_victim is not { Machine.Checksums.IsKept: true } victim)
        {
            return;
        }

        _world.Note($"rot of replica {victim.Place}");
        if (_options.BlockBytes == DigestBytes && _random.Chance(300))
        {
            const int Soon = 10;
            victim.Image.Stray(after: 1 + _random.Below(Soon));
            return;
        }

        for (int count = _random.Between(1, 4); count > 0; count--)
        {
            long sector = (long)_random.Below((int)(victim.Image.SizeBytes / SectorBytes)) * SectorBytes;
            if (victim.MayRot(sector, SectorBytes))
            {
                TurnBit(victim, sector + _random.Below(SectorBytes), _random.Below(8));
            }
        }
    }

    /// <summary>Lets all replicas that run get their checksums.</summary>
    public void Upgrade()
    {
        _world.UpgradesAtNs = 0;
        RunUntil(
            () => _hosts.TrueForAll(host => host.Machine is not { Checksums.IsKept: false }), EndLimitNs,
            mustCome: true);
    }

    private void MendRot()
    {
        const int MaxScrubs = 20;
        Upgrade();
        if (!_world.HasRot && _options.UpgradesAtNs == 0)
        {
            return;
        }

        Settle();
        for (int scrubs = 0; ; scrubs++)
        {
            PrimaryHost writer = _writer!;
            writer.Differences.Clear();
            writer.Scrub();
            RunUntil(() => writer.Scrubbed is not null, EndLimitNs, mustCome: true);
            RunUntil(() => IsQuiet, EndLimitNs, mustCome: true);
            bool isClean = writer.Differences.Count == 0 && writer.Scrubbed!.Absent.IsEmpty;
            if (isClean)
            {
                break;
            }

            if (scrubs == MaxScrubs)
            {
                throw new HistoryException($"scrubs do not repair what has decayed: {writer.Scrubbed}");
            }

            foreach (ScrubDifference lost in writer.Differences)
            {
                if (lost.Outcome != ScrubOutcome.Repaired)
                {
                    WriteAgain(lost.OffsetBytes, lost.LengthBytes);
                }
            }

            RunUntil(() => _client.OpenCount == 0 && IsQuiet, EndLimitNs, mustCome: true);
        }

        RunUntil(() => _client.OpenCount == 0 && IsQuiet, EndLimitNs, mustCome: true);

        // A write that no replica has any more is left to the judge: it may never have been promised.
        foreach (ReplicaHost host in _hosts.Where(host => Newest.Configuration.Members.Has(host.Place)))
        {
            if (host.Image.Decayed.Where(sector => !host.Image.IsDropped(sector)).ToArray() is [var left, ..])
            {
                throw new HistoryException($"replica {host.Place} is decayed at {left} after a clean scrub");
            }
        }

        if (_hosts.Find(host => Newest.Configuration.Members.Has(host.Place) &&
            host.Machine is { Checksums.AreFilled: false }) is { } unfilled)
        {
            throw new HistoryException($"replica {unfilled.Place} lacks checksums after a scrub");
        }

        _client.MustRead = true;
    }

    private void WriteAgain(long offsetBytes, long lengthBytes)
    {
        const int MaxAtOnce = 128;
        int most = Math.Max(1, (64 << 10) / _options.BlockBytes);
        int first = (int)(offsetBytes / _options.BlockBytes);
        int end = (int)Math.Min(_world.Checker.Blocks, (offsetBytes + lengthBytes) / _options.BlockBytes);
        for (int block = first; block < end; block += most)
        {
            RunUntil(() => _client.OpenCount < MaxAtOnce, EndLimitNs, mustCome: true);
            _client.Submit(BlockOperation.Write, block, Math.Min(most, end - block));
        }
    }
}
