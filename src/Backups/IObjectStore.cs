using Ublk.Replication.Snapshots;

namespace Ublk.Backups;

/// <summary>An object of a store.</summary>
/// <param name="Key">Its name, with "/" between folders.</param>
/// <param name="SizeBytes">Its length.</param>
/// <param name="Written">When it was last written, by the store's clock.</param>
internal readonly record struct StoredObject(string Key, long SizeBytes, DateTimeOffset Written)
{
    /// <summary>Whether it lies in an archive, from which it must be ordered before it can be read.</summary>
    public bool IsArchived { get; init; }
}

/// <summary>
/// Where a repository lies: a directory, or a bucket. Thread-safe. Failures are <see cref="IOException"/>s
/// that name the store and the cause.
/// </summary>
internal interface IObjectStore : IDisposable
{
    /// <summary>Its address, as an operator types it.</summary>
    string Address { get; }

    /// <summary>How many chunks to work on at once. Each takes up to 3 MiB of memory.</summary>
    int InFlight => BackupRepository.InFlight;

    /// <summary>Reads an object; null if it does not exist.</summary>
    Task<byte[]?> GetAsync(string key, CancellationToken cancellationToken) =>
        GetAsync(key, part: null, cancellationToken);

    /// <summary>Reads a part of an object, or less if the object ends sooner.</summary>
    Task<byte[]?> GetAsync(string key, ByteRange? part, CancellationToken cancellationToken);

    /// <summary>
    /// Creates or replaces an object. Nobody sees a part of it, even after a power cut.
    /// </summary>
    Task PutAsync(string key, ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken);

    /// <summary>Puts one object durably. Its failure does not concern the others.</summary>
    async Task ReplaceAsync(string key, ReadOnlyMemory<byte> bytes)
    {
        await PutAsync(key, bytes, CancellationToken.None);
        await FlushAsync(CancellationToken.None);
    }

    /// <summary>Makes everything durable that was put or deleted before.</summary>
    Task FlushAsync(CancellationToken cancellationToken);

    /// <summary>Deletes an object, if it exists.</summary>
    Task DeleteAsync(string key, CancellationToken cancellationToken);

    /// <summary>All objects in a folder, such as "chunks/", and below it, in any order.</summary>
    IAsyncEnumerable<StoredObject> ListAsync(string folder, CancellationToken cancellationToken);
}
