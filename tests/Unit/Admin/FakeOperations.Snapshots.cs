using System.Buffers.Binary;
using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Admin;
using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.Tests.Unit.Admin;

/// <content>Snapshots, readings, schedules and fillings.</content>
internal sealed partial class FakeOperations
{
    /// <summary>The mark of every snapshot and reading.</summary>
    public const string Mark =
        "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa000000000000000700000000000001000000000000000123";

    /// <summary>The lease of every reading.</summary>
    public const int LeaseSeconds = 60;

    /// <summary>The snapshots that exist.</summary>
    public SnapshotsView Stored { get; set; } = new([Snapshot("web", "monday")], []);

    /// <summary>Answers each request for ranges.</summary>
    public Func<RangeRequest, RangePage> Pages { get; set; } = _ => new(IsKnown: true, [0, 4096]);

    /// <summary>What was filled in, by offset.</summary>
    public ConcurrentDictionary<long, byte[]> Filled { get; } = new();

    public static SnapshotView Snapshot(string volume, string name) => new()
    {
        Volume = volume, Name = name, Node = "b", TakenAt = Samples.Later, SizeBytes = 10L << 30, Mark = Mark,
        Method = SnapshotMethod.Reflink, Consistency = SnapshotConsistency.Crash, OwnBytes = 3 << 20,
        IsScheduled = false,
    };

    /// <summary>A range of every reading: each 8 bytes hold their own offset.</summary>
    public static byte[] BytesAt(long offsetBytes, int lengthBytes)
    {
        byte[] bytes = new byte[lengthBytes];
        for (int at = 0; at < lengthBytes; at += sizeof(long))
        {
            BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(at), offsetBytes + at);
        }

        return bytes;
    }

    private void MapSnapshots(AdminRoutes routes)
    {
        routes.Map(
            SnapshotApi.CreateSnapshot, (call, request) =>
                DoAsync<IReadOnlyList<SnapshotView>>($"take {Text(request)}",
                    [.. request.Volumes.Select(volume => Snapshot(volume, request.Name ?? "now"))], call));
        routes.Map(
            SnapshotApi.Snapshot, call => FindAsync("snapshot", call.Volume, call[SnapshotName], call));
        routes.Map(
            SnapshotApi.DeleteSnapshot, call => FindAsync("delete", call.Volume, call[SnapshotName], call));
        routes.Map(SnapshotApi.KeepSnapshot, call => DoAsync("keep", Stored.Snapshots[0], call));
        ReadingView ReadingOf(string volume, string? snapshot) => new()
        {
            Id = "r1", Volume = volume, Snapshot = snapshot, Node = "b", TakenAt = Samples.Later,
            SizeBytes = 10L << 30, BlockBytes = 4096, Mark = Mark, Consistency = SnapshotConsistency.Crash,
            LeaseSeconds = LeaseSeconds,
        };
        routes.Map(DataApi.OpenReading, (call, request) =>
            DoAsync($"open {Text(request)}", ReadingOf(request.Volume, request.Snapshot), call));
        routes.Map(DataApi.OpenGroupReading, (call, request) => DoAsync<IReadOnlyList<ReadingView>>(
            $"open {Text(request)}", [.. request.Volumes.Select(volume => ReadingOf(volume, null))], call));
        routes.Map(DataApi.RenewReading, call => DoAsync($"renew {call[ReadingId]}", true, call));
        routes.Map(DataApi.CloseReading, call => DoAsync($"close {call[ReadingId]}", true, call));
        routes.Map(DataApi.ReadingRanges,
            (call, request) => DoAsync($"ranges {call[ReadingId]} {Text(request)}", Pages(request), call));
        routes.Map(SnapshotApi.RecordBackup,
            (call, result) => DoAsync($"result {call.Volume} {Text(result)}", Answer, call));
        routes.Map(DataApi.BeginFill, (call, request) =>
            DoAsync($"begin fill {call.Volume}", new FillView(request.Id, "a", 10L << 30, 4096), call));
        routes.Map(DataApi.AbandonFill, call => DoAsync($"abandon {call.Volume} {call[FillId]}", true, call));
        routes.Map(DataApi.EndFill, call => DoAsync($"end fill {call.Volume} {call[FillId]}", Answer, call));
        routes.Map(SnapshotApi.Snapshots, call => DoAsync("snapshots of all", Stored, call));
        routes.Map(SnapshotApi.VolumeSnapshots, call => DoAsync($"snapshots {call.Volume}", Stored, call));
        routes.Map(SnapshotApi.ScheduleSnapshots, (call, schedule) => DoAsync(
            $"cuts {call.Volume} {Text(schedule)}", Answer with { SnapshotSchedule = schedule }, call));
        routes.Map(SnapshotApi.UnscheduleSnapshots,
            call => DoAsync($"cuts {call.Volume} off", Answer with { SnapshotSchedule = null }, call));
        routes.Map(SnapshotApi.ScheduleBackups, (call, schedule) => DoAsync(
            $"backups {call.Volume} {Text(schedule)}", Answer with { BackupSchedule = schedule }, call));
        routes.Map(SnapshotApi.UnscheduleBackups,
            call => DoAsync($"backups {call.Volume} off", Answer with { BackupSchedule = null }, call));
        routes.Map(SnapshotApi.RollBack,
            (call, request) => DoAsync($"roll back {Text(request)}", Samples.Job(1, JobStage.Done), call));
        routes.Map(DataApi.ReadBytes, ReadAsync);
        routes.Map(DataApi.FillBytes, FillAsync);
        MapNamedSchedules(routes);
        MapRefills(routes);
    }

    private void MapRefills(AdminRoutes routes)
    {
        routes.Map(RefillApi.BeginRefill,
            (call, request) => DoAsync($"refill {Text(request)}", new RefillView(new('a', 32)), call));
        routes.Map(RefillApi.RefillRanges,
            (call, request) => DoAsync($"ranges {call.Volume} {call[FillId]}", Pages(request), call));
        routes.Map(RefillApi.RefillBytes, FillAsync);
        routes.Map(RefillApi.RenewRefill, call => DoAsync($"renew refill {call[FillId]}", true, call));
        routes.Map(RefillApi.EndRefill, call => DoAsync($"end refill {call[FillId]}", true, call));
        routes.Map(RefillApi.AbandonRefill, call => DoAsync($"abandon refill {call[FillId]}", true, call));
    }

    private void MapNamedSchedules(AdminRoutes routes)
    {
        routes.Map(SnapshotApi.Schedules, call => DoAsync<IReadOnlyList<NamedSchedule>>("named", [], call));
        routes.Map(SnapshotApi.RunBackupSchedule,
            (call, request) => DoAsync($"run {Text(request)}", Samples.Job(1, JobStage.Done), call));
        foreach (var set in new[] { SnapshotApi.SetSnapshotSchedule, SnapshotApi.SetBackupSchedule })
        {
            routes.Map(set, (call, schedule) => DoAsync($"set {call[ScheduleName]}", schedule, call));
        }

        foreach (var end in new[] { SnapshotApi.DeleteSnapshotSchedule, SnapshotApi.DeleteBackupSchedule })
        {
            routes.Map(end, call => DoAsync($"end {call[ScheduleName]}", true, call));
        }
    }

    private async Task<SnapshotView> FindAsync(
        string verb, string volume, string name, AdminCall call) =>
        await DoAsync($"{verb} {volume}@{name}",
            Stored.Snapshots.FirstOrDefault(one => one.Volume == volume && one.Name == name),
            call) ??
        throw new CommandException(ExitCode.NotFound, $"there is no snapshot {volume}@{name}");

    private async Task ReadAsync(AdminCall call, long offset, Memory<byte> buffer) =>
        (await DoAsync(
            $"read {call[ReadingId]} {offset} {buffer.Length}", BytesAt(offset, buffer.Length), call))
        .CopyTo(buffer);

    private async Task FillAsync(AdminCall call, long offset, ReadOnlyMemory<byte> bytes)
    {
        _ = call[FillId];
        Filled[offset] = await DoAsync($"fill {call.Volume} {offset} {bytes.Length}", bytes.ToArray(), call);
    }
}
