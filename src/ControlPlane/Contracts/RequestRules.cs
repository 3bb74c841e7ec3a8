using Ublk.Common;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Replication.State;

namespace Ublk.ControlPlane.Contracts;

/// <summary>
/// Validates requests as far as possible without the cluster's state. Commands check before sending and the
/// API checks before acting, so both give the same errors. An invalid request throws a usage
/// <see cref="CommandException"/>; a valid one is returned in normalized form.
/// </summary>
internal static class RequestRules
{
    public const string NbdProtections =
        "use a unix socket, or add --tls-cert, --tls-key and --tls-ca, or accept that with --insecure";

    private const int TokenIdLength = 16;

    /// <summary>Maximum lifetime of a token.</summary>
    public static readonly TimeSpan MaxTtl = TimeSpan.FromDays(30);

    /// <summary>The name of a volume.</summary>
    public static string Volume(string? name) => Name("volume", name);

    /// <summary>The name of a node.</summary>
    public static string Node(string? name) => Name("node", name);

    /// <summary>The name of a login.</summary>
    public static string Login(string? name) => Name("login", name);

    /// <summary>The name of a token.</summary>
    public static string Token(string? id) =>
        id is { Length: TokenIdLength } && id.All(char.IsAsciiHexDigitLower) ? id
            : throw Wrong($"a token's name has {TokenIdLength} hexadecimal digits", "see 'qublk token list'");

    /// <summary>The number of a replica.</summary>
    public static uint Replica(string? text) =>
        Number(text) is > 0 and <= uint.MaxValue and { } number ? (uint)number
            : throw Wrong($"'{text}' is not a replica number", "see 'qublk volume show NAME'");

    /// <summary>The number of a job.</summary>
    public static ulong Job(string? text) =>
        Number(text) ?? throw Wrong($"'{text}' is not a job number", "see 'qublk status'");

    /// <summary>The job version or event number to continue after.</summary>
    public static ulong After(string? text) =>
        Number(text) ?? throw Wrong($"after: '{text}' is not a number");

    public static NodeRequest Checked(NodeRequest request)
    {
        if (request.Name is { } name)
        {
            Refuse("name", ClusterRules.ProblemOfName(name));
        }

        Refuse("domain", ClusterRules.ProblemOfDomain(request.Domain));
        if (request is { WithoutDisks: true, Replaces: null })
        {
            throw Wrong("--without-disks needs --replaces");
        }

        if (request.Replaces is { } lost && (request.Token is null || Node(lost) != (request.Name ?? lost)))
        {
            throw Wrong("replaces: the new node joins with a token, and takes the name of the lost one");
        }

        if (request is { IsWitness: true } and ({ Token: null } or { DataAddress.Length: > 0 }))
        {
            throw request.Token is null
                ? Wrong("witness: a witness joins an existing cluster with a token",
                    "create that on a data node")
                : Wrong("witness: a witness replicates nothing, so it has no data address", "leave that out");
        }

        string address = request is { Replaces: not null, Address: "" } ? "" : Address(request.Address);
        DataAddress(request.DataAddress);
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

    public static AddressChange Checked(AddressChange change)
    {
        DataAddress(change.DataAddress);
        if (change.Address is { } address)
        {
            return change with { Address = Address(address) };
        }

        return change.DataAddress is not null ? change : throw Wrong("specify address or dataAddress");
    }

    public static LossRequest Checked(LossRequest request)
    {
        string[] nodes = [.. request.Keep.Concat(request.Off).Select(Node)];
        if (request.Keep.Count == 0)
        {
            throw Wrong("keep: name the node whose replica remains");
        }

        if (nodes.Distinct(StringComparer.Ordinal).Count() != nodes.Length)
        {
            throw Wrong("a node is either kept or off", "name each once");
        }

        return request;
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

    public static LoginRequest Checked(LoginRequest request)
    {
        Login(request.Name);
        return request;
    }

    public static LogChange Checked(LogChange change)
    {
        // The JSON reader takes a list of words, and combines their bits.
        if (!Enum.IsDefined(change.Level))
        {
            throw Wrong($"level: use {ValueWords.Of(typeof(LogThreshold))}");
        }

        if (change.ForSeconds is { } seconds)
        {
            InRange("forSeconds", seconds, 1, LogChange.MaxSeconds);
        }

        return change;
    }

    public static VolumeRequest Checked(VolumeRequest request)
    {
        Volume(request.Name);
        Refuse("size", ClusterRules.ProblemOfSize(request.SizeBytes, request.BlockBytes));
        Refuse("filling", ScheduleRules.ProblemOfFilling(request.Filling));
        if (request.From is { } from)
        {
            _ = SnapshotRules.Snapshot(from);
            if (request.Filling is not null)
            {
                throw Wrong("from: a clone is filled by the cluster", "omit filling");
            }
        }

        foreach (string node in request.PreferredNode is { } one ? [.. request.Nodes, one] : request.Nodes)
        {
            Node(node);
        }

        if (request.Nodes.Distinct(StringComparer.Ordinal).Count() != request.Nodes.Count)
        {
            throw Wrong("nodes: a node has one replica of a volume at most", "name each once");
        }

        int replicas = request.Replicas == 0 ? request.Nodes.Count : request.Replicas;
        InRange("replicas", replicas, 0, QuorumRule.MaxReplicas);
        if (request.Nodes.Count > 0 && request.Nodes.Count != replicas)
        {
            throw Wrong(
                $"nodes: {request.Nodes.Count} are named for {replicas} replicas", "name as many, or none");
        }

        if (request is { AllowsDegraded: true, Nodes.Count: > 0 })
        {
            throw Wrong("the cluster chooses the nodes of a volume that may begin degraded", "name no nodes");
        }

        Quorum(request.WriteQuorum, replicas);
        Policies(request, new VolumePolicies { Labels = request.Labels });
        return request with { Replicas = replicas };
    }

    public static AttachRequest Checked(AttachRequest request)
    {
        if (request.Node is { } node)
        {
            Node(node);
        }

        if (request.Holder is not null && !request.TakesOver)
        {
            throw Wrong("holder: it is a condition of a takeover", "ask for that too, or leave it out");
        }

        _ = Checked(new DetachRequest { Holder = request.Holder });
        if (!request.HasFrontends() && !request.TakesOver)
        {
            throw Wrong(
                "choose a frontend: a ublk device (ublk), an NBD export (nbd), both, vhostUser or nvme");
        }

        if (ProblemOfNvme(request) is { } wrong)
        {
            throw Wrong($"nvme: {wrong}");
        }

        if (ProblemOfVhostUser(request) is { } unfit)
        {
            throw Wrong($"vhost-user: {unfit}");
        }

        string?[] files = [request.TlsCert, request.TlsKey, request.TlsCa];
        if (files.Any(file => file is not null) && (request.Nbd is null || !files.All(ClusterRules.IsPath)))
        {
            throw Wrong(
                "tlsCert, tlsKey and tlsCa go together and require nbd", "each must be an absolute path");
        }

        if (request.IsInsecure == true && (request.Nbd is null || request.TlsCert is not null))
        {
            throw Wrong("isInsecure is for nbd without TLS", "leave it out");
        }

        // A takeover is checked again when it has inherited what it leaves open.
        if (!request.TakesOver)
        {
            RequireProtectedNbd(request);
        }

        if (request.Nbd is not { Length: > 0 } nbd)
        {
            return request;
        }

        if (!NbdAddress.TryParse(nbd, out NbdAddress? address, out string? problem))
        {
            throw Wrong($"nbd: {problem}");
        }

        // The target node may be remote, and does not know the caller's working directory.
        return address!.SocketPath is null || Path.IsPathRooted(nbd) ? request
            : throw Wrong($"nbd: '{nbd}' is neither HOST:PORT nor an absolute path");
    }

    /// <summary>Whether it names a TCP port, and decides neither for TLS nor against it.</summary>
    public static bool LeavesNbdOpen(this AttachRequest request) =>
        request is { TlsCert: null, IsInsecure: not true } && NbdAddress.IsTcp(request.Nbd);

    public static void RequireProtectedNbd(AttachRequest request)
    {
        if (request.LeavesNbdOpen())
        {
            throw Wrong(NbdAddress.RiskOf(request.Nbd!), NbdProtections);
        }
    }

    /// <summary>Why an NVMe host without a secret is refused.</summary>
    public static string RiskOfNvme(string volume) =>
        $"volume {volume} would have no NVMe secret, so anybody who reaches a node and knows the host's " +
        "NQN could use it";

    public static bool HasFrontends(this AttachRequest request) =>
        request.Ublk || (request.Nbd ?? request.VhostUser ?? request.Nvme) is not null;

    public static string? ProblemOfNvme(AttachRequest request) => request switch
    {
        { Nvme: null, NvmeSecret: null } => null,
        { Nvme: null } => "a secret belongs to a host; name that host's NQN too",
        not { Ublk: false, Nbd: null, VhostUser: null } =>
            "an NVMe host has its volume to itself; leave out the other frontends",
        { NvmeSecret: [_, ..] secret } when NvmeSecret.KeyOf(secret, request.Nvme) is null =>
            $"the secret must be {NvmeSecret.Expected}",
        _ => NvmeRules.ProblemOfHost(request.Nvme),
    };

    public static string? ProblemOfVhostUser(AttachRequest request) => request.VhostUser switch
    {
        null => null,
        _ when request.Ublk || request.Nbd is not null =>
            "a guest has its volume to itself; leave out the block device and NBD",
        var path when path == "" || ClusterRules.IsPath(path) => null,
        var path => $"'{path}' is not the absolute path of a socket",
    };

    public static DetachRequest Checked(DetachRequest request) =>
        request with { Holder = request.Holder is { } holder ? Node(holder) : null };

    public static MoveRequest Checked(MoveRequest request)
    {
        Node(request.Node);
        return request;
    }

    /// <summary>Checks a new size; alignment to the volume's block size is checked later.</summary>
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

    /// <summary>Checks a request to add a replica, which loses no snapshot.</summary>
    public static ReplicaRequest CheckedAddition(ReplicaRequest request) => request.DropSnapshots
        ? throw Wrong("dropSnapshots: not allowed when adding a replica") : Checked(request);

    /// <summary>Checks a request to remove a replica, which must not name a node.</summary>
    public static ReplicaRequest CheckedRemoval(ReplicaRequest request) =>
        request.Node is null ? Checked(request)
            : throw Wrong("node: not allowed when removing a replica", "to move it, replace it instead");

    public static VolumeSettings Checked(VolumeSettings settings)
    {
        if (settings == new VolumeSettings())
        {
            string[] names = [.. AdminJson.Default.VolumeSettings.Properties.Select(member => member.Name)];
            throw Wrong("no setting given", $"specify {string.Join(", ", names[..^1])} or {names[^1]}");
        }

        if (settings.WriteQuorum is < 1 or > QuorumRule.MaxReplicas)
        {
            throw Wrong($"a write quorum of {settings.WriteQuorum} is out of range: use 1 to " +
                $"{QuorumRule.MaxReplicas}, and at most the number of replicas");
        }

        if (settings.Replicas is { } replicas &&
            ClusterRules.ProblemOfQuorum(replicas, settings.WriteQuorum ?? 1) is { } problem)
        {
            throw Wrong(problem);
        }

        Policies(settings, VolumePolicies.None);
        return settings;
    }

    private static void Policies(PolicySettings settings, VolumePolicies others)
    {
        if (PolicyRules.ProblemOf(settings.ApplyTo(others, nowMs: 0)) is { } problem)
        {
            throw Wrong(problem);
        }
    }

    // 0 lets the cluster choose, both for W and for the number of replicas.
    private static void Quorum(int writeQuorum, int replicas)
    {
        if (writeQuorum != 0)
        {
            int most = replicas == 0 ? QuorumRule.MaxReplicas : replicas;
            Refuse("writeQuorum", ClusterRules.ProblemOfQuorum(most, writeQuorum));
        }
    }

    private static string Address(string text) => NodePorts.Normalize(text) ??
        throw Wrong($"address: '{text}' is not an address: use HOST or HOST:PORT, with a " +
        $"port from 1 to {NodePorts.Highest}");

    private static void DataAddress(string? text)
    {
        if (text is { Length: > 0 } && !NodePorts.IsHost(text))
        {
            throw Wrong($"data address: '{text}' is not a host name or IP address; it has the node's port");
        }
    }

    /// <summary>A name of any kind.</summary>
    public static string Name(string kind, string? name) =>
        ClusterRules.ProblemOfName(name) is { } problem ? throw Wrong($"{kind}: {problem}") : name!;

    private static ulong? Number(string? text) => ulong.TryParse(
        text, System.Globalization.NumberStyles.None, null, out ulong number) ? number : null;

    /// <summary>Refuses a number outside its limits.</summary>
    public static void InRange(string member, long value, long least, long most)
    {
        if (value < least || value > most)
        {
            throw Wrong($"{member}: {value} is not in range {least} to {most}");
        }
    }

    /// <summary>Refuses a member that has a problem.</summary>
    public static void Refuse(string member, string? problem)
    {
        if (problem is not null)
        {
            throw Wrong($"{member}: {problem}");
        }
    }

    /// <summary>A usage error.</summary>
    public static CommandException Wrong(string problem, string? advice = null) =>
        new(ExitCode.Usage, problem, advice);
}
