using Ublk.Replication.Primary;
using Ublk.Replication.State;

namespace Ublk.Replication.Runtime;

/// <content>Status reporting.</content>
public sealed partial class ClusterVolumeTarget
{
    // A newly served volume gets its first lease once W replicas have answered.
    private const long NoticesLeaseNs = 500_000_000;

    private readonly CopyRate[] _rates = new CopyRate[ReplicaMask.Places];
    private readonly AnswerWatch[] _answers = new AnswerWatch[ReplicaMask.Places];
    private readonly string?[] _problems = new string?[ReplicaMask.Places];
    private readonly string?[] _damages = new string?[ReplicaMask.Places];
    private long _hadLeaseAt;

    /// <summary>Whether the lease allows reads; false after half a second without one.</summary>
    public bool HasLease => IsLeased || Now - _hadLeaseAt < NoticesLeaseNs;

    /// <summary>For how long no other writer can serve the volume, unless this one releases it.</summary>
    public TimeSpan LeaseLeft => !IsLeased ? TimeSpan.Zero
        : TimeSpan.FromMilliseconds(Math.Min((Volume!.Replicas.LeaseUntil - Now) / 1e6, _options.LeaseMs));

    /// <summary>The status of each replica, ordered by place.</summary>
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
            var peer = Links[place] as PeerLink;
            string? problem = peer?.Snapshot.LastFailure ?? _problems[place] ??
                _places[place].Local?.Problem;
            if (stage == ReplicaStage.InSync && _answers[place].IsSilent)
            {
                stage = ReplicaStage.Closed;
                problem = $"it has not answered for more than {AnswerWatch.LimitSeconds} s";
            }

            status.Add(new VolumePlaceStatus(
                place, stage, peer?.EndPoint.ToString(), stage == ReplicaStage.InSync ? null : problem,
                _damages[place])
            {
                CountsWhereWhole = stage == ReplicaStage.Resyncing && Volume!.Replicas.Useful.Has(place),
                MissingRegions = MissingAt(place),
                SkippedRegions = SkippedAt(place),
                CopiedBytesPerSecond = _rates[place].BytesPerSecond,
                SlowLinkBytesPerSecond = peer?.SlowBytesPerSecond,
            });
        }

        return status;
    }

    /// <inheritdoc/>
    public override string Describe() =>
        $"{base.Describe()}; {string.Join("; ", Status())}; {_local?.Describe()}";

    private protected override bool IsOpen(int place) => Links[place].IsOpen;

    private protected override void SetProblem(int place, string problem) => _problems[place] = problem;

    private protected override void SetDamage(int place, string? damage) => _damages[place] = damage;

    private int? MissingAt(int place) => IsOpen(place) ? Volume?.Replicas.MissingAt(place)?.Count : null;

    private int? SkippedAt(int place) => MissingAt(place) is null ? null : Primary.SkippedAt(place);

    private void UpdateStatus()
    {
        bool isWaiting = Stage == PrimaryStage.Serving && !IsLeased;
        Problem = Stage == PrimaryStage.Serving ? null : Problem;
        _hadLeaseAt = isWaiting ? _hadLeaseAt : Now;
        for (int place = 0; place < _places.Length; place++)
        {
            _rates[place].Note(MissingAt(place) + SkippedAt(place), Now); // Holes are not copied.
            bool isInSync = StageOf(place) == ReplicaStage.InSync;
            bool mustGrant = isInSync && Stage == PrimaryStage.Serving;
            _answers[place].Note(mustGrant ? Volume?.Replicas.GrantedUntil(place) : null, Now);
            if (isInSync)
            {
                _problems[place] = null;
            }
        }
    }
}
