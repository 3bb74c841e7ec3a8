using System.Net;
using Ublk.Common;
using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Volumes that follow those of another cluster. Any volume of a group names all of it.</summary>
internal static class StandbyApi
{
    /// <summary>The standbys of this cluster</summary>
    /// <value>The standbys</value>
    public static Endpoint<Nothing, IReadOnlyList<StandbyView>> Standbys { get; } = new($"GET /v1/standbys");

    /// <summary>Begin to follow volumes of another cluster</summary>
    /// <remarks>
    /// A volume that exists must be detached, and a former copy or source of the other. If it was written
    /// since, a snapshot keeps its contents.
    /// </remarks>
    /// <value>The standby</value>
    public static Endpoint<StandbyRequest, StandbyView> CreateStandby { get; } =
        new($"POST /v1/standbys", StandbyRequest.Checked) { Status = HttpStatusCode.Created };

    /// <summary>Change how a standby follows</summary>
    /// <value>The standby</value>
    public static Endpoint<StandbySettings, StandbyView> SetStandby { get; } =
        new($"PATCH /v1/standbys/{VolumeName}", StandbySettings.Checked);

    /// <summary>Make a standby's volumes ordinary ones, or a demoted volume writable again</summary>
    /// <value>What the volumes hold</value>
    public static Endpoint<PromotionRequest, PromotionView> PromoteStandby { get; } =
        new($"POST /v1/standbys/{VolumeName}/promote");

    /// <summary>Call off a standby's planned switch; refused once the standby is promoted</summary>
    /// <remarks>The source is not contacted. If the switch has made it read-only, it stays so.</remarks>
    /// <value>The standby, which goes on following</value>
    public static Endpoint<Nothing, CancelledSwitch> CancelSwitch { get; } =
        new($"POST /v1/standbys/{VolumeName}/cancel-switch");

    /// <summary>Delete a standby, with its volumes and their snapshots</summary>
    /// <value>The standby is deleted</value>
    public static Endpoint<Nothing, Nothing> DeleteStandby { get; } =
        new($"DELETE /v1/standbys/{VolumeName}");

    public static CommandException NotFound(string volume) =>
        new(ExitCode.NotFound, $"there is no standby {volume}", "see 'qublk standby list'");
}

/// <summary>What a standby in another cluster asks of the cluster that it follows.</summary>
internal static class SourceApi
{
    /// <summary>The volumes that the caller may follow</summary>
    /// <value>The volumes</value>
    public static Endpoint<Nothing, IReadOnlyList<SourceView>> Sources { get; } =
        new($"GET /v1/sources") { IsData = true, IsForStandby = true };

    /// <summary>Begin to read volumes as they are at one moment</summary>
    /// <value>One reading for each volume, in the request's order</value>
    public static Endpoint<SourceRequest, IReadOnlyList<ReadingView>> CutSources { get; } =
        new($"POST /v1/sources/readings", SourceRequest.Checked)
        {
            Status = HttpStatusCode.Created, IsForStandby = true,
        };

    /// <summary>Let volumes be attached only for reading; refused while one is attached for writing</summary>
    /// <value>The volumes</value>
    public static Endpoint<SourceRequest, IReadOnlyList<SourceView>> DemoteSources { get; } =
        new($"POST /v1/sources/demote", SourceRequest.Checked) { IsForStandby = true };

    /// <summary>The digests of up to 8 MiB of a reading</summary>
    /// <value>For each piece, the first 16 bytes of its SHA-256, or 16 zeros if it has only zeros</value>
    public static Endpoint<DigestsRequest, byte[]> ReadDigests { get; } =
        new($"POST /v1/readings/{ReadingId}/digests", DigestsRequest.Checked)
        {
            IsData = true, IsTraced = false, EndsAtStop = true, IsForStandby = true,
        };

    /// <summary>Up to 1 MiB of a reading, compressed</summary>
    /// <value>The bytes of all ranges, as one Brotli stream</value>
    public static Endpoint<BlocksRequest, byte[]> ReadBlocks { get; } =
        new($"POST /v1/readings/{ReadingId}/blocks", BlocksRequest.Checked)
        {
            IsData = true, IsTraced = false, EndsAtStop = true, IsForStandby = true,
        };
}
