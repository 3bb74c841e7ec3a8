using Ublk.Node.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Cli;

/// <content>Snapshots, readings, schedules and fillings.</content>
internal sealed partial class AdminClient : ISnapshotOperations, IScheduleOperations, IFillOperations
{
    public Task<IReadOnlyList<SnapshotView>> CreateSnapshotAsync(
        SnapshotRequest request, CancellationToken cancellationToken) =>
        PostAsync("snapshots", SnapshotRules.Checked(request), s_json.SnapshotRequest,
            s_json.IReadOnlyListSnapshotView, cancellationToken);

    public Task<SnapshotsView> SnapshotsAsync(string? volume, CancellationToken cancellationToken) =>
        GetAsync(volume is null ? "snapshots" : $"{Volume(volume)}/snapshots", s_json.SnapshotsView,
            cancellationToken);

    public Task<SnapshotView> SnapshotAsync(
        string volume, string name, CancellationToken cancellationToken) =>
        GetAsync(Snapshot(volume, name), s_json.SnapshotView, cancellationToken);

    public Task DeleteSnapshotAsync(string volume, string name, CancellationToken cancellationToken) =>
        _connection.DeleteAsync(Snapshot(volume, name), cancellationToken);

    public Task<ReadingView> OpenReadingAsync(ReadingRequest request, CancellationToken cancellationToken) =>
        PostAsync("readings", SnapshotRules.Checked(request), s_json.ReadingRequest, s_json.ReadingView,
            cancellationToken);

    public Task RenewReadingAsync(string reading, CancellationToken cancellationToken) =>
        _connection.TellAsync(HttpMethod.Post, $"{Reading(reading)}/renew", cancellationToken);

    public Task CloseReadingAsync(string reading, CancellationToken cancellationToken) =>
        _connection.DeleteAsync(Reading(reading), cancellationToken);

    public Task ReadAsync(
        string reading, long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        SnapshotRules.Range(offsetBytes, buffer.Length, IFrozenImage.MaxReadBytes);
        return _connection.GetBytesAsync(
            $"{Reading(reading)}/bytes/{offsetBytes}/{buffer.Length}", buffer, cancellationToken);
    }

    public Task<RangePage> RangesAsync(
        string reading, RangeRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Reading(reading)}/ranges", SnapshotRules.Checked(request), s_json.RangeRequest,
            s_json.RangePage, cancellationToken);

    public Task<VolumeView> ScheduleSnapshotsAsync(
        string volume, SnapshotScheduleSettings? schedule, CancellationToken cancellationToken) =>
        ScheduleAsync($"{Volume(volume)}/snapshot-schedule",
            schedule is null ? null : Body(SnapshotRules.Checked(schedule), s_json.SnapshotScheduleSettings),
            cancellationToken);

    public Task<VolumeView> ScheduleBackupsAsync(
        string volume, BackupScheduleSettings? schedule, CancellationToken cancellationToken) =>
        ScheduleAsync($"{Volume(volume)}/backup-schedule",
            schedule is null ? null : Body(SnapshotRules.Checked(schedule), s_json.BackupScheduleSettings),
            cancellationToken);

    public Task<VolumeView> RecordBackupAsync(
        string volume, BackupOutcome result, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/backup-results", SnapshotRules.Checked(result), s_json.BackupOutcome,
            s_json.VolumeView, cancellationToken);

    public Task<FillView> BeginFillAsync(
        string volume, FillRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/fills", SnapshotRules.Checked(request), s_json.FillRequest,
            s_json.FillView, cancellationToken);

    public Task FillAsync(
        string volume, string fill, long offsetBytes, ReadOnlyMemory<byte> bytes,
        CancellationToken cancellationToken)
    {
        SnapshotRules.Range(offsetBytes, bytes.Length, IFillOperations.MaxWriteBytes);
        return _connection.PutBytesAsync(
            $"{Fill(volume, fill)}/bytes/{offsetBytes}", bytes, cancellationToken);
    }

    public Task AbandonFillAsync(string volume, string fill, CancellationToken cancellationToken) =>
        _connection.DeleteAsync(Fill(volume, fill), cancellationToken);

    public Task<VolumeView> EndFillAsync(string volume, string fill, CancellationToken cancellationToken) =>
        PostAsync($"{Fill(volume, fill)}/end", s_json.VolumeView, cancellationToken);

    private static string Snapshot(string volume, string name) =>
        $"{Volume(volume)}/snapshots/{SnapshotRules.SnapshotName(name)}";

    private static string Reading(string id) => $"readings/{SnapshotRules.Reading(id)}";

    private static string Fill(string volume, string id) =>
        $"{Volume(volume)}/fills/{SnapshotRules.Fill(id)}";

    private Task<VolumeView> ScheduleAsync(
        string path, HttpContent? body, CancellationToken cancellationToken) =>
        _connection.SendAsync(
            body is null ? HttpMethod.Delete : HttpMethod.Put, path, body, s_json.VolumeView,
            cancellationToken);
}
