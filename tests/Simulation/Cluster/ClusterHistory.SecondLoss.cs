using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.World;
using Ublk.Wire.Blocks;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>
/// Histories that target one situation: a replica is lost during the slow resync of another. Faults at random
/// times rarely reach it.
/// </content>
internal sealed partial class ClusterHistory
{
    private const int MaxAbsences = 8;
    private const int MaxLaterFaults = 3;

    private static readonly FaultKind[] s_losses =
        [FaultKind.KillProcess, FaultKind.LosePower, FaultKind.LosePower, FaultKind.Isolate];

    private int _secondLosses;

    private ReplicaMask Lagging =>
        Volume is { Stage: VolumeStage.Serving } volume ? volume.Replicas.Lagging : default;

    private void RunSecondLoss()
    {
        for (int absence = 0; absence < MaxAbsences && _secondLosses == 0; absence++)
        {
            RestartDead();
            if (TryMakeLag())
            {
                LoseAnother();
            }
        }

        for (int faults = _options.HasFaults ? _random.Between(0, MaxLaterFaults) : 0; faults > 0; faults--)
        {
            PassUpTo(_options.MaxFaultPauseNs);
            Disturb(_options.NextFault(_random));
            RestartDead();
        }

        // The reads that could be wrong are those before the lost replicas return.
        RunUntil(() => !_client.IsHeldUp, 8 * _options.OutageNs, mustCome: false);
        _client.ReadWritten();
        PassUpTo(4 * _options.OutageNs);
        Converge();
        Judge();
    }

    // A replica is away while the host writes here and there, and comes back.
    private bool TryMakeLag()
    {
        RunUntil(() => IsWhole || !Lagging.IsEmpty, 20 * _options.OutageNs, mustCome: false);
        if (_client.IsHeldUp)
        {
            Want(0);
            return false;
        }

        PassUpTo(_options.OutageNs);
        int away = AnyOf(_nodes.Where(node => IsMember(node.Index) && node != _writer?.Node));
        bool isReplaced = _options.WeightOf(FaultKind.ReplaceDisk) > 0 && _random.Chance(300);
        Disturb(isReplaced ? FaultKind.ReplaceDisk : s_losses[_random.Below(s_losses.Length)], away, away);
        int blocks = StoreFormat.RegionBytes / _options.BlockBytes;
        for (int first = 0; first < _world.Checker.Blocks && !_client.IsHeldUp; first += blocks)
        {
            if (_random.Chance(800))
            {
                _client.Submit(BlockOperation.Write, first + _random.Below(blocks), 1);
            }
        }

        RunUntil(() => !Lagging.IsEmpty, 6 * _options.OutageNs, mustCome: false);
        return !Lagging.IsEmpty;
    }

    // Log-uniform timing: during the copy of one region, or between two copies.
    private void LoseAnother()
    {
        _client.GoOn();
        long delay = _random.Below(_options.CopyIntervalNs >> _random.Below(10));
        RunUntil(() => Lagging.IsEmpty, delay, mustCome: false);
        SimulatedNode[] whole = [.. _nodes.Where(node => IsSecondLoss(node.Index))];
        if (whole.Length > 0)
        {
            int lost = AnyOf(whole);
            Disturb(s_losses[_random.Below(s_losses.Length)], lost, lost);
        }
    }

    private bool IsSecondLoss(int node) => !Lagging.IsEmpty && _nodes[node].IsRunning &&
        _hostOn[node] is { } host && Volume!.Replicas.Counting.Has(host.Place);

    private int AnyOf(IEnumerable<SimulatedNode> nodes) => nodes.MinBy(_ => _random.NextBits())!.Index;

    private void PassUpTo(long limitNs) => RunUntil(() => false, _random.Below(limitNs), mustCome: false);
}
