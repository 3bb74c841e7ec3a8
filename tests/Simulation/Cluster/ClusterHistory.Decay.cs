using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.World;
using Ublk.Wire.Blocks;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>
/// Scrubs must find nothing during the faults. After the faults one disk is corrupted; they must then find
/// all the corruption, and repair it from the other replicas.
/// </content>
internal sealed partial class ClusterHistory
{
    private const int DigestBytes = 4096;
    private const int SectorBytes = 512;
    private const int MinMembersToRepair = 3;

    private int FewWrites => Math.Min(10, _options.WindowOperations / 4);

    // Flips some bits on one replica, and may drop or misdirect one write.
    private void Decay()
    {
        Settle();
        ReplicaMask members = Newest.Configuration.Members;
        PrimaryHost writer = _writer!;
        ReplicaHost[] others = [.. _hosts.Where(host => members.Has(host.Place))];
        if (members.Count < MinMembersToRepair)
        {
            return;
        }

        ReplicaHost victim = others[_random.Below(others.Length)];
        ReplicaHost sound = _hosts[members.FirstOutside(default, victim.Place)];
        _world.IsDecaying = true;
        _world.Note($"decay of replica {victim.Place}");
        TurnBits(victim);
        if (_random.Chance(500))
        {
            victim.Image.Stray(after: 1 + _random.Below(FewWrites));
            WriteSome();
            RunUntil(() => _client.OpenCount == 0 && IsQuiet, EndLimitNs, mustCome: true);
            victim.Image.Faults = ImageFaults.None;
        }

        HashSet<long> decayed = Differing(victim, sound);
        HashSet<long> suspect = [.. victim.Image.Suspect];

        // A misdirected write may hit a block without a checksum, which the model mends when it is read.
        long[] due = [.. decayed.Where(victim.HasSureChecksum)];
        writer.Differences.Clear();
        writer.Repairs.Clear();
        writer.Scrub();
        bool isBusy = _random.Chance(500);
        if (isBusy)
        {
            WriteSome();
        }

        RunUntil(() => writer.Scrubbed is not null, EndLimitNs, mustCome: true);
        if (writer.Scrubbed!.Absent.IsEmpty)
        {
            if (!isBusy && Differing(victim, sound).Count > 0)
            {
                throw new HistoryException($"rot is left after a scrub that says {writer.Scrubbed}");
            }

            // A repair that was quicker than the scrub may still be reading its blocks back.
            RunUntil(
                () => isBusy || due.All(block => WasRepaired(writer, block)), EndLimitNs, mustCome: true);
            Compare(writer, victim.Place, decayed, suspect);
            return;
        }

        // A replica was absent, if only briefly.
        RunUntil(() => _client.OpenCount == 0 && IsQuiet, EndLimitNs, mustCome: true);
        writer.Scrub();
        RunUntil(() => writer.Scrubbed is not null, EndLimitNs, mustCome: true);
        if (writer.Scrubbed.BlocksNotRepaired > 0)
        {
            throw new HistoryException($"rot on one replica is not repaired: {writer.Scrubbed}");
        }
    }

    // Cancels the takeovers that the faults triggered.
    private void Settle()
    {
        _wanted++;
        foreach (PrimaryHost other in _primaries.FindAll(one => one != _writer))
        {
            Retire(other);
        }

        Pass(milliseconds: 1000);
        RunUntil(() => IsQuiet, EndLimitNs, mustCome: true);
    }

    private static bool WasRepaired(PrimaryHost writer, long block) =>
        writer.Differences.Concat(writer.Repairs).Any(
            repair => block >= repair.OffsetBytes && block < repair.OffsetBytes + repair.LengthBytes);

    private static void Compare(
        PrimaryHost writer, int victim, HashSet<long> decayed, HashSet<long> suspect)
    {
        var found = new HashSet<long>();
        foreach (ScrubDifference difference in writer.Differences)
        {
            bool isRight = difference is { Outcome: ScrubOutcome.Repaired } &&
                difference.Replicas == ReplicaMask.Of(victim);
            for (long at = 0; at < difference.LengthBytes; at += DigestBytes)
            {
                long block = difference.OffsetBytes + at;
                isRight &= decayed.Contains(block) || suspect.Contains(block);
                _ = found.Add(difference.OffsetBytes + at);
            }

            if (!isRight)
            {
                throw new HistoryException($"a scrub is wrong: {difference}, of {victim} has decayed");
            }
        }

        if (writer.Scrubbed!.BlocksRepaired != found.Count || writer.Scrubbed.BlocksNotRepaired > 0)
        {
            throw new HistoryException(
                $"blocks at {string.Join(", ", decayed)} have decayed, and a scrub says {writer.Scrubbed}");
        }
    }

    private void TurnBits(ReplicaHost victim)
    {
        for (int count = _random.Between(1, 6); count > 0; count--)
        {
            long sector = (long)_random.Below((int)(Newest.SizeBytes / SectorBytes)) * SectorBytes;
            if (victim.MayRot(sector, SectorBytes))
            {
                TurnBit(victim, sector + _random.Below(SectorBytes), _random.Below(8));
            }
        }
    }

    private static void TurnBit(ReplicaHost victim, long offsetBytes, int bit)
    {
        Span<byte> sector = stackalloc byte[SectorBytes];
        long start = offsetBytes - offsetBytes % SectorBytes;
        victim.Image.Peek(start, sector);
        sector[(int)(offsetBytes - start)] ^= (byte)(1 << bit);
        victim.Image.Overwrite(start, sector, isDecay: true);
    }

    // So few that a slow replica does not leave the stream for them alone.
    private void WriteSome()
    {
        for (int count = FewWrites; count > 0; count--)
        {
            int length = _random.Between(1, 2);
            int block = _random.Below(_world.Checker.Blocks - length);
            _world.Clock.After(_random.Below(20 * LatencyModel.Millisecond), () =>
            {
                if (_writer is not null)
                {
                    _client.Submit(BlockOperation.Write, block, length);
                }
            });
        }

        Pass(milliseconds: 20);
    }

    private HashSet<long> Differing(ReplicaHost one, ReplicaHost other)
    {
        var differing = new HashSet<long>();
        for (long offset = 0; offset < Newest.SizeBytes; offset += DigestBytes)
        {
            if (!one.Image.IsSame(other.Image, offset, DigestBytes))
            {
                _ = differing.Add(offset);
            }
        }

        return differing;
    }
}
