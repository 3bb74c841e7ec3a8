using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.Store;

/// <summary>The files of one replica, read on the caller's thread.</summary>
internal static class StoreFiles
{
    public const string Unusable = "this replica is unusable";

    /// <summary>Makes the names in a file's directory durable.</summary>
    public static void SyncDirectoryOf(string path)
    {
        string directory = Path.GetDirectoryName(Path.GetFullPath(path))!;
        using FileHandle handle = FileHandle.Open(directory, FileAccess.Read);
        int result = handle.Sync();
        if (result < 0)
        {
            throw new ReplicaStoreException(ReplicaStoreError.Failed,
                $"cannot sync {directory}: {Errno.Describe(result)}");
        }
    }

    /// <summary>Opens a metadata file; no lock, so that a replica in use can be looked at.</summary>
    public static FileHandle OpenMetadata(string image, FileAccess access)
    {
        string path = ReplicaFormat.MetadataPath(image);
        int result = FileHandle.TryOpen(path, access, OpenOptions.None, out FileHandle? file);
        if (file is not null)
        {
            return file;
        }

        throw result == -Errno.ENOENT
            ? ReplicaStoreException.NeedsFormat(ReplicaStoreError.Missing,
                $"{path} does not exist: {image} is not a replica",
                "to make it one, see qublk replica format --help")
            : new ReplicaStoreException(ReplicaStoreError.Failed,
                $"cannot open {path}: {Errno.Describe(result)}") { HResult = -result };
    }

    /// <summary>Reads both superblock copies and returns a valid one.</summary>
    /// <exception cref="ReplicaStoreException">There is none that can be used.</exception>
    public static Superblock ReadSuperblock(string image, FileHandle file, List<StoreFinding> findings)
    {
        string path = ReplicaFormat.MetadataPath(image);
        long length = new FileInfo(path).Length;
        var reader = new FileMetadataReader(file);
        byte[] block = new byte[Superblock.Bytes];
        var verdicts = new SuperblockVerdict[Superblock.Copies];
        var copies = new Superblock?[Superblock.Copies];
        for (int copy = 0; copy < Superblock.Copies; copy++)
        {
            long offset = Superblock.OffsetOf(copy, length);
            verdicts[copy] = offset < 0 ? SuperblockVerdict.NotOurs : SuperblockVerdict.Damaged;
            if (offset >= 0 && reader.TryRead(offset, block))
            {
                verdicts[copy] = Superblock.Decode(block, copy, out copies[copy]);
            }
        }

        Superblock found = copies[0] ?? copies[1] ?? throw NoSuperblock(image, path, length, verdicts);
        RefuseNewer(path, verdicts);
        if (copies[0] is { } first && copies[1] is { } second && first != second)
        {
            throw ReplicaStoreException.NeedsFormat(ReplicaStoreError.Damaged,
                $"{path}: the two superblocks, at 0 and {length - Superblock.Bytes}, are from different " +
                "replicas", Replace(image), 0);
        }

        if (length != found.FileBytes)
        {
            throw ReplicaStoreException.NeedsFormat(ReplicaStoreError.WrongSize,
                $"{path} has {ByteSize.Exact(length)}, its superblock says " +
                $"{ByteSize.Exact(found.FileBytes)}: it was truncated or extended", Replace(image), 0);
        }

        for (int copy = 0; copy < Superblock.Copies; copy++)
        {
            if (copies[copy] is null)
            {
                findings.Add(new StoreFinding(
                    $"superblock copy {copy} is damaged; the other copy is used",
                    Superblock.OffsetOf(copy, length)));
            }
        }

        return found;
    }

    /// <summary>Throws if allocating or writing a file failed.</summary>
    /// <param name="result">The system call's result: 0 or −errno.</param>
    /// <exception cref="ReplicaStoreException">There is no space, or another failure.</exception>
    public static void ThrowIfNoSpace(string path, long lengthBytes, int result)
    {
        if (result < 0 && result != -Errno.EOPNOTSUPP)
        {
            bool isFull = result is -Errno.ENOSPC or -Errno.EDQUOT;
            throw new ReplicaStoreException(isFull ? ReplicaStoreError.NoSpace : ReplicaStoreError.Failed,
                $"{(isFull ? "no space for" : "cannot write")} {path} ({ByteSize.Rounded(lengthBytes)}): " +
                $"{Errno.Describe(result)}; nothing was changed");
        }
    }

    /// <summary>The advice for a replica that cannot be repaired.</summary>
    public static string Replace(string image) => $"{Unusable}; {FormatAsReplacement(image)}";

    public static string FormatAsReplacement(string image) =>
        "format it as a replacement, which is copied from the other replicas: " +
        $"qublk replica format --replacement --overwrite {ShellWord.Quote(image)}";

    /// <summary>What a recovery found, as an exception.</summary>
    public static ReplicaStoreException Failure(string image, RecoveryResult recovery)
    {
        string path = ReplicaFormat.MetadataPath(image);
        return recovery.Damage == MetadataDamage.Newer
            ? new ReplicaStoreException(ReplicaStoreError.Newer,
                $"{path}, offset {recovery.OffsetBytes}: {recovery.Text}; use that version",
                recovery.OffsetBytes)
            : ReplicaStoreException.NeedsFormat(ReplicaStoreError.Damaged,
                $"{path} is damaged ({recovery.Damage}) at offset {recovery.OffsetBytes}: {recovery.Text}",
                Replace(image), recovery.OffsetBytes);
    }

    private static void RefuseNewer(string path, SuperblockVerdict[] verdicts)
    {
        int copy = Array.IndexOf(verdicts, SuperblockVerdict.Newer);
        if (copy >= 0)
        {
            throw new ReplicaStoreException(ReplicaStoreError.Newer,
                $"{path}: superblock copy {copy} is from a later version of this program, " +
                $"or has a feature that version {StoreFormat.Version} does not know; use that version", 0);
        }
    }

    private static ReplicaStoreException NoSuperblock(
        string image, string path, long length, SuperblockVerdict[] verdicts)
    {
        RefuseNewer(path, verdicts);
        string where = $"{path} ({length} bytes)";
        if (length == 0 || Array.TrueForAll(verdicts, verdict => verdict == SuperblockVerdict.Blank))
        {
            return ReplicaStoreException.NeedsFormat(ReplicaStoreError.NotFormatted,
                $"{where} has no superblock: its format was never completed",
                $"format it again: qublk replica format --overwrite {ShellWord.Quote(image)} " +
                "--cluster ID --volume ID --replica NUMBER");
        }

        return verdicts[0] != SuperblockVerdict.NotOurs &&
            Array.IndexOf(verdicts, SuperblockVerdict.Damaged) >= 0 && length >= 2 * Superblock.Bytes
            ? ReplicaStoreException.NeedsFormat(ReplicaStoreError.Damaged,
                $"{where}: both superblocks are damaged",
                "format it as a replacement, which is copied from the other replicas: " +
                "qublk replica format --replacement --overwrite " +
                $"{ShellWord.Quote(image)} --cluster ID --volume ID --replica NUMBER", 0)
            : new ReplicaStoreException(ReplicaStoreError.NotOurs,
                $"{where} is not the metadata of a replica; move it away, or specify another image", 0);
    }
}
