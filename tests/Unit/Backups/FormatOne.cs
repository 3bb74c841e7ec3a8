using System.Text;
using Ublk.Backups;
using Ublk.Backups.Packs;
using Ublk.Replication.Snapshots;

namespace Ublk.Tests.Unit.Backups;

/// <summary>
/// Stores backups as the releases before 0.5 did, for the tests of what reads and prunes them.
/// StoredReleaseTests has those that the releases themselves have stored.
/// </summary>
internal static class FormatOne
{
    public static async Task<RunReport> StoreAsync(BackupRepository repository, BackupInput input)
    {
        (IFrozenImage image, BackupSource source) = input;
        List<string> chunks = [];
        foreach (long number in
            RangeCuts.ByUnit(await image.DataAsync(default), Manifest.ChunkBytes).Select(part => part.Key))
        {
            byte[] plain = new byte[Manifest.LengthOf(number, image.SizeBytes)];
            await image.ReadAsync(number * Manifest.ChunkBytes, plain, default);
            if (plain.ContainsAnyExcept((byte)0))
            {
                NewBlob chunk = repository.EncodeData(plain);
                await repository.Store.PutAsync(repository.KeyOf(chunk.Name, false), chunk.Stored, default);
                chunks.Add($"{number} {chunk.Name}");
            }
        }

        var head = new Manifest(source, image.SizeBytes, image.BlockBytes, image.Mark, PackLayout.Empty);
        string[] lines = [.. Encoding.UTF8.GetString(head.ToFile().Span).Split('\n')[1..^2], .. chunks];
        await repository.Store.FlushAsync(default);
        await repository.Store.PutAsync(
            $"backups/{head.Id}", CheckedText.Write("qublk-backup", 1, lines, repository.NamingKey), default);
        await repository.Store.FlushAsync(default);
        return new RunReport
        {
            Repository = repository.Address, Backup = head.Id, TakenAt = source.TakenAt, IsProtected = false,
            SizeBytes = image.SizeBytes, DataBytes = 0, ReadBytes = 0, StoredBytes = 0, StoredChunks = 0,
            MendedChunks = 0, Seconds = 0,
        };
    }
}
