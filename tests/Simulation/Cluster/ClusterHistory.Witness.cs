using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;
using Ublk.Wire.Blocks;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>
/// Histories that aim at exclusions: nodes fail for long enough to be excluded, and further faults come at
/// random times, and just when the log accepts an exclusion.
/// </content>
internal sealed partial class ClusterHistory
{
    private const int MaxOutages = 12;

    private static readonly FaultKind[] s_outages =
    [
        FaultKind.KillProcess, FaultKind.LosePower, FaultKind.Isolate, FaultKind.Freeze, FaultKind.Cut,
    ];

    private static readonly FaultKind[] s_besides =
    [
        .. s_outages, FaultKind.KillProcess, FaultKind.LosePower, FaultKind.LosePowerEverywhere,
        FaultKind.ResetSession, FaultKind.SwitchWriter,
    ];

    // One bit for each node that stays down.
    private int _dead;

    // A replica that has just failed counts until its writer notices.
    private bool IsRegrouped => IsWhole && Log.State.Wanted is null && !IsChanging &&
        _hosts.TrueForAll(host => _writer!.HasLivePeer(host.Place) &&
            host.Machine?.State.Condition == ReplicaCondition.Sound);

    private void RunWithWitness()
    {
        Log.TroublePermille = _random.Chance(500) ? _random.Between(50, 400) : 0;
        for (int outage = 0; outage < MaxOutages && Exclusions == 0; outage++)
        {
            RunUntil(() => IsWhole, 4 * _options.OutageNs, mustCome: false);
            LoseOne();
        }

        for (int faults = _random.Below(MaxLaterFaults + 1); faults > 0; faults--)
        {
            PassUpTo(2 * _options.OutageNs >> _random.Below(4));
            DisturbAny(s_besides, _random.Below(_nodes.Length));
        }

        // The reads that could be wrong are those before the lost replicas return.
        RunUntil(() => !_client.IsHeldUp, 2 * _options.OutageNs, mustCome: false);
        _client.ReadWritten();
        if (Exclusions == 0 || _random.Chance(100))
        {
            LoseOneForGood();
        }

        Calm();
        RunUntil(() => IsRegrouped && _client.IsDone, EndLimitNs, mustCome: true);
        ReadAllWritten();
        RunUntil(() => _client.OpenCount == 0 && IsQuiet, EndLimitNs, mustCome: true);
        Judge();
    }

    private void ReadAllWritten()
    {
        foreach ((int block, int count) in _world.Checker.Changed())
        {
            RunUntil(() => _client.OpenCount < _options.Workload.QueueDepth + 8 && !_client.IsHeldUp,
                EndLimitNs, mustCome: true);
            _client.Submit(BlockOperation.Read, block, count);
        }
    }

    private void LoseOne()
    {
        RestartDead();
        if (_client.IsDone)
        {
            _client.GoOn();
        }

        PassUpTo(_options.OutageNs / 2);
        int lost = _random.Below(_options.Replicas);
        DisturbAny(s_outages, lost);
        if (_random.Chance(300))
        {
            PassUpTo(_options.OutageNs >> _random.Below(5));
            DisturbAny(s_besides, _random.Below(_nodes.Length));
        }

        RunUntil(() => Exclusions > 0, 3 * _options.OutageNs, mustCome: false);
    }

    private void DisturbAny(FaultKind[] kinds, int node)
    {
        Disturb(kinds[_random.Below(kinds.Length)], node, _random.Below(_nodes.Length));
        if (node == Log.State.Holder || _random.Chance(150))
        {
            Want(_random.Below(_options.OutageNs));
        }

        if (_random.Chance(50))
        {
            Leaving = Leaving.IsEmpty ? ReplicaMask.Of(_random.Below(_options.Replicas)) : default;
        }
    }

    // The time between the log's decision and its effect on the replicas is short.
    private void AimAtChange(ReplicaMask members)
    {
        if (!_world.IsScripted && !_isCalm && _random.Chance(_options.Replicas > 2 ? 500 : 250))
        {
            _world.Clock.After(_random.Below(_options.OutageNs >> _random.Between(2, 8)), () =>
            {
                if (!_isCalm)
                {
                    DisturbAny(s_outages, AnyOf(_nodes.Where(node => members.Has(node.Index))));
                }
            });
        }
    }

    // X4: with whole survivors and a majority of the log, the volume goes on, and nothing else has to happen.
    private void LoseOneForGood()
    {
        Calm();
        RunUntil(() => IsRegrouped, EndLimitNs, mustCome: true);
        bool isNeeded = _options.WriteQuorum == _options.Replicas;
        int before = Exclusions;
        foreach (int node in isNeeded ? [_random.Below(_options.Replicas)] : new[] { 2, _random.Below(2) })
        {
            Leaving = default;
            _dead |= 1 << node;
            Stop(node, losesPower: _random.Chance(500));
            RunUntil(() => IsWhole && !IsChanging && !Newest.Configuration.Members.Has(node),
                30 * _options.OutageNs, mustCome: true);
        }

        _client.ReadWritten();
        RunUntil(() => _client.OpenCount == 0, 10 * _options.OutageNs, mustCome: true);
        _dead = 0;
        if (Exclusions == before)
        {
            throw new HistoryException("a needed replica is gone without an exclusion");
        }
    }
}
