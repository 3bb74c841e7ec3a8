using System.Buffers;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups;

/// <summary>A backup as an image. Each chunk is checked against its name whenever it is read.</summary>
internal sealed class BackupImage : IFrozenImage
{
    private readonly BackupRepository _repository;
    private readonly RepositoryLock _held;

    private BackupImage(BackupRepository repository, RepositoryLock held, Manifest manifest) =>
        (_repository, _held, Manifest) = (repository, held, manifest);

    public Manifest Manifest { get; }

    /// <summary>The backup's full name.</summary>
    public string Id => Manifest.Id;

    /// <summary>The repository's full address.</summary>
    public string Address => _repository.Address;

    /// <inheritdoc cref="IObjectStore.InFlight"/>
    public int InFlight => _repository.Store.InFlight;

    public long SizeBytes => Manifest.SizeBytes;

    public int BlockBytes => Manifest.BlockBytes;

    public ChangeMark Mark => Manifest.Mark;

    /// <summary>Opens a backup, and keeps prunes away until it is disposed.</summary>
    /// <param name="address">The repository.</param>
    /// <param name="backup">See <see cref="BackupNames.Find"/>.</param>
    /// <param name="credentialsFile">For S3.</param>
    /// <param name="keyFile">For an encrypted repository.</param>
    /// <param name="ended">Ends the wait.</param>
    public static async Task<BackupImage> OpenAsync(
        string address, string backup, string? credentialsFile, string? keyFile, TimeProvider time,
        CancellationToken ended)
    {
        BackupRepository repository = await BackupRepository.OpenAsync(
            ObjectStores.Open(address, credentialsFile, time), ended);
        RepositoryLock? held = null;
        try
        {
            await repository.UnlockReadingAsync(keyFile, ended);
            held = await RepositoryLock.TakeAsync(
                repository.Store, LockKind.Read, new Attendance(time, Attendance.UsualWait), ended);
            string name = await repository.FindAsync(backup, time, ended);
            return new BackupImage(repository, held, await repository.ReadAsync(name, ended));
        }
        catch
        {
            if (held is not null)
            {
                await held.DisposeAsync();
            }

            repository.Dispose();
            throw;
        }
    }

    public async ValueTask ReadAsync(
        long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offsetBytes);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(offsetBytes, SizeBytes - buffer.Length);
        while (!buffer.IsEmpty)
        {
            (long number, long skipped) = Math.DivRem(offsetBytes, Manifest.ChunkBytes);
            int chunkBytes = Manifest.LengthOf(number);
            Memory<byte> part = buffer[..Math.Min(buffer.Length, chunkBytes - (int)skipped)];
            if (Manifest.NameAt(number) is not { } name)
            {
                part.Span.Clear();
            }
            else
            {
                using IMemoryOwner<byte> whole = MemoryPool<byte>.Shared.Rent(chunkBytes);
                try
                {
                    await _repository.RestoreChunkAsync(name, whole.Memory[..chunkBytes], cancellationToken);
                }
                catch (DamageException damage)
                {
                    throw _repository.NotWhole(Id, damage.Message);
                }

                whole.Memory.Slice((int)skipped, part.Length).CopyTo(part);
            }

            offsetBytes += part.Length;
            buffer = buffer[part.Length..];
        }
    }

    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken)
    {
        List<ByteRange> data = [];
        foreach (ChunkEntry chunk in Manifest.Chunks)
        {
            ByteRange.Append(data, new ByteRange(chunk.OffsetBytes, Manifest.LengthOf(chunk.Number)));
        }

        return Task.FromResult<IReadOnlyList<ByteRange>>(data);
    }

    /// <summary>A backup knows no moment but its own.</summary>
    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<ByteRange>?>(since == Mark ? [] : null);

    public async ValueTask DisposeAsync()
    {
        await _held.DisposeAsync();
        _repository.Dispose();
    }
}
