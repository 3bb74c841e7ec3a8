using Ublk.Replication.Changes;
using Ublk.Replication.Checksums;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Runtime;

/// <summary>
/// The open files of one replica: image, metadata and checksums, exclusively locked before any read, and the
/// mapped live page. Opening reads and syncs, so it runs off the loop. The live page is on a memory
/// filesystem, with only a symlink next to the image: if it were mapped from the replica's disk, a store into
/// it would crash the process when that disk disappears.
/// </summary>
public sealed class ReplicaFiles : IDisposable
{
    private readonly string _livePath;

    private ReplicaFiles(
        string path, BlockImage image, BlockImage metadata, BlockImage? checksums, ReplicaLiveFile live,
        string livePath, OpenedReplica opened, BootEntry boot, FileWatch watch)
    {
        Watch = watch;
        Path = path;
        Image = image;
        Metadata = metadata;
        Checksums = checksums;
        Live = live;
        Cache = new ChecksumCacheFile(ReplicaFormat.CachePathOf(livePath));
        ExtendedBytes = opened.State.SizeBytes;
        _livePath = livePath;
        Opened = opened;
        Boot = boot;
        Unwritten = new UnwrittenRing(metadata, opened.Layout, opened.Position);
        Superblock = opened.Superblock;
    }

    /// <summary>Path of the image.</summary>
    public string Path { get; }

    /// <summary>The image.</summary>
    public BlockImage Image { get; }

    /// <summary>The state read when the files were opened.</summary>
    public OpenedReplica Opened { get; }

    /// <summary>The current boot id and backing device.</summary>
    public BootEntry Boot { get; }

    /// <summary>Whether it was formatted for a mirror that verifies every read.</summary>
    public bool VerifiesEveryRead => Opened.Superblock.Options.HasFlag(StoreOptions.Checksums);

    /// <summary>The replica's identity.</summary>
    public ReplicaIdentity Identity => Opened.Superblock.Identity;

    /// <summary>The superblock of the metadata file that is in use now.</summary>
    internal Superblock Superblock { get; private set; }

    internal BlockImage Metadata { get; private set; }

    /// <summary>The checksums, through the page cache; null until the replica keeps some.</summary>
    internal BlockImage? Checksums { get; private set; }

    internal ChecksumCacheFile Cache { get; }

    /// <summary>The size for which its files are long enough; guarded by <see cref="Resizing"/>.</summary>
    internal long ExtendedBytes { get; set; }

    internal ReplicaLiveFile Live { get; }

    internal UnwrittenRing Unwritten { get; private set; }

    internal FileWatch Watch { get; }

    /// <summary>Held while lengths are read and set, or a smaller resize could undo a larger one.</summary>
    internal Lock Resizing { get; } = new();

    /// <summary>Opens a replica; blocks on disk I/O.</summary>
    /// <param name="path">Path of the image.</param>
    /// <param name="direct">Whether to bypass the page cache.</param>
    /// <param name="liveDirectory">
    /// Directory for live pages, on a memory filesystem; created if needed.
    /// </param>
    /// <param name="mayUpgrade">Whether release 0.5 need not be able to open it any more.</param>
    /// <exception cref="ReplicaStoreException">The message names the problem, file and remedy.</exception>
    /// <exception cref="BlockImageException">One of the files cannot be used.</exception>
    /// <exception cref="IOException">There is no room for the live page.</exception>
    public static ReplicaFiles Open(
        string path, DirectMode direct, string liveDirectory, bool mayUpgrade = true)
    {
        string metadataPath = ReplicaFormat.MetadataPath(path);
        if (!File.Exists(metadataPath))
        {
            using (StoreFiles.OpenMetadata(path, FileAccess.Read))
            {
                // The call throws an error that names the missing file.
            }
        }

        // An empty file in its place would pass for the data that the metadata describes.
        if (!System.IO.Path.Exists(path))
        {
            throw new BlockImageException(BlockImageError.Missing,
                $"{path} does not exist; if it is lost, {StoreFiles.Replace(path)}");
        }

        BlockImage image = BlockImage.Open(path, readOnly: false, direct);
        BlockImage? metadata = null, checksums = null;
        ReplicaLiveFile? live = null;
        StampedImage? stamped = null;
        try
        {
            metadata = BlockImage.Open(metadataPath, readOnly: false, DirectMode.Auto);
            Superblock? superblock = ReplicaStore.TryReadSuperblock(path);
            image = superblock is null ? image : Fitting(image, superblock.LogicalBlockBytes, direct);
            _ = image.WhileOpen(Xfs.LimitReservations);

            // Its lock waits for the I/O of a killed process, which may still read into the cache.
            checksums = OpenChecksums(path);
            string livePath = superblock is null ? ""
                : PointToLive(path, superblock.Identity.Incarnation, liveDirectory);
            BootEntry boot = SystemBoot.Of(path);

            // The length of a file is checked with its stamp.
            long imageBytes = image.IsBlockDevice ? image.SizeBytes : long.MaxValue;
            OpenedReplica opened = ReplicaStore.Load(path, imageBytes, boot, expected: null);
            live = ReplicaLiveFile.Open(path, opened.State.Versions.Regions);
            stamped = new StampedImage(path, opened.Superblock.Identity.Incarnation, FileAccess.ReadWrite);
            var guard = new ImageGuard(stamped);
            opened = guard.Admit(opened, opened.Trusted(live)) with { Changes = SavedChanges.Load(path) };
            opened = ReplicaStore.WithChecksums(path, opened, mayUpgrade);
            if (opened.NewChecksums is not null || !opened.KeepsChecksums)
            {
                checksums?.Dispose();
                checksums = opened.KeepsChecksums ? OpenChecksums(path) : null;
            }

            return new ReplicaFiles(
                path, image, metadata, checksums, live, livePath, opened, boot,
                new FileWatch(stamped, guard, opened));
        }
        catch
        {
            stamped?.Dispose();
            live?.Dispose();
            checksums?.Dispose();
            metadata?.Dispose();
            image.Dispose();
            throw;
        }
    }

    /// <summary>Gives an open replica a checksum file, unless it has one. Blocks.</summary>
    /// <returns>The entry for its ring; null if the file cannot be made now.</returns>
    internal ChecksumsEntry? AddChecksums()
    {
        using Lock.Scope held = Resizing.EnterScope();
        if (Checksums is not null)
        {
            return new ChecksumsEntry(0, ChecksumsEntry.AllRegions);
        }

        try
        {
            ChecksumsEntry entry =
                ChecksumFile.Replace(Path, Identity.Incarnation, former: null, ExtendedBytes);
            Checksums = BlockImage.Open(ChecksumFile.PathOf(Path), readOnly: false, DirectMode.Off);
            Watch.AddChecksums();
            return entry;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>
    /// Discards the live page after a disk failure: applied writes may have been lost with the filesystem's
    /// own metadata.
    /// </summary>
    public void DistrustLive() => File.Delete(_livePath);

    /// <summary>
    /// Continues with a prepared <see cref="LongerRing"/>, while the log is paused. Blocks.
    /// </summary>
    /// <returns>Null if it has failed; either file may have the name then, and both hold the state.</returns>
    internal MovedRing? MoveTo(Superblock longer)
    {
        FileHandle? former = null;
        try
        {
            LogPosition position = LongerRing.Write(Path, longer, Opened.State);
            former = Watch.SwitchTo(longer);
            LongerRing.SyncName(Path);
            Metadata = BlockImage.Open(ReplicaFormat.MetadataPath(Path), readOnly: false, DirectMode.Auto);
            Unwritten.Dispose();
            (Superblock, Unwritten) = (longer, new UnwrittenRing(Metadata, longer.Layout, position));
            return new MovedRing(position, former);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            former?.Dispose();
            return null;
        }
    }

    /// <summary>Keeps the files open beyond their driver's end, since closing may block.</summary>
    /// <returns>Closes them, on any thread.</returns>
    internal Action KeepOpen()
    {
        Action release = Checksums?.KeepOpen() + Metadata.KeepOpen() + Image.KeepOpen();
        return () =>
        {
            Dispose();
            release();
        };
    }

    /// <summary>Closes all files, if no driver has taken them over.</summary>
    public void Dispose()
    {
        Watch.Dispose();
        Live.Dispose();
        Cache.Dispose();
        Unwritten.Dispose();
        Checksums?.Dispose();
        Metadata.Dispose();
        Image.Dispose();
    }

    private static BlockImage? OpenChecksums(string image)
    {
        string path = ChecksumFile.PathOf(image);
        return File.Exists(path) ? BlockImage.Open(path, readOnly: false, DirectMode.Off) : null;
    }

    // Falls back to the page cache if direct I/O needs larger blocks than the volume's.
    private static BlockImage Fitting(BlockImage image, int blockBytes, DirectMode direct)
    {
        if (image.ReadAlignBytes <= blockBytes)
        {
            return image;
        }

        if (direct == DirectMode.On)
        {
            throw new BlockImageException(BlockImageError.NotDirect,
                $"{image.Path} supports direct I/O only in blocks of " +
                $"{image.ReadAlignBytes} bytes, but the volume uses {blockBytes}; use --direct off");
        }

        string path = image.Path;
        image.Dispose();
        return BlockImage.Open(path, readOnly: false, DirectMode.Off);
    }

    private static string PointToLive(string image, Incarnation incarnation, string directory)
    {
        string file = ReplicaLiveFile.PathIn(directory, incarnation);
        string pointer = ReplicaFormat.LivePath(image);
        string? former = new FileInfo(pointer).LinkTarget;
        if (former != file)
        {
            if (former is not null && Directory.Exists(directory))
            {
                File.Delete(file); // A page that is left here knows nothing of what was written meanwhile.
            }

            File.Delete(pointer);
            File.CreateSymbolicLink(pointer, file);
        }

        // Create the file here, which is not possible through the symlink. An empty file is not a live page
        // yet.
        try
        {
            Directory.CreateDirectory(directory);
            new FileStream(file, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.ReadWrite).Dispose();
            return file;
        }
        catch (IOException full) when (full.HResult == Errno.ENOSPC)
        {
            throw ReplicaLiveFile.NoSpace(file, -Errno.ENOSPC);
        }
    }
}

/// <summary>Where a log continues in its longer ring.</summary>
/// <param name="Former">The file that it has left. The last close frees its room, which may block.</param>
internal sealed record MovedRing(LogPosition Position, FileHandle Former);
