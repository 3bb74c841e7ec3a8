using Ublk.Replication.Pacing;
using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Tests.Simulation.World;
using Ublk.Wire.Ids;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>The settings of each writer's attempt, varied by the seed and the epoch.</content>
internal sealed partial class ClusterHistory
{
    private PrimaryOptions OptionsFor(int index, ulong epoch, VolumeRecord record, ReplicaHost? local) =>
        new()
        {
            Volume = _world.Volume,
            Epoch = new Epoch(epoch),
            Writer = new Writer(new NodeId((uint)index + 1), _nonce),
            Origin = _options.Kind == HistoryKind.Snapshots ? _random.NextBits() >> 12 : 0,
            Configuration = record.Configuration,
            Members = record.Members,
            GivenUp = record.GivenUp,
            MustKeep = _options.HasRemoteHost && !_isHostFenced ? KeptWrites.All.Through : default,
            Local = local?.Place ?? -1,
            SizeBytes = record.SizeBytes,
            BlockBytes = _options.BlockBytes,
            LeaseMs = _options.LeaseMs,
            AnswerLimitNs = (_world.IsScripted ? 10_000 : 100 + (int)(epoch * 997 % 9_900)) *
                LatencyModel.Millisecond,
            RegionsBeforeServing = _world.IsScripted ? RegionsBeforeServing : (int)(epoch % 3),
            RegionsAfterOutage = _world.IsScripted ? RegionsAfterOutage : (int)(epoch % 4),
            CopyIntervalNs = CopyIntervalOf(epoch),
            RewriteStreak = _options.RewriteStreak,
            Network = (_world.IsScripted ? YieldsOnNetwork : epoch % 2 == 1) ? Contention.OfNetwork() : null,
            Serving = new VolumeOptions
            {
                WindowOperations = _options.WindowOperations,
                WindowBytes = _options.WindowBytes,
                AcknowledgesDurable = _options.AcknowledgesDurable,
                KeepsForAbsent = _options.KeepsForAbsent,
                SilenceLimit = _options.SilenceLimitMs * LatencyModel.Millisecond,
                BacklogLimit =
                    _options.BacklogBytes > 0 ? _options.SilenceLimitMs * LatencyModel.Millisecond : 0,
                PauseLimit = LatencyModel.Microsecond << (int)((_options.Seed + epoch) % 14),
                OnQuorumLoss = _world.IsScripted || epoch % 3 != 0 ? QuorumLoss.Suspend : QuorumLoss.Error,
                RequestLimit = _options.RequestLimitMs * LatencyModel.Millisecond,
                HeartbeatInterval = _options.LeaseMs * LatencyModel.Millisecond / 5,
                IdleFlushInterval = _random.Between(20, 1000) * LatencyModel.Millisecond,
                BatchDelay = _options.BatchDelayMs * LatencyModel.Millisecond,
                WritesBeforeBatches = 0,
            },
        };

    private long CopyIntervalOf(ulong epoch)
    {
        if (_options.CopyIntervalNs > 0)
        {
            return _options.CopyIntervalNs;
        }

        if (_world.IsScripted)
        {
            return LatencyModel.Millisecond * CopyIntervalMs;
        }

        return epoch % 4 == 0 ? LatencyModel.Millisecond * (int)(epoch * 991 % 4000) : 0;
    }
}
