using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Snapshots;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>A copy of a snapshot on this node.</summary>
internal sealed class KeptCopy(SnapshotFiles files, CopyRecord record)
{
    /// <summary>Less than this may be only the filesystem's records of a file.</summary>
    public const long LeastFreedBytes = 1 << 20;

    private long _ownBytes = -1;

    // The part of the last count that was not the image's.
    private long _besideImageBytes;

    public SnapshotFiles Files => files;

    public CopyRecord Record { get; set; } = record;

    public SnapshotKey Key => new(Record.Replica.Volume, Record.Snapshot ?? files.Id);

    /// <summary>The timestamp at which a command had it kept; null if it was found, or copied.</summary>
    public long? KeptAt { get; init; }

    /// <summary>As last counted; null before that.</summary>
    public long? OwnBytes
    {
        get => Volatile.Read(ref _ownBytes) is >= 0 and long bytes ? bytes : null;
        set => Volatile.Write(ref _ownBytes, value ?? -1);
    }

    /// <summary>Its own room without its checksums and records.</summary>
    public long OwnImageBytes => Math.Max(0, (OwnBytes ?? 0) - _besideImageBytes);

    /// <summary>The room of all its blocks, as last counted.</summary>
    public long DataBytes { get; private set; }

    /// <summary>Blocks.</summary>
    /// <exception cref="IOException">A file is missing or damaged.</exception>
    public SavedImage Open() => SavedImage.Open(files.Image, files.Versions);

    public DateTimeOffset TakenAt => Record.TakenAt;

    public bool IsDamaged => Record.IsDamaged;

    public SpaceUse UseOfSpace(bool isRead) => (Record.IsScheduled, isRead) switch
    {
        (true, true) => SpaceUse.ScheduledAndRead,
        (true, false) => SpaceUse.Scheduled,
        (false, _) => SpaceUse.Lasting,
    };

    /// <summary>Opens it as the base of another file; null unless its checksums are sound.</summary>
    public async Task<SavedImage?> TryOpenSoundAsync()
    {
        SavedImage? image = null;
        try
        {
            image = Open();
            if (!IsDamaged && Record.Digest is not null && image.Digest() == Record.Digest)
            {
                return image;
            }
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            // It is being deleted, or a scrub will replace it.
        }

        await (image?.DisposeAsync() ?? default);
        return null;
    }

    /// <summary>Stands in for a count, which goes through all extents, until the next one. Blocks.</summary>
    /// <param name="imageBytes">What its image has of its own.</param>
    public void Estimate(long imageBytes) => (OwnBytes, DataBytes) =
        (imageBytes + CountBesideImage(newer: null), BlockImage.AllocatedBytesOf(files.Image));

    /// <summary>
    /// Gives up the room that a new copy has inherited, which would count twice until the next count. Blocks.
    /// </summary>
    public void ShareWith(KeptCopy newer)
    {
        long imageBytes = OwnImageBytes;
        OwnBytes = OwnBytes is null ? null : imageBytes + CountBesideImage(newer);
    }

    /// <summary>
    /// Counts its own room. A block that has left the image never returns, so only the next newer file and
    /// the volume's clones can share it. Blocks.
    /// </summary>
    /// <param name="newer">The next newer reflink; null for none.</param>
    /// <param name="image">The replica's image.</param>
    /// <param name="clones">The images of the volume's clones.</param>
    public long CountBytes(KeptCopy? newer, string image, params string[] clones)
    {
        try
        {
            DataBytes = BlockImage.AllocatedBytesOf(files.Image);
            string next = newer?.Files.Image ?? image;
            long bytes = FileExtents.BytesBeyond(files.Image, next);

            // A template has many clones, and usually nothing of its own.
            if (bytes >= LeastFreedBytes && clones is not [])
            {
                bytes = FileExtents.BytesBeyond(files.Image, [next, .. clones]);
            }

            return bytes + CountBesideImage(newer);
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            return 0; // It is being deleted; or its next reader learns what is wrong.
        }
    }

    private long CountBesideImage(KeptCopy? newer)
    {
        string[] own = SavedImage.InheritedFiles(files.Image, files.Versions);
        string[] theirs =
            newer is null ? [] : SavedImage.InheritedFiles(newer.Files.Image, newer.Files.Versions);
        try
        {
            return _besideImageBytes = new FileInfo(files.Versions).Length + own.Index()
                .Where(one => File.Exists(one.Item))
                .Sum(one => FileExtents.BytesBeyond(one.Item, theirs.ElementAtOrDefault(one.Index)));
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            return _besideImageBytes; // One of the two is being deleted.
        }
    }
}
