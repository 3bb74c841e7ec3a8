using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Store;

/// <summary>The live page of a replica in its file, mapped shared. Used on one thread once made.</summary>
public sealed class ReplicaLiveFile : IDisposable
{
    private readonly string _path;
    private MemoryMapping _mapping;
    private FileHandle? _inMemory; // Null on a disk, where the page takes no memory that counts.
    private bool _isTrimmed;

    private ReplicaLiveFile(string path, MemoryMapping mapping)
    {
        _path = TargetOf(path); // The link lies on the replica's disk, which a loop must not wait for.
        _mapping = mapping;
        Page = new LivePage<MappedLiveMemory>(new MappedLiveMemory(mapping));
    }

    /// <summary>The page; replaced by <see cref="Grow"/>.</summary>
    public LivePage<MappedLiveMemory> Page { get; private set; }

    /// <summary>Why <see cref="Allocate"/> has failed; no operation may be applied then.</summary>
    internal string? Problem { get; private set; }

    /// <summary>Opens the live page of an image for writing; creates or extends the file.</summary>
    /// <param name="image">Path of the image; the caller holds its exclusive lock.</param>
    /// <param name="regions">Regions of the volume.</param>
    /// <exception cref="IOException">There is no space for it.</exception>
    public static ReplicaLiveFile Open(string image, int regions)
    {
        string path = ReplicaFormat.LivePath(image);
        return new ReplicaLiveFile(path, Map(path, LivePageLayout.BytesOf(regions)))
        {
            _inMemory = new DriveInfo(TargetOf(path)).DriveFormat == "tmpfs"
                ? FileHandle.Open(path, FileAccess.ReadWrite) : null,
        };
    }

    /// <summary>Opens the live page of an image for reading; null when there is none.</summary>
    public static ReplicaLiveFile? OpenExisting(string image)
    {
        string path = ReplicaFormat.LivePath(image);
        if (!File.Exists(path) || LengthOf(path) is var length &&
            (length < LivePageLayout.BytesOf(1) || length > LivePageLayout.BytesOf(MaxRegions)))
        {
            return null;
        }

        using FileHandle file = FileHandle.Open(path, FileAccess.Read);
        return new ReplicaLiveFile(path, MemoryMapping.Open(file, 0, length, writable: false));
    }

    /// <summary>The failure to reserve a page. It blames the run directory, not the replica's disk.</summary>
    /// <param name="path">The page's file, or the link to it.</param>
    /// <param name="result">−errno.</param>
    internal static ShortageException NoSpace(string path, int result) => new(
        $"the run directory has no space for {TargetOf(path)}: {Errno.Describe(result)}; free space in its " +
        "filesystem");

    /// <summary>Whether a process writes to the page. Copies of a replica share one page.</summary>
    public static bool IsInUse(string directory, Incarnation incarnation)
    {
        _ = FileHandle.TryOpen(
            PathIn(directory, incarnation), FileAccess.Read, OpenOptions.None, out FileHandle? file);
        using (file)
        {
            return file?.TryLock(isExclusive: true) == -Errno.EAGAIN;
        }
    }

    /// <summary>Removes the page, as a reboot does.</summary>
    /// <param name="image">Path of an image that has a live page.</param>
    public static void Forget(string image) => File.Delete(TargetOf(ReplicaFormat.LivePath(image)));

    /// <summary>The file of a replica's page in the directory for live pages.</summary>
    public static string PathIn(string directory, Incarnation incarnation) =>
        Path.Combine(Path.GetFullPath(directory), incarnation + StoreFormat.LiveEnding);

    /// <summary>
    /// Makes the next opening distrust a replica's page, if it has one. The page may be in use, and the
    /// replica's disk is not touched.
    /// </summary>
    public static void Distrust(string directory, Incarnation incarnation)
    {
        Span<byte> noMounting = stackalloc byte[sizeof(ulong)];
        noMounting.Fill(byte.MaxValue);
        _ = FileHandle.TryOpen(
            PathIn(directory, incarnation), FileAccess.ReadWrite, OpenOptions.None, out FileHandle? file);
        using (file)
        {
            _ = file?.WriteAt(noMounting, LivePageLayout.MountingAt);
        }
    }

    /// <summary>
    /// Makes room for a volume that is about to grow: after the image was extended, before the ring has the
    /// new size.
    /// </summary>
    /// <exception cref="IOException">There is no space for it; then nothing changed.</exception>
    public void Grow(int regions)
    {
        MemoryMapping larger = Map(_path, LivePageLayout.BytesOf(regions));
        _mapping.Dispose();
        _mapping = larger;
        Page = new LivePage<MappedLiveMemory>(new MappedLiveMemory(larger));
        Page.Grow(regions);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _mapping.Dispose();
        _inMemory?.Dispose();
    }

    /// <summary>
    /// Frees the memory of the lists, nearly all of a small page, if they hold nothing. No operation may be
    /// applied before <see cref="Allocate"/>.
    /// </summary>
    internal void Trim()
    {
        if (_inMemory is not null && !_isTrimmed && Page.Progress().OutOfOrder.Count == 0)
        {
            _isTrimmed = true;
            Page.BeginHistory(Page.Applied); // Each call empties one area.
            Page.BeginHistory(Page.Applied);
            _ = ChangeLists((file, at, bytes) => file.Zero(at, bytes));
        }
    }

    /// <summary>Undoes <see cref="Trim"/>, or sets <see cref="Problem"/>.</summary>
    internal void Allocate()
    {
        Problem ??= _isTrimmed ? ChangeLists((file, at, bytes) => file.Reserve(at, bytes)) : null;
        _isTrimmed = false;
    }

    // Each area keeps its first page, which has A.
    private string? ChangeLists(Func<FileHandle, long, long, int> change)
    {
        const long Kept = LivePageLayout.FirstAreaAt, Bytes = LivePageLayout.SecondAreaAt - 2 * Kept;
        int result = Math.Min(
            change(_inMemory!, LivePageLayout.FirstAreaAt + Kept, Bytes),
            change(_inMemory!, LivePageLayout.SecondAreaAt + Kept, Bytes));
        return result < 0 ? NoSpace(_path, result).Message : null;
    }

    private static string TargetOf(string path) =>
        File.ResolveLinkTarget(path, returnFinalTarget: true)?.FullName ?? Path.GetFullPath(path);

    // The path may be a symlink: its own length is irrelevant, and it may dangle after a reboot.
    private static long LengthOf(string path) =>
        new FileInfo(TargetOf(path)) is { Exists: true } file ? file.Length : 0;

    private static int MaxRegions => MetadataState.RegionsOf(StoreFormat.MaxVolumeBytes);

    // All space is allocated up front: a store into a hole on a full filesystem would kill the process.
    private static MemoryMapping Map(string path, long lengthBytes)
    {
        using FileStream file = new(
            path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.ReadWrite, bufferSize: 0);
        long before = file.Length;
        using FileHandle handle = FileHandle.Open(path, FileAccess.ReadWrite);
        int result = handle.Reserve(0, lengthBytes);
        if (result >= 0)
        {
            // The mapping keeps the lock, which tells IsInUse of this process.
            _ = handle.TryLock(isExclusive: false);
            return MemoryMapping.Open(handle, 0, lengthBytes, writable: true);
        }

        ShortageException full = NoSpace(path, result);
        file.SetLength(before);
        if (before == 0)
        {
            File.Delete(TargetOf(path));
        }

        throw full;
    }
}
