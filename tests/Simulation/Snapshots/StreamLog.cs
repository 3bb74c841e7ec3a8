using System.Runtime.InteropServices;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Cluster;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Snapshots;

/// <summary>
/// What a volume holds at each position of one writer's stream: the contents at the start of its epoch, and
/// the operations that it sent. A block is known by its first word, which the host repeats all over it.
/// </summary>
/// <param name="blockBytes">The logical block.</param>
internal sealed class StreamLog(int blockBytes)
{
    /// <summary>A block that no running replica had when the epoch began.</summary>
    public const ulong Unknown = ulong.MaxValue;

    private readonly SortedDictionary<ulong, (int First, ulong[] Words)> _operations = [];
    private ulong[]? _start;

    /// <summary>Whether the start is known.</summary>
    public bool HasBegun => _start is not null;

    /// <summary>
    /// Takes the contents from the replicas that have started the epoch, before any operation.
    /// </summary>
    /// <param name="isUndecided">Whether unverified blocks may still be outvoted (rule 36).</param>
    public void Begin(ulong epoch, long sizeBytes, IEnumerable<ReplicaHost> replicas, bool isUndecided)
    {
        _start = new ulong[sizeBytes / blockBytes];
        ReplicaHost[] started = [.. replicas.Where(replica =>
            replica.Machine is { HasFailed: false } machine &&
            machine.State.EpochStart.Epoch == epoch && machine.Promise.Epoch == epoch)];
        int perRegion = StoreFormat.RegionBytes / blockBytes;
        for (int region = 0; region < _start.Length / perRegion; region++)
        {
            ReplicaHost? source = Array.Find(started, replica =>
                region < replica.Machine!.State.Missing.Regions &&
                !replica.Machine.State.Missing.Contains(region));
            for (int block = region * perRegion; block < (region + 1) * perRegion; block++)
            {
                _start[block] = Unknown;
                long offset = (long)block * blockBytes;
                if (source is not null && (!isUndecided || source.HasSureChecksum(offset)))
                {
                    source.Image.Peek(offset, MemoryMarshal.AsBytes(_start.AsSpan(block, 1)));
                }
            }
        }
    }

    /// <summary>Notes an operation, unless it was sent before.</summary>
    public void Add(in Write write, ReadOnlySpan<byte> payload)
    {
        if (!_operations.ContainsKey(write.Sequence.Value))
        {
            ulong[] words = new ulong[write.LengthBytes / blockBytes];
            for (int block = 0; block < payload.Length / blockBytes; block++)
            {
                words[block] = MemoryMarshal.Read<ulong>(payload[(block * blockBytes)..]);
            }

            _operations.Add(write.Sequence.Value, ((int)(write.OffsetBytes / blockBytes), words));
        }
    }

    /// <summary>The volume after exactly the operations up to a sequence.</summary>
    public ulong[] At(ulong sequence, long sizeBytes)
    {
        ulong[] words = [.. _start!];
        Array.Resize(ref words, (int)(sizeBytes / blockBytes));
        foreach ((_, (int first, ulong[] written)) in _operations.TakeWhile(one => one.Key <= sequence))
        {
            written.CopyTo(words, first);
        }

        return words;
    }
}
