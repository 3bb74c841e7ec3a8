using Ublk.Replication.Snapshots;

namespace Ublk.Tests.Interop.Snapshots;

/// <summary>A frozen image that a test lays out.</summary>
internal sealed class MemoryImage(int sizeBytes, ulong sequence = 1) : IFrozenImage
{
    private long _readBytes;

    public byte[] Bytes { get; } = new byte[sizeBytes];

    public List<ByteRange> Data { get; } = [];

    /// <summary>Reads from this offset on fail.</summary>
    public long LostFromBytes { get; set; } = long.MaxValue;

    public long ReadBytes => Interlocked.Read(ref _readBytes);

    public long SizeBytes => sizeBytes;

    public int BlockBytes => 512;

    public ChangeMark Mark => new(new(7), 1, 1, sequence);

    /// <summary>Adds random data after all that it has.</summary>
    public MemoryImage With(int offsetBytes, int lengthBytes)
    {
        new Random(offsetBytes + (int)sequence).NextBytes(Bytes.AsSpan(offsetBytes, lengthBytes));
        ByteRange.Append(Data, new ByteRange(offsetBytes, lengthBytes));
        return this;
    }

    public async ValueTask ReadAsync(
        long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        await Task.Yield();
        if (offsetBytes >= LostFromBytes)
        {
            throw new IOException("the snapshot is lost");
        }

        _ = Interlocked.Add(ref _readBytes, buffer.Length);
        Bytes.AsMemory((int)offsetBytes, buffer.Length).CopyTo(buffer);
    }

    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<ByteRange>>(Data);

    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<ByteRange>?>(null);

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;
}
