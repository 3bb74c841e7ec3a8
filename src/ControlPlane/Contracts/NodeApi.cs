using Ublk.ControlPlane.Metadata;
using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.ControlPlane.Contracts;

/// <summary>The hosts that run a daemon.</summary>
internal static class NodeApi
{
    /// <summary>Create a cluster on this node, or join one</summary>
    /// <value>The node</value>
    public static Endpoint<NodeRequest, NodeView> BeginNode { get; } =
        new($"POST /v1/node", RequestRules.Checked) { RemoteRefusal = "run the command on that host" };

    /// <summary>All nodes</summary>
    /// <value>The nodes</value>
    public static Endpoint<Nothing, IReadOnlyList<NodeView>> Nodes { get; } = new($"GET /v1/nodes");

    /// <summary>One node</summary>
    /// <value>The node</value>
    public static Endpoint<Nothing, NodeView> Node { get; } = new($"GET /v1/nodes/{NodeName}");

    /// <summary>Set a node's failure domain</summary>
    /// <value>The node</value>
    public static Endpoint<NodeChange, NodeView> ChangeNode { get; } =
        new($"PATCH /v1/nodes/{NodeName}", RequestRules.Checked);

    /// <summary>Stop placing new replicas and attachments on a node</summary>
    /// <value>The node</value>
    public static Endpoint<Nothing, NodeView> CordonNode { get; } = new($"POST /v1/nodes/{NodeName}/cordon");

    /// <summary>Allow new replicas and attachments on a node again</summary>
    /// <value>The node</value>
    public static Endpoint<Nothing, NodeView> UncordonNode { get; } =
        new($"POST /v1/nodes/{NodeName}/uncordon");

    /// <summary>Move all attachments and replicas off a node</summary>
    /// <value>The started job</value>
    public static Endpoint<DrainRequest, JobView> DrainNode { get; } =
        new($"POST /v1/nodes/{NodeName}/drain")
        {
            EmptyBody = new(),
        };

    /// <summary>Begin a node's maintenance, and move its attached volumes away</summary>
    /// <value>The started job</value>
    public static Endpoint<MaintenanceRequest, JobView> MaintainNode { get; } =
        new($"POST /v1/nodes/{NodeName}/maintain") { Role = AccessRole.Operate };

    /// <summary>End a node's maintenance, if it has one</summary>
    /// <value>The node</value>
    public static Endpoint<Nothing, NodeView> EndMaintenance { get; } =
        new($"POST /v1/nodes/{NodeName}/end-maintenance") { Role = AccessRole.Operate };

    /// <summary>Give the volumes and services of a node that does not answer to other nodes</summary>
    /// <remarks>Volumes of Kubernetes and Proxmox VE are left to them.</remarks>
    /// <value>The outcome for each; some may have failed</value>
    public static Endpoint<TakeoverRequest, TakeoverView> TakeOverNode { get; } =
        new($"POST /v1/nodes/{NodeName}/takeover", TakeoverRequest.Checked) { Role = AccessRole.Operate };

    /// <summary>What to restart in which order, and whether it is safe now</summary>
    /// <value>The plan</value>
    public static Endpoint<Nothing, UpgradeView> PlanUpgrade { get; } = new($"GET /v1/upgrade");

    /// <summary>Remove an empty node from the cluster</summary>
    /// <value>The node</value>
    public static Endpoint<Nothing, NodeView> RemoveNode { get; } = new($"POST /v1/nodes/{NodeName}/remove");

    /// <summary>Give a node a new key and certificate; the old ones are refused</summary>
    /// <value>The node</value>
    public static Endpoint<Nothing, NodeView> RotateNode { get; } = new($"POST /v1/nodes/{NodeName}/rotate");

    /// <summary>List the replica moves that would fill the nodes evenly</summary>
    /// <value>The moves, the best first</value>
    public static Endpoint<Nothing, IReadOnlyList<ReplicaMoveView>> BalancePlan { get; } =
        new($"GET /v1/balance");

    /// <summary>Move replicas to fill the nodes evenly, one at a time</summary>
    /// <value>The started job</value>
    public static Endpoint<Nothing, JobView> BalanceNodes { get; } = new($"POST /v1/balance");

    /// <summary>Change a node's addresses</summary>
    /// <value>The node</value>
    public static Endpoint<AddressChange, NodeView> MoveNode { get; } =
        new($"POST /v1/nodes/{NodeName}/address", RequestRules.Checked);

    /// <summary>Remove a node's orphans</summary>
    /// <value>The node</value>
    public static Endpoint<CleanRequest, NodeView> CleanNode { get; } =
        new($"POST /v1/nodes/{NodeName}/clean");

    /// <summary>Read a page of a node's audit log</summary>
    /// <value>The records</value>
    public static Endpoint<AuditRequest, AuditPage> ReadAudit { get; } =
        new($"POST /v1/nodes/{NodeName}/audit")
        {
            Role = AccessRole.Read, IsAudited = false, IsTraced = false,
        };

    /// <summary>The log level of this daemon</summary>
    /// <value>The level</value>
    public static Endpoint<Nothing, LogView> Log { get; } =
        new($"GET /v1/log") { RemoteRefusal = "name the node: qublk log level --node NAME" };

    /// <summary>Change the log level of this daemon</summary>
    /// <value>The level</value>
    public static Endpoint<LogChange, LogView> ChangeLog { get; } =
        new($"PATCH /v1/log", RequestRules.Checked)
        {
            RemoteRefusal = "name the node: qublk log level LEVEL --node NAME",
        };

    /// <summary>The log level of a node</summary>
    /// <value>The level</value>
    public static Endpoint<Nothing, LogView> NodeLog { get; } = new($"GET /v1/nodes/{NodeName}/log");

    /// <summary>Change the log level of a node</summary>
    /// <value>The level</value>
    public static Endpoint<LogChange, LogView> ChangeNodeLog { get; } =
        new($"PATCH /v1/nodes/{NodeName}/log", RequestRules.Checked);
}
