using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;
using Ublk.Wire.Blocks;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>The checks after all faults have ended.</content>
internal sealed partial class ClusterHistory
{
    private void Finish()
    {
        Converge();
        if (_options.Kind == HistoryKind.Snapshots)
        {
            EndSnapshots();
        }

        Decay();
        RunUntil(() => _client.OpenCount == 0 && IsQuiet, EndLimitNs, mustCome: true);
        Judge();
    }

    // No more faults: everything comes to an end, and the host reads all of the volume.
    private void Converge()
    {
        Calm();
        RunUntil(() => _client.IsDone && IsWhole && !IsChanging && _log?.State.Wanted is null,
            EndLimitNs, mustCome: true);
        MendRot();
        LookAtEverything();
        RunUntil(() => _client.OpenCount == 0 && IsQuiet, EndLimitNs, mustCome: true);
    }

    private void Judge()
    {
        CompareImages();
        _world.Checker.Judge();
    }

    private void LookAtEverything()
    {
        const int MaxAtOnce = 128;
        int step = Math.Max(1, (256 << 10) / _options.BlockBytes);
        for (int block = 0; block < _world.Checker.Blocks; block += step)
        {
            RunUntil(() => _client.OpenCount < MaxAtOnce, EndLimitNs, mustCome: true);
            _client.Submit(BlockOperation.Read, block, Math.Min(step, _world.Checker.Blocks - block));
        }

        _client.Submit(BlockOperation.Flush, 0, 0);
    }

    private void CompareImages()
    {
        const int Piece = 64 << 10;
        ReplicaHost[] members = [.. _hosts.Where(host => Newest.Configuration.Members.Has(host.Place))];
        for (long offset = 0; offset < Newest.SizeBytes; offset += Piece)
        {
            foreach (ReplicaHost member in members.AsSpan(1))
            {
                if (!members[0].Image.IsSame(member.Image, offset, Piece))
                {
                    byte[] one = new byte[Piece], other = new byte[Piece];
                    members[0].Image.Peek(offset, one);
                    member.Image.Peek(offset, other);
                    int at = one.AsSpan().CommonPrefixLength(other);
                    throw new HistoryException(
                        $"images of replicas {members[0].Place} and {member.Place} differ at {offset + at} " +
                        $"(region {(offset + at) / StoreFormat.RegionBytes}): {Describe()}");
                }
            }
        }
    }
}
