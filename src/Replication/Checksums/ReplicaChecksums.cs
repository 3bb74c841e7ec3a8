using Ublk.Replication.Changes;
using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Checksums;

/// <summary>
/// A replica's image with a checksum for every 4 KiB (docs/internals/replication.md, rules 34 to 38). Part of
/// the replica's machine, and like it without threads, clocks or files.
/// </summary>
internal sealed class ReplicaChecksums
{
    private const int Block = BlockChecksum.BlockBytes;

    // Longer than the 5 s between the journal commits of a filesystem that is hardly used.
    private const long KeepsMemoryNs = 10_000_000_000;

    private readonly ReplicaContext _context;
    private readonly ChecksumAccess _access;
    private readonly StaleReader _staleReader;
    private long _usedAt;
    private long _comparedAt;

    /// <summary>Finds out which checksums the last process has left in doubt.</summary>
    /// <param name="scratch">Memory of <see cref="ScratchBytes"/>.</param>
    /// <param name="onEnded">Gets the ID and result of each operation: bytes, 0, or −errno.</param>
    public ReplicaChecksums(
        ReplicaContext context, OpenedReplica opened, IChecksumMemory memory, in IoBuffer scratch,
        Action<ulong, int> onEnded)
    {
        _context = context;
        _usedAt = _comparedAt = context.Now;
        bool isMemoryValid = IsMemoryValid(opened, memory);
        bool isExact = (isMemoryValid && context.Live.HasExactChecksums) ||
            State.Boot is { IsClosed: true, HasStaleChecksums: false };
        if (!isMemoryValid)
        {
            context.Live.HasExactChecksums = false;
            memory.Release();
        }

        Cache = new ChecksumCache(context, memory);
        Doubts = new ChecksumDoubts(context);
        Sync = new ChecksumSync(context, Cache, Doubts, scratch.Slice(0, Block));
        HostReads = new HostReads(context, this);
        _staleReader = new StaleReader(context, this);
        _access = new ChecksumAccess(
            context, this, new LiveChecksums(memory), scratch.Slice(Block, scratch.LengthBytes - Block))
        {
            OnEnded = onEnded,
        };
        if (opened.KeepsChecksums)
        {
            Resume(opened, isExact);
        }
    }

    /// <summary>False until a replica that release 0.5 may still have to open gets its checksums.</summary>
    public bool IsKept { get; private set; }

    /// <summary>Whether comparisons have seen all the data that is older than the checksum file.</summary>
    public bool AreFilled => IsKept && Doubts.Unfilled.Count == 0;

    public ChecksumCache Cache { get; }

    public ChecksumDoubts Doubts { get; }

    public ChecksumSync Sync { get; }

    public HostReads HostReads { get; }

    public CorruptBlocks Corrupt { get; } = new();

    /// <summary>Whether the checksum file has failed, so that no sync of it will succeed any more.</summary>
    public bool HasFailed => Cache.HasFailed || Sync.HasFailed;

    public bool IsIdle => _access.IsIdle && Sync.IsIdle && Cache.IsIdle;

    /// <summary>Whether it has work that only a tick begins.</summary>
    public bool NeedsTicks => Sync.HasWork;

    private MetadataState State => _context.State;

    public static int ScratchBytes(ReplicaOptions options) => Block + ChecksumAccess.ScratchBytes(options);

    /// <summary>
    /// Whether a region's checksums are durable, and right or unknown, so that it may be cold.
    /// </summary>
    public bool AreDurable(int region) =>
        Sync.IsSynced(region) && !Doubts.Stale.Contains(region) && !_access.IsForgetting;

    /// <summary>Begins the I/O of the opening.</summary>
    public void Open(OpenedReplica opened)
    {
        if (opened.NewChecksums is { } entry)
        {
            Sync.Record(entry);
        }

        if (!Cache.IsEmpty)
        {
            _access.ForgetInterrupted();
        }
    }

    /// <summary>Takes up a checksum file that the ring does not name yet.</summary>
    public void Adopt(ChecksumsEntry entry)
    {
        Begin(entry);
        _context.Live.HasExactChecksums = Doubts.Stale.Count == 0;
        Sync.Record(entry);
    }

    /// <param name="bytes">The bytes, unchanged until the end.</param>
    /// <param name="checksums">Those of its blocks, if it has only whole ones and they are known.</param>
    public void Write(ulong io, long offsetBytes, in IoBuffer bytes, uint[]? checksums) => Add(new()
    {
        Verb = ChecksumVerb.Write, Io = io, Offset = offsetBytes, Length = bytes.LengthBytes, Bytes = bytes,
        Checksums = checksums,
    });

    /// <summary>Makes a range read as zeros.</summary>
    /// <param name="keepsSpace">Whether the range stays allocated.</param>
    public void Zero(ulong io, long offsetBytes, long lengthBytes, bool keepsSpace) => Add(new()
    {
        Verb = ChecksumVerb.Zero, Io = io, Offset = offsetBytes, Length = lengthBytes,
        KeepsSpace = keepsSpace,
    });

    /// <summary>
    /// Reads up to 1 MiB. Ends with −EILSEQ if a block is corrupt; the buffer is filled anyway.
    /// </summary>
    /// <param name="compares">Whether it is for a comparison with other replicas.</param>
    public void Read(ulong io, long offsetBytes, in IoBuffer buffer, bool compares = false)
    {
        _comparedAt = compares && ReplicaContext.KindOf(io) != ReplicaIo.Stale ? _context.Now : _comparedAt;
        Add(new()
        {
            Verb = compares ? ChecksumVerb.Compare : ChecksumVerb.Read, Io = io, Offset = offsetBytes,
            Length = buffer.LengthBytes, Bytes = buffer,
        });
    }

    /// <summary>Marks a block as lost, so that it is unreadable until all of it is written again.</summary>
    /// <param name="checksum">The checksum of the lost data.</param>
    public void Expect(ulong io, long offsetBytes, uint checksum) => Add(new()
    {
        Verb = ChecksumVerb.Expect, Io = io, Offset = offsetBytes, Length = 1, Expected = checksum,
    });

    /// <summary>The bytes that the last comparison has read in some unverified blocks are right.</summary>
    public void Agree(int region, BlockSet blocks)
    {
        blocks &= Doubts.UnverifiedIn(region);
        if (!blocks.IsEmpty)
        {
            (long offset, int length) = StoreFormat.RangeOfRegion(region, State.SizeBytes);
            Add(new() { Verb = ChecksumVerb.Agree, Offset = offset, Length = length, Agreed = blocks });
        }
    }

    /// <inheritdoc cref="ChecksumAccess.IsBad"/>
    public bool IsBad(long offsetBytes, out uint kept) => _access.IsBad(offsetBytes, out kept);

    /// <summary>Handles the completion of an I/O on the image or the checksum file.</summary>
    /// <param name="result">Bytes, 0, or −errno.</param>
    public void Complete(ulong io, int result)
    {
        switch (ReplicaContext.KindOf(io))
        {
            case ReplicaIo.ChecksumRead:
                Cache.OnRead((int)ReplicaContext.ValueOf(io), result);
                HostReads.OnPageRead();
                break;
            case ReplicaIo.ChecksumWrite:
                Cache.OnWritten((int)ReplicaContext.ValueOf(io), result);
                break;
            case ReplicaIo.ChecksumSync:
                Sync.OnFileEnded(result);
                break;
            default:
                _access.Complete(io, result);
                break;
        }
    }

    /// <summary>Goes on at the end of an event.</summary>
    public void Step()
    {
        _access.EndRefused();
        Sync.Step();
    }

    /// <summary>Begins the syncs and reads that are due, and frees memory that is not used.</summary>
    /// <param name="isIdle">Whether nothing has been written for a while.</param>
    /// <param name="isServed">Whether it follows a writer.</param>
    public void OnTick(bool isIdle, bool isServed)
    {
        IntentPolicyOptions intents = _context.Options.Intents;
        Sync.WantAfter(intents.PeriodNs * (isIdle ? 1 : Math.Max(1, intents.KeptPeriods / 2)));

        // A writer's comparison reads the same regions, and can also tell which blocks are right.
        if (isServed && _context.Now - _comparedAt > _context.Options.IdleNs)
        {
            _staleReader.Step();
        }

        if (_context.Now - _usedAt > KeepsMemoryNs)
        {
            _usedAt = _context.Now;
            TryTrim();
        }
    }

    /// <summary>Writes wait until intents are cleared, so nothing that this needs is put off.</summary>
    public void Hurry()
    {
        Sync.Want();
        _staleReader.Step();
    }

    /// <summary>A read of the <see cref="StaleReader"/> has ended.</summary>
    /// <param name="goesOn">Whether the replica still follows a writer.</param>
    public void OnStaleRead(int result, bool goesOn)
    {
        if (_staleReader.OnRead(result) && goesOn)
        {
            _staleReader.Step();
        }
    }

    /// <summary>Gives its memory back, unless it is in use or holds changes.</summary>
    public void TryTrim()
    {
        if (IsIdle)
        {
            _access.Trim();
            Doubts.Trim();
            Cache.TryRelease();
        }
    }

    /// <summary>Tells the writer which regions need a repair.</summary>
    public void TellDamage(int session, Epoch epoch)
    {
        if (!Corrupt.IsEmpty)
        {
            foreach (int region in Corrupt.TakeUntold(session, _context.Now))
            {
                _context.Effects.Send(session, new Damaged(epoch, region));
            }
        }
    }

    /// <summary>The volume may have grown.</summary>
    public void Grow()
    {
        Doubts.Grow(State.Versions.Regions);
        Sync.Grow(State.Versions.Regions);
    }

    /// <summary>Begins to load the checksums of a read.</summary>
    public void Prefetch(long offsetBytes, long lengthBytes)
    {
        if (IsKept)
        {
            _usedAt = _context.Now;
            Cache.Prefetch(ChecksumCache.PageOf(offsetBytes / Block));
            Cache.Prefetch(ChecksumCache.PageOf((offsetBytes + lengthBytes - 1) / Block));
        }
    }

    /// <summary>Notes a use of the cache that needs no operation.</summary>
    public void Touch() => _usedAt = _context.Now;

    /// <summary>Blocks are about to change.</summary>
    public void BeforeChange(long firstBlock, long endBlock)
    {
        Sync.BeforeChange();
        Doubts.OnChange(firstBlock, endBlock);
    }

    /// <summary>Blocks have changed, but their checksums could not be loaded.</summary>
    public void Doubt(long firstBlock, long endBlock)
    {
        int first = ChecksumDoubts.RegionOf(firstBlock);
        Doubts.AddStale(first, ChecksumDoubts.RegionOf(endBlock - 1) + 1 - first);
    }

    /// <param name="isLost">Whether the block holds a marker, and so is no fault of this disk.</param>
    public void OnCorrupt(long block, bool isLost)
    {
        if (Corrupt.Add(block))
        {
            _context.Effects.FoundCorrupt(block * Block, isLost);
        }
    }

    public void OnIntact(long block)
    {
        if (Corrupt.Remove(block))
        {
            _context.Effects.FoundIntact();
        }
    }

    // Release 0.5 changes the image without a word in the live page, but it clears the flag of the opening.
    private bool IsMemoryValid(OpenedReplica opened, IChecksumMemory memory) =>
        opened is { Trust: LivePageTrust.Trusted, HasFailed: false, IsCopy: false, NewChecksums: null } &&
        State.Boot.HasLiveChecksums && _context.Live.HasCachedChecksums == memory.Bytes.LengthBytes > 0;

    private void Add(in ChecksumOperation operation)
    {
        _usedAt = _context.Now;
        _access.Add(operation);
    }

    private void Begin(ChecksumsEntry? entry)
    {
        IsKept = true;
        if (entry?.FilledRegions is { } filled)
        {
            Doubts.Unfilled.AddWithin(filled, State.Versions.Regions);
        }
    }

    // A new file has no stale checksums. Otherwise the last process may have changed any in a missing or hot
    // region, and written them without a sync.
    private void Resume(OpenedReplica opened, bool isExact)
    {
        Begin(opened.NewChecksums ?? State.Checksums);
        if (opened.NewChecksums is null)
        {
            for (int first = State.Missing.NextMissing(0); first < State.Missing.Regions;)
            {
                int end = State.Missing.EndOfRun(first);
                Doubts.AddStale(first, end - first);
                Sync.OnChanged(first, end - first);
                first = State.Missing.NextMissing(end);
            }

            foreach ((int first, int count) in State.Boot.IsClosed && isExact ? [] : State.Intents.EachRun())
            {
                int region = first / StoreFormat.GrainsPerRegion;
                int regions = (first + count - 1) / StoreFormat.GrainsPerRegion + 1 - region;
                Sync.OnChanged(region, regions);
                if (!isExact)
                {
                    Doubts.AddStale(region, regions);
                }
            }
        }

        _context.Live.HasExactChecksums = Doubts.Stale.Count == 0;
        foreach (int page in Cache.ChangedPages())
        {
            Sync.OnChanged(ChecksumDoubts.RegionOf((long)page * ChecksumCache.BlocksPerPage), 1);
        }
    }
}
