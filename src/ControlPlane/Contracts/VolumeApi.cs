using System.Net;
using Ublk.ControlPlane.Metadata;
using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Volumes, their attachments and their replicas.</summary>
internal static class VolumeApi
{
    /// <summary>All volumes</summary>
    /// <value>The volumes</value>
    public static Endpoint<Nothing, IReadOnlyList<VolumeView>> Volumes { get; } = new($"GET /v1/volumes");

    /// <summary>Create a volume that reads as zeros</summary>
    /// <value>The volume</value>
    public static Endpoint<VolumeRequest, VolumeView> CreateVolume { get; } =
        new($"POST /v1/volumes", RequestRules.Checked) { Status = HttpStatusCode.Created };

    /// <summary>One volume</summary>
    /// <value>The volume</value>
    public static Endpoint<Nothing, VolumeView> Volume { get; } = new($"GET /v1/volumes/{VolumeName}");

    /// <summary>Change a volume's settings; omitted settings stay unchanged</summary>
    /// <value>The volume</value>
    public static Endpoint<VolumeSettings, VolumeView> SetVolume { get; } =
        new($"PATCH /v1/volumes/{VolumeName}", RequestRules.Checked);

    /// <summary>Set or remove labels of a volume, if others have the expected values</summary>
    /// <value>The volume</value>
    public static Endpoint<LabelChange, VolumeView> LabelVolume { get; } =
        new($"PATCH /v1/volumes/{VolumeName}/labels", LabelChange.Checked);

    /// <summary>Give a detached volume another name</summary>
    /// <value>The volume</value>
    public static Endpoint<RenameRequest, VolumeView> RenameVolume { get; } =
        new($"POST /v1/volumes/{VolumeName}/rename", RenameRequest.Checked);

    /// <summary>Delete a detached volume with all of its data and snapshots</summary>
    /// <value>The volume is deleted</value>
    public static Endpoint<Nothing, Nothing> DeleteVolume { get; } = new($"DELETE /v1/volumes/{VolumeName}");

    /// <summary>Explain a volume's state, its causes and the remedies</summary>
    /// <value>The volume and its findings</value>
    public static Endpoint<Nothing, Explanation> ExplainVolume { get; } =
        new($"GET /v1/volumes/{VolumeName}/explain");

    /// <summary>Ask whether a volume's replicas hold data, and time the network to their nodes</summary>
    /// <value>The volume and its replicas</value>
    public static Endpoint<Nothing, BenchSurvey> SurveyVolume { get; } =
        new($"GET /v1/volumes/{VolumeName}/survey")
        {
            RemoteRefusal = "run the benchmark on the volume's host",
        };

    /// <summary>
    /// If a volume has exactly one NBD client on this node, refuse others until that one has left
    /// </summary>
    /// <value>The number of clients</value>
    public static Endpoint<Nothing, ExportReservation> ReserveExport { get; } =
        new($"POST /v1/volumes/{VolumeName}/reserve")
        {
            RemoteRefusal = "run the benchmark on the volume's host",
        };

    /// <summary>Attach a volume to a node; replies when it is served</summary>
    /// <remarks>
    /// Over HTTPS the request must name its node, and an NBD address, TLS files or an NVMe host need the role
    /// administer. A takeover that names no frontend keeps the present ones, or else gets a block device.
    /// </remarks>
    /// <value>The volume</value>
    public static Endpoint<AttachRequest, VolumeView> AttachVolume { get; } =
        new($"POST /v1/volumes/{VolumeName}/attach", RequestRules.Checked) { Role = AccessRole.Operate };

    /// <summary>Detach a volume</summary>
    /// <value>The volume</value>
    public static Endpoint<DetachRequest, VolumeView> DetachVolume { get; } =
        new($"POST /v1/volumes/{VolumeName}/detach", RequestRules.Checked) { Role = AccessRole.Operate };

    /// <summary>Detach a volume and attach it to another node, with the same frontends</summary>
    /// <value>The volume</value>
    public static Endpoint<MoveRequest, VolumeView> MoveVolume { get; } =
        new($"POST /v1/volumes/{VolumeName}/move", RequestRules.Checked) { Role = AccessRole.Operate };

    /// <summary>Give an attached volume the same frontends on a second node, for a live migration</summary>
    /// <remarks>Over HTTPS an NBD address needs the role administer.</remarks>
    /// <value>The volume</value>
    public static Endpoint<ShareRequest, VolumeView> ShareVolume { get; } =
        new($"POST /v1/volumes/{VolumeName}/share", ShareRequest.Checked) { Role = AccessRole.Operate };

    /// <summary>Remove a shared volume from one of its two nodes; the other keeps it</summary>
    /// <value>The volume</value>
    public static Endpoint<UnshareRequest, VolumeView> UnshareVolume { get; } =
        new($"POST /v1/volumes/{VolumeName}/unshare", UnshareRequest.Checked) { Role = AccessRole.Operate };

    /// <summary>Grow a volume, even while it is in use</summary>
    /// <value>The volume</value>
    public static Endpoint<ResizeRequest, VolumeView> ResizeVolume { get; } =
        new($"POST /v1/volumes/{VolumeName}/resize", RequestRules.Checked);

    /// <summary>Compare all replicas of a volume, and repair what differs</summary>
    /// <value>The started job</value>
    public static Endpoint<Nothing, JobView> ScrubVolume { get; } =
        new($"POST /v1/volumes/{VolumeName}/scrub") { Role = AccessRole.Operate };

    /// <summary>Add a replica to a volume</summary>
    /// <value>The started job</value>
    public static Endpoint<ReplicaRequest, JobView> AddReplica { get; } =
        new($"POST /v1/volumes/{VolumeName}/replicas", RequestRules.CheckedAddition);

    /// <summary>Remove a replica; the request must not name a node</summary>
    /// <value>The started job</value>
    public static Endpoint<ReplicaRequest, JobView> RemoveReplica { get; } =
        new($"POST /v1/volumes/{VolumeName}/replicas/{ReplicaId}/remove", RequestRules.CheckedRemoval);

    /// <summary>Replace a replica with a new one</summary>
    /// <value>The started job</value>
    public static Endpoint<ReplicaRequest, JobView> ReplaceReplica { get; } =
        new($"POST /v1/volumes/{VolumeName}/replicas/{ReplicaId}/replace", RequestRules.Checked);

    /// <summary>Continue a volume whose other replicas are lost for good</summary>
    /// <value>The volume</value>
    public static Endpoint<LossRequest, LossView> AcceptLoss { get; } =
        new($"POST /v1/volumes/{VolumeName}/accept-loss", RequestRules.Checked);

    /// <summary>End the pause of a volume and its group after a recovery of the metadata</summary>
    /// <value>The volumes that were paused</value>
    public static Endpoint<ResolutionRequest, ResolutionView> ResolveVolume { get; } =
        new($"POST /v1/volumes/{VolumeName}/resolve");
}
