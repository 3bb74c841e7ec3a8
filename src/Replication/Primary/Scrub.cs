using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Compares all replicas that count, region by region, and repairs differences from the majority
/// (docs/internals/replication.md, section 7). Each region is compared at one stream position, so that a busy
/// volume gives no false alarm. A repair is an operation like any of the host's: it has a sequence, intents
/// and a quorum, and an absent replica gets it by resync.
/// </summary>
internal sealed class Scrub
{
    private readonly ScrubWorld _world;
    private ScrubRegion[] _regions = [];
    private ScrubReport? _report;
    private ScrubHoles? _holes;
    private long _nextStart;
    private int _next;

    /// <summary>Starts idle.</summary>
    public Scrub(PrimaryOptions options, RequestIds ids, IPrimaryEffects effects) =>
        _world = new ScrubWorld(options.Epoch, ids, effects);

    /// <summary>Begins with the first region.</summary>
    public void Begin(ScrubOptions options, VolumeMachine volume, Membership membership)
    {
        _world.Options = options;
        _world.Volume = volume;
        _world.Membership = membership;
        _report = new ScrubReport();
        _holes = new ScrubHoles(_world);
        _regions = new ScrubRegion[options.RegionsAtOnce];
        for (int i = 0; i < _regions.Length; i++)
        {
            _regions[i] = new ScrubRegion(_world);
        }

        _nextStart = long.MinValue;
        _next = 0;
    }

    /// <summary>Advances the scrub after a tick or another event.</summary>
    public void Step(long now)
    {
        if (_report is null)
        {
            return;
        }

        if (_world.Volume.Stage != VolumeStage.Serving)
        {
            End(_report with { IsBrokenOff = true });
            return;
        }

        if (_next < _world.Regions && _world.Options.IsStopped?.Invoke() == true)
        {
            (_next, _report) = (int.MaxValue, _report with { IsBrokenOff = true });
        }

        _world.Now = now;
        bool isBusy = false;
        foreach (ScrubRegion region in _regions)
        {
            region.Step();
            if (region.IsDone)
            {
                _report = region.Report(_report);
            }

            // A region with no second replica to compare is done at once.
            while (region.IsFree && _next < _world.Regions && now >= _nextStart &&
                _holes!.CountFrom(_next) is { } holes)
            {
                if (holes > 0)
                {
                    _next += holes;
                    _report = _report with
                    {
                        RegionsCompared = _report.RegionsCompared + holes,
                        Absent = _report.Absent | _world.Membership.Current.Members.Outside(_holes.Asked),
                    };
                    continue;
                }

                _nextStart = _world.Options.IntervalNs == 0 ? long.MinValue : now + _world.Options.IntervalNs;
                region.Begin(_next++);
                _report = region.IsDone ? region.Report(_report) : _report;
            }

            isBusy |= !region.IsFree;
        }

        if (!isBusy && _next >= _world.Regions)
        {
            End(_report);
        }
    }

    /// <summary>Notes an operation that was sequenced after the position being compared.</summary>
    public void OnOperation(in WindowOperation operation)
    {
        foreach (ScrubRegion region in _report is null ? [] : _regions)
        {
            region.OnOperation(operation.OffsetBytes, operation.LengthBytes);
        }
    }

    /// <summary>A replica is gone.</summary>
    public void OnLost(int place)
    {
        _holes?.OnLost(place);
        foreach (ScrubRegion region in _regions)
        {
            region.OnLost(place);
        }
    }

    /// <inheritdoc cref="ScrubHoles.OnHoles"/>
    public void OnHoles(int place, RequestId id, RegionRuns holes) => _holes?.OnHoles(place, id, holes);

    /// <summary>Handles digests if they are the reply to a scrub request.</summary>
    /// <param name="payload">The bytes; released here if handled.</param>
    public bool TryTake(int place, in Digests digests, in IoBuffer payload)
    {
        foreach (ScrubRegion region in _regions)
        {
            if (region.TryTake(place, digests, payload))
            {
                if (digests.PayloadBytes > 0)
                {
                    _world.Effects.ReleasePayload(payload);
                }

                return true;
            }
        }

        return false;
    }

    /// <summary>Handles blocks if they are the reply to a scrub request.</summary>
    /// <param name="payload">The bytes; owned by the scrub if handled.</param>
    public bool TryTake(int place, in CopyChunk chunk, in IoBuffer payload)
    {
        foreach (ScrubRegion region in _regions)
        {
            if (region.TryTake(place, chunk, payload))
            {
                return true;
            }
        }

        return false;
    }

    private void End(ScrubReport report)
    {
        _report = null;
        _regions = [];
        _world.Effects.ScrubEnded(report);
    }
}

/// <summary>What the regions of one scrub share.</summary>
internal sealed class ScrubWorld(Epoch epoch, RequestIds ids, IPrimaryEffects effects)
{
    public Epoch Epoch => epoch;

    public RequestIds Ids => ids;

    public IPrimaryEffects Effects => effects;

    public VolumeMachine Volume { get; set; } = null!;

    public Membership Membership { get; set; } = null!;

    public ScrubOptions Options { get; set; } = new();

    public long Now { get; set; }

    public int Regions => MetadataState.RegionsOf(Membership.SizeBytes);
}
