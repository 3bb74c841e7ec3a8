using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Ublk.Testing;
using Ublk.Tests.Unit.Metadata;
using Ublk.Tests.Unit.Replication.Peers;
using Xunit;

namespace Ublk.Tests.Unit.Operations;

/// <summary>
/// A volume "v" with a real writer on node a and real replicas on a, b and c, connected by sockets, and the
/// metadata of a cluster of a, b, c and d, built from real commands. Findings come from these nodes' replies.
/// </summary>
internal sealed class RealVolume : IDisposable
{
    private const string Name = "v";

    private readonly int _quorum;

    /// <summary>Creates the volume.</summary>
    /// <param name="replicas">1 to 4.</param>
    /// <param name="quorum">W; 0 for a majority.</param>
    /// <param name="change">Changes its other settings.</param>
    public RealVolume(
        int replicas = 3, int quorum = 0, Func<CreateVolume, CreateVolume>? change = null,
        long sizeBytes = 16 << 20)
    {
        _quorum = quorum == 0 ? replicas / 2 + 1 : quorum;
        Peers = new PeerVolume(
            [.. Enumerable.Range(1, replicas - 1).Select(_ => new LoopbackNet())], sizeBytes: sizeBytes)
        {
            StopLimit = TimeSpan.FromMilliseconds(500),
        };
        CreateVolume create = ClusterWorld.Volume(
            Name, [.. Enumerable.Range(1, replicas).Select(node => (uint)node)]) with
        {
            Id = $"{PeerNode.Volume}", SizeBytes = Peers.SizeBytes, WriteQuorum = _quorum,
        };
        State.Done(change?.Invoke(create) ?? create);
    }

    public PeerVolume Peers { get; }

    public ClusterWorld State { get; } = ClusterWorld.Of(4);

    public VolumeRecord Record => State.State.Volume(Name)!;

    /// <summary>The nodes' time, by which certificates expire.</summary>
    public DateTimeOffset Now { get; set; } = new(2030, 1, 1, 0, 0, 0, TimeSpan.Zero);

    /// <summary>Why the nodes' certificates are not renewed.</summary>
    public string? CertificateProblem { get; set; }

    /// <summary>Changes what a node answers, as another version of the program would.</summary>
    public Func<uint, string, string> Says { get; set; } = (_, answer) => answer;

    /// <summary>Whether the metadata has a leader.</summary>
    public bool HasLeader { get; set; } = true;

    /// <summary>Nodes that do not answer the one that asks.</summary>
    public HashSet<uint> Silent { get; } = [];

    /// <summary>It was made, and can be attached.</summary>
    public RealVolume Ready()
    {
        State.Done(new ChangeVolume(Name, Record.Version) { Standing = VolumeStanding.Ready });
        return this;
    }

    /// <summary>The metadata assigns the volume to a node.</summary>
    public RealVolume GivenTo(uint node, bool isDevice = false)
    {
        State.Done(new AttachVolume(Name, node, Nonce: 100, After: Record.Epoch, Above: 0)
        {
            IsDevice = isDevice, TakesOver = true,
        });
        return this;
    }

    /// <summary>It is attached to node a.</summary>
    public RealVolume Attached(bool mustServe = true)
    {
        _ = Ready().GivenTo(1);
        Begin(mustServe);
        return this;
    }

    /// <summary>Node a has it again, as before.</summary>
    public void Begin(bool mustServe = false)
    {
        int count = Peers.Nodes.Count;
        Peers.Attach(mustServe, new VolumeConfiguration(
            1, new ReplicaGroup(ReplicaMask.First(count), new QuorumRule(count, _quorum))));
    }

    /// <summary>Node a detaches the volume, and the metadata records that.</summary>
    /// <param name="isLeft">Detach even if too few replicas are reachable to finish its requests.</param>
    public RealVolume Detached(bool isLeft = false)
    {
        if (Record.Attachment is { } attachment)
        {
            Peers.Run(Peers.Volume.StopAsync(isLeft));
            State.Done(new DetachVolume(Name, attachment.Epoch));
        }

        return this;
    }

    /// <summary>Changes a node's record.</summary>
    public void Change(uint node, Func<ChangeNode, ChangeNode> change) =>
        State.Done(change(new ChangeNode(node, State.State.Node(node)!.Version)));

    /// <summary>Starts a change of the volume's members or size.</summary>
    public void Configure(Func<ConfigurationRecord, ConfigurationRecord> change) =>
        State.Done(new Configure(Name, Record.Version, change(Record.Configuration) with
        {
            Number = Record.Configuration.Number + 1,
        }));

    /// <summary>The volume as 'status' and 'volume show' report it.</summary>
    public VolumeView View() => Picture().ViewOf(Record);

    /// <summary>The findings that node a reports.</summary>
    public IReadOnlyList<Finding> Explain()
    {
        VolumeFacts facts = Look();
        ExplanationRulesHold(facts);
        return VolumeExplainer.Explain(facts);
    }

    /// <summary>The codes of those findings.</summary>
    public HashSet<string> Codes() =>
        Explain().Select(finding => finding.Code).ToHashSet(StringComparer.Ordinal);

    /// <summary>Runs the loop until a condition holds, and returns all codes seen.</summary>
    public HashSet<string> CodesUntil(Func<bool> isSo)
    {
        var all = new HashSet<string>(StringComparer.Ordinal);
        Peers.Until(() =>
        {
            all.UnionWith(Codes());
            return isSo();
        });
        return all;
    }

    /// <summary>Turns the loop until some codes have come up, at once or one after the other.</summary>
    public void UntilTold(params string[] codes)
    {
        var left = new HashSet<string>(codes, StringComparer.Ordinal);
        IReadOnlyList<Finding> last = [];
        long start = TimeProvider.System.GetTimestamp();
        Peers.Until(() =>
        {
            last = Explain();
            left.ExceptWith(last.Select(finding => finding.Code));
            return left.Count == 0 || TimeProvider.System.GetElapsedTime(start) > Wait.Limit;
        });
        Assert.True(left.Count == 0, $"not {string.Join(", ", left)}, but {string.Join("\n", last)}");
    }

    public void Dispose() => Peers.Dispose();

    private static void ExplanationRulesHold(VolumeFacts facts) =>
        Unit.Explain.ExplanationRules.AssertHold(facts);

    private VolumeFacts Look()
    {
        ObservedCluster snapshot = Picture();
        return snapshot.FactsOf(Record, snapshot.ViewOf(Record));
    }

    private ObservedCluster Picture()
    {
        ClusterState state = State.State;
        string[] voters = [.. state.Nodes.Take(3).Select(node => node.Address)];
        return new ObservedCluster(
            new ClusterKnowledge(state, voters, HasLeader ? voters[0] : null, "a", Now),
            new NodeReports(
                state.Nodes.Where(node => !Silent.Contains(node.Id))
                    .ToDictionary(node => node.Id, node => AnswerOf(node.Id)),
                Silent.ToDictionary(node => node, _ => "no route to host")));
    }

    private NodeReport AnswerOf(uint node)
    {
        ReplicaRecord? replica = Record.Replicas.FirstOrDefault(replica => replica.Node == node);
        ServedReplica? served = replica is null ? null
            : Peers.Nodes.ElementAtOrDefault(replica.Place)?.Served;
        var report = new NodeReport
        {
            Node = node, Version = "0.1.0", FreeBytes = 900L << 30, TotalBytes = 1000L << 30,
            CertificateExpiresAt = new DateTimeOffset(2030, 3, 1, 0, 0, 0, TimeSpan.Zero),
            CertificateProblem = CertificateProblem, Orphans = [],
            Replicas = served is null ? []
                : [NodeReplicas.ReportOf(new ReplicaName(Record.Id, replica!.Id), served)],
            Attachments = node == 1 && Peers.Volume is { } volume && Record.Attachment?.Node == node
                ? [WriterReport.Of(Name, volume)] : [],
        };
        return JsonSerializer.Deserialize(
            Says(node, JsonSerializer.Serialize(report, PeerJson.Default.NodeReport)),
            PeerJson.Default.NodeReport)!;
    }
}
