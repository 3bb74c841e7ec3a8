using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.Replication.Snapshots;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Backups;

/// <summary>Writes a backup as a raw image.</summary>
internal sealed class Restoring(BackupRepository repository, Manifest manifest, Attendance attendance)
{
    // Some devices write their zeros slowly; a signal is noticed between two steps.
    private const long ZeroStepBytes = 256 << 20;

    private readonly ConcurrentBag<ByteRange> _lost = [];

    /// <summary>Whether what cannot be read becomes zeros, instead of ending the restore.</summary>
    public bool SkipsDamaged { get; init; }

    /// <summary>The parts of the image that were skipped, in order.</summary>
    public IReadOnlyList<ByteRange> Lost
    {
        get
        {
            List<ByteRange> ranges = [];
            foreach (ByteRange range in _lost.OrderBy(range => range.OffsetBytes))
            {
                ByteRange.Append(ranges, range);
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

        ReplicaFormat.RequireNoReplica(path, "restore to a new file");
        if (old is { IsBlockDevice: true })
        {
            await ToDeviceAsync(old, ended);
            return;
        }

        using var file = new PartialFile($"{path}.partial-", manifest.SizeBytes);
        await CopyAsync(file.Write, ended);
        file.Finish(path, overwrites);
    }

    /// <summary>Reads, decrypts and verifies all that a restore would, and writes nothing.</summary>
    public Task TryAsync(CancellationToken ended) => CopyAsync((_, _) => { }, ended);

    /// <summary>
    /// Restores to a scratch file, and compares what that file then holds with what was read.
    /// </summary>
    public async Task TryAsync(PartialFile file, CancellationToken ended)
    {
        ConcurrentBag<(long OffsetBytes, ChunkName Name)> written = [];
        await CopyAsync((bytes, offset) =>
        {
            file.Write(bytes, offset);
            written.Add((offset, repository.NameOf(bytes)));
        }, ended);
        file.Sync();
        await repository.ForEachAsync(written.OrderBy(one => one.OffsetBytes), async (chunk, buffer, token) =>
        {
            int length = await RandomAccess.ReadAsync(file.Handle, buffer, chunk.OffsetBytes, token);
            if (repository.NameOf(buffer.Span[..length]) != chunk.Name)
            {
                throw new IOException(
                    $"{file.Name} does not hold what was written to it at {chunk.OffsetBytes >> 20} MiB; " +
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

        // A device has no second name to write under, so a missing object is looked for beforehand.
        ChunkIndex stock = await repository.StockAsync(ended);
        stock.TrustsArchive = true;
        var needs = new BackupNeeds(repository, stock);
        if (!SkipsDamaged && await needs.ObstacleToAsync(manifest, attendance, ended) is { } problem)
        {
            throw repository.NotWhole(manifest.Id, problem);
        }

        using FileHandle device = FileHandle.Open(target.Path, FileAccess.ReadWrite);
        try
        {
            IReadOnlyList<ByteRange> data = await new BackupReader(repository, manifest).DataAsync(ended);
            foreach (ByteRange hole in DataRanges.Without([new(0, manifest.SizeBytes)], data))
            {
                Zero(device, target.Path, hole.OffsetBytes, hole.EndBytes, ended);
            }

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
        var reader = new BackupReader(repository, manifest) { OnLost = SkipsDamaged ? _lost.Add : null };
        IReadOnlyList<ByteRange> data = await reader.DataAsync(ended);
        (long doneBytes, double allBytes) = (0, data.Sum(range => range.LengthBytes));
        try
        {
            IEnumerable<ByteRange> parts =
                data.SelectMany(range => RangeCuts.Cut(range, Manifest.ChunkBytes));
            await repository.ForEachAsync(parts, async (part, buffer, token) =>
            {
                Memory<byte> plain = buffer[..(int)part.LengthBytes];
                await reader.ReadAsync(part.OffsetBytes, plain, token);
                write(plain.Span, part.OffsetBytes);
                attendance.Progress(Interlocked.Add(ref doneBytes, plain.Length) / allBytes);
            }, ended);
        }
        catch (DamageException damage)
        {
            throw repository.NotWhole(manifest.Id, damage.Message);
        }
    }
}
