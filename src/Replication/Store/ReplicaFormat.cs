using Ublk.Replication.Changes;
using Ublk.Replication.Snapshots;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.Store;

/// <summary>How a format treats the image's existing data.</summary>
public enum ImageContent : byte
{
    /// <summary>A new volume: the image must not exist, and is created as a sparse file of zeros.</summary>
    New,
    /// <summary>
    /// The image holds the volume's data: the replica claims all of it, and it is copied to the others.
    /// </summary>
    Imported,
    /// <summary>
    /// The data is ignored: every region is missing and is copied from the other replicas. For a replaced or
    /// damaged replica.
    /// </summary>
    Replacement,
}

/// <summary>How a replica is formatted.</summary>
public sealed record ReplicaFormatOptions
{
    /// <summary>The replica's identity, with a new incarnation.</summary>
    public required ReplicaIdentity Identity { get; init; }

    /// <summary>How the image's existing data is treated.</summary>
    public required ImageContent Content { get; init; }

    /// <summary>
    /// Size of the volume in bytes; an existing image may be longer, not shorter.
    /// </summary>
    public required long SizeBytes { get; init; }

    /// <summary>
    /// Size that the first ring is made for; a larger volume gets a longer one. 0: four times its size.
    /// </summary>
    public long MaxSizeBytes { get; init; }

    /// <summary>Logical block in bytes, 512 to 4096.</summary>
    public int LogicalBlockBytes { get; init; } = 512;

    /// <summary>Optional features.</summary>
    public StoreOptions Options { get; init; }

    /// <summary>
    /// Whether release 0.5 must be able to open it, so that only its options give it checksums.
    /// </summary>
    public bool IsForPreviousRelease { get; init; }

    /// <summary>Whether it gets a checksum file.</summary>
    internal bool KeepsChecksums => !IsForPreviousRelease || Options.HasFlag(StoreOptions.Checksums);

    /// <summary>The claim of an imported image; its sequence becomes the version of all regions.</summary>
    public HistoryPoint ImportedAs { get; init; } = new(1, 1);

    /// <summary>
    /// For a new image: a snapshot with checksums on the same filesystem, whose blocks it begins with. The
    /// replica claims them as an imported one does. Null for zeros.
    /// </summary>
    public SavedImage? CloneOf { get; init; }

    /// <summary>Overwrite the metadata of an existing replica.</summary>
    public bool Overwrite { get; init; }
}

/// <summary>
/// Creates a replica: the metadata file next to its image. The superblocks are written last, the first copy
/// at the very end, so an interrupted format leaves either no replica or a complete one.
/// </summary>
public static class ReplicaFormat
{
    private const int AutoGrowth = 4;

    /// <summary>Path of the metadata file of an image.</summary>
    public static string MetadataPath(string image) => image + StoreFormat.MetadataEnding;

    /// <summary>Path of the live page of an image.</summary>
    public static string LivePath(string image) => image + StoreFormat.LiveEnding;

    /// <summary>Path of the cached checksums that belong to the file of a live page.</summary>
    public static string CachePathOf(string livePage) =>
        Path.ChangeExtension(livePage, StoreFormat.CacheEnding);

    /// <summary>Refuses to write to the image of a replica without its metadata. Blocks.</summary>
    /// <exception cref="BlockImageException">It is such an image.</exception>
    public static void RequireNoReplica(string image, string remedy)
    {
        string real = new FileInfo(image).LinkTarget is null ? image
            : File.ResolveLinkTarget(image, returnFinalTarget: true)!.FullName;
        if (Array.Find([MetadataPath(image), MetadataPath(real)], File.Exists) is { } metadata)
        {
            throw new BlockImageException(BlockImageError.WrongType,
                $"{image} is the image of a replica, as {metadata} shows. The other replicas would not get " +
                $"what is written to it; {remedy}");
        }

        if (Path.GetExtension(Path.GetDirectoryName(Path.GetFullPath(real))) == StoreFormat.SnapshotsEnding &&
            File.Exists(Path.ChangeExtension(real, "versions")))
        {
            throw new BlockImageException(
                BlockImageError.WrongType, $"{image} is a snapshot's copy, which a write damages; {remedy}");
        }
    }

    /// <summary>Formats a replica.</summary>
    /// <param name="image">Path of the image: a regular file or a block device.</param>
    /// <returns>Its superblock.</returns>
    /// <exception cref="ReplicaStoreException">Gives the problem and the remedy.</exception>
    /// <exception cref="BlockImageException">The image cannot be used.</exception>
    public static Superblock Create(string image, ReplicaFormatOptions options)
    {
        Superblock superblock = Planned(options);
        string path = MetadataPath(image);
        RefuseExisting(image, options.Overwrite);
        bool isImageMade = PrepareImage(image, options);
        using FileStream file = Reserved(image, isImageMade, superblock, options, out bool isAllocated);
        MetadataFile.Erase(file, superblock, isAllocated);
        if (options.KeepsChecksums)
        {
            ChecksumFile.Install(image);
        }

        options.CloneOf?.CloneTo(image, options.KeepsChecksums ? ChecksumFile.PathOf(image) : null);
        _ = MetadataFile.Write(file, superblock, FirstStateOf(options, isImageMade));

        // The live page of an earlier replica of this image is obsolete.
        File.Delete(LivePath(image));
        StoreFiles.SyncDirectoryOf(path);
        return superblock;
    }

    /// <summary>
    /// Removes a replica that is not open, with all its files. If interrupted, it leaves no valid replica,
    /// and a second call removes the rest.
    /// </summary>
    /// <param name="image">Path of the image, a regular file; it need not exist.</param>
    /// <exception cref="IOException">Something could not be removed.</exception>
    public static void Remove(string image)
    {
        File.Delete(LongerRing.PathOf(image));
        File.Delete(MetadataPath(image));
        string live = LivePath(image);

        // A disk from another host may name a directory that this one lacks.
        if (new FileInfo(live).LinkTarget is { } page && Directory.Exists(Path.GetDirectoryName(page)))
        {
            File.Delete(page);
            File.Delete(CachePathOf(page));
        }

        File.Delete(live);
        File.Delete(SavedChanges.PathOf(image));
        ChecksumFile.Remove(image);
        File.Delete(image);
        StoreFiles.SyncDirectoryOf(image);
    }

    private static Superblock Planned(ReplicaFormatOptions options)
    {
        ArgumentOutOfRangeException.ThrowIfZero(options.Identity.Replica.Value, nameof(options));
        long grown = options.MaxSizeBytes != 0 ? options.MaxSizeBytes
            : Math.Min(AutoGrowth * options.SizeBytes, StoreFormat.MaxVolumeBytes);
        var superblock = new Superblock
        {
            Identity = options.Identity,
            SizeBytes = options.SizeBytes,
            LogicalBlockBytes = options.LogicalBlockBytes,
            RingRecords = RingSpace.RingRecordsFor(Math.Max(grown, options.SizeBytes)),
            Options = options.Options,
        };
        if (!superblock.IsPossible || !RingSpace.IsEnough(superblock.RingRecords, options.SizeBytes))
        {
            throw new ReplicaStoreException(ReplicaStoreError.WrongSize,
                $"a volume of {ByteSize.Exact(options.SizeBytes)} with blocks of " +
                $"{options.LogicalBlockBytes} is invalid: blocks must be 512 to 4096 bytes, a power of " +
                $"two; the size a multiple of that, at most {ByteSize.Exact(StoreFormat.MaxVolumeBytes)}");
        }

        return superblock;
    }

    private static void RefuseExisting(string image, bool mayOverwrite)
    {
        string path = MetadataPath(image);
        if (mayOverwrite || !File.Exists(path) || new FileInfo(path).Length == 0)
        {
            return;
        }

        throw new ReplicaStoreException(ReplicaStoreError.AlreadyFormatted,
            $"{path} already exists; to give up that replica, repeat the command with --overwrite. To see " +
            $"what it is: qublk replica inspect {ShellWord.Quote(image)}");
    }

    // Returns whether it created the image.
    private static bool PrepareImage(string image, ReplicaFormatOptions options)
    {
        if (options.Content == ImageContent.New || !File.Exists(image))
        {
            MakeImage(image, options);
            return true;
        }

        using BlockImage existing = BlockImage.Open(image, readOnly: true, DirectMode.Off);
        if (existing.SizeBytes < options.SizeBytes && options.Content == ImageContent.Replacement &&
            !existing.IsBlockDevice)
        {
            BlockImage.Resize(image, options.SizeBytes);
        }
        else if (existing.SizeBytes < options.SizeBytes)
        {
            throw new ReplicaStoreException(ReplicaStoreError.WrongSize,
                $"{image} has {ByteSize.Exact(existing.SizeBytes)}, but the volume needs " +
                $"{ByteSize.Exact(options.SizeBytes)}; use another image, or a smaller size");
        }

        return false;
    }

    private static void MakeImage(string image, ReplicaFormatOptions options)
    {
        if (options.Content == ImageContent.Imported)
        {
            throw new ReplicaStoreException(ReplicaStoreError.Missing,
                $"{image} does not exist, so nothing can be imported from it");
        }

        bool isCreated = false;
        try
        {
            using FileStream made = new(image, Exclusive(FileMode.CreateNew));
            isCreated = true;
            made.SetLength(options.SizeBytes);
            made.Flush(flushToDisk: true);
        }
        catch (Exception failure) when (isCreated && failure is IOException or ArgumentOutOfRangeException)
        {
            // .NET reports a size above the filesystem's limit (EFBIG) as a bad argument.
            File.Delete(image);
            string reason = failure is IOException ? failure.Message : "too large for its filesystem";
            throw new ReplicaStoreException(ReplicaStoreError.Failed,
                $"cannot create {image} with {ByteSize.Exact(options.SizeBytes)}: {reason}; choose a " +
                "smaller size or another filesystem");
        }
        catch (IOException) when (File.Exists(image))
        {
            throw new ReplicaStoreException(ReplicaStoreError.HasContent,
                $"{image} already exists; repeat the command with --import " +
                "if it holds the volume's data, or --replacement to overwrite it from the other replicas");
        }

        StoreFiles.SyncDirectoryOf(image);
    }

    // All space is allocated before anything is overwritten, so an existing replica survives a full disk.
    private static FileStream Reserved(
        string image, bool isImageMade, Superblock superblock, ReplicaFormatOptions options,
        out bool isAllocated)
    {
        long lengthBytes = superblock.FileBytes;
        string path = MetadataPath(image);
        long before = File.Exists(path) ? new FileInfo(path).Length : 0;
        FileStream? file = null;
        try
        {
            file = Opened(path);
            isAllocated = MetadataFile.TryReserve(path, lengthBytes);
            if (options.KeepsChecksums)
            {
                ChecksumFile.Prepare(image, options.Identity.Incarnation, options.SizeBytes, generation: 0);
            }

            file.SetLength(lengthBytes);
            return file;
        }
        catch (IOException)
        {
            file?.SetLength(before);
            file?.Dispose();
            if (file is not null && before == 0)
            {
                File.Delete(path);
            }

            if (isImageMade)
            {
                File.Delete(image);
            }

            throw;
        }
    }

    private static FileStream Opened(string path)
    {
        try
        {
            // Locks the file against every other user, the daemon among them.
            return new FileStream(path, Exclusive(FileMode.OpenOrCreate));
        }
        catch (IOException failure)
        {
            throw new ReplicaStoreException(ReplicaStoreError.Busy,
                $"cannot open {path} exclusively: {failure.Message}");
        }
    }

    // The files beside the image get the mode of its metadata file.
    private static FileStreamOptions Exclusive(FileMode mode) => new()
    {
        Mode = mode, Access = FileAccess.ReadWrite, Share = FileShare.None, BufferSize = 0,
        UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
    };

    private static MetadataState FirstStateOf(ReplicaFormatOptions options, bool isImageMade)
    {
        var state = new MetadataState(options.SizeBytes);
        if (!options.IsForPreviousRelease)
        {
            Fold(state, new ChecksumsEntry(0, isImageMade ? ChecksumsEntry.AllRegions : 0));
        }

        uint regions = (uint)state.Versions.Regions;
        if (options.Content == ImageContent.Imported || options.CloneOf is not null)
        {
            HistoryPoint claim = options.ImportedAs;
            Fold(state, new EpochEntry(claim.Epoch, claim.Sequence));
            Fold(state, new DurableEntry(claim));
            Fold(state, new AppliedFloorEntry(claim));
            foreach (ByteRange range in options.CloneOf?.Written() ?? [new(0, options.SizeBytes)])
            {
                uint first = (uint)(range.OffsetBytes / StoreFormat.RegionBytes);
                uint count = (uint)MetadataState.RegionsOf(range.LengthBytes);
                Fold(state, new RegionVersionRunEntry(first, count, claim.Sequence));
            }
        }
        else if (options.Content == ImageContent.Replacement)
        {
            Fold(state, new MissingAddEntry(0, regions, default));
        }

        return state;
    }

    private static void Fold<T>(MetadataState state, in T entry) where T : IMetadataEntry
    {
        byte[] bytes = new byte[entry.EncodedBytes];
        entry.Encode(bytes);
        ReadOnlySpan<byte> left = bytes;
        _ = MetadataEntry.TryTake(ref left, out MetadataEntryType type, out ReadOnlySpan<byte> whole);
        _ = state.Fold(type, whole);
    }
}
