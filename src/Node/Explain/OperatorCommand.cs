using Ublk.Node.Metadata;

namespace Ublk.Node.Explain;

/// <summary>The commands that findings name, as they are to be typed.</summary>
internal static class OperatorCommand
{
    /// <summary>On the node that is meant, which the text names.</summary>
    public const string StartDaemon = "systemctl start qublk";

    /// <summary>On the node that is meant, which the text names.</summary>
    public const string Journal = "journalctl -u qublk";

    public const string ListNodes = "qublk node list";
    public const string ShowMetadata = "qublk metadata show";
    public const string CreateToken = "qublk token create";

    public static string ShowNode(string node) => $"qublk node show {node}";

    public static string Rotate(string node) => $"qublk node rotate {node}";

    public static string Drain(string node) => $"qublk node drain {node}";

    public static string Show(string volume) => $"qublk volume show {volume}";

    public static string Delete(string volume) => $"qublk volume delete {volume}";

    public static string Detach(string volume) => $"qublk volume detach {volume}";

    public static string Move(string volume, string node) => $"qublk volume move {volume} {node}";

    public static string Scrub(string volume) => $"qublk volume scrub {volume}";

    public static string AddReplica(string volume) => $"qublk volume add-replica {volume}";

    /// <summary>Has the cluster attach it elsewhere by itself.</summary>
    public static string FailOver(string volume) => $"qublk volume set {volume} --failover auto";

    public static string SetQuorum(string volume, int replicas) =>
        $"qublk volume set {volume} --quorum {replicas}";

    /// <summary>Takes the place of a replica; null for the node lets the cluster choose.</summary>
    public static string Replace(string volume, uint replica, string? node = null) =>
        $"qublk volume replace-replica {volume} {replica}" + (node is null ? "" : $" --node {node}");

    /// <summary>On the node that is meant, which the text names.</summary>
    public static string CheckReplica(string image) => $"qublk replica check {Quote(image)}";

    /// <summary>Attaches with a device.</summary>
    public static string Attach(string volume, string node) =>
        $"qublk volume attach {volume} --node {node} --ublk";

    /// <summary>Attaches elsewhere, with the frontends it had.</summary>
    /// <param name="volume">Name of the volume.</param>
    /// <param name="node">Where.</param>
    /// <param name="former">The attachment that ends.</param>
    public static string TakeOver(string volume, string node, AttachmentRecord? former)
    {
        // A path is good on every node; an address of the other node is not, so the usual socket is taken.
        string nbd = former?.NbdAddress is not { } address ? ""
            : address.StartsWith('/') ? $" --nbd {Quote(address)}" : " --nbd";
        string device = former is { IsDevice: false, NbdAddress: not null } ? "" : " --ublk";
        string tls = former?.SecureNbd is not { } files ? ""
            : $" --tls-cert {Quote(files.Certificate)} --tls-key {Quote(files.Key)}" +
                $" --tls-ca {Quote(files.Authority)}";
        return $"qublk volume attach {volume} --node {node}{device}{nbd}{tls} --takeover";
    }

    // For a shell: as it is where it cannot be mistaken, or between single quotes.
    private static string Quote(string word) =>
        word.Length > 0 && word.All(letter => char.IsAsciiLetterOrDigit(letter) || "/-_.:+@".Contains(letter))
            ? word : $"'{word.Replace("'", @"'\''")}'";
}
