using Ublk.Common;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Checksums;
using Ublk.Replication.Store;

namespace Ublk.Node.Hosting;

/// <summary>The image of a replica that is used without its volume's other replicas. Blocks.</summary>
internal static class LoneImage
{
    /// <summary>Its volume, if a node's copy of the metadata on this host knows that.</summary>
    /// <param name="volume">The ID that the replica's files have.</param>
    /// <param name="data">The node's data directory; null for the one with the image, or the usual.</param>
    public static VolumeRecord? VolumeOf(string image, string volume, string? data)
    {
        string[] roots = data is not null ? [data]
            : [Path.GetFullPath(Path.Join(image, "../..")), NodeSettings.UsualData];
        return roots.Select(root => new MetadataFiles(NodeDirectory.MetadataPathIn(root)))
            .Select(files => files.ReadViewIfSound()?.State.VolumeWithId(volume))
            .FirstOrDefault(found => found is not null);
    }

    /// <summary>The superblock of the replica that a path leads to; null if it is no replica.</summary>
    public static Superblock? SuperblockOf(string path) => ReplicaStore.TryReadSuperblock(Resolved(path));

    /// <summary>Refuses a replica that does not hold one moment of its volume. Reads all of it.</summary>
    /// <exception cref="CommandException">It is incomplete or corrupt.</exception>
    public static void RequireWhole(string path)
    {
        string image = Resolved(path);
        if (File.Exists(image) && (WorkIn(image) ?? ChecksumScan.FlawOf(image)) is { } flaw)
        {
            throw new CommandException(ExitCode.BadImage, $"{path} is a replica that {flaw}",
                "choose another replica or a snapshot; to take this one as it is, use a copy of only its " +
                "image");
        }
    }

    private static string Resolved(string path) => new FileInfo(path).LinkTarget is null ? path
        : File.ResolveLinkTarget(path, returnFinalTarget: true)!.FullName;

    // To the replica, these are writes like any other.
    private static string? WorkIn(string image)
    {
        VolumeRecord? volume = SuperblockOf(image) is { } superblock
            ? VolumeOf(image, superblock.Identity.Volume.ToString(), data: null) : null;
        return volume switch
        {
            { Role: SiteRole.Standby } => "belongs to a standby, and may mix two of its points",
            { Restore: not null } or { Filling: not null } => "was being filled or rolled back",
            _ => null,
        };
    }
}
