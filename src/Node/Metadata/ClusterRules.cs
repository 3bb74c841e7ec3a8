using System.Buffers;
using Ublk.Replication.State;
using Ublk.Replication.Store;

namespace Ublk.Node.Metadata;

/// <summary>What values of the cluster's state may be, for whoever makes commands and for who applies them.
/// </summary>
internal static class ClusterRules
{
    /// <summary>Longest name of a node or volume.</summary>
    public const int MaxNameLength = 63;

    /// <summary>Most nodes, with those that were removed.</summary>
    public const int MaxNodes = 1000;

    /// <summary>Most volumes.</summary>
    public const int MaxVolumes = 10_000;

    /// <summary>Most tokens at once.</summary>
    public const int MaxTokens = 1000;

    /// <summary>Most nodes that one token admits.</summary>
    public const int MaxTokenUses = 1000;

    /// <summary>
    /// The newest kind of commands that this program knows (<see cref="ClusterState.Level"/>).
    /// </summary>
    public const int Level = SecureNbdLevel;

    /// <summary>Level of <see cref="ReplaceAuthority"/>; older kinds have 0.</summary>
    public const int AuthorityLevel = 1;

    /// <summary>Level of <see cref="ChangeCluster"/>.</summary>
    public const int SettingsLevel = 2;

    /// <summary>Level of <see cref="AttachVolume.SecureNbd"/>.</summary>
    public const int SecureNbdLevel = 3;

    /// <summary>Most times that free room is promised.</summary>
    public const double MaxOvercommit = 100;

    /// <summary>
    /// Epochs that an attachment is given at once, so that who has it makes some attempts without asking
    /// again: also the next life of its daemon, while nobody leads the metadata.
    /// </summary>
    public const int EpochsAtOnce = 16;

    private const int MaxAddressLength = 300;
    private const int MaxPathLength = 4096;
    private const int IdLength = 32;
    private const int HashLength = 64;

    private static readonly SearchValues<char> s_nameLetters =
        SearchValues.Create("abcdefghijklmnopqrstuvwxyz0123456789-.");

    private static readonly SearchValues<char> s_hexDigits = SearchValues.Create("0123456789abcdef");

    /// <summary>
    /// Why something cannot be called so; null where it can: small letters, digits, '-' and '.', beginning
    /// with a letter, so that it is a word for shells, units and paths.
    /// </summary>
    public static string? ProblemOfName(string? name) =>
        name is { Length: >= 1 and <= MaxNameLength } && char.IsAsciiLetterLower(name[0]) &&
        !name.AsSpan().ContainsAnyExcept(s_nameLetters) && name[^1] != '.' && !name.Contains("..")
            ? null
            : $"'{name}' is no name: 1 to {MaxNameLength} small letters, digits, '-' and '.', beginning " +
            "with a letter";

    /// <summary>Why others cannot be reached there; null where they can, as far as the form goes.</summary>
    public static string? ProblemOfAddress(string? address)
    {
        int colon = address?.LastIndexOf(':') ?? -1;
        bool isOne = colon > 0 && address!.Length <= MaxAddressLength &&
            ushort.TryParse(address.AsSpan(colon + 1), out ushort port) && port > 0 &&
            !address.AsSpan().ContainsAny(" /\t\r\n");
        return isOne ? null : $"'{address}' is no address: HOST:PORT";
    }

    /// <summary>Why a group of failure cannot be called so; null where it can: empty, or a name.</summary>
    public static string? ProblemOfDomain(string? domain) => domain is "" ? null : ProblemOfName(domain);

    /// <summary>Whether it is an identifier of 128 bits, and not zero.</summary>
    public static bool IsId(string? text) => IsHex(text, IdLength) && text.AsSpan().ContainsAnyExcept('0');

    /// <summary>Whether it is a SHA-256.</summary>
    public static bool IsHash(string? text) => IsHex(text, HashLength);

    /// <summary>Why a volume cannot be so large; null where it can.</summary>
    public static string? ProblemOfSize(long sizeBytes, int blockBytes) =>
        blockBytes is not (512 or 4096) ? $"blocks of {blockBytes} bytes: 512 or 4096"
        : sizeBytes <= 0 || sizeBytes % blockBytes != 0 || sizeBytes > StoreFormat.MaxVolumeBytes
            ? $"a volume of {sizeBytes} bytes: it has whole blocks of {blockBytes} bytes, and at most " +
            $"{StoreFormat.MaxVolumeBytes} bytes"
        : null;

    /// <summary>Why free room cannot be promised so many times; null where it can.</summary>
    public static string? ProblemOfOvercommit(double overcommit) =>
        overcommit is >= 1 and <= MaxOvercommit ? null
            : $"an overcommit of {overcommit}: 1, where room is promised once, to {MaxOvercommit}";

    /// <summary>Why W cannot be that; null where it can.</summary>
    public static string? ProblemOfQuorum(int replicas, int writeQuorum) =>
        replicas is < 1 or > QuorumRule.MaxReplicas ? $"{replicas} replicas: 1 to {QuorumRule.MaxReplicas}"
        : writeQuorum < 1 || writeQuorum > replicas
            ? $"a write quorum of {writeQuorum}: 1 to {replicas}, the number of replicas"
        : null;

    /// <summary>Why NBD clients cannot find a volume there; null where they can, or need not.</summary>
    public static string? ProblemOfNbd(string? address) =>
        address is null or { Length: <= MaxPathLength } ? null : "the address for NBD clients is too long";

    /// <summary>Whether a text can name a file on any node.</summary>
    /// <param name="path">The text.</param>
    public static bool IsPath(string? path) =>
        path is ['/', ..] and { Length: <= MaxPathLength } && !path.Contains('\0', StringComparison.Ordinal);

    private static bool IsHex(string? text, int length) =>
        text?.Length == length && !text.AsSpan().ContainsAnyExcept(s_hexDigits);
}
