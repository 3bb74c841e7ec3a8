using Ublk.Replication.Changes;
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
    private readonly CopyPace _pace;
    private ScrubRegion[] _regions = [];
    private ScrubReport? _report;
    private ScrubHoles? _holes;
    private long _nextStart;
    private int _next;

    /// <summary>Starts idle.</summary>
    /// <param name="pace">That of the resyncs, so that a scrub yields as they do.</param>
    public Scrub(ScrubWorld world, CopyPace pace) => (_world, _pace) = (world, pace);

    public bool IsRunning => _report is not null;

    /// <summary>Begins with the first region.</summary>
    public void Begin(ScrubOptions options, VolumeMachine volume)
    {
        _world.Options = options;
        _world.Volume = volume;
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
        int requests = _world.Volume.RequestCount, underWay = 0;
        foreach (ScrubRegion region in _regions)
        {
            underWay += region.IsFree ? 0 : 1;
        }

        int allowed = _pace.RegionsAt(requests, underWay, now);
        _world.IsBackground = _pace.IsHostIdle(requests, now);
        bool isBusy = false;
        foreach (ScrubRegion region in _regions)
        {
            region.Step();
            if (region.IsDone)
            {
                _report = region.Report(_report);
            }

            bool isAllowed = allowed-- > 0;
            while (isAllowed && region.IsFree && _next < _world.Regions && now >= _nextStart &&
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
    public bool TryTake(int place, in Digests digests, in IoBuffer payload, BlockSet unverified)
    {
        foreach (ScrubRegion region in _regions)
        {
            if (region.TryTake(place, digests, payload, unverified))
            {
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
internal sealed class ScrubWorld(Epoch epoch, RequestIds ids, IPrimaryEffects effects, Membership membership)
{
    public Epoch Epoch => epoch;

    /// <summary>Whether only corrupt blocks are of interest.</summary>
    public bool IsRepair { get; init; }

    /// <summary>Whether no host waits, so that the reads may yield to other volumes.</summary>
    public bool IsBackground { get; set; }

    public IPrimaryEffects Effects => effects;

    public VolumeMachine Volume { get; set; } = null!;

    public Membership Membership => membership;

    public ScrubOptions Options { get; set; } = new();

    public long Now { get; set; }

    public int Regions => MetadataState.RegionsOf(Membership.SizeBytes);

    /// <summary>
    /// The fewest replicas in a comparison. A volume's only replica is checked by its checksums.
    /// </summary>
    public int LeastCompared => Math.Min(2, Membership.Current.Members.Count);

    public RequestId NextId() => IsBackground ? ids.NextBackground() : ids.Next();
}
