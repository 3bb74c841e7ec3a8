using Microsoft.Win32.SafeHandles;
using Ublk.Common;
using Ublk.Uring.Native;

namespace Ublk.Backups;

/// <summary>A sparse image under a name of its own. It is deleted unless it gets its final name.</summary>
internal sealed class PartialFile : IDisposable
{
    private const int NonceDigits = 12;
    private const int PageBytes = 4096;

    // What lies so far behind a write has mostly reached the disk.
    private const long LagBytes = 32 << 20;

    private readonly FileStream _file;

    /// <summary>Creates it, and deletes what killed processes have left under the same prefix.</summary>
    /// <param name="prefix">The full path, but for a random ending.</param>
    public PartialFile(string prefix, long sizeBytes)
    {
        Sweep(prefix);
        Name = prefix + HexIds.NextText()[..NonceDigits];
        try
        {
            _file = new FileStream(Name, new FileStreamOptions
            {
                Mode = FileMode.CreateNew, Access = FileAccess.ReadWrite, Share = FileShare.ReadWrite,
                BufferSize = 0, UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
            });
        }
        catch (UnauthorizedAccessException)
        {
            throw new CommandException(
                ExitCode.NoPermission, $"cannot create a file in {Folder}: permission denied");
        }

        try
        {
            _file.SetLength(sizeBytes);
        }
        catch (Exception failure) when (failure is IOException or ArgumentOutOfRangeException)
        {
            Dispose();
            throw new IOException(
                $"the filesystem of {Folder} cannot hold a file of {Sizes.Format(sizeBytes)}", failure);
        }

        Handle = _file.SafeFileHandle;
    }

    public string Name { get; }

    public SafeFileHandle Handle { get; }

    private string Folder => Path.GetDirectoryName(Name)!;

    /// <summary>Writes all but the pages of zeros, which stay holes. Thread-safe.</summary>
    public void Write(ReadOnlySpan<byte> bytes, long offsetBytes)
    {
        for (int start = 0, at = 0; start < bytes.Length; at += PageBytes)
        {
            if (at < bytes.Length &&
                bytes[at..Math.Min(at + PageBytes, bytes.Length)].ContainsAnyExcept((byte)0))
            {
                continue;
            }

            try
            {
                RandomAccess.Write(Handle, bytes[start..Math.Min(at, bytes.Length)], offsetBytes + start);
            }
            catch (IOException full) when (full.HResult is Errno.ENOSPC or Errno.EDQUOT)
            {
                throw new IOException(
                    $"the disk of {Folder} is full; free some space, or name another place", full);
            }

            start = at + PageBytes;
        }

        // The disk works meanwhile, and the same few pages serve again and again.
        PageCache.Release(Handle, offsetBytes, bytes.Length);
        PageCache.Release(Handle, Math.Max(0, offsetBytes - LagBytes), bytes.Length);
    }

    /// <summary>Makes its bytes durable. Unlike the runtime's flush, this reports every failure.</summary>
    public void Sync()
    {
        using FileHandle again = FileHandle.Open(Name, FileAccess.Read);
        if (again.Sync() is < 0 and int result)
        {
            throw new SystemCallException($"sync {Name}", result);
        }
    }

    /// <summary>Gives it its final name, durably.</summary>
    public void Finish(string path, bool overwrites)
    {
        Sync();
        File.Move(Name, path, overwrites);
        DurableFile.SyncDirectory(Folder);
    }

    public void Dispose()
    {
        File.Delete(Name);
        _file.Dispose();
    }

    // An open one has a shared lock, which refuses this open.
    private static void Sweep(string prefix)
    {
        foreach (string path in Directory.EnumerateFiles(Path.GetDirectoryName(prefix)!).Where(path =>
            path.Length == prefix.Length + NonceDigits && path.StartsWith(prefix, StringComparison.Ordinal) &&
            path[prefix.Length..].All(char.IsAsciiHexDigitLower)))
        {
            try
            {
                using SafeFileHandle unused =
                    File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite, FileShare.None);
                File.Delete(path);
            }
            catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
            {
                // It is in use, or somebody else's.
            }
        }
    }
}
