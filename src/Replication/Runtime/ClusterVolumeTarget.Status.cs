using Ublk.Replication.Primary;
using Ublk.Replication.State;

namespace Ublk.Replication.Runtime;

/// <content>How it stands.</content>
public sealed partial class ClusterVolumeTarget
{
    // A volume that is served just now has its first lease as soon as W replicas have answered once.
    private const long NoticesLeaseNs = 500_000_000;

    private readonly CopyRate[] _rates = new CopyRate[ReplicaMask.Places];
    private long _hadLeaseAt;

    /// <summary>
    /// Whether reads go on, as far as the lease is concerned: false when they have waited for one for half a
    /// second.
    /// </summary>
    public bool HasLease => _loop.NowNs - _hadLeaseAt < NoticesLeaseNs;

    /// <summary>How far each replica is, by rising place.</summary>
    public IReadOnlyList<VolumePlaceStatus> Status()
    {
        var status = new List<VolumePlaceStatus>();
        for (int place = 0; place < _places.Length; place++)
        {
            if (_places[place].Member is null)
            {
                continue;
            }

            ReplicaStage stage = StageOf(place);
            var peer = _links[place] as PeerLink;
            string? problem = peer?.Snapshot.LastFailure ?? _problems[place] ??
                _places[place].Local?.Problem;
            status.Add(new VolumePlaceStatus(
                place, stage, peer?.EndPoint.ToString(), stage == ReplicaStage.InSync ? null : problem,
                _damages[place])
            {
                CountsWhereWhole = stage == ReplicaStage.Resyncing && Replicas!.Useful.Has(place),
                MissingRegions = MissingAt(place),
                CopiedBytesPerSecond = _rates[place].BytesPerSecond,
            });
        }

        return status;
    }

    /// <summary>Writer and replicas in numbers, for who looks at a failure.</summary>
    public string Describe()
    {
        VolumeMachine? volume = _writer.HasBegun ? _writer.Primary.Volume : null;
        return $"epoch {Epoch}, {Stage}, counting {volume?.Replicas.Counting}, in stream " +
            $"{volume?.Replicas.InStream}, window {volume?.Window.Base} to {volume?.Window.Next}, " +
            $"{volume?.RequestCount} requests, C {volume?.Replicas.Committed}, {_writer.PayloadCount} " +
            $"payload blocks; {string.Join("; ", Status())}; {_local?.Describe()}";
    }

    private ReplicaTable? Replicas => _writer.HasBegun ? _writer.Primary.Volume?.Replicas : null;

    // Enough replicas are there to finish something: they renew the lease as long as they answer.
    private bool IsLeased => Replicas?.LeaseUntil > _loop.NowNs;

    private int? MissingAt(int place) =>
        _links[place].IsOpen ? Replicas?.MissingAt(place)?.Count : null;

    private ReplicaStage StageOf(int place) =>
        _links[place].IsOpen ? _writer.StageOf(place) : ReplicaStage.Closed;

    private void TellChanges()
    {
        bool isWaiting = Stage == PrimaryStage.Serving && !IsLeased;
        _hadLeaseAt = isWaiting ? _hadLeaseAt : _loop.NowNs;
        bool hasChanged = false;
        for (int place = 0; place < _stages.Length; place++)
        {
            ReplicaStage stage = StageOf(place);
            hasChanged |= stage != _stages[place];
            _stages[place] = stage;
            _rates[place].Note(MissingAt(place), _loop.NowNs);
            if (stage == ReplicaStage.InSync)
            {
                _problems[place] = null;
            }
        }

        if (hasChanged)
        {
            OnChanged?.Invoke();
        }
    }
}
