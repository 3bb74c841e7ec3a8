using Ublk.Backups.Packs;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups;

/// <summary>An earlier backup, and what has changed since.</summary>
internal sealed record Increment(Manifest Parent, PackLayout Layout, IReadOnlyList<ByteRange> Changed)
{
    /// <summary>Whether it is large, and saves less than a tenth of a volume's data.</summary>
    public bool IsNearlyAllOf(IReadOnlyList<ByteRange> data)
    {
        long bytes = data.Sum(range => range.LengthBytes);
        long saved = DataRanges.Without(DataRanges.Common(data, [new(0, Parent.SizeBytes)]), Changed)
            .Sum(range => range.LengthBytes);
        return bytes > SegmentIndex.SegmentBytes && saved < bytes / 10;
    }
}

/// <summary>Does and counts the reads and uploads of one backup. Thread-safe.</summary>
/// <param name="stock">What the repository had when the run began.</param>
internal sealed class BackupTransfer(
    BackupRepository repository, RepositoryLock held, ChunkIndex stock, IFrozenImage image,
    Action<double> progress) : IDisposable
{
    // A distant store has more chunks in flight than the volume's disk should get reads.
    private readonly SemaphoreSlim _reads = new(BackupRepository.InFlight);
    private readonly HashSet<ChunkName> _stored = [];
    private long _readBytes;
    private long _storedBytes;

    public IFrozenImage Image => image;

    public ChunkIndex Stock => stock;

    /// <summary>About how much is going to be read.</summary>
    public long ExpectedBytes { get; set; }

    public long ReadBytes => _readBytes;

    public long StoredBytes => _storedBytes;

    /// <summary>The objects that it has stored; to be read when it has ended.</summary>
    public IReadOnlyCollection<ChunkName> Stored => _stored;

    public async Task ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken ended)
    {
        held.Require();
        await _reads.WaitAsync(ended);
        try
        {
            await image.ReadAsync(offsetBytes, buffer, ended);
        }
        finally
        {
            _ = _reads.Release();
        }

        progress(Math.Min(1, (double)Interlocked.Add(ref _readBytes, buffer.Length) / ExpectedBytes));
    }

    /// <summary>Whether the caller is to store an object: nobody else has, or is about to.</summary>
    public bool Claims(ChunkName name)
    {
        lock (_stored)
        {
            return !stock.Has(name) && _stored.Add(name);
        }
    }

    public async Task PutAsync(ChunkName pack, ReadOnlyMemory<byte> bytes, CancellationToken ended)
    {
        await repository.PutPackAsync(pack, bytes, ended);
        _ = Interlocked.Add(ref _storedBytes, bytes.Length);
    }

    /// <summary>Notes that a pack has turned out to be damaged.</summary>
    public Task DistrustAsync(ChunkName pack)
    {
        stock.Distrust(pack);
        return repository.NoteAsync(pack, isDamaged: true, CancellationToken.None);
    }

    public void Dispose() => _reads.Dispose();
}
