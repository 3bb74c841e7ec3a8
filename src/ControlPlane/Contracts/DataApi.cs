using System.Net;
using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.ControlPlane.Contracts;

/// <summary>
/// A volume's bytes: readings give those of one moment, and fillings write those of a new volume.
/// </summary>
internal static class DataApi
{
    /// <summary>Begin to read a snapshot, or a volume as it is at this moment</summary>
    /// <remarks>It lasts until it is closed or its lease runs out.</remarks>
    /// <value>The reading</value>
    public static Endpoint<ReadingRequest, ReadingView> OpenReading { get; } =
        new($"POST /v1/readings", SnapshotRules.Checked) { Status = HttpStatusCode.Created };

    /// <summary>Begin to read several volumes as they are at one moment</summary>
    /// <value>One reading for each volume, in the request's order</value>
    public static Endpoint<GroupReadingRequest, IReadOnlyList<ReadingView>> OpenGroupReading { get; } =
        new($"POST /v1/group-readings", SnapshotRules.Checked) { Status = HttpStatusCode.Created };

    /// <summary>End a reading</summary>
    /// <value>The reading has ended</value>
    public static Endpoint<Nothing, Nothing> CloseReading { get; } =
        new($"DELETE /v1/readings/{ReadingId}") { IsData = true, IsForStandby = true };

    /// <summary>Start a reading's lease anew</summary>
    /// <remarks>A reading that has ended is not found.</remarks>
    /// <value>The lease is renewed</value>
    public static Endpoint<Nothing, Nothing> RenewReading { get; } =
        new($"POST /v1/readings/{ReadingId}/renew")
        {
            IsData = true, IsTraced = false, EndsAtStop = true, IsForStandby = true,
        };

    /// <summary>One page of the ranges that may hold data, or that have changed since a mark</summary>
    /// <value>The page</value>
    public static Endpoint<RangeRequest, RangePage> ReadingRanges { get; } =
        new($"POST /v1/readings/{ReadingId}/ranges", SnapshotRules.Checked)
        {
            IsData = true, EndsAtStop = true, IsForStandby = true,
        };

    /// <summary>Read a range of a reading</summary>
    /// <value>Exactly the bytes that were asked for</value>
    public static Endpoint<Nothing, byte[]> ReadBytes { get; } =
        new($"GET /v1/readings/{ReadingId}/bytes/{Offset}/{Length}")
        {
            IsData = true, IsTraced = false, EndsAtStop = true,
        };

    /// <summary>Begin to write the first contents of a volume that was created as filling</summary>
    /// <remarks>
    /// The writes and the end must reach the same node. To start anew, abandon the volume and create it
    /// again.
    /// </remarks>
    /// <value>The filling</value>
    public static Endpoint<FillRequest, FillView> BeginFill { get; } =
        new($"POST /v1/volumes/{VolumeName}/fills", SnapshotRules.Checked)
        {
            Status = HttpStatusCode.Created,
        };

    /// <summary>Delete a volume that is still filling</summary>
    /// <value>The volume is deleted</value>
    public static Endpoint<Nothing, Nothing> AbandonFill { get; } =
        new($"DELETE /v1/volumes/{VolumeName}/fills/{FillId}");

    /// <summary>Write whole blocks, up to 1 MiB, to a volume that is filling</summary>
    /// <value>The bytes are written</value>
    public static Endpoint<byte[], Nothing> FillBytes { get; } =
        new($"PUT /v1/volumes/{VolumeName}/fills/{FillId}/bytes/{Offset}")
        {
            IsData = true, IsTraced = false, EndsAtStop = true,
        };

    /// <summary>Make what was written durable, and the volume an ordinary, detached one</summary>
    /// <value>The volume</value>
    public static Endpoint<Nothing, VolumeView> EndFill { get; } =
        new($"POST /v1/volumes/{VolumeName}/fills/{FillId}/end");
}
