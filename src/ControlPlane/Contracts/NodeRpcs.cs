using Ublk.ControlPlane.Identity;

namespace Ublk.ControlPlane.Contracts;

/// <summary>What a node does for the cluster. A call that is refused has changed nothing.</summary>
internal static class NodeRpcs
{
    // For calls that wait for a disk or a lease.
    private static readonly TimeSpan s_long = TimeSpan.FromSeconds(90);

    // Outlasts a stop hook.
    private static readonly TimeSpan s_hook = TimeSpan.FromSeconds(110);
    private static readonly PeerJson s_json = PeerJson.Default;

    /// <summary>Tells everything if there is no scope.</summary>
    public static Rpc<ReportScope?, NodeReport> Report { get; } =
        new("v1/node/report", s_json.ReportScope!, s_json.NodeReport) { IsRequestOptional = true };

    /// <summary>Creates and serves a replica; does nothing if a matching one exists.</summary>
    public static Rpc<PeerReplicaRequest, Nothing> MakeReplica { get; } =
        new("v1/replicas/make", s_json.PeerReplicaRequest, s_json.Nothing) { Limit = s_long };

    public static Rpc<PeerSpaceRequest, Nothing> MakeSpace { get; } =
        new("v1/replicas/room", s_json.PeerSpaceRequest, s_json.Nothing) { Limit = s_long };

    /// <summary>Answers when the volume is served.</summary>
    public static Rpc<PeerAttachRequest, AttachmentReport> Attach { get; } =
        new("v1/volumes/attach", s_json.PeerAttachRequest, s_json.AttachmentReport) { Limit = s_long };

    /// <summary>Does nothing if the volume is not attached to that node.</summary>
    public static Rpc<PeerDetachRequest, Nothing> Detach { get; } =
        new("v1/volumes/detach", s_json.PeerDetachRequest, s_json.Nothing) { Limit = s_hook };

    /// <summary>Answers when the scrub has begun.</summary>
    public static Rpc<PeerScrubRequest, Nothing> Scrub { get; } =
        new("v1/volumes/scrub", s_json.PeerScrubRequest, s_json.Nothing) { Limit = s_long };

    public static Rpc<PeerScrubRequest, Nothing> StopScrub { get; } =
        new("v1/volumes/stop-scrub", s_json.PeerScrubRequest, s_json.Nothing);

    public static Rpc<PeerRenewRequest, PeerRenewResponse> Renew { get; } =
        new("v1/node/renew", s_json.PeerRenewRequest, s_json.PeerRenewResponse);

    public static Rpc<Nothing, TrustReport> Trust { get; } =
        new("v1/node/trust", s_json.Nothing, s_json.TrustReport);

    /// <summary>Writes to each disk, and answers when the node's report tells which of them work.</summary>
    public static Rpc<Nothing, Nothing> TryDisks { get; } =
        new("v1/node/try-disks", s_json.Nothing, s_json.Nothing) { Limit = s_long / 6 };

    /// <summary>Does nothing.</summary>
    public static Rpc<Nothing, Nothing> Ping { get; } = new("v1/node/ping", s_json.Nothing, s_json.Nothing);

    public static Rpc<PeerServiceRequest, ServiceFitness> CheckService { get; } =
        new("v1/services/check", s_json.PeerServiceRequest, s_json.ServiceFitness) { Limit = s_long / 6 };

    public static Rpc<PeerFilesystemRequest, Nothing> PrepareFilesystem { get; } =
        new("v1/services/filesystem", s_json.PeerFilesystemRequest, s_json.Nothing) { Limit = s_long * 4 };

    /// <summary>Waits a little for a command on that node that has reserved the service.</summary>
    public static Rpc<PeerServiceName, ReservationNews> AwaitReservation { get; } =
        new("v1/services/reservation", s_json.PeerServiceName, s_json.ReservationNews) { Limit = s_long / 9 };

    /// <summary>For the metadata leader.</summary>
    public static Rpc<AuthorityChange, Nothing> ChangeAuthority { get; } =
        new("v1/node/authority", s_json.AuthorityChange, s_json.Nothing) { Limit = s_long };
}
