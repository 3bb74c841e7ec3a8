using System.Collections.Concurrent;
using System.IO.Enumeration;
using System.Runtime.CompilerServices;
using Ublk.Common;
using Ublk.Replication.Snapshots;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Backups;

/// <summary>
/// Objects as files below a directory. New ones wait in <see cref="Unfinished"/> until one sync has made a
/// whole batch durable, and only then get their names.
/// </summary>
internal sealed class DirectoryStore(string directory) : IObjectStore
{
    /// <summary>The folder of files that have no name yet; a crash leaves them there.</summary>
    public const string Unfinished = "tmp/";

    // A run that is killed stores at most this much again.
    private const long BatchBytes = 64 << 20;
    private const int BatchFiles = 1024;

    // More than an index has. Such data is used once, so it does not stay in the page cache.
    private const int LongBytes = 256 << 10;

    private const UnixFileMode Search =
        UnixFileMode.UserExecute | UnixFileMode.GroupExecute | UnixFileMode.OtherExecute;
    private const UnixFileMode Owner =
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;
    private const UnixFileMode Group =
        UnixFileMode.GroupRead | UnixFileMode.GroupWrite | UnixFileMode.GroupExecute;

    // Every repository has these files, and nothing writes into them.
    private static readonly string[] s_linkable = ["restore.sh", "spare/config", "config"];

    private readonly ConcurrentDictionary<string, bool> _links = new(StringComparer.Ordinal);
    private readonly Lock _gate = new();
    private readonly Lock _naming = new();
    private readonly HashSet<string> _changedFolders = new(StringComparer.Ordinal);
    private List<(string File, string Key)> _batch = [];
    private long _batchBytes;
    private UnixFileMode? _mode;

    // The open directory keeps its disk mounted.
    private (FileHandle Handle, (string?, ulong?) Place)? _held;

    // After a failed sync nobody knows what is on the disk, and a second sync would report success.
    private Exception? _failure;

    public string Address { get; } = Path.TrimEndingDirectorySeparator(Path.GetFullPath(directory));

    private (string?, ulong?) Place => (PathStatus.DeviceOf(Address), FileFacts.At(Address)?.Identity.Inode);

    /// <summary>Whether a key is that of a file which waits for its name.</summary>
    public static bool IsUnfinished(string key) =>
        key.StartsWith(Unfinished, StringComparison.Ordinal) && key.Length == Unfinished.Length + 32 &&
        key[Unfinished.Length..].All(char.IsAsciiHexDigitLower);

    public Task<byte[]?> GetAsync(string key, ByteRange? part, CancellationToken cancellationToken) =>
        Task.Run(() => Guard("read", key, () =>
        {
            NameBatch();
            try
            {
                return part is { } range ? PartOf(PathOf(key), range) : File.ReadAllBytes(PathOf(key));
            }
            catch (IOException absent) when (absent is FileNotFoundException or DirectoryNotFoundException)
            {
                return null;
            }
        }), cancellationToken);

    public Task PutAsync(string key, ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken) =>
        Task.Run(() => Guard("write", key, () => Put(key, bytes.Span)), cancellationToken);

    // In a batch of its own, because a batch that has failed fails every later flush.
    public async Task ReplaceAsync(string key, ReadOnlyMemory<byte> bytes)
    {
        RequireSamePlace();
        using var own = new DirectoryStore(Address);
        await own.PutAsync(key, bytes, CancellationToken.None);
        await own.FlushAsync(CancellationToken.None);
    }

    public Task FlushAsync(CancellationToken cancellationToken) =>
        Task.Run(() => Guard("sync", "", Flush), cancellationToken);

    public Task DeleteAsync(string key, CancellationToken cancellationToken) => Task.Run(
        () => Guard("delete", key, () =>
        {
            NameBatch();
            if (File.Exists(PathOf(key)))
            {
                File.Delete(PathOf(key));
                _ = _links.TryRemove(key, out _);
                Changed(key);
            }
        }),
        cancellationToken);

    public async IAsyncEnumerable<StoredObject> ListAsync(
        string folder, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        Stack<string> folders = new([folder]);
        while (folders.TryPop(out string? next))
        {
            foreach (StoredObject found in await Task.Run(
                () => Guard("list", next, () => List(next, folders)), cancellationToken))
            {
                yield return found;
            }
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            _batch.ForEach(waiting => Discard(waiting.File));
            _batch.Clear();
            _held?.Handle.Dispose();
        }
    }

    private static byte[] PartOf(string path, ByteRange part)
    {
        using FileStream file = File.OpenRead(path);
        file.Position = part.OffsetBytes;
        byte[] bytes = GC.AllocateUninitializedArray<byte>((int)part.LengthBytes);
        int length = file.ReadAtLeast(bytes, bytes.Length, throwOnEndOfStream: false);
        if (length >= LongBytes)
        {
            PageCache.Release(file.SafeFileHandle, part.OffsetBytes, length);
        }

        return length == bytes.Length ? bytes : bytes[..length];
    }

    private static void Discard(string file)
    {
        try
        {
            File.Delete(file);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // The next prune deletes it.
        }
    }

    private static void Sync(string path, bool wholeFilesystem)
    {
        using FileHandle handle = FileHandle.Open(path, FileAccess.Read);
        if ((wholeFilesystem ? handle.SyncFilesystem() : handle.Sync()) is < 0 and int result)
        {
            throw new SystemCallException($"sync {path}", result);
        }

        PageCache.Release(handle);
    }

    private List<StoredObject> List(string folder, Stack<string> below)
    {
        NameBatch();
        List<StoredObject> found = [];
        try
        {
            foreach ((bool isFolder, StoredObject entry) in new FileSystemEnumerable<(bool, StoredObject)>(
                PathOf(folder),
                (ref entry) => (entry.IsDirectory,
                    new StoredObject($"{folder}{entry.FileName}", entry.Length, entry.LastWriteTimeUtc)),
                new EnumerationOptions
                {
                    IgnoreInaccessible = false, AttributesToSkip = FileAttributes.None,
                }))
            {
                if (!isFolder)
                {
                    found.Add(entry);
                }
                else if (entry.Key != "lost+found")
                {
                    below.Push($"{entry.Key}/");
                }
            }
        }
        catch (DirectoryNotFoundException)
        {
            // As in a bucket, a folder without objects need not exist.
        }

        return found;
    }

    private void Put(string key, ReadOnlySpan<byte> bytes)
    {
        // An empty file is never seen in part, and needs no blocks.
        if (bytes.IsEmpty)
        {
            NameBatch();
            PutEmpty(key);
            Changed(key);
            return;
        }

        string fresh = Unfinished + HexIds.NextText();
        try
        {
            Write(fresh, bytes);
        }
        catch
        {
            Discard(PathOf(fresh));
            throw;
        }

        bool isFull;
        lock (_gate)
        {
            _batch.Add((PathOf(fresh), key));
            _batchBytes += bytes.Length;
            isFull = _batchBytes >= BatchBytes || _batch.Count >= BatchFiles;
            _batchBytes = isFull ? 0 : _batchBytes;
        }

        if (isFull)
        {
            NameBatch();
        }
    }

    // A full disk must be locked to be pruned, but XFS then creates no file. A second name of an old file
    // serves as well, as only a lock's name and time count. Such a lock must never be opened for writing.
    private void PutEmpty(string key)
    {
        if (_links.ContainsKey(key))
        {
            FileNames.Touch(PathOf(key));
            return;
        }

        try
        {
            Write(key, []);
        }
        catch (IOException full) when (full.HResult is Errno.ENOSPC or Errno.EDQUOT &&
            key.StartsWith(LockName.Folder, StringComparison.Ordinal))
        {
            // Names of one file share their time, so this lock would keep a crashed holder's alive.
            DateTime[] taken = [.. List(LockName.Folder, []).Select(other => other.Written.UtcDateTime)];
            if (s_linkable.Select(PathOf).FirstOrDefault(
                path => File.Exists(path) && !taken.Contains(File.GetLastWriteTimeUtc(path))) is not { } file)
            {
                throw;
            }

            _links[key] = true;
            FileNames.Link(file, PathOf(key));
            FileNames.Touch(PathOf(key));
        }
    }

    private void Write(string key, ReadOnlySpan<byte> bytes)
    {
        using var file = new FileStream(PathOf(key), new FileStreamOptions
        {
            UnixCreateMode = MakeFolderOf(key) & ~Search, Mode = FileMode.Create, Access = FileAccess.Write,
            Share = FileShare.ReadWrite, BufferSize = 0,
        });
        file.Write(bytes);
        if (bytes.Length >= LongBytes)
        {
            PageCache.Release(file.SafeFileHandle);
        }
    }

    // What is inside is open to the group as far as the directory itself is, and never to others.
    private UnixFileMode MakeFolderOf(string key)
    {
        UnixFileMode mode;
        lock (_gate)
        {
            if (_mode is null && !Directory.Exists(Address))
            {
                _ = Directory.CreateDirectory(Address, Owner);
                _ = _changedFolders.Add(Path.GetDirectoryName(Address)!);
            }

            mode = _mode ??= Owner | (File.GetUnixFileMode(Address) & Group);
        }

        for (int end = 0; (end = key.IndexOf('/', end + 1)) > 0;)
        {
            _ = Directory.CreateDirectory(PathOf(key[..end]), mode);
        }

        return mode;
    }

    private void NameBatch()
    {
        lock (_naming)
        {
            List<(string File, string Key)> batch;
            lock (_gate)
            {
                if (_batch.Count == 0)
                {
                    return;
                }

                (batch, _batch, _batchBytes) = (_batch, [], 0);
            }

            try
            {
                SyncAll([.. batch.Select(waiting => waiting.File)], wholeFilesystem: batch.Count > 1);
                foreach ((string file, string key) in batch)
                {
                    _ = MakeFolderOf(key);
                    File.Move(file, PathOf(key), overwrite: true);
                    Changed(key);
                }
            }
            catch (Exception failure)
            {
                _failure ??= failure;
                batch.ForEach(waiting => Discard(waiting.File));
                throw;
            }
        }
    }

    private void Flush()
    {
        lock (_naming)
        {
            NameBatch();
            if (_failure is not null)
            {
                throw new IOException(_failure.Message, _failure) { HResult = _failure.HResult };
            }

            string[] folders;
            lock (_gate)
            {
                folders = [.. _changedFolders];
                _changedFolders.Clear();
            }

            try
            {
                // Also for the names that a killed run has given, and this one relies on.
                SyncAll(folders, wholeFilesystem: true);
            }
            catch (IOException failure)
            {
                _failure = failure;
                throw;
            }
        }
    }

    // One sync of the filesystem writes many files in one go. It does not reach the server of every kind of
    // filesystem, and may hide errors, so each file is asked as well; by then that costs no writing.
    private void SyncAll(string[] paths, bool wholeFilesystem)
    {
        if (wholeFilesystem)
        {
            Sync(Address, wholeFilesystem: true);
        }

        Array.ForEach(paths, path => Sync(path, wholeFilesystem: false));
    }

    private void Changed(string key)
    {
        lock (_gate)
        {
            for (string? folder = Path.GetDirectoryName(key); folder is not null;
                folder = Path.GetDirectoryName(folder))
            {
                _ = _changedFolders.Add(PathOf(folder));
            }
        }
    }

    private string PathOf(string key) => Path.Join(Address, key);

    // After a lazy unmount or a move, the path would lead to another disk, perhaps the host's own.
    private void RequireSamePlace()
    {
        lock (_gate)
        {
            if (_held is null && Directory.Exists(Address) &&
                FileHandle.TryOpen(Address, FileAccess.Read, OpenOptions.None, out FileHandle? found) >= 0)
            {
                _held = (found!, Place);
            }

            if (_held is { } held && held.Place != Place)
            {
                throw new StoreGoneException(Address);
            }
        }
    }

    private void Guard(string verb, string key, Action work) => Guard(verb, key, () =>
    {
        work();
        return true;
    });

    private T Guard<T>(string verb, string key, Func<T> work)
    {
        RequireSamePlace();
        try
        {
            return work();
        }
        catch (UnauthorizedAccessException refusal)
        {
            throw new StoreRefusedException(
                $"cannot {verb} {PathOf(key)}: permission denied; run this as the repository's owner",
                refusal);
        }
        catch (IOException failure)
        {
            int number = failure is SystemCallException call ? call.Number : failure.HResult;
            throw number is Errno.ENOSPC or Errno.EDQUOT ? new StoreFullException(Address, failure)
                : new IOException($"cannot {verb} {PathOf(key)}: {failure.Message}", failure);
        }
    }
}
