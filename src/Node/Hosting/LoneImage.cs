using Ublk.Common;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.Checksums;
using Ublk.Replication.Snapshots;
using Ublk.Replication.Store;

namespace Ublk.Node.Hosting;

/// <summary>The image of a replica or a snapshot that is used without its cluster. Blocks.</summary>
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

    /// <summary>Opens the snapshot whose image this is, so that reads are verified; else null.</summary>
    /// <exception cref="CommandException">It is unfinished, or known to be damaged.</exception>
    public static SavedImage? OpenSnapshot(string path)
    {
        string image = Path.GetFullPath(Resolved(path));
        var files = new SnapshotFiles(Path.GetDirectoryName(image)!, Path.GetFileNameWithoutExtension(image));
        if (files.Image != image || !IsInSnapshotFolder(files))
        {
            return null;
        }

        return files.Read() is { IsDamaged: false } ? SavedImage.Open(files.Image, files.Versions)
            : throw Refusal($"{path} is a snapshot's copy that is unfinished or damaged");
    }

    /// <summary>Refuses an image that does not hold one moment of its volume. Reads all of it.</summary>
    /// <exception cref="CommandException">It is incomplete or corrupt.</exception>
    public static async Task RequireWholeAsync(string path)
    {
        string image = Resolved(path);
        if (!File.Exists(image))
        {
            return;
        }

        if ((WorkIn(image) ?? ChecksumScan.FlawOf(image)) is { } flaw)
        {
            throw Refusal($"{path} is a replica that {flaw}");
        }

        await using SavedImage? snapshot = OpenSnapshot(path);
        if (snapshot is null)
        {
            return;
        }

        byte[] buffer = new byte[IFrozenImage.MaxReadBytes];
        foreach (ByteRange piece in DataRanges.Pieces(
            await snapshot.DataAsync(CancellationToken.None), buffer.Length))
        {
            await snapshot.ReadAsync(
                piece.OffsetBytes, buffer.AsMemory(0, (int)piece.LengthBytes), CancellationToken.None);
        }
    }

    /// <summary>What its cluster was writing to a replica, which cannot tell that itself; or null.</summary>
    public static string? WorkIn(string image)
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

    private static bool IsInSnapshotFolder(SnapshotFiles files) =>
        ClusterRules.IsId(files.Id) &&
        files.Folder.EndsWith(StoreFormat.SnapshotsEnding, StringComparison.Ordinal);

    private static CommandException Refusal(string problem) => new(ExitCode.BadImage, problem,
        "choose another replica or snapshot; to take this one as it is, use a copy of only its image");

    private static string Resolved(string path) => new FileInfo(path).LinkTarget is null ? path
        : File.ResolveLinkTarget(path, returnFinalTarget: true)!.FullName;
}
