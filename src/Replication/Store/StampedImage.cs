using Ublk.Uring.Native;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Store;

/// <summary>An image and the stamp in its metadata file, through descriptors of its own.</summary>
internal sealed class StampedImage : IStampedImage, IDisposable
{
    private readonly FileAccess _access;
    private readonly MemoryMapping _block = MemoryMapping.Allocate(ImageStamp.Bytes);
    private FileHandle _metadata;

    /// <param name="incarnation">The replica that it must belong to.</param>
    /// <param name="access">With <see cref="FileAccess.Read"/>, no stamp is stored.</param>
    /// <exception cref="ReplicaStoreException">A file cannot be opened.</exception>
    public StampedImage(string image, Incarnation incarnation, FileAccess access)
    {
        (Path, _access) = (image, access);
        _metadata = Open(ReplicaFormat.MetadataPath(image), access);
        try
        {
            File = Open(image, FileAccess.Read);
        }
        catch
        {
            _metadata.Dispose();
            throw;
        }

        Found = new ImageStamp(
            incarnation, FileFacts.Of(_metadata)?.Identity ?? default,
            FileFacts.Of(File) is { IsRegular: true } facts ? facts.Identity : default)
        {
            Disk = DiskOf(image),
        };
    }

    public string Path { get; }

    /// <summary>The image, for reading.</summary>
    public FileHandle File { get; }

    public ImageStamp Found { get; private set; }

    public long? SizeBytes => FileFacts.Of(File) is { IsRegular: true } facts ? facts.SizeBytes : null;

    public ImageStamp? Load() => _metadata.ReadAt(_block.Bytes, ImageStamp.OffsetBytes) == ImageStamp.Bytes
        ? ImageStamp.Decode(_block.Bytes, Found.Incarnation) : null;

    public void Store(ImageStamp stamp, bool isDurable)
    {
        if (_access != FileAccess.Read)
        {
            stamp.Encode(_block.Bytes);
            _ = _metadata.WriteAt(_block.Bytes, ImageStamp.OffsetBytes);
            if (isDurable)
            {
                _ = _metadata.Sync();
            }
        }
    }

    /// <summary>
    /// Takes the stamp to a <see cref="LongerRing"/>, and renames that; returns the former file.
    /// </summary>
    public FileHandle MoveToLongerRing()
    {
        ImageStamp stamp = Load() ?? Found;
        FileHandle former = _metadata;
        _metadata = Open(LongerRing.PathOf(Path), _access);
        try
        {
            FileIdentity identity = FileFacts.Of(_metadata)?.Identity ?? default;
            Store(stamp with { Metadata = identity }, isDurable: true);
            LongerRing.Rename(Path);
            Found = Found with { Metadata = identity };
            return former;
        }
        catch
        {
            _metadata.Dispose();
            _metadata = former;
            throw;
        }
    }

    public long NextData(long offsetBytes) => File.NextData(offsetBytes);

    public bool? IsZeros(long offsetBytes) => File.ReadAt(_block.Bytes, offsetBytes) is > 0 and int length
        ? !_block.Bytes[..length].ContainsAnyExcept((byte)0) : null;

    public bool IsHole(int region) =>
        File.IsHole((long)region * StoreFormat.RegionBytes, StoreFormat.RegionBytes);

    public void Dispose()
    {
        File.Dispose();
        _metadata.Dispose();
        _block.Dispose();
    }

    private static FileIdentity DiskOf(string image)
    {
        try
        {
            string? file = LoopDevice.Under(image) is { } loop
                ? System.IO.File.ReadAllText($"{loop}/loop/backing_file").TrimEnd('\n') : null;
            return file is not null && FileFacts.At(file) is { IsRegular: true } facts
                ? facts.Identity : default;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return default;
        }
    }

    // Direct where possible, as the replica's own I/O is: the page cache would be in its way.
    private static FileHandle Open(string path, FileAccess access)
    {
        int result = FileHandle.TryOpen(path, access, OpenOptions.Direct, out FileHandle? file);
        result = file is null ? FileHandle.TryOpen(path, access, OpenOptions.None, out file) : result;
        return file ?? throw new ReplicaStoreException(
            ReplicaStoreError.Failed, $"cannot open {path}: {Errno.Describe(result)}");
    }
}
