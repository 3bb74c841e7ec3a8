using System.Diagnostics;
using System.Globalization;
using System.Runtime.CompilerServices;
using Ublk.Backups;
using Ublk.Backups.Packs;
using Ublk.Replication.Snapshots;
using Ublk.Wire.Ids;

namespace Ublk.Tests.Unit.Backups;

/// <summary>
/// What the lists of a large volume's backups cost. The manifests and the indexes of sections are real files.
/// The packs of data are only listed, so a restore and a verification end when they ask for the first.
/// </summary>
internal sealed class ManifestBench(IObjectStore files, int chunks) : IObjectStore, IFrozenImage
{
    private const int ChangedChunks = 256;
    private const int ChunksInPack = 16, ChunksInSegment = 64;

    private static readonly Attendance s_attendance = new(TimeProvider.System, TimeSpan.Zero);

    private ulong _sequence = 1;

    public string Address => files.Address;

    public long SizeBytes => (long)chunks * Manifest.ChunkBytes;

    public int BlockBytes => 4096;

    public ChangeMark Mark => new(new VolumeId(7), 1, 1, _sequence);

    public static async Task<int> RunAsync(string directory)
    {
        int gibibytes = int.Parse(
            Environment.GetEnvironmentVariable("DATA_GIB") ?? "16384", CultureInfo.InvariantCulture);
        var bench = new ManifestBench(new DirectoryStore($"{directory}/repository"), gibibytes << 10);
        _ = await BackupRepository.CreateAsync(bench, [], key: null);
        using BackupRepository repository = await BackupRepository.OpenAsync(bench, default);
        await bench.GenerateAsync(repository);
        Console.WriteLine($"{gibibytes} GiB of data\n\n| command | s | processor, s | peak memory, GiB |");
        await MeasureAsync("run", () => bench.BackUpAsync(repository));
        IReadOnlyList<string> all = await repository.BackupsAsync(default);
        await MeasureAsync("list", () => new Verification(repository, s_attendance).ListAsync(all, default));
        await MeasureAsync("restore", async () =>
        {
            string name = await repository.FindAsync("db", s_attendance.Time, default);
            Manifest manifest = await repository.ReadAsync(name, default);
            var reader = new BackupReader(repository, manifest);
            _ = await reader.DataAsync(default);
            await reader.ReadAsync(bench.SizeBytes - 4096, new byte[4096], default);
        });
        await MeasureAsync(
            "verify", () => new Verification(repository, s_attendance).ReadAsync(all, default));
        await MeasureAsync("prune", () => new Pruning(repository, s_attendance).RunAsync(
            new PruneRequest("db", new Retention(Last: 1), [], TakesUnfinished: false), false, default));
        return 0;
    }

    public async Task<byte[]?> GetAsync(string key, ByteRange? part, CancellationToken cancellationToken) =>
        await files.GetAsync(key, part, cancellationToken) ??
        (key.StartsWith("packs/", StringComparison.Ordinal) ? throw new OperationCanceledException() : null);

    public Task PutAsync(string key, ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken) =>
        files.PutAsync(key, bytes, cancellationToken);

    public Task FlushAsync(CancellationToken cancellationToken) => files.FlushAsync(cancellationToken);

    public Task DeleteAsync(string key, CancellationToken cancellationToken) =>
        files.DeleteAsync(key, cancellationToken);

    public async IAsyncEnumerable<StoredObject> ListAsync(
        string folder, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (StoredObject found in files.ListAsync(folder, cancellationToken))
        {
            yield return found;
        }

        for (int number = 0; folder == "packs/" && number < chunks; number += ChunksInPack)
        {
            string name = NameOf(number).ToString();
            yield return new StoredObject($"packs/{name.AsSpan(0, 2)}/{name}", 8_000_000, default);
        }
    }

    public ValueTask ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        _ = BitConverter.TryWriteBytes(buffer.Span, offsetBytes + 1);
        return ValueTask.CompletedTask;
    }

    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<ByteRange>>([new ByteRange(0, SizeBytes)]);

    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) => Task.FromResult<IReadOnlyList<ByteRange>?>(
        [new ByteRange(0, ChangedChunks * Manifest.ChunkBytes)]);

    public void Dispose() => files.Dispose();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private static ChunkName NameOf(int number)
    {
        ulong mixed = (ulong)(number + 1) * 0x9E3779B97F4A7C15;
        return new ChunkName(new UInt128(mixed, ~mixed), new UInt128(mixed >> 7, (ulong)number));
    }

    private static async Task MeasureAsync(string command, Func<Task> work)
    {
        // Gives back what the step before has used, once its frames are gone, and resets the peak.
        await Task.Delay(TimeSpan.FromSeconds(1), TimeProvider.System);
        GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
        await File.WriteAllTextAsync("/proc/self/clear_refs", "5");
        (long began, TimeSpan used) = (Stopwatch.GetTimestamp(), Environment.CpuUsage.TotalTime);
        try
        {
            await work();
        }
        catch (OperationCanceledException)
        {
            command += ", up to the first data";
        }

        using var self = Process.GetCurrentProcess();
        Console.WriteLine($"| {command} | {Stopwatch.GetElapsedTime(began).TotalSeconds:0.0} | " +
            $"{(Environment.CpuUsage.TotalTime - used).TotalSeconds:0.0} | " +
            $"{self.PeakWorkingSet64 / (double)(1 << 30):0.00} |");
    }

    private static SegmentIndex SegmentOf(long segment) => new(
        from chunk in Enumerable.Range((int)segment * ChunksInSegment, ChunksInSegment)
        let place = chunk % ChunksInPack
        let blob = new Blob(
            NameOf(chunk - place), place * 500_000, 500_000, Manifest.ChunkBytes, NameOf(~chunk - 1))
        select new Extent((long)chunk * Manifest.ChunkBytes, Manifest.ChunkBytes, 0, blob));

    private async Task<Blob> PutIndexAsync(BackupRepository repository, byte[] text)
    {
        NewBlob blob = repository.EncodeIndex(text);
        await PutAsync(repository.KeyOf(blob.Name, isPack: true), blob.Stored, default);
        return new Blob(blob.Name, 0, blob.Stored.Length, blob.PlainBytes, blob.Name);
    }

    // Only the segments that the run changes get a real index.
    private async Task GenerateAsync(BackupRepository repository)
    {
        List<SectionEntry> sections = [];
        foreach (ByteRange section in RangeCuts.Cut(new(0, SizeBytes), SectionIndex.SectionBytes))
        {
            List<SegmentEntry> segments = [];
            foreach (long number in RangeCuts.Cut(section, SegmentIndex.SegmentBytes)
                .Select(part => part.OffsetBytes / SegmentIndex.SegmentBytes))
            {
                SegmentIndex index = SegmentOf(number);
                segments.Add(new SegmentEntry(
                    number,
                    number < ChangedChunks / ChunksInSegment ? await PutIndexAsync(repository, index.ToText())
                        : index.Extents[0].Blob,
                    index.Mask,
                    [.. index.Extents.Select(one => (one.Blob.Holder, (long)ChunksInPack << 20))
                        .Distinct()]));
            }

            var all = new SectionIndex(segments, segments.SelectMany(one => one.Packs).ToDictionary());
            sections.Add(new SectionEntry(
                sections.Count, section.LengthBytes, await PutIndexAsync(repository, all.ToText())));
        }

        var source = new BackupSource("db", DateTimeOffset.UnixEpoch);
        await repository.PutAsync(
            new Manifest(source, SizeBytes, BlockBytes, Mark, new PackLayout(sections)), default);
        await FlushAsync(default);
    }

    private async Task BackUpAsync(BackupRepository repository)
    {
        _sequence++;
        await using RepositoryLock held =
            await RepositoryLock.TakeAsync(this, LockKind.Run, s_attendance, default);
        _ = await new BackupRun(repository, held, s_attendance).RunAsync(
            [new(this, new BackupSource("db", DateTimeOffset.UnixEpoch.AddDays(1)))], default);
    }
}
