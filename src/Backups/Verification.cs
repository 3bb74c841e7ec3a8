using System.Collections.Concurrent;
using Ublk.Common;

namespace Ublk.Backups;

/// <summary>A backup, and whether it can be restored. Most is null if its manifest is damaged.</summary>
internal sealed record BackupState
{
    public required string Backup { get; init; }

    public required string Volume { get; init; }

    /// <summary>The ID that 'volume show' gives; it tells volumes of one name apart.</summary>
    public string? VolumeId { get; init; }

    /// <summary>The volume's claim in Kubernetes, as NAMESPACE/NAME; null for none.</summary>
    public string? Claim { get; init; }

    /// <summary>Whether the checks that were made found nothing.</summary>
    public bool IsWhole => Problem is null;

    public string? Problem { get; init; }

    /// <summary>Whether no retention deletes it.</summary>
    public bool IsProtected { get; init; }

    public DateTimeOffset? TakenAt { get; init; }

    public string? Snapshot { get; init; }

    /// <summary>crash, or frozen.</summary>
    public string? Consistency { get; init; }

    public long? SizeBytes { get; init; }

    /// <summary>The chunks that are not holes.</summary>
    public long? DataBytes { get; init; }

    public string? Mark { get; init; }

    public static BackupState Of(string name, Manifest? manifest, string? problem) => new()
    {
        Backup = name, Volume = BackupNames.VolumeOf(name), Problem = problem,
        TakenAt = BackupNames.TimeOf(name), VolumeId = manifest?.Mark.Volume.ToString(),
        Snapshot = manifest?.Source.Snapshot, Consistency = manifest?.Source.Consistency,
        SizeBytes = manifest?.SizeBytes, DataBytes = manifest?.DataBytes, Mark = manifest?.Mark.ToString(),
        Claim = ClaimLabels.ClaimOf(manifest?.Labels),
    };
}

/// <summary>Finds out which backups are whole. A chunk that several of them share is read once.</summary>
internal sealed class Verification(BackupRepository repository, Attendance attendance)
{
    // So many failures in a row mean that the store is away, which says nothing about its chunks.
    private const int MostFailures = 32;

    private readonly ConcurrentDictionary<ChunkName, string> _problems = new();
    private readonly HashSet<ChunkName> _read = [];
    private int _failures;

    /// <summary>Judges backups by their manifests and by the list of chunks; needs no key.</summary>
    public async Task<IReadOnlyList<BackupState>> ListAsync(
        IReadOnlyList<string> names, CancellationToken ended)
    {
        ChunkIndex stock = await repository.StockAsync(ended);
        return await JudgeAsync(names, (manifest, _) => Task.FromResult(stock.ProblemOf(manifest)), ended);
    }

    /// <summary>Reads every chunk of some backups, and notes the damaged ones for the next run.</summary>
    public async Task<IReadOnlyList<BackupState>> ReadAsync(
        IReadOnlyList<string> names, CancellationToken ended)
    {
        HashSet<ChunkName> noted = await repository.DamagedAsync(ended);
        IReadOnlyList<BackupState> states = await JudgeAsync(names, async (manifest, place) =>
        {
            await ReadAsync(manifest, part => attendance.Progress((place + part) / names.Count), ended);
            ChunkEntry[] bad = [.. manifest.Chunks.Where(chunk => _problems.ContainsKey(chunk.Name))];
            return bad.Length == 0 ? null : $"{bad.Length} of its {manifest.Chunks.Count} chunks cannot be " +
                $"restored, the first at {bad[0].Number} MiB: {_problems[bad[0].Name]}";
        }, ended);
        await NoteAsync(noted, ended);
        return states;
    }

    private async Task<IReadOnlyList<BackupState>> JudgeAsync(
        IReadOnlyList<string> names, Func<Manifest, int, Task<string?>> judge, CancellationToken ended)
    {
        List<BackupState> states = [];
        foreach ((int place, string name) in names.Index())
        {
            (Manifest? manifest, string? problem) = await repository.TryReadAsync(name, ended);
            if (manifest is not null || problem is not null)
            {
                states.Add(BackupState.Of(name, manifest, problem ?? await judge(manifest!, place)));
            }
        }

        return states;
    }

    private Task ReadAsync(Manifest manifest, Action<double> progress, CancellationToken ended)
    {
        _ = _read.EnsureCapacity(manifest.Chunks.Count);
        int[] unread = [.. Enumerable.Range(0, manifest.Chunks.Count)
            .Where(place => _read.Add(manifest.Chunks[place].Name))];
        int done = 0;
        return repository.ForEachAsync(unread, async (place, buffer, token) =>
        {
            ChunkEntry chunk = manifest.Chunks[place];
            if (await ProblemOfAsync(chunk.Name, buffer[..manifest.LengthOf(chunk.Number)], token)
                is { } problem)
            {
                _problems[chunk.Name] = problem;
            }

            progress((double)Interlocked.Increment(ref done) / unread.Length);
        }, ended);
    }

    private async Task<string?> ProblemOfAsync(ChunkName name, Memory<byte> buffer, CancellationToken ended)
    {
        try
        {
            await repository.ReadChunkAsync(name, buffer, ended);
            Volatile.Write(ref _failures, 0);
            return null;
        }
        catch (DamageException damage)
        {
            return damage.Message;
        }
        catch (IOException failure) when (failure is not IHasExitCode)
        {
            if (Interlocked.Increment(ref _failures) >= MostFailures)
            {
                throw;
            }

            return failure.Message;
        }
    }

    // A damaged object is not deleted: the fault may be this host's, or its bytes may be worth a rescue.
    private async Task NoteAsync(HashSet<ChunkName> noted, CancellationToken ended)
    {
        ChunkName[] news =
        [
            .. _problems.Keys.Where(name => !noted.Contains(name)),
            .. noted.Where(name => _read.Contains(name) && !_problems.ContainsKey(name)),
        ];
        if (news.Length == 0)
        {
            return;
        }

        try
        {
            await repository.ForEachAsync(
                news, (name, _, token) => repository.NoteAsync(name, _problems.ContainsKey(name), token),
                ended);
            await repository.Store.FlushAsync(ended);
        }
        catch (IOException failure)
        {
            attendance.Remark(
                "the result is not recorded, so no later backup will repair these chunks: " +
                $"{failure.Message}");
        }
    }
}
