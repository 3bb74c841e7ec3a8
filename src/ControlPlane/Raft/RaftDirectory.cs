using System.Buffers.Binary;
using System.Net;
using System.Text;
using Ublk.Common;
using Ublk.Uring.Native;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// The directory of one voter, held by one process at a time:
/// <code>
/// lock      held while the directory is in use
/// voter     the owner; written when the rest is complete, removed last
/// stamp     see <see cref="RaftStamp"/>
/// voters    the voters, as of an index
/// snapshot  the machine's state, as of an index; not there before the first one
/// log/      the library's files: state (term and vote), checkpoint, metadata/, data/
/// </code>
/// The library silently recreates a missing file, and a voter without its vote or its entries would
/// break what it promised; so the required files are checked first.
/// </summary>
internal sealed class RaftDirectory : IDisposable
{
    public const string IdentityName = "voter";

    // Sizes of the library's files in the pinned version: presence and id of the vote, term; version, two
    // indexes.
    private const int StateBytes = 37;
    private const int CheckpointBytes = 20;
    private const uint CheckpointVersion = 1;

    private const string VotersName = "voters";

    private readonly FileStream _lock;

    private RaftDirectory(string path, FileStream held)
    {
        Root = path;
        _lock = held;
    }

    /// <summary>Its path.</summary>
    public string Root { get; }

    /// <summary>Path of the library's files.</summary>
    public string LogPath => Path.Combine(Root, "log");

    /// <summary>Path of the snapshot.</summary>
    public string SnapshotPath => Path.Combine(Root, "snapshot");

    /// <summary>Path of the voters.</summary>
    public string VotersPath => Path.Combine(Root, VotersName);

    /// <summary>Whether it had no owner when it was opened.</summary>
    public bool IsNew { get; private set; }

    private string IdentityPath => Path.Combine(Root, IdentityName);

    private string StatePath => Path.Combine(LogPath, "state");

    private string CheckpointPath => Path.Combine(LogPath, "checkpoint");

    /// <summary>Opens and locks a directory, which must be new or complete.</summary>
    /// <param name="self">The expected owner; null for any.</param>
    /// <exception cref="RaftException">It is in use, incomplete, damaged or another voter's.</exception>
    public static RaftDirectory Open(string path, EndPoint? self)
    {
        RaftDirectory directory = Hold(path);
        try
        {
            directory.Check(self);
            return directory;
        }
        catch
        {
            directory.Dispose();
            throw;
        }
    }

    /// <summary>
    /// The voters of the newest configuration known to be committed; empty if there is none.
    /// </summary>
    /// <param name="path">Its path; it may be in use.</param>
    /// <exception cref="RaftException">The file is damaged.</exception>
    public static IReadOnlyList<EndPoint> ReadVoters(string path)
    {
        string file = Path.Combine(path, VotersName);
        if (RaftFile.Read(file, RaftFileKind.Voters) is not { } read)
        {
            return [];
        }

        if (VoterSet.Decode(read.Content.Span) is { } voters)
        {
            return [.. voters.Members];
        }

        throw new RaftException(RaftError.Directory, $"{file} is damaged");
    }

    /// <summary>Whether the identity file exists, which is written last and deleted last.</summary>
    public static bool IsComplete(string path) => File.Exists(Path.Combine(path, IdentityName));

    /// <summary>Whether a complete directory that is not in use has no entry and no snapshot.</summary>
    /// <exception cref="RaftException">It is damaged.</exception>
    public static bool IsEmpty(string path)
    {
        using RaftDirectory directory = Open(path, self: null);
        return directory.ReadCheckpoint().Last == 0 && !File.Exists(directory.SnapshotPath);
    }

    /// <summary>
    /// Initializes a new directory. The library treats an empty checkpoint as a new log; writing an explicit
    /// one means that an empty file is always corruption.
    /// </summary>
    public void Begin()
    {
        Directory.CreateDirectory(LogPath);
        File.Open(CheckpointPath, FileMode.CreateNew).Dispose();
        WriteCheckpoint(committed: 0, last: 0);
    }

    /// <summary>Durably records the log's end; in place, because the library keeps the file open.</summary>
    /// <param name="committed">The last committed entry.</param>
    /// <param name="last">The last entry.</param>
    public void WriteCheckpoint(long committed, long last)
    {
        Span<byte> bytes = stackalloc byte[CheckpointBytes];
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, CheckpointVersion);
        BinaryPrimitives.WriteInt64LittleEndian(bytes[4..], committed);
        BinaryPrimitives.WriteInt64LittleEndian(bytes[12..], last);
        using var file = new FileStream(CheckpointPath, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
        file.Write(bytes);
        file.Flush(flushToDisk: true);
    }

    /// <summary>Writes the identity file, once the rest of a new directory exists.</summary>
    public void Complete(EndPoint self)
    {
        DurableFile.SyncDirectory(LogPath);
        byte[] name = Encoding.UTF8.GetBytes(HostPort.Format(self));
        RaftFile.Replace(IdentityPath, new RaftFile(RaftFileKind.Identity, 0, 0, name).Encode());
        IsNew = false;
    }

    /// <summary>The last committed and the last entry, as the library's checkpoint has them.</summary>
    public (long Committed, long Last) ReadCheckpoint()
    {
        byte[] bytes = File.ReadAllBytes(CheckpointPath);
        if (bytes.Length != CheckpointBytes ||
            BinaryPrimitives.ReadUInt32LittleEndian(bytes) != CheckpointVersion)
        {
            throw new RaftException(RaftError.Directory, $"{CheckpointPath} is damaged");
        }

        return (BinaryPrimitives.ReadInt64LittleEndian(bytes.AsSpan(4)),
            BinaryPrimitives.ReadInt64LittleEndian(bytes.AsSpan(12)));
    }

    public void Dispose() => _lock.Dispose();

    private static RaftDirectory Hold(string path)
    {
        Directory.CreateDirectory(path);
        try
        {
            return new RaftDirectory(path, new FileStream(
                Path.Combine(path, "lock"), FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None));
        }
        catch (IOException busy) when (busy.HResult == Errno.EAGAIN)
        {
            throw new RaftException(RaftError.Directory, $"{path} is in use by another process", busy);
        }
    }

    private void Check(EndPoint? self)
    {
        RaftFile? identity = RaftFile.Read(IdentityPath, RaftFileKind.Identity);
        if (identity is null)
        {
            IsNew = !Directory.Exists(LogPath) && !File.Exists(VotersPath) && !File.Exists(SnapshotPath);
            if (!IsNew)
            {
                throw new RaftException(RaftError.Directory,
                    $"{IdentityPath} is missing, but other files exist: the first start or a wipe was " +
                    "interrupted, or the file was lost");
            }

            return;
        }

        string owner = Encoding.UTF8.GetString(identity.Content.Span);
        if (self is not null && owner != HostPort.Format(self))
        {
            throw new RaftException(RaftError.Directory,
                $"{Root} is the directory of the voter {owner}, not of {HostPort.Format(self)}");
        }

        Need(VotersPath, exactBytes: null);
        Need(StatePath, StateBytes);
        Need(CheckpointPath, CheckpointBytes);
        ReadThrough(LogPath);

        // The library reads zeros as an older format, and as a log without entries.
        _ = ReadCheckpoint();
    }

    // An error in the library may be that of a write, which a new log would not mend.
    private static void ReadThrough(string directory)
    {
        foreach (string file in RaftFile.Reading(directory, Directory.GetFiles))
        {
            _ = RaftFile.Reading(file, File.ReadAllBytes);
        }

        Array.ForEach(RaftFile.Reading(directory, Directory.GetDirectories), ReadThrough);
    }

    private static void Need(string path, int? exactBytes)
    {
        var file = new FileInfo(path);
        if (!file.Exists || (exactBytes is { } bytes && file.Length != bytes))
        {
            string flaw = file.Exists ? $"has {file.Length} bytes, not {exactBytes}" : "is not there";
            throw new RaftException(RaftError.Directory, $"{path} {flaw}");
        }
    }
}
