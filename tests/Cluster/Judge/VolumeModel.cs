using System.Buffers.Binary;

namespace Ublk.Tests.Cluster.Judge;

/// <summary>
/// What each block of a volume may hold, by the promises in replication.md. Every write has a stamp above all
/// earlier ones; zeros are stamp 0. A check returns its accusation, or null. Any thread may call it.
/// </summary>
internal sealed class VolumeModel
{
    private static ulong s_stamp;

    private readonly Lock _lock = new();
    private readonly SortedDictionary<int, Block> _blocks = [];
    private readonly List<(int Block, ulong Stamp)> _unflushed = [];

    // Both sides of each rollback since the last audit. A replica that was away may hold a part of either.
    private readonly List<VolumeModel> _sides = [];
    private VolumeModel? _target;

    /// <summary>Whether it holds either its own blocks or a snapshot's, and nobody knows which.</summary>
    public bool IsRollingBack => _target is not null;

    /// <summary>Whether only flushed writes are promised, until the next audit.</summary>
    public bool IsDoubted { get; private set; }

    /// <summary>Whether more disks are lost than the volume survives, until the next audit.</summary>
    public bool IsForfeited { get; private set; }

    /// <summary>How many writes were acknowledged.</summary>
    public int Writes { get; private set; }

    /// <summary>A connection begins; its flushes vouch for no earlier one.</summary>
    public void Connect() => Change(_unflushed.Clear);

    /// <summary>A write begins. If it is never acknowledged, it may appear at any later time.</summary>
    public (ulong Stamp, byte[] Bytes) Begin(int block)
    {
        ulong stamp = Interlocked.Increment(ref s_stamp);
        Change(() => _blocks[block] = At(block) with
        {
            Written = [.. At(block).Written, stamp], Open = [.. At(block).Open, stamp],
        });
        return (stamp, new BlockRecord(block).Fill(stamp));
    }

    public void Acknowledge(int block, ulong stamp) => Change(() =>
    {
        _blocks[block] = At(block) with { Open = [.. At(block).Open.Where(one => one != stamp)] };
        Writes++;
        _unflushed.Add((block, stamp));
        Know(block, stamp);
    });

    /// <summary>A flush begins; returns what to call if it succeeds.</summary>
    public Action BeginFlush()
    {
        (int Block, ulong Stamp)[] covered = [];
        Change(() => covered = [.. _unflushed]);
        return () => Change(() =>
        {
            foreach ((int block, ulong stamp) in IsForfeited ? [] : covered)
            {
                _ = _unflushed.Remove((block, stamp));
                _blocks[block] = At(block) with { Flushed = Math.Max(At(block).Flushed, stamp) };
            }
        });
    }

    /// <summary>Checks a read of one block; no later read may return anything older.</summary>
    public string? CheckRead(int block, byte[] bytes)
    {
        lock (_lock)
        {
            ulong stamp = StampOf(block, bytes);
            string? problem = Objection(block, stamp);
            Know(block, problem is null ? stamp : 0);
            return problem;
        }
    }

    /// <summary>Checks all bytes of the volume, or of an image that claims to be in sync.</summary>
    public string? Check(byte[] image)
    {
        string? problem = CheckOwn(image);
        if (problem is null || _target is null)
        {
            return problem;
        }

        return _target.Check(image) is { } other
            ? $"without its rollback, {problem}; with it, {other}" : null;
    }

    /// <summary>A rollback begins. Unless it is confirmed, the next audit finds its outcome.</summary>
    public void BeginRollback(VolumeModel snapshot) => Change(() =>
    {
        _target = snapshot;
        _sides.AddRange([Copy(), snapshot]);
    });

    /// <summary>The rollback is confirmed: the volume durably holds the snapshot.</summary>
    public void EndRollback() => Change(() =>
    {
        _blocks.Clear();
        _unflushed.Clear();
        _target!._blocks.ToList().ForEach(one => _blocks[one.Key] = one.Value);
        _target = null;
        ForfeitRollbacks();
    });

    private string? CheckOwn(byte[] image)
    {
        lock (_lock)
        {
            string[] problems =
            [
                .. Enumerable.Range(0, image.Length / BlockRecord.Bytes).Union(_blocks.Keys)
                    .Select(block => Objection(block, StampIn(image, block))).OfType<string>(),
            ];
            return problems.Length == 0 ? null : $"{problems[0]} (wrong blocks: {problems.Length})";
        }
    }

    /// <summary>Checks that each flushed write, or a later one, is in at least one of the images.</summary>
    /// <param name="read">Reads them; writes may go on meanwhile.</param>
    public string? CheckCopies(Func<byte[][]> read)
    {
        VolumeModel before = Copy();
        byte[][] images = read();
        VolumeModel after = Copy();
        return before._blocks.Where(one => NewestIn(images, one.Key, after.At(one.Key)) < one.Value.Flushed)
            .Select(one => $"no image holds the flushed write {one.Value.Flushed} of block {one.Key}")
            .FirstOrDefault();
    }

    /// <summary>W replicas lose their power or their disks: any write that is not flushed may go.</summary>
    /// <param name="isForfeited">Whether all lose their disks, so that any write may go.</param>
    public void Doubt(bool isForfeited = false) => Change(() =>
    {
        (IsDoubted, IsForfeited) = (true, IsForfeited || isForfeited);
        Update((_, block) => block with { Known = 0 });
        ForfeitRollbacks();
    });

    /// <summary>Of a forfeited volume, only the newest writes in these images are left to be kept.</summary>
    public void Salvage(IReadOnlyList<byte[]> images) => Update((number, block) =>
        block with { Flushed = Math.Min(block.Flushed, NewestIn(images, number, block)) });

    /// <summary>A loss is accepted: each block must be no older than the oldest of the kept images.</summary>
    public void Accept(IReadOnlyList<byte[]> kept)
    {
        kept.ToList().ForEach(image => Salvage([image]));
        IsForfeited = false;
    }

    /// <summary>The healthy volume was read and found right; all promises hold again from there.</summary>
    public void Audited(byte[] volume) => Change(() =>
    {
        if (IsRollingBack && CheckOwn(volume) is not null)
        {
            EndRollback();
        }

        _sides.Clear();
        (IsDoubted, IsForfeited, _target) = (false, false, null);
        _blocks.Keys.ToList().ForEach(block => Know(block, StampIn(volume, block)));
    });

    /// <summary>A snapshot or backup begins; returns what gives its model once it has ended.</summary>
    public Func<VolumeModel> BeginCut()
    {
        VolumeModel before = Copy();
        return () =>
        {
            VolumeModel cut = Copy();
            cut.Update((number, block) =>
            {
                Block old = before.At(number);
                ulong least = 0;
                if (!IsForfeited)
                {
                    least = IsDoubted ? old.Flushed : Math.Max(old.Known, old.Flushed);
                }

                return block with { Known = least, Flushed = least };
            });
            return cut;
        };
    }

    /// <summary>
    /// Forgets the writes that an earlier cut has outdated, so that a long load needs bounded memory. The
    /// volume must not have been rolled back since, and no older cut may still be open.
    /// </summary>
    public void Forget(VolumeModel cut) => Update((number, block) => block with
    {
        Written = [.. block.Written.Where(one => one >= cut.At(number).Flushed || block.Open.Contains(one))],
    });

    public VolumeModel Copy()
    {
        var copy = new VolumeModel();
        Change(() => _blocks.ToList().ForEach(one => copy._blocks[one.Key] = one.Value));
        return copy;
    }

    private static ulong StampIn(byte[] image, int block) => (block + 1) * BlockRecord.Bytes > image.Length
        ? 0 : StampOf(block, image.AsSpan(block * BlockRecord.Bytes, BlockRecord.Bytes));

    // The largest value stands for bytes that no write of this block had.
    private static ulong StampOf(int block, ReadOnlySpan<byte> bytes)
    {
        ulong stamp = BinaryPrimitives.ReadUInt64LittleEndian(bytes);
        return (stamp == 0 ? !bytes.ContainsAnyExcept((byte)0)
            : bytes.SequenceEqual(new BlockRecord(block).Fill(stamp))) ? stamp : ulong.MaxValue;
    }

    // A write without an answer may lie over any other, so it counts as the flushed one.
    private static ulong NewestIn(IReadOnlyList<byte[]> images, int number, Block block) => images
        .Select(image => StampIn(image, number)).Where(stamp => block.Written.Contains(stamp))
        .Select(stamp => block.Open.Contains(stamp) ? Math.Max(stamp, block.Flushed) : stamp)
        .Append(0UL).Max();

    private string? Objection(int number, ulong stamp)
    {
        Block block = At(number);
        if (stamp == ulong.MaxValue)
        {
            return $"block {number} holds foreign bytes";
        }

        if (stamp != 0 && !block.Written.Contains(stamp))
        {
            return $"block {number} holds write {stamp}, which is foreign or was rolled back";
        }

        if (IsForfeited || block.Open.Contains(stamp))
        {
            return null;
        }

        if (stamp < block.Flushed)
        {
            return $"block {number} holds write {stamp}, but {block.Flushed} was flushed";
        }

        return stamp < block.Known
            ? $"block {number} holds write {stamp}, but {block.Known} was acknowledged or read"
            : null;
    }

    // Across a rollback a higher stamp is not a newer state, so nothing tells what a loss has left.
    private void ForfeitRollbacks()
    {
        if (!IsForfeited || _sides is [])
        {
            return;
        }

        foreach ((int number, Block side) in _sides.SelectMany(model => model._blocks))
        {
            _blocks[number] = At(number) with { Written = [.. At(number).Written.Union(side.Written)] };
        }

        Update((_, block) => block with { Known = 0, Flushed = 0 });
    }

    private Block At(int block) => _blocks.GetValueOrDefault(block) ?? new Block([], [], 0, 0);

    private void Know(int block, ulong stamp)
    {
        if (!IsDoubted && stamp > At(block).Known)
        {
            _blocks[block] = At(block) with { Known = stamp };
        }
    }

    private void Update(Func<int, Block, Block> change) =>
        Change(() => _blocks.ToList().ForEach(one => _blocks[one.Key] = change(one.Key, one.Value)));

    private void Change(Action change)
    {
        lock (_lock)
        {
            change();
        }
    }

    /// <summary>The stamps of one block.</summary>
    /// <param name="Written">All that were ever sent.</param>
    /// <param name="Open">Those without an acknowledgement.</param>
    /// <param name="Known">The newest that was acknowledged or read while that was a promise.</param>
    /// <param name="Flushed">The newest that must outlast any power cut.</param>
    private sealed record Block(ulong[] Written, ulong[] Open, ulong Known, ulong Flushed);
}
