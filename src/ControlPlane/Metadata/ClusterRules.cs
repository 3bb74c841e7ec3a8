using System.Buffers;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Blocks;

namespace Ublk.ControlPlane.Metadata;

/// <summary>Valid values in the cluster state, checked when commands are built and applied.</summary>
internal static class ClusterRules
{
    /// <summary>The replicas of a new volume, unless it asks for a number or there are fewer nodes.</summary>
    public const int UsualReplicas = 3;

    /// <summary>The most volumes that are cut at one moment.</summary>
    public const int MaxGroupVolumes = 16;

    /// <summary>Longest name of a node or volume.</summary>
    public const int MaxNameLength = 63;

    /// <summary>Maximum number of nodes. Removed ones are forgotten when their room is needed.</summary>
    public const int MaxNodes = 1000;

    /// <summary>Maximum number of volumes.</summary>
    public const int MaxVolumes = 10_000;

    /// <summary>Maximum number of tokens at once.</summary>
    public const int MaxTokens = 1000;

    /// <summary>Maximum number of nodes that one token admits.</summary>
    public const int MaxTokenUses = 1000;

    /// <summary>The level of this release (<see cref="ClusterState.Level"/>).</summary>
    public const int Level = 19;

    /// <summary>From this level on, all replicas have checksums.</summary>
    public const int ChecksumLevel = 19;

    /// <summary>The level of the previous release, which is the oldest that runs beside this one.</summary>
    public const int PreviousLevel = 18;

    /// <summary>The release that has <see cref="PreviousLevel"/>.</summary>
    public const string PreviousRelease = "0.5";

    /// <summary>Maximum number of logins at once.</summary>
    public const int MaxLogins = 1000;

    /// <summary>Ended jobs that the metadata keeps.</summary>
    public const int KeptJobs = 100;

    /// <summary>Maximum overcommit factor.</summary>
    public const double MaxOvercommit = 100;

    /// <summary>
    /// Epochs allocated to an attachment at once, so that the writer can make several attempts without asking
    /// again, even after a daemon restart while the metadata has no leader.
    /// </summary>
    public const int EpochsAtOnce = 16;

    private const int MaxAddressLength = 300;
    private const int MaxPathLength = 4096;
    private const int IdLength = 32;
    private const int HashLength = 64;

    private static readonly SearchValues<char> s_nameLetters =
        SearchValues.Create("abcdefghijklmnopqrstuvwxyz0123456789-.");

    private static readonly SearchValues<char> s_hexDigits = SearchValues.Create("0123456789abcdef");

    /// <summary>A number of 1 to <see cref="MaxNodes"/> that no two nodes have at once.</summary>
    public static ushort SlotOf(uint node) => (ushort)(((node - 1) % MaxNodes) + 1);

    /// <summary>
    /// Why a name is invalid; null if it is valid. A name has lowercase letters, digits, '-' and '.', and
    /// begins with a letter, so that it is safe in shells, unit names and paths.
    /// </summary>
    public static string? ProblemOfName(string? name) =>
        name is { Length: >= 1 and <= MaxNameLength } && char.IsAsciiLetterLower(name[0]) &&
        !name.AsSpan().ContainsAnyExcept(s_nameLetters) && name[^1] != '.' && !name.Contains("..")
            ? null
            : $"'{name}' is not a valid name: use 1 to {MaxNameLength} lowercase letters, digits, '-' and " +
            "'.', beginning with a letter";

    /// <summary>The same for a snapshot, whose name may also begin with a digit, as a date does.</summary>
    public static string? ProblemOfSnapshotName(string? name) =>
        ProblemOfName(name is [>= '0' and <= '9', .. var rest] ? $"a{rest}" : name) is null ? null
            : $"'{name}' is not a valid name: use 1 to {MaxNameLength} lowercase letters, digits, '-' and " +
            "'.', beginning with a letter or digit";

    /// <summary>Why an address is malformed; null if it is well-formed.</summary>
    public static string? ProblemOfAddress(string? address)
    {
        int colon = address?.LastIndexOf(':') ?? -1;
        bool isOne = colon > 0 && address!.Length <= MaxAddressLength &&
            ushort.TryParse(address.AsSpan(colon + 1), out ushort port) && port > 0 &&
            !address.AsSpan().ContainsAny(" /\t\r\n");
        return isOne ? null : $"'{address}' is not an address: use HOST:PORT";
    }

    /// <summary>Why a failure domain is invalid; null if it is empty or a valid name.</summary>
    public static string? ProblemOfDomain(string? domain) => domain is "" ? null : ProblemOfName(domain);

    /// <summary>Whether it is an identifier of 128 bits, and not zero.</summary>
    public static bool IsId(string? text) => IsHex(text, IdLength) && text.AsSpan().ContainsAnyExcept('0');

    /// <summary>Whether it is a SHA-256.</summary>
    public static bool IsHash(string? text) => IsHex(text, HashLength);

    /// <summary>Why a volume size or block size is invalid; null if both are valid.</summary>
    public static string? ProblemOfSize(long sizeBytes, int blockBytes)
    {
        if (blockBytes is not (512 or 4096))
        {
            return $"blocks of {blockBytes} bytes are not supported: use 512 or 4096";
        }

        if (sizeBytes <= 0 || sizeBytes % blockBytes != 0 || sizeBytes > StoreFormat.MaxVolumeBytes)
        {
            return $"a volume of {ByteSize.Exact(sizeBytes)} is invalid: use whole blocks of {blockBytes} " +
                $"bytes, at most {ByteSize.Exact(StoreFormat.MaxVolumeBytes)}";
        }

        return null;
    }

    /// <summary>Why an overcommit factor is invalid; null if it is valid.</summary>
    public static string? ProblemOfOvercommit(double overcommit) =>
        overcommit is >= 1 and <= MaxOvercommit ? null
            : $"an overcommit of {overcommit} is out of range: use 1 (no overcommit) to {MaxOvercommit}";

    /// <summary>Says that a volume is being created or deleted.</summary>
    public static string NotReady(VolumeRecord volume) => $"volume {volume.Name} is not ready: it is being " +
        (volume.Standing == VolumeStanding.Creating ? "created" : "deleted");

    /// <summary>Why a node takes no replica or volume, with the remedy; null if it takes them.</summary>
    public static string? ProblemOfStanding(NodeRecord node) => node.Standing == NodeStanding.Active ? null
        : $"node {node.Name} takes no new replicas or volumes: it is " + (node.Maintenance is not null
            ? $"in maintenance; to end that: qublk node maintain {node.Name} --end"
            : $"{node.Standing.ToString().ToLowerInvariant()}; to undo that: qublk node " +
                $"uncordon {node.Name}");

    /// <summary>Why a replica count or W is invalid; null if both are valid.</summary>
    public static string? ProblemOfQuorum(int replicas, int writeQuorum)
    {
        if (replicas is < 1 or > QuorumRule.MaxReplicas)
        {
            return $"a volume cannot have {replicas} replicas: use 1 to {QuorumRule.MaxReplicas}";
        }

        if (writeQuorum < 1 || writeQuorum > replicas)
        {
            return $"a write quorum of {writeQuorum} is out of range: " +
                $"use 1 to {replicas}, the number of replicas";
        }

        return null;
    }

    /// <summary>Why an NBD address is invalid; null if it is valid or absent.</summary>
    public static string? ProblemOfNbd(string? address) =>
        address is null or { Length: <= MaxPathLength } ? null : "the address for NBD clients is too long";

    /// <summary>Whether a text can name a file on any node.</summary>
    public static bool IsPath(string? path) =>
        path is ['/', ..] and { Length: <= MaxPathLength } && !path.Contains('\0', StringComparison.Ordinal);

    private static bool IsHex(string? text, int length) =>
        text?.Length == length && !text.AsSpan().ContainsAnyExcept(s_hexDigits);
}
