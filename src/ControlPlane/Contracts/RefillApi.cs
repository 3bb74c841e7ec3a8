using System.Net;
using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.ControlPlane.Contracts;

/// <summary>A volume that is to get the contents of a backup.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="Backup">What its status calls the backup meanwhile.</param>
internal sealed record RefilledVolume(string Volume, string Backup)
{
    /// <summary>The size of the backup's MiB that have data; null not to check the free space.</summary>
    public long? DataBytes { get; init; }
}

/// <summary>Detached volumes whose contents the client replaces.</summary>
/// <param name="Volumes">1 to 16.</param>
internal sealed record RefillRequest(IReadOnlyList<RefilledVolume> Volumes)
{
    /// <summary>Whether no snapshot is taken first, so that the present contents are lost.</summary>
    public bool SkipsUndo { get; init; }
}

/// <summary>A refill that has begun.</summary>
/// <param name="Id">Names it in later requests.</param>
/// <param name="Undo">
/// The snapshots with the former contents, as a rollback takes them; null for none.
/// </param>
internal sealed record RefillView(string Id, string? Undo = null);

/// <summary>
/// A refill gives existing volumes the contents of backups, which only the client can read.
/// </summary>
internal static class RefillApi
{
    /// <summary>A refill is given up if it gets no request for so long.</summary>
    public static TimeSpan Lease { get; } = TimeSpan.FromMinutes(2);

    /// <summary>Begin to replace the contents of detached volumes</summary>
    /// <remarks>
    /// It first takes a snapshot of the present, which stays for seven days. The volumes cannot be attached
    /// until a refill or a rollback has ended. All requests must reach the same node, at most two minutes
    /// apart.
    /// </remarks>
    /// <value>The refill</value>
    public static Endpoint<RefillRequest, RefillView> BeginRefill { get; } =
        new($"POST /v1/refills", SnapshotRules.Checked) { Status = HttpStatusCode.Created };

    /// <summary>
    /// One page of the ranges of a volume that may hold data; no change since a mark is known
    /// </summary>
    /// <value>The page</value>
    public static Endpoint<RangeRequest, RangePage> RefillRanges { get; } =
        new($"POST /v1/volumes/{VolumeName}/refills/{FillId}/ranges", SnapshotRules.Checked)
        {
            IsData = true, EndsAtStop = true,
        };

    /// <summary>Make a volume hold whole blocks, up to 1 MiB; only those that differ are written</summary>
    /// <value>The volume has the bytes</value>
    public static Endpoint<byte[], Nothing> RefillBytes { get; } =
        new($"PUT /v1/volumes/{VolumeName}/refills/{FillId}/bytes/{Offset}")
        {
            IsData = true, IsTraced = false, EndsAtStop = true,
        };

    /// <summary>Keep a refill alive while there is nothing to send</summary>
    /// <value>The refill goes on</value>
    public static Endpoint<Nothing, Nothing> RenewRefill { get; } =
        new($"POST /v1/refills/{FillId}/renew") { IsData = true, IsTraced = false };

    /// <summary>Make what was written durable, and the volumes usable again</summary>
    /// <value>The refill has ended</value>
    public static Endpoint<Nothing, Nothing> EndRefill { get; } = new($"POST /v1/refills/{FillId}/end");

    /// <summary>Give a refill up; its volumes stay unusable</summary>
    /// <value>The refill is given up</value>
    public static Endpoint<Nothing, Nothing> AbandonRefill { get; } = new($"DELETE /v1/refills/{FillId}");
}
