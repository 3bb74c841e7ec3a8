using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Uring;

namespace Ublk.Replication.Checksums;

/// <summary>
/// Makes checksums durable. No flush waits for that: a region keeps its intents until its checksums are
/// synced (docs/internals/replication.md, rule 34). Each sync gives the file the next generation, and then
/// records it in the ring, so that a file from another time is recognized.
/// </summary>
/// <param name="header">Memory for the file's header.</param>
internal sealed class ChecksumSync(
    ReplicaContext context, ChecksumCache cache, ChecksumDoubts doubts, IoBuffer header)
{
    private GrainMap _changed = new(context.State.Versions.Regions);
    private GrainMap _syncing = new(context.State.Versions.Regions);
    private Action? _whenNextEnds;
    private Action? _whenEnded;
    private ChecksumsEntry _entry;
    private Stage _stage;
    private bool _isWanted;
    private bool _hasEverChanged;
    private long _begunAt = context.Now;

    private enum Stage : byte
    {
        Idle,
        WritingHeader,
        WritingPages,
        Syncing,
        WaitingForRing,
        Recording,
    }

    public bool IsIdle => _stage == Stage.Idle;

    /// <summary>Whether the file could not be written or synced.</summary>
    public bool HasFailed { get; private set; }

    /// <summary>Whether another sync would store anything.</summary>
    public bool HasWork => _changed.Count > 0 ||
        (context.State.Checksums is { } recorded && recorded.FilledRegions != doubts.FilledRegions);

    /// <summary>Whether all changes to a region's checksums are durable.</summary>
    public bool IsSynced(int region) => !_changed.Contains(region) && !_syncing.Contains(region);

    public void OnChanged(int firstRegion, int count) => _changed.Add(firstRegion, count);

    /// <summary>
    /// The image is about to change. A crash may leave the file one generation ahead of the ring, so the
    /// first change takes an extra one: files that were saved at rest are then at least two behind.
    /// </summary>
    public void BeforeChange()
    {
        if (!_hasEverChanged && context.State.Checksums is not null)
        {
            (_hasEverChanged, _isWanted) = (true, true);
            Step();
        }
    }

    /// <summary>Records the state of a file that was just made, or that the ring does not name yet.</summary>
    public void Record(ChecksumsEntry entry)
    {
        (_entry, _stage) = (entry, Stage.WaitingForRing);
        Step();
    }

    /// <summary>Begins a sync as soon as possible, if there is anything to store.</summary>
    public void Want()
    {
        _isWanted |= HasWork;
        Step();
    }

    /// <summary>The same, unless the last sync has begun within some time.</summary>
    public void WantAfter(long pauseNs)
    {
        if (context.Now - _begunAt >= pauseNs)
        {
            Want();
        }
    }

    /// <summary>
    /// Calls back, perhaps at once, when all changes so far are durable; never after a failure.
    /// </summary>
    public void WhenSynced(Action then)
    {
        if (_changed.Count > 0)
        {
            _whenNextEnds += then;
            Want();
        }
        else if (_syncing.Count > 0)
        {
            _whenEnded += then;
        }
        else
        {
            then();
        }
    }

    /// <summary>Goes on as far as it can.</summary>
    public void Step()
    {
        if (context.IsFailed || cache.HasFailed || HasFailed)
        {
            _stage = Stage.Idle;
            return;
        }

        if (_stage == Stage.Idle && _isWanted)
        {
            Begin();
        }

        if (_stage == Stage.WritingPages && cache.IsWritten)
        {
            _stage = Stage.Syncing;
            context.Effects.SyncChecksums(ReplicaContext.Name(ReplicaIo.ChecksumSync));
        }

        if (_stage == Stage.WaitingForRing &&
            context.Log.Append(_entry, ReplicaContext.Name(ReplicaIo.ChecksumSync)) == AppendResult.Queued)
        {
            _stage = Stage.Recording;
        }
    }

    /// <summary>The write of the header, or the sync of the file, has ended.</summary>
    /// <param name="result">Bytes, 0, or −errno.</param>
    public void OnFileEnded(int result)
    {
        HasFailed |= result < 0;
        if (_stage == Stage.WritingHeader)
        {
            _stage = Stage.WritingPages;
        }
        else if (_stage == Stage.Syncing && context.State.Checksums is not null)
        {
            _stage = Stage.WaitingForRing;
        }
        else if (_stage == Stage.Syncing && !HasFailed)
        {
            OnRecorded();
        }
    }

    public void OnRecorded()
    {
        _stage = Stage.Idle;
        _syncing.Clear();
        (Action? ended, _whenEnded) = (_whenEnded, null);
        ended?.Invoke();
    }

    public void Grow(int regions)
    {
        _changed.Grow(regions);
        _syncing.Grow(regions);
    }

    private void Begin()
    {
        (_changed, _syncing) = (_syncing, _changed);
        (_whenEnded, _whenNextEnds) = (_whenNextEnds, null);
        (_isWanted, _begunAt, _stage) = (false, context.Now, Stage.WritingPages);
        cache.WriteChanged();
        if (context.State.Checksums is { } recorded)
        {
            (_entry, _stage) = (new(recorded.Generation + 1, doubts.FilledRegions), Stage.WritingHeader);
            ChecksumFile.EncodeHeader(
                header.Span, context.Superblock.Identity.Incarnation, _entry.Generation);
            context.Effects.WriteChecksums(
                ReplicaContext.Name(ReplicaIo.ChecksumSync), ChecksumFile.HeaderPage, header);
        }
    }
}
