using System.Runtime.CompilerServices;
using Ublk.Backups;
using Ublk.Replication.Snapshots;

namespace Ublk.Tests.Unit.Backups;

/// <summary>A store that tells a test of each operation first, which may then fail it.</summary>
/// <param name="before">Gets the verb and the key.</param>
internal sealed class WatchedStore(IObjectStore store, Action<string, string> before) : IObjectStore
{
    public string Address => store.Address;

    /// <summary>Gets the key of each read, which waits for the result.</summary>
    public Func<string, Task> Delay { get; init; } = _ => Task.CompletedTask;

    public async Task<byte[]?> GetAsync(string key, ByteRange? part, CancellationToken cancellationToken)
    {
        before(part is null ? "get" : $"get {part.Value.LengthBytes}", key);
        await Delay(key);
        return await store.GetAsync(key, part, cancellationToken);
    }

    public async Task PutAsync(string key, ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
    {
        before("put", key);
        await store.PutAsync(key, bytes, cancellationToken);
    }

    public async Task FlushAsync(CancellationToken cancellationToken)
    {
        before("flush", "");
        await store.FlushAsync(cancellationToken);
    }

    public async Task DeleteAsync(string key, CancellationToken cancellationToken)
    {
        before("delete", key);
        await store.DeleteAsync(key, cancellationToken);
    }

    public async IAsyncEnumerable<StoredObject> ListAsync(
        string folder, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        before("list", folder);
        await foreach (StoredObject found in store.ListAsync(folder, cancellationToken))
        {
            yield return found;
        }
    }

    public void Dispose() => store.Dispose();
}
