using Ublk.Replication.Checksums;
using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.World;
using Ublk.Uring;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>The checksum file, and the reads of the host that are verified against it.</content>
internal sealed partial class ReplicaHost
{
    private const int Block = 4096;

    private readonly HashSet<long> _rottenChecksums = [];
    private readonly SimulatedChecksumMemory _cache;
    private readonly Dictionary<ulong, (HostRead Read, Action<int> Ended)> _hostReads = [];
    private ulong _lastHostRead;

    /// <summary>The file of checksums. It is not used before the replica is upgraded.</summary>
    public SimulatedImage Checksums { get; }

    /// <summary>The primary of the same process reads from the image.</summary>
    /// <param name="buffer">Where the bytes go.</param>
    /// <param name="ended">Called on completion.</param>
    public void ReadLocally(long offsetBytes, in IoBuffer buffer, Action<int> ended)
    {
        ulong io = LocalReads | ++_lastHostRead;
        var read = new HostRead(io, offsetBytes, buffer);
        if (IsZeroCopy(offsetBytes, buffer.LengthBytes))
        {
            _world.ZeroCopyReads++;
            read = read with { Buffer = IoBuffer.Registered(0, buffer.LengthBytes) };
        }

        _hostReads.Add(io, (read, ended));
        Image.Read(io, offsetBytes, buffer);
    }

    /// <summary>Whether the primary of the same process may read directly from the image.</summary>
    public bool CanReadDirectly(long offsetBytes, in IoBuffer buffer) =>
        IsZeroCopy(offsetBytes, buffer.LengthBytes) || Machine!.TryBeginHostRead(offsetBytes, buffer, Now);

    void IReplicaEffects.HostReadEnded(in HostRead read, int result)
    {
        _ = _hostReads.Remove(read.Id, out var pending);
        pending.Ended(result);
    }

    void IReplicaEffects.ReadChecksums(ulong io, int page, in IoBuffer buffer) =>
        Checksums.Read(io, ChecksumFile.OffsetOf(page), buffer);

    void IReplicaEffects.WriteChecksums(ulong io, int page, in IoBuffer buffer) =>
        Checksums.Write(io, ChecksumFile.OffsetOf(page), buffer);

    void IReplicaEffects.SyncChecksums(ulong io) => Checksums.Sync(io);

    void IReplicaEffects.FoundCorrupt(long offsetBytes, bool isLost)
    {
        _world.Note($"replica {Place}: the block at {offsetBytes} is not what was written");
        if (!Image.IsSuspect(offsetBytes) && !Machine!.HasFailed &&
            !_world.LostBlocks.Contains(offsetBytes) &&
            !_rottenChecksums.Contains(offsetBytes))
        {
            throw new HistoryException(
                $"replica {Place} takes the block at {offsetBytes} for corrupt, which it is not");
        }
    }

    void IReplicaEffects.FoundIntact()
    {
    }

    // Rot within the hour after a verification is a known exception, but a write that was lost since is not.
    private bool IsZeroCopy(long offsetBytes, int lengthBytes) => _world.Options.ReadsWithoutCopy &&
        Machine!.Checksums.IsKept &&
        Machine.TryBeginHostRead(offsetBytes, IoBuffer.Registered(0, lengthBytes), Now) &&
        !Image.Decayed.Any(
            sector =>
                sector >= offsetBytes && sector < offsetBytes + lengthBytes && !Image.IsDropped(sector));

    private void OnHostReadEnded(ulong io, int result)
    {
        if (!_hostReads.TryGetValue(io, out var pending))
        {
            return;
        }

        if (Machine is null)
        {
            ((IReplicaEffects)this).HostReadEnded(pending.Read, result);
        }
        else
        {
            Machine.OnHostRead(pending.Read, result, Now);
        }
    }

    // As the driver does it, but at a moment of the seed's choice.
    private void UpgradeIfDue()
    {
        if (Machine is { Checksums.IsKept: false } && !IsClosing && _searches.Chance(50) &&
            _world.Clock.Now >= _world.UpgradesAtNs)
        {
            var entry = ChecksumsEntry.Replacing(null);
            _world.Note($"replica {Place} gets checksums");
            MakeChecksumFile(entry);
            Machine.AdoptChecksums(entry, Now);
        }
    }

    private void MakeChecksumFile(ChecksumsEntry entry)
    {
        byte[] header = new byte[ChecksumFile.PageBytes];
        ChecksumFile.EncodeHeader(header, _superblock.Identity.Incarnation, entry.Generation);
        Checksums.Replace();
        Checksums.Format(header);
    }

    // No fault of these histories takes a replica's checksums.
    private void CheckChecksumFile(OpenedReplica opened)
    {
        byte[] header = new byte[ChecksumFile.PageBytes];
        Checksums.Peek(0, header);
        if (opened.KeepsChecksums &&
            ChecksumFile.ProblemOf(
                "its file", header, _superblock.Identity.Incarnation, opened.State) is { } problem)
        {
            throw new HistoryException($"replica {Place} gives up its checksums: {problem}");
        }
    }

    public void TurnChecksumBit(long offsetBytes)
    {
        long at = ChecksumFile.OffsetOf(0) + offsetBytes / Block * sizeof(uint);
        byte[] page = new byte[Block];
        Checksums.Peek(at - at % Block, page);
        page[at % Block] ^= 1;
        Checksums.Overwrite(at - at % Block, page, isDecay: true);
        _rottenChecksums.Add(offsetBytes - offsetBytes % Block);
    }

    private uint KeptOnDisk(long offsetBytes)
    {
        Span<byte> kept = stackalloc byte[sizeof(uint)];
        Checksums.Peek(ChecksumFile.OffsetOf(0) + offsetBytes / Block * sizeof(uint), kept);
        return BitConverter.ToUInt32(kept);
    }
}
