using Ublk.Common;
using Ublk.Replication.Store;
using Ublk.Uring;

namespace Ublk.Local;

/// <summary>
/// Keeps files of other formats from being used as raw disks. A client may write any signature to its disk
/// and must not lock itself out by that, so replicas and images that were served before are not examined.
/// </summary>
internal static class RawImages
{
    /// <summary>Refuses an image of another format.</summary>
    /// <exception cref="BlockImageException">Names the format and the command that converts it.</exception>
    public static void Require(BlockImage image)
    {
        if (FormatOf(image) is { } format)
        {
            throw new BlockImageException(BlockImageError.WrongType,
                $"{image.Path} is {format.Description}, not a raw image; writes would destroy it. Give " +
                $"--format raw to use its bytes as they are, or {format.RemedyFor(image.Path)}");
        }
    }

    /// <summary>Examines an image that is about to be formatted, if it exists.</summary>
    public static void RequireUnlessReplica(string path)
    {
        if (File.Exists(path) && !IsReplica(path))
        {
            using BlockImage image = BlockImage.Open(path, readOnly: true, DirectMode.Off);
            Require(image);
        }
    }

    /// <summary>Examines the images of a mirror, if none of them is a replica.</summary>
    public static void RequireForMirror(IReadOnlyList<string> images)
    {
        if (images.Any(IsReplica))
        {
            return;
        }

        foreach (string path in images.Where(path => File.Exists(path) && BlockImage.IsRegularFile(path)))
        {
            using BlockImage image = BlockImage.Open(path, readOnly: true, DirectMode.Off);
            Require(image);
        }
    }

    /// <summary>Marks an image that clients can write to.</summary>
    public static void Remember(BlockImage image)
    {
        if (!image.IsReadOnly && !image.IsBlockDevice && !image.TryMarkRaw())
        {
            Output.Note($"qublk: cannot mark {image.Path} as a raw image; if a client writes the header of " +
                "another format to it, its next start needs --format raw");
        }
    }

    /// <summary>Whether an image has a metadata file, intact or not.</summary>
    public static bool IsReplica(string image) => File.Exists(ReplicaFormat.MetadataPath(image));

    /// <summary>The format of an image that is not known to be raw; null for none.</summary>
    public static ForeignFormat? FormatOf(BlockImage image) =>
        IsReplica(image.Path) || image.IsMarkedRaw() ? null : ForeignFormat.Of(image);
}
