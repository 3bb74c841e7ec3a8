using Ublk.Common;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups;

/// <summary>Stores an image in format 1: each MiB is an object of its own.</summary>
internal sealed class ChunkedWriter(BackupRepository repository, BackupTransfer transfer)
{
    /// <summary>Stores what has changed since a backup, and returns all chunks of the new one.</summary>
    /// <param name="data">Where the image may hold data.</param>
    /// <param name="since">Null to read all data.</param>
    public async Task<IReadOnlyList<ChunkEntry>> StoreAsync(
        string volume, IReadOnlyList<ByteRange> data, Increment? since, CancellationToken ended)
    {
        BackupPlan plan = since is null ? BackupPlan.Full(data)
            : BackupPlan.Increment(
                transfer.Image.SizeBytes, data, since.Parent, since.Changed, transfer.Stock.Has);
        if (plan.Kept.Count + plan.Reads.Count > Manifest.MaxChunks)
        {
            throw new CommandException(
                ExitCode.Unsupported, $"volume {volume} has more data than the " +
                $"{Sizes.Format((long)Manifest.MaxChunks * Manifest.ChunkBytes)} that format 1 can hold",
                "see: qublk backup upgrade --help");
        }

        transfer.ExpectedBytes = plan.Reads.Sum(part => part.LengthBytes);
        List<ChunkEntry> chunks = new(plan.Reads.Count);
        await repository.ForEachAsync(plan.Reads, async (part, buffer, token) =>
        {
            Memory<byte> plain = await ReadAsync(part, buffer, token);
            if (!plain.Span.ContainsAnyExcept((byte)0))
            {
                return;
            }

            ChunkName name = repository.NameOf(plain.Span);
            lock (chunks)
            {
                chunks.Add(new ChunkEntry(BackupPlan.NumberOf(part), name));
            }

            if (transfer.Claims(name))
            {
                await transfer.PutAsync(name, isPack: false, repository.Encode(plain.Span), token);
            }
        }, ended);
        return plan.With(chunks);
    }

    // Returns the whole chunk in which the part lies.
    private async Task<Memory<byte>> ReadAsync(ByteRange part, Memory<byte> buffer, CancellationToken ended)
    {
        Memory<byte> plain = buffer[..Manifest.LengthOf(BackupPlan.NumberOf(part), transfer.Image.SizeBytes)];
        if (part.LengthBytes < plain.Length)
        {
            plain.Span.Clear();
        }

        await transfer.ReadAsync(
            part.OffsetBytes,
            plain.Slice((int)(part.OffsetBytes % Manifest.ChunkBytes), (int)part.LengthBytes),
            ended);
        return plain;
    }
}
