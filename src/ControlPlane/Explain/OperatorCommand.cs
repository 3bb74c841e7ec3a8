using Ublk.ControlPlane.Contracts;
using static Ublk.Uring.ShellWord;

namespace Ublk.ControlPlane.Explain;

/// <summary>The commands that findings suggest, exactly as the operator types them.</summary>
internal static class OperatorCommand
{
    public static Advice Status { get; } = new("qublk status");

    public static Advice ListNodes { get; } = new("qublk node list");

    public static Advice ListDisks { get; } = new("qublk disk list");

    public static Advice ListStandbys { get; } = new("qublk standby list");

    public static Advice CreateToken { get; } = new("qublk token create");

    public static Advice JoinAsWitness { get; } = new("qublk node join - --address HOST --witness");

    public static Advice StartDaemon(string node) => new("systemctl start qublk", node);

    public static Advice StartOneOf(IEnumerable<NodeView> silent) =>
        silent.FirstOrDefault(node => !node.IsReplaced() && !node.IsRunning()) is { } first
            ? StartDaemon(first.Name) : Status;

    public static Advice RestartDaemon(string node) => new("systemctl restart qublk", node);

    public static Advice Journal(string node) => new("journalctl -u qublk", node);

    public static Advice TakeOverNode(string node) => new($"qublk node takeover {node}");

    public static Advice ShowNode(string node) => new($"qublk node show {node}");

    public static Advice AddDisk(DiskView disk) => new($"qublk disk add {Quote(disk.Path!)}", disk.Node);

    public static Advice Clean(string node) => new($"qublk node clean {node}");

    public static Advice Rotate(string node) => new($"qublk node rotate {node}");

    public static Advice Drain(string node) => new($"qublk node drain {node}");

    public static Advice EndMaintenance(string node) => new($"qublk node maintain {node} --end");

    public static Advice Explain(string volume) => new($"qublk volume explain {volume}");

    public static Advice Show(string volume) => new($"qublk volume show {volume}");

    public static Advice ShowBackups(string volume) => new($"qublk backup schedule show {volume}");

    public static Advice ListSnapshots(string volume) => new($"qublk snapshot list {volume}");

    public static Advice RollBack(string snapshots) => new($"qublk snapshot rollback {snapshots}");

    public static Advice Delete(string volume) => new($"qublk volume delete {volume}");

    public static Advice Detach(string volume) => new($"qublk volume detach {volume}");

    public static Advice Move(string volume, string node) => new($"qublk volume move {volume} {node}");

    public static Advice Service(string verb, string service) => new($"qublk service {verb} {service}");

    public static Advice Unshare(string volume, string node) => new($"qublk volume unshare {volume} {node}");

    public static Advice Scrub(string volume) => new($"qublk volume scrub {volume}");

    public static Advice AddReplica(string volume) => new($"qublk volume add-replica {volume}");

    /// <summary>Adds a replica where one was removed, and restores the write quorum.</summary>
    public static Advice AddReplica(string volume, string node, int quorum) =>
        new($"qublk volume add-replica {volume} --node {node} --quorum {quorum}");

    public static Advice RemoveReplica(string volume, uint replica) =>
        new($"qublk volume remove-replica {volume} {replica}");

    /// <summary>Gives a node's name and replicas to the empty host on which it is run.</summary>
    public static Advice JoinInPlaceOf(string node) =>
        new($"qublk node join - --address HOST --replaces {node}");

    /// <summary>Can lose acknowledged writes: for a finding's text only, never for its command.</summary>
    public static Advice AcceptLoss(string volume, IEnumerable<string> kept, IEnumerable<string> off) =>
        new($"qublk volume accept-loss {volume} --keep {string.Join(" --keep ", kept)}" +
            string.Concat(off.Select(node => $" --is-off {node}")));

    /// <summary>Turns on automatic failover.</summary>
    public static Advice FailOver(string volume) => new($"qublk volume set {volume} --failover auto");

    /// <summary>Lets a volume go on without replicas that are away.</summary>
    public static Advice Degrade(string volume) => new($"qublk volume set {volume} --degrade auto");

    public static Advice SetQuorum(string volume, int replicas) =>
        new($"qublk volume set {volume} --quorum {replicas}");

    /// <summary>Replaces a replica; if the node is null, the cluster chooses one.</summary>
    public static Advice Replace(string volume, uint replica, string? node = null) =>
        new($"qublk volume replace-replica {volume} {replica}" + (node is null ? "" : $" --node {node}"));

    public static Advice CheckReplica(string image, string node) =>
        new($"qublk replica check {Quote(image)}", node);

    /// <summary>Attaches with a device, or over NBD if the node has no ublk driver.</summary>
    public static Advice Attach(VolumeSituation s, string node) =>
        new($"qublk volume attach {s.Volume} --node " +
        $"{node} {(s.Facts.WithoutDevices.Contains(node, StringComparer.Ordinal) ? "--nbd" : "--ublk")}");

    /// <summary>Attaches the volume to another node, with the same frontends.</summary>
    /// <param name="node">Name of the target node.</param>
    public static Advice TakeOver(string volume, string node) =>
        new($"qublk volume attach {volume} --node {node} --takeover");
}
