using Ublk.Backups.Packs;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups;

/// <summary>A backup as an image. All its bytes are checked whenever they are read.</summary>
internal sealed class BackupImage : IFrozenImage
{
    private readonly BackupRepository _repository;
    private readonly BackupReader _reader;
    private RepositoryLock? _held;
    private bool _ownsRepository;

    private BackupImage(BackupRepository repository, RepositoryLock held, Manifest manifest) =>
        (_repository, _held, Manifest, _reader) = (repository, held, manifest, new(repository, manifest));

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
        try
        {
            await repository.UnlockReadingAsync(keyFile, ended);
            BackupImage image = await OpenAsync(repository, backup, time, ended);
            image._ownsRepository = true;
            return image;
        }
        catch
        {
            repository.Dispose();
            throw;
        }
    }

    /// <summary>The same in a repository that the caller has unlocked, and disposes.</summary>
    public static async Task<BackupImage> OpenAsync(
        BackupRepository repository, string backup, TimeProvider time, CancellationToken ended)
    {
        RepositoryLock held = await RepositoryLock.TakeAsync(
            repository.Store, LockKind.Read, new Attendance(time, Attendance.UsualWait), ended);
        try
        {
            string name = await repository.FindAsync(backup, time, ended);
            return new BackupImage(repository, held, await repository.ReadAsync(name, ended));
        }
        catch
        {
            await held.DisposeAsync();
            throw;
        }
    }

    public async ValueTask ReadAsync(
        long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offsetBytes);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(offsetBytes, SizeBytes - buffer.Length);
        try
        {
            await _reader.ReadAsync(offsetBytes, buffer, cancellationToken);
        }
        catch (DamageException damage)
        {
            throw _repository.NotWhole(Id, damage.Message);
        }
    }

    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        _reader.DataAsync(cancellationToken);

    /// <summary>A backup knows no moment but its own.</summary>
    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<ByteRange>?>(since == Mark ? [] : null);

    /// <summary>
    /// Lets a restored volume's first backup build on this one, if the repository takes writes.
    /// </summary>
    /// <param name="mark">The moment at which that volume had exactly these bytes.</param>
    public async Task BequeathAsync(ChangeMark mark, int blockBytes, CancellationToken ended)
    {
        if (Manifest.Layout is PackLayout && blockBytes == BlockBytes)
        {
            await new UnfinishedRuns(_repository).SaveCheckpointAsync(Manifest with { Mark = mark }, ended)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Lets prunes run from now on. If one deletes this backup, its reads fail.</summary>
    public async ValueTask UnlockAsync()
    {
        if (Interlocked.Exchange(ref _held, null) is { } held)
        {
            await held.DisposeAsync();
        }
    }

    public async ValueTask DisposeAsync()
    {
        await UnlockAsync();
        if (_ownsRepository)
        {
            _repository.Dispose();
        }
    }
}
