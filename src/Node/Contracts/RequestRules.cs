using Ublk.Node.Common;
using Ublk.Node.Identity;
using Ublk.Node.Metadata;
using Ublk.Replication.State;

namespace Ublk.Node.Contracts;

/// <summary>
/// What requests may ask for, as far as that can be told without the cluster's state. Commands ask before
/// they send, and the API before it does anything; so both say the same. What is wrong is a
/// <see cref="CommandException"/> of wrong use; else the answer is the request in its one form.
/// </summary>
internal static class RequestRules
{
    private const int TokenIdLength = 16;

    /// <summary>Longest time that a token is good for.</summary>
    public static readonly TimeSpan MaxTtl = TimeSpan.FromDays(30);

    /// <summary>The name of a volume.</summary>
    public static string Volume(string? name) => Name("volume", name);

    /// <summary>The name of a node.</summary>
    public static string Node(string? name) => Name("node", name);

    /// <summary>The name of a token.</summary>
    public static string Token(string? id) =>
        id is { Length: TokenIdLength } && id.All(char.IsAsciiHexDigitLower) ? id
            : throw Wrong($"a token's name has {TokenIdLength} hexadecimal digits; see 'qublk token list'");

    /// <summary>The number of a replica.</summary>
    public static uint Replica(string? text) =>
        Number(text) is > 0 and <= uint.MaxValue and { } number ? (uint)number
            : throw Wrong($"'{text}' is no number of a replica; see 'qublk volume show'");

    /// <summary>The number of a job.</summary>
    public static ulong Job(string? text) =>
        Number(text) ?? throw Wrong($"'{text}' is no number of a job; see 'qublk status'");

    /// <summary>The version of a job, or the number of an event, from which on to go.</summary>
    public static ulong After(string? text) =>
        Number(text) ?? throw Wrong($"after: '{text}' is no number");

    public static NodeRequest Checked(NodeRequest request)
    {
        if (request.Name is { } name)
        {
            Refuse("name", ClusterRules.ProblemOfName(name));
        }

        Refuse("domain", ClusterRules.ProblemOfDomain(request.Domain));
        string address = NodePorts.Normalize(request.Address) ??
            throw Wrong($"address: '{request.Address}' is no address: HOST or HOST:PORT, with a port of " +
            $"1 to {NodePorts.Highest}");
        if (request.Token is { } token && !JoinToken.TryParse(token, out _, out string? problem))
        {
            throw Wrong($"token: {problem}");
        }

        return request with { Address = address };
    }

    public static NodeChange Checked(NodeChange change)
    {
        Refuse("domain", ClusterRules.ProblemOfDomain(change.Domain));
        return change;
    }

    public static ClusterChange Checked(ClusterChange change)
    {
        Refuse("overcommit", ClusterRules.ProblemOfOvercommit(change.Overcommit));
        return change;
    }

    public static TokenRequest Checked(TokenRequest request)
    {
        InRange("ttlSeconds", request.TtlSeconds, 1, (long)MaxTtl.TotalSeconds);
        InRange("uses", request.Uses, 1, ClusterRules.MaxTokenUses);
        return request;
    }

    public static VolumeRequest Checked(VolumeRequest request)
    {
        Volume(request.Name);
        Refuse("size", ClusterRules.ProblemOfSize(request.SizeBytes, request.BlockBytes));
        foreach (string node in request.Nodes)
        {
            Node(node);
        }

        if (request.Nodes.Distinct(StringComparer.Ordinal).Count() != request.Nodes.Count)
        {
            throw Wrong("nodes: a node has one replica of a volume at most; name each once");
        }

        int replicas = request.Replicas == 0 ? request.Nodes.Count : request.Replicas;
        InRange("replicas", replicas, 0, QuorumRule.MaxReplicas);
        if (request.Nodes.Count > 0 && request.Nodes.Count != replicas)
        {
            throw Wrong($"nodes: {request.Nodes.Count} are named for {replicas} replicas; name as many, " +
                "or none");
        }

        Quorum(request.WriteQuorum, replicas);
        return request with { Replicas = replicas };
    }

    public static AttachRequest Checked(AttachRequest request)
    {
        if (request.Node is { } node)
        {
            Node(node);
        }

        if (!request.Ublk && request.Nbd is null)
        {
            throw Wrong("attached as what? a ublk device (ublk), for NBD clients (nbd), or both");
        }

        string?[] files = [request.TlsCert, request.TlsKey, request.TlsCa];
        if (files.Any(file => file is not null) && (request.Nbd is null || !files.All(ClusterRules.IsPath)))
        {
            throw Wrong("tlsCert, tlsKey and tlsCa go together and with nbd, each a whole path, from / on");
        }

        if (request.Nbd is not { Length: > 0 } nbd)
        {
            return request;
        }

        if (!NbdAddress.TryParse(nbd, out NbdAddress? address, out string? problem))
        {
            throw Wrong($"nbd: {problem}");
        }

        // The node, which may be another one, has no idea of the caller's directory.
        return address!.SocketPath is null || Path.IsPathRooted(nbd) ? request
            : throw Wrong($"nbd: '{nbd}' is neither HOST:PORT nor a whole path, from / on");
    }

    public static DetachRequest Checked(DetachRequest request) => request;

    public static MoveRequest Checked(MoveRequest request)
    {
        Node(request.Node);
        return request;
    }

    /// <summary>A new size; whether it has whole blocks of the volume is seen later.</summary>
    public static ResizeRequest Checked(ResizeRequest request)
    {
        const int SmallestBlock = 512;
        Refuse("size", ClusterRules.ProblemOfSize(request.SizeBytes, SmallestBlock));
        return request;
    }

    public static ReplicaRequest Checked(ReplicaRequest request)
    {
        if (request.Node is { } node)
        {
            Node(node);
        }

        Quorum(request.WriteQuorum, 0);
        return request;
    }

    /// <summary>What is asked when a replica is to go: it comes back nowhere.</summary>
    public static ReplicaRequest CheckedRemoval(ReplicaRequest request) =>
        request.Node is null ? Checked(request)
            : throw Wrong("node: a replica that is removed comes to no other node; replace it instead");

    public static VolumeSettings Checked(VolumeSettings settings)
    {
        if (settings is { Acknowledges: null, OnQuorumLoss: null, Failover: null, WriteQuorum: null })
        {
            throw Wrong(
                "nothing is to be set; name what: acknowledges, onQuorumLoss, failover or writeQuorum");
        }

        if (settings.WriteQuorum is { } quorum)
        {
            InRange("writeQuorum", quorum, 1, QuorumRule.MaxReplicas);
        }

        return settings;
    }

    // 0 is a choice of the cluster, for W as well as for the number of replicas.
    private static void Quorum(int writeQuorum, int replicas)
    {
        if (writeQuorum != 0)
        {
            int most = replicas == 0 ? QuorumRule.MaxReplicas : replicas;
            Refuse("writeQuorum", ClusterRules.ProblemOfQuorum(most, writeQuorum));
        }
    }

    private static string Name(string kind, string? name) =>
        ClusterRules.ProblemOfName(name) is { } problem ? throw Wrong($"{kind}: {problem}") : name!;

    private static ulong? Number(string? text) => ulong.TryParse(
        text, System.Globalization.NumberStyles.None, null, out ulong number) ? number : null;

    private static void InRange(string member, long value, long least, long most)
    {
        if (value < least || value > most)
        {
            throw Wrong($"{member}: {value}, and it can be {least} to {most}");
        }
    }

    private static void Refuse(string member, string? problem)
    {
        if (problem is not null)
        {
            throw Wrong($"{member}: {problem}");
        }
    }

    private static CommandException Wrong(string message) => new(ExitCode.Usage, message);
}
