using Microsoft.AspNetCore.Http;
using Ublk.Node.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Daemon;

/// <summary>The admin API's routes for snapshots, readings, schedules and fillings.</summary>
internal static class SnapshotApi
{
    /// <summary>The path of one reading.</summary>
    public const string Reading = "/v1/readings/{reading}";

    /// <summary>The path of a range of a reading.</summary>
    public const string ReadingBytes = Reading + "/bytes/{offset}/{length}";

    /// <summary>The path of a range of a volume that is being filled.</summary>
    public const string FillBytes = Fill + "/bytes/{offset}";

    private const string Volume = "/v1/volumes/{name}";
    private const string Fill = Volume + "/fills/{fill}";
    private const int Ok = StatusCodes.Status200OK;
    private const int Created = StatusCodes.Status201Created;

    private static readonly AdminJson s_json = AdminJson.Default;

    public static IEnumerable<AdminRoute> Routes() =>
        [.. Snapshots(), .. Readings(), .. Schedules(), .. Fills()];

    private static IEnumerable<AdminRoute> Snapshots() =>
    [
        AdminRoute.Get(
            "/v1/snapshots", s_json.SnapshotsView, call => call.Snapshots.SnapshotsAsync(null, call.Ended)),
        AdminRoute.WithBody(HttpMethods.Post, "/v1/snapshots", Created, s_json.SnapshotRequest,
            SnapshotRules.Checked, s_json.IReadOnlyListSnapshotView,
            (call, request) => call.Snapshots.CreateSnapshotAsync(request, call.Ended)),
        AdminRoute.Get(Volume + "/snapshots", s_json.SnapshotsView,
            call => call.Snapshots.SnapshotsAsync(call.Volume, call.Ended)),
        AdminRoute.Get(Volume + "/snapshots/{snapshot}", s_json.SnapshotView,
            call => call.Snapshots.SnapshotAsync(call.Volume, call.Snapshot, call.Ended)),
        AdminRoute.Delete(Volume + "/snapshots/{snapshot}",
            call => call.Snapshots.DeleteSnapshotAsync(call.Volume, call.Snapshot, call.Ended)),
    ];

    private static IEnumerable<AdminRoute> Readings() =>
    [
        AdminRoute.WithBody(HttpMethods.Post, "/v1/readings", Created, s_json.ReadingRequest,
            SnapshotRules.Checked, s_json.ReadingView,
            (call, request) => call.Snapshots.OpenReadingAsync(request, call.Ended)),
        Bulk(AdminRoute.WithoutAnswer(HttpMethods.Post, Reading + "/renew",
            call => call.Snapshots.RenewReadingAsync(call.Reading, call.Stopping))),
        Bulk(AdminRoute.Delete(
            Reading, call => call.Snapshots.CloseReadingAsync(call.Reading, call.Ended))),
        Bulk(AdminRoute.WithBody(HttpMethods.Post, Reading + "/ranges", Ok, s_json.RangeRequest,
            SnapshotRules.Checked, s_json.RangePage,
            (call, request) => call.Snapshots.RangesAsync(call.Reading, request, call.Stopping))),
        Bulk(new AdminRoute(HttpMethods.Get, ReadingBytes, Ok, ReadAsync)),
    ];

    private static IEnumerable<AdminRoute> Schedules() =>
    [
        AdminRoute.WithBody(HttpMethods.Put, Volume + "/snapshot-schedule", Ok,
            s_json.SnapshotScheduleSettings, SnapshotRules.Checked, s_json.VolumeView,
            (call, schedule) => call.Schedules.ScheduleSnapshotsAsync(call.Volume, schedule, call.Ended)),
        AdminRoute.Plain(HttpMethods.Delete, Volume + "/snapshot-schedule", Ok, s_json.VolumeView,
            call => call.Schedules.ScheduleSnapshotsAsync(call.Volume, null, call.Ended)),
        AdminRoute.WithBody(HttpMethods.Put, Volume + "/backup-schedule", Ok, s_json.BackupScheduleSettings,
            SnapshotRules.Checked, s_json.VolumeView,
            (call, schedule) => call.Schedules.ScheduleBackupsAsync(call.Volume, schedule, call.Ended)),
        AdminRoute.Plain(HttpMethods.Delete, Volume + "/backup-schedule", Ok, s_json.VolumeView,
            call => call.Schedules.ScheduleBackupsAsync(call.Volume, null, call.Ended)),
        AdminRoute.WithBody(HttpMethods.Post, Volume + "/backup-results", Ok, s_json.BackupOutcome,
            SnapshotRules.Checked, s_json.VolumeView,
            (call, outcome) => call.Schedules.RecordBackupAsync(call.Volume, outcome, call.Ended)),
    ];

    private static IEnumerable<AdminRoute> Fills() =>
    [
        AdminRoute.WithBody(HttpMethods.Post, Volume + "/fills", Created, s_json.FillRequest,
            SnapshotRules.Checked, s_json.FillView,
            (call, request) => call.Fills.BeginFillAsync(call.Volume, request, call.Ended)),
        Bulk(AdminRoute.WithoutAnswer(HttpMethods.Put, FillBytes, WriteAsync)) with { TakesBytes = true },
        AdminRoute.Post(Fill + "/end", Ok, s_json.VolumeView,
            call => call.Fills.EndFillAsync(call.Volume, call.Fill, call.Ended)),
        AdminRoute.Delete(Fill, call => call.Fills.AbandonFillAsync(call.Volume, call.Fill, call.Ended)),
    ];

    // Only the opening is audited: a backup would push every other record out of the log.
    private static AdminRoute Bulk(AdminRoute route) => route with { IsAudited = false, ReachesData = true };

    private static Task ReadAsync(AdminCall call)
    {
        string reading = call.Reading;
        (long offset, long length) = (call.Bytes("offset"), call.Bytes("length"));
        SnapshotRules.Range(offset, length, IFrozenImage.MaxReadBytes);
        return call.AnswerBytesAsync(
            (int)length, buffer => call.Snapshots.ReadAsync(reading, offset, buffer, call.Stopping));
    }

    private static Task WriteAsync(AdminCall call) => call.ReadBytesAsync(bytes =>
    {
        long offset = call.Bytes("offset");
        SnapshotRules.Range(offset, bytes.Length, IFillOperations.MaxWriteBytes);
        return call.Fills.FillAsync(call.Volume, call.Fill, offset, bytes, call.Stopping);
    });
}
