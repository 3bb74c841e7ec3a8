using Ublk.Node.Metadata;

namespace Ublk.Node.Explain;

/// <summary>The commands that findings suggest, exactly as the operator types them.</summary>
internal static class OperatorCommand
{
    /// <summary>To be run on the node that the finding names.</summary>
    public const string StartDaemon = "systemctl start qublk";

    /// <summary>To be run on the node that the finding names.</summary>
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

    /// <summary>Turns on automatic failover.</summary>
    public static string FailOver(string volume) => $"qublk volume set {volume} --failover auto";

    public static string SetQuorum(string volume, int replicas) =>
        $"qublk volume set {volume} --quorum {replicas}";

    /// <summary>Replaces a replica; if the node is null, the cluster chooses one.</summary>
    public static string Replace(string volume, uint replica, string? node = null) =>
        $"qublk volume replace-replica {volume} {replica}" + (node is null ? "" : $" --node {node}");

    /// <summary>To be run on the node that the finding names.</summary>
    public static string CheckReplica(string image) => $"qublk replica check {Quote(image)}";

    /// <summary>Attaches with a device.</summary>
    public static string Attach(string volume, string node) =>
        $"qublk volume attach {volume} --node {node} --ublk";

    /// <summary>Attaches the volume to another node, with the same frontends.</summary>
    /// <param name="volume">Name of the volume.</param>
    /// <param name="node">Name of the target node.</param>
    /// <param name="former">The attachment that ends.</param>
    public static string TakeOver(string volume, string node, AttachmentRecord? former)
    {
        // A path is valid on every node. The old node's address is not, so use the default socket instead.
        string nbd = former?.NbdAddress is not { } address ? ""
            : address.StartsWith('/') ? $" --nbd {Quote(address)}" : " --nbd";
        string device = former is { IsDevice: false, NbdAddress: not null } ? "" : " --ublk";
        string tls = former?.SecureNbd is not { } files ? ""
            : $" --tls-cert {Quote(files.Certificate)} --tls-key {Quote(files.Key)}" +
                $" --tls-ca {Quote(files.Authority)}";
        return $"qublk volume attach {volume} --node {node}{device}{nbd}{tls} --takeover";
    }

    // Puts a word in single quotes unless it is safe for a shell as it is.
    private static string Quote(string word) =>
        word.Length > 0 && word.All(letter => char.IsAsciiLetterOrDigit(letter) || "/-_.:+@".Contains(letter))
            ? word : $"'{word.Replace("'", @"'\''")}'";
}
