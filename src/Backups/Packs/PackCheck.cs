using Ublk.Common;

namespace Ublk.Backups.Packs;

/// <summary>What is left of the time for checks. A schedule stops a run after 20 hours.</summary>
internal sealed class CheckTime
{
    public TimeSpan Left { get; set; } = TimeSpan.FromHours(6);
}

/// <summary>
/// Reads a part of the packs that a run builds on, so that it stores again what has rotted. Each pack has a
/// fixed moment in a cycle, and the first run after that moment reads it. So nothing needs to be remembered.
/// </summary>
/// <param name="time">When it is over, the other packs wait for the next cycle.</param>
internal sealed class PackCheck(
    BackupRepository repository, BackupTransfer transfer, Attendance attendance, CheckTime time)
{
    /// <summary>Short enough that a nightly schedule checks all within a month.</summary>
    public static readonly TimeSpan Cycle = TimeSpan.FromDays(28);

    // A few hours on a slow link.
    private const long MostRenewedBytes = 64L << 30;

    /// <summary>The size of the packs that it has checked.</summary>
    public long ReadBytes { get; private set; }

    /// <summary>
    /// Whether the backup lacks a pack or an index, or has one that is known to be damaged.
    /// </summary>
    public bool HasFoundLosses { get; private set; }

    /// <summary>Whether a pack's moment lies after one time, and not after another.</summary>
    public static bool IsDue(ChunkName pack, DateTimeOffset after, DateTimeOffset until)
    {
        long phase = (long)((ulong)pack.High % (ulong)Cycle.Ticks);
        return (until.UtcTicks + phase) / Cycle.Ticks > (after.UtcTicks + phase) / Cycle.Ticks;
    }

    /// <summary>Checks the packs of a backup that have become due since it was taken.</summary>
    /// <returns>How many are damaged. The run no longer trusts them.</returns>
    public async Task<int> RunAsync(Increment since, DateTimeOffset now, CancellationToken ended)
    {
        Manifest parent = since.Parent;
        ILookup<bool, ChunkName> bySeal = (await ChooseAsync(since, now, ended)).Shuffle()
            .ToLookup(pack => PackSeal.SizeOf(pack) is not null);
        var verification = new Verification(repository, attendance);
        List<ChunkName> damaged = [];
        long began = attendance.Time.GetTimestamp();
        using var limit = new CancellationTokenSource(time.Left, attendance.Time);
        using var over = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, ended);
        try
        {
            await foreach ((ChunkName pack, bool isWhole) in ReadAhead.SelectAsync(
                bySeal[true], repository.PacksInFlight,
                async (pack, token) => (pack, await IsWholeAsync(pack, token)), over.Token))
            {
                ReadBytes += SizeOf(pack);
                damaged.AddRange(isWhole ? [] : [pack]);
            }

            if (bySeal[false].ToHashSet() is { Count: > 0 } unsealed)
            {
                _ = await verification.ReadAsync(parent, unsealed.Contains, over.Token);
                ReadBytes += unsealed.Sum(SizeOf);
            }
        }
        catch (OperationCanceledException) when (!ended.IsCancellationRequested)
        {
            attendance.Warn($"there is no time to check all that is due of {parent.Id}; to check all: " +
                repository.VerifyLine);
        }

        time.Left -= TimeSpan.FromTicks(
            Math.Min(time.Left.Ticks, attendance.Time.GetElapsedTime(began).Ticks));
        damaged.AddRange(verification.Damaged);
        foreach (ChunkName pack in damaged)
        {
            await transfer.DistrustAsync(pack);
        }

        return damaged.Count;
    }

    private long SizeOf(ChunkName pack) => transfer.Stock.Objects[pack].SizeBytes;

    private async Task<HashSet<ChunkName>> ChooseAsync(
        Increment since, DateTimeOffset now, CancellationToken ended)
    {
        Manifest parent = since.Parent;
        HashSet<ChunkName> due = [];
        long renewedBytes = 0;
        await foreach ((SectionEntry entry, SectionIndex? section) in
            since.Layout.SectionsAsync(new(repository, parent.SizeBytes), ended))
        {
            // A pack without a seal may have been taken out below.
            HasFoundLosses |= section?.Packs.Any(
                pack => PackSeal.SizeOf(pack) is not null && !transfer.Stock.Has(pack)) != false;
            foreach (ChunkName pack in (section?.Packs ?? []).Append(entry.Index.Holder)
                .Where(pack => IsDue(pack, parent.Source.TakenAt, now) && transfer.Stock.Has(pack)))
            {
                if (!repository.Config.IsEncrypted || PackSeal.SizeOf(pack) is not null ||
                    section?.PackBytes.ContainsKey(pack) != true)
                {
                    _ = due.Add(pack);
                }
                else if (renewedBytes < MostRenewedBytes)
                {
                    // Only the restore key could check it, so its data gets a pack with a seal instead.
                    renewedBytes += SizeOf(pack);
                    _ = transfer.Stock.Objects.Remove(pack);
                }
            }
        }

        return due;
    }

    private async Task<bool> IsWholeAsync(ChunkName pack, CancellationToken ended)
    {
        try
        {
            string key = repository.KeyOf(pack, isPack: true);
            return PackSeal.IsWhole(pack, await repository.GetDataAsync(key, null, (int)SizeOf(pack), ended));
        }
        catch (IOException failure) when (failure is DamageException or not IHasExitCode)
        {
            return false;
        }
    }
}
