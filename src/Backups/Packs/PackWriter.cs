using System.Buffers;
using System.Text;

namespace Ublk.Backups.Packs;

/// <summary>A blob that has no place yet.</summary>
internal sealed record NewBlob(ChunkName Name, int PlainBytes, byte[] Stored);

/// <summary>Joins blobs into packs, and uploads several of these at once. One call at a time.</summary>
internal sealed class PackWriter(BackupTransfer transfer, int uploadsInFlight)
{
    private readonly List<NewBlob> _open = [];
    private readonly Queue<Task> _uploads = new();
    private List<Blob> _placed = [];

    /// <summary>The plain bytes of the pack that is being filled.</summary>
    public long OpenBytes { get; private set; }

    public void Add(NewBlob blob)
    {
        _open.Add(blob);
        OpenBytes += blob.PlainBytes;
    }

    /// <summary>Ends the pack that is being filled, and begins its upload.</summary>
    public async Task ClosePackAsync(CancellationToken ended)
    {
        if (_open.Count == 0)
        {
            return;
        }

        // Packs of one name have the same blobs in the same places, whatever their encrypted bytes are.
        string contents = $"{string.Concat(_open.Select(blob => $"{blob.Name}{blob.Stored.Length:x8}"))}\n";
        int sizeBytes = _open.Sum(blob => blob.Stored.Length) + PackSeal.Bytes, at = 0;
        ChunkName pack =
            PackSeal.NameOf(ChunkName.Of(Encoding.ASCII.GetBytes(contents), key: null), sizeBytes);
        foreach ((ChunkName name, int plainBytes, byte[] stored) in _open)
        {
            _placed.Add(new Blob(pack, at, stored.Length, plainBytes, name));
            at += stored.Length;
        }

        if (transfer.Claims(pack))
        {
            if (_uploads.Count == uploadsInFlight)
            {
                await _uploads.Dequeue();
            }

            _uploads.Enqueue(UploadAsync(pack, [.. _open], sizeBytes, ended));
        }

        _open.Clear();
        OpenBytes = 0;
    }

    /// <summary>Ends the pack, and returns the places of all blobs since the last call, in order.</summary>
    public async Task<List<Blob>> PlaceAsync(CancellationToken ended)
    {
        await ClosePackAsync(ended);
        (List<Blob> placed, _placed) = (_placed, []);
        return placed;
    }

    /// <summary>Waits for all uploads.</summary>
    public Task DrainAsync() => Task.WhenAll(_uploads);

    private async Task UploadAsync(ChunkName pack, NewBlob[] blobs, int sizeBytes, CancellationToken ended)
    {
        using IMemoryOwner<byte> room = MemoryPool<byte>.Shared.Rent(sizeBytes);
        int at = 0;
        foreach (NewBlob blob in blobs)
        {
            blob.Stored.CopyTo(room.Memory[at..]);
            at += blob.Stored.Length;
        }

        PackSeal.Write(pack, room.Memory.Span[..sizeBytes]);
        await transfer.PutAsync(pack, room.Memory[..sizeBytes], ended);
    }
}
