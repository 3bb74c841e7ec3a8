using System.Buffers.Binary;
using System.Collections.Concurrent;
using Ublk.Node.Common;
using Ublk.Node.Contracts;

namespace Ublk.Tests.Unit.Admin;

/// <content>Snapshots, readings, schedules and fillings.</content>
internal sealed partial class FakeOperations : ISnapshotOperations, IScheduleOperations, IFillOperations
{
    /// <summary>The mark of every snapshot and reading.</summary>
    public const string Mark =
        "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa000000000000000700000000000001000000000000000123";

    /// <summary>The lease of every reading.</summary>
    public const int LeaseSeconds = 60;

    /// <summary>The snapshots that exist.</summary>
    public SnapshotsView Shelf { get; set; } = new([Snapshot("web", "monday")], []);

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

    public Task<IReadOnlyList<SnapshotView>> CreateSnapshotAsync(
        SnapshotRequest request, CancellationToken cancellationToken) => DoAsync<IReadOnlyList<SnapshotView>>(
        $"take {Text(request, s_json.SnapshotRequest)}",
        [.. request.Volumes.Select(volume => Snapshot(volume, request.Name ?? "now"))], cancellationToken);

    public Task<SnapshotsView> SnapshotsAsync(string? volume, CancellationToken cancellationToken) =>
        DoAsync($"snapshots {volume ?? "of all"}", Shelf, cancellationToken);

    public Task<SnapshotView> SnapshotAsync(
        string volume, string name, CancellationToken cancellationToken) =>
        FindAsync("snapshot", volume, name, cancellationToken);

    public Task DeleteSnapshotAsync(string volume, string name, CancellationToken cancellationToken) =>
        FindAsync("delete", volume, name, cancellationToken);

    public Task<ReadingView> OpenReadingAsync(ReadingRequest request, CancellationToken cancellationToken) =>
        DoAsync($"open {Text(request, s_json.ReadingRequest)}", new ReadingView
        {
            Id = "r1", Volume = request.Volume, Snapshot = request.Snapshot, Node = "b",
            TakenAt = Samples.Later,
            SizeBytes = 10L << 30, BlockBytes = 4096, Mark = Mark, Consistency = SnapshotConsistency.Crash,
            LeaseSeconds = LeaseSeconds,
        }, cancellationToken);

    public Task RenewReadingAsync(string reading, CancellationToken cancellationToken) =>
        DoAsync($"renew {reading}", true, cancellationToken);

    public Task CloseReadingAsync(string reading, CancellationToken cancellationToken) =>
        DoAsync($"close {reading}", true, cancellationToken);

    public async Task ReadAsync(
        string reading, long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken) =>
        (await DoAsync($"read {reading} {offsetBytes} {buffer.Length}", BytesAt(offsetBytes, buffer.Length),
            cancellationToken)).CopyTo(buffer);

    public Task<RangePage> RangesAsync(
        string reading, RangeRequest request, CancellationToken cancellationToken) =>
        DoAsync($"ranges {reading} {Text(request, s_json.RangeRequest)}", Pages(request), cancellationToken);

    public Task<VolumeView> ScheduleSnapshotsAsync(
        string volume, SnapshotScheduleSettings? schedule, CancellationToken cancellationToken) => DoAsync(
        $"cuts {volume} {(schedule is null ? "off" : Text(schedule, s_json.SnapshotScheduleSettings))}",
        Answer with { SnapshotSchedule = schedule }, cancellationToken);

    public Task<VolumeView> ScheduleBackupsAsync(
        string volume, BackupScheduleSettings? schedule, CancellationToken cancellationToken) => DoAsync(
        $"backups {volume} {(schedule is null ? "off" : Text(schedule, s_json.BackupScheduleSettings))}",
        Answer with { BackupSchedule = schedule }, cancellationToken);

    public Task<VolumeView> RecordBackupAsync(
        string volume, BackupOutcome result, CancellationToken cancellationToken) =>
        DoAsync($"result {volume} {Text(result, s_json.BackupOutcome)}", Answer, cancellationToken);

    public Task<FillView> BeginFillAsync(
        string volume, FillRequest request, CancellationToken cancellationToken) =>
        DoAsync($"begin fill {volume}", new FillView(request.Id, "a", 10L << 30, 4096), cancellationToken);

    public async Task FillAsync(
        string volume, string fill, long offsetBytes, ReadOnlyMemory<byte> bytes,
        CancellationToken cancellationToken) => Filled[offsetBytes] =
        await DoAsync($"fill {volume} {offsetBytes} {bytes.Length}", bytes.ToArray(), cancellationToken);

    public Task AbandonFillAsync(string volume, string fill, CancellationToken cancellationToken) =>
        DoAsync($"abandon {volume} {fill}", true, cancellationToken);

    public Task<VolumeView> EndFillAsync(string volume, string fill, CancellationToken cancellationToken) =>
        DoAsync($"end fill {volume} {fill}", Answer, cancellationToken);

    private async Task<SnapshotView> FindAsync(
        string call, string volume, string name, CancellationToken cancellationToken) =>
        await DoAsync($"{call} {volume}@{name}",
            Shelf.Snapshots.FirstOrDefault(one => one.Volume == volume && one.Name == name),
            cancellationToken) ??
        throw new CommandException(ExitCode.NotFound, $"there is no snapshot {volume}@{name}");
}
