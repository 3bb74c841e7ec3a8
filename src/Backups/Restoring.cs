using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.Replication.Snapshots;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Backups;

/// <summary>Writes a backup as a raw image.</summary>
internal sealed class Restoring(BackupRepository repository, Manifest manifest, Attendance attendance)
{
    // Some devices write their zeros slowly; a signal is noticed between two steps.
    private const long ZeroStepBytes = 256 << 20;

    private readonly ConcurrentBag<ChunkEntry> _lost = [];

    /// <summary>Whether a chunk that cannot be read becomes zeros, instead of ending the restore.</summary>
    public bool SkipsDamaged { get; init; }

    /// <summary>The parts of the image that were skipped, in order.</summary>
    public IReadOnlyList<ByteRange> Lost
    {
        get
        {
            List<ByteRange> ranges = [];
            foreach (ChunkEntry chunk in _lost.OrderBy(chunk => chunk.Number))
            {
                ByteRange.Append(ranges, new ByteRange(chunk.OffsetBytes, manifest.LengthOf(chunk.Number)));
            }

            return ranges;
        }
    }

    /// <summary>
    /// Restores to a sparse file, which gets its name only when it is whole, or to a device.
    /// </summary>
    /// <param name="path">A full path, and no symbolic link.</param>
    /// <param name="overwrites">Whether what is there may be lost.</param>
    public async Task ToPathAsync(string path, bool overwrites, CancellationToken ended)
    {
        if (Directory.Exists(path) || !Directory.Exists(Path.GetDirectoryName(path)))
        {
            throw Directory.Exists(path)
                ? new CommandException(ExitCode.Usage, $"{path} is a directory", "name a file in it")
                : new CommandException(
                    ExitCode.NotFound, $"there is no directory {Path.GetDirectoryName(path)}");
        }

        bool exists = Path.Exists(path);
        if (exists && !overwrites)
        {
            throw new CommandException(ExitCode.Busy,
                $"{path} exists",
                "name a new file, or replace its contents with --overwrite");
        }

        // Refuses what is mounted or served, and what is neither a file nor a block device.
        using BlockImage? old = exists ? BlockImage.Open(path, readOnly: false, DirectMode.Off) : null;
        if (old is { IsBlockDevice: true })
        {
            await ToDeviceAsync(old, ended);
            return;
        }

        using var file = new PartialFile($"{path}.partial-", manifest.SizeBytes);
        await CopyAsync(file.Write, ended);
        file.Finish(path, overwrites);
    }

    /// <summary>
    /// Restores to a scratch file, and compares what that file then holds with the manifest.
    /// </summary>
    public async Task TryAsync(PartialFile file, CancellationToken ended)
    {
        await CopyAsync(file.Write, ended);
        file.Sync();
        await repository.ForEachAsync(manifest.Chunks, async (chunk, buffer, token) =>
        {
            int length = await RandomAccess.ReadAsync(file.Handle, buffer, chunk.OffsetBytes, token);
            if (repository.NameOf(buffer.Span[..length]) != chunk.Name)
            {
                throw new IOException(
                    $"{file.Name} does not hold what was written to it at {chunk.Number} MiB; " +
                    "check that disk, and this host's memory");
            }
        }, ended);
    }

    private static void Write(FileHandle device, string path, ReadOnlySpan<byte> bytes, long offsetBytes)
    {
        for (int done = 0, count; done < bytes.Length; done += count)
        {
            count = device.WriteAt(bytes[done..], offsetBytes + done);
            Check(count == 0 ? -Errno.ENOSPC : count, $"write {path}");
        }
    }

    private static void Check(int result, string what)
    {
        if (result < 0)
        {
            throw new SystemCallException(what, result);
        }
    }

    private async Task ToDeviceAsync(BlockImage target, CancellationToken ended)
    {
        if (target.SizeBytes < manifest.SizeBytes)
        {
            throw new CommandException(ExitCode.BadImage,
                $"{target.Path} has {target.SizeBytes} bytes, and {manifest.Id} needs {manifest.SizeBytes}");
        }

        // A device has no second name to write under, so a missing chunk is looked for beforehand.
        ChunkIndex stock = await repository.StockAsync(ended);
        stock.Archived.Clear(); // The operator may have ordered them.
        if (!SkipsDamaged && stock.ProblemOf(manifest) is { } problem)
        {
            throw repository.NotWhole(manifest.Id, problem);
        }

        using FileHandle device = FileHandle.Open(target.Path, FileAccess.ReadWrite);
        try
        {
            long start = 0;
            foreach (ChunkEntry chunk in manifest.Chunks)
            {
                Zero(device, target.Path, start, chunk.OffsetBytes, ended);
                start = chunk.OffsetBytes + Manifest.ChunkBytes;
            }

            Zero(device, target.Path, start, manifest.SizeBytes, ended);
            await CopyAsync((bytes, offset) => Write(device, target.Path, bytes, offset), ended);
            Check(device.Sync(), $"sync {target.Path}");
        }
        catch
        {
            attendance.Remark($"{target.Path} now holds a part of the backup; do not use it");
            throw;
        }
    }

    // The end of an image need not be the end of one of the device's blocks.
    private static void Zero(FileHandle device, string path, long start, long end, CancellationToken ended)
    {
        long whole = end - (end % Manifest.ChunkBytes);
        for (long at = start; at < whole; at += ZeroStepBytes)
        {
            ended.ThrowIfCancellationRequested();
            Check(device.Zero(at, Math.Min(ZeroStepBytes, whole - at)), $"zero {path}");
        }

        if (start < end)
        {
            Write(device, path, new byte[end - whole], whole);
        }
    }

    private async Task CopyAsync(Action<ReadOnlySpan<byte>, long> write, CancellationToken ended)
    {
        int done = 0;
        try
        {
            await repository.ForEachAsync(manifest.Chunks, async (chunk, buffer, token) =>
            {
                Memory<byte> plain = buffer[..manifest.LengthOf(chunk.Number)];
                await ReadAsync(chunk, plain, token);
                write(plain.Span, chunk.OffsetBytes);
                attendance.Progress((double)Interlocked.Increment(ref done) / manifest.Chunks.Count);
            }, ended);
        }
        catch (DamageException damage)
        {
            throw repository.NotWhole(manifest.Id, damage.Message);
        }
    }

    private async Task ReadAsync(ChunkEntry chunk, Memory<byte> plain, CancellationToken ended)
    {
        try
        {
            await repository.RestoreChunkAsync(chunk.Name, plain, ended);
        }
        catch (Exception failure) when (
            SkipsDamaged && failure is DamageException or (IOException and not IHasExitCode))
        {
            plain.Span.Clear();
            _lost.Add(chunk);
        }
    }
}
