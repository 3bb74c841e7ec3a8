using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;
using Ublk.Replication.Runtime;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Snapshots;

/// <summary>
/// Fills new volumes through an attachment without frontends. A filling lives in this daemon's memory and in
/// that one attachment: writes that were not flushed may be lost with either, so nothing resumes it.
/// </summary>
internal sealed class FillService(ClusterOperations operations, TimeProvider time)
{
    // Far below what a volume takes at once.
    private const int MaxWrites = 64;

    private static readonly TimeSpan s_writeLimit = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan s_flushLimit = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(100);

    private readonly ClusterAccess _cluster = operations.Cluster;
    private readonly SerialQueue _beginnings = new();

    // By the volume's ID.
    private readonly ConcurrentDictionary<string, Filling> _fillings = new(StringComparer.Ordinal);

    public void Map(AdminRoutes routes)
    {
        routes.Map(DataApi.BeginFill, (call, request) => BeginFillAsync(call.Volume, request, call.Ended));
        routes.Map(
            DataApi.EndFill, call => EndFillAsync(call.Volume, call[PathParameter.FillId], call.Ended));
        routes.Map(DataApi.AbandonFill,
            call => AbandonFillAsync(call.Volume, call[PathParameter.FillId], call.Ended));
        routes.Map(DataApi.FillBytes, (call, offset, bytes) =>
            FillAsync(call.Volume, call[PathParameter.FillId], offset, bytes, call.Ended));
    }

    public Task<FillView> BeginFillAsync(
        string volume, FillRequest request, CancellationToken cancellationToken) =>
        _beginnings.RunAsync(async () =>
        {
            VolumeRecord record = await ReadAsync(volume, request.Id, cancellationToken);
            if (record.Epoch != 0 || record.Restore is not null)
            {
                throw new CommandException(ExitCode.Busy,
                    $"volume {volume} was attached before, so it may not be empty",
                    "delete it and start anew");
            }

            _ = await _cluster.AskAsync(
                _cluster.Node.Identity.Node, NodeRpcs.Attach, new() { Volume = volume }, cancellationToken);
            foreach (var ended in _fillings.Where(
                pair => _cluster.Metadata.State.VolumeWithId(pair.Key)?.Attachment is null))
            {
                _ = _fillings.TryRemove(ended);
            }

            var view = new FillView(
                record.Id, _cluster.Node.Identity.Name, record.Configuration.SizeBytes, record.BlockBytes);
            IServedVolume served = _cluster.Node.Served(volume, record.Id);
            _fillings[record.Id] = new Filling(served, record, new SpaceGrants(_cluster, served, record));
            return view;
        });

    public async Task FillAsync(
        string volume, string fill, long offsetBytes, ReadOnlyMemory<byte> bytes,
        CancellationToken cancellationToken)
    {
        Filling filling = Find(volume, fill);
        RestoreRequests.RequireBlocks(filling.Record, offsetBytes, bytes.Length);
        filling.BeginWrite();
        try
        {
            await filling.Space.WriteAsync(
                bytes.Length,
                () => SubmitAsync(filling.Volume, offsetBytes, bytes, s_writeLimit, cancellationToken));
        }
        catch (Exception failure)
        {
            filling.EndWrite(failure);
            throw;
        }

        filling.EndWrite(failure: null);
    }

    public async Task AbandonFillAsync(string volume, string fill, CancellationToken cancellationToken)
    {
        _ = _fillings.TryRemove(fill, out _);
        ClusterState state = await _cluster.Metadata.ReadAsync(cancellationToken);
        if (state.Volume(volume) is not { } record || record.Id != fill)
        {
            return;
        }

        // The metadata decides between this and the end of the filling.
        await _cluster.ReleaseFillingAsync(record, cancellationToken);
        await _cluster.UpdateVolumeAsync(
            record,
            now => Unfilled(now).Standing == VolumeStanding.Deleting ? null
                : new ChangeVolume(volume, now.Version) { Standing = VolumeStanding.Deleting },
            cancellationToken);
        await operations.Volumes.DeleteVolumeAsync(
            ClusterAccess.NewestOf(record, _cluster.Metadata.State), cancellationToken);
    }

    public async Task<VolumeView> EndFillAsync(
        string volume, string fill, CancellationToken cancellationToken)
    {
        VolumeRecord record = await ReadAsync(volume, fill, cancellationToken);
        Filling filling = Find(volume, fill);
        filling.Close();

        // A detached volume does not resync, so a replica that has fallen behind would stay so.
        // A resync that has lost all its sources never ends.
        await Polling.WhileAsync(
            async () => (await filling.Volume.ReportAsync()).Places is var places &&
                places.Any(place => place.Stage == ReplicaStage.Resyncing) &&
                places.Any(place => place.Stage == ReplicaStage.InSync),
            s_lookPause, time, cancellationToken);
        await SubmitAsync(filling.Volume, 0, default, s_flushLimit, cancellationToken);
        await _cluster.RecordSpanAsync(filling.Volume, record, cancellationToken);
        string? mark = await MarkOfAsync(filling.Volume, record, cancellationToken);
        _ = await _cluster.AskAsync(
            _cluster.Node.Identity.Node, NodeRpcs.Detach with { Limit = s_flushLimit }, new(volume, false),
            CancellationToken.None);
        _ = _fillings.TryRemove(fill, out _);
        _ = await _cluster.ExecuteAsync(new EndFilling(volume, fill), CancellationToken.None);
        ObservedCluster now = await _cluster.ReadAsync(cancellationToken, QueryTimeout.Short);
        return now.ViewOf(ClusterAccess.NewestOf(record, now.State)) with { FilledMark = mark };
    }

    // Null if no replica can be cut. That only costs a restored volume a larger first backup.
    private async Task<string?> MarkOfAsync(
        IServedVolume served, VolumeRecord volume, CancellationToken ended)
    {
        try
        {
            using var filled = new RestoredVolume(_cluster, served, volume, isWanted: _ => true);
            return (await filled.AskPresentAsync(cut => Task.FromResult($"{cut.Mark}"), ended))[0];
        }
        catch (CommandException)
        {
            return null;
        }
    }

    private static VolumeRecord Unfilled(VolumeRecord volume) => volume switch
    {
        { IsPaused: true } => throw PauseRules.Refusal(volume.Name),
        { Filling: null } =>
            throw new CommandException(ExitCode.Busy, $"volume {volume.Name} has its contents already"),
        _ => volume,
    };

    private static CommandException Deleted(string volume) =>
        new(ExitCode.NotFound, $"volume {volume} was deleted meanwhile");

    // The failure names its cause, because the volume is going to be deleted before anybody can ask.
    private async Task SubmitAsync(
        IServedVolume volume, long offsetBytes, ReadOnlyMemory<byte> bytes, TimeSpan limit,
        CancellationToken cancellationToken)
    {
        BlockStatus status = await volume.SubmitAsync(
            bytes.IsEmpty ? BlockOperation.Flush : BlockOperation.Write, new(offsetBytes, bytes.Length),
            MemoryMarshal.AsMemory(bytes), limit, cancellationToken);
        if (status == BlockStatus.Ok)
        {
            return;
        }

        cancellationToken.ThrowIfCancellationRequested();
        if (status == BlockStatus.Gone)
        {
            throw new CommandException(
                ExitCode.Failure, volume.Loss ?? $"volume {volume.Name} was detached or deleted meanwhile");
        }

        Explanation now = await _cluster.ExplainAsync(volume.Name, cancellationToken);
        string cause = now.Findings[0].Text.Split(". ")[0].TrimEnd('.');
        throw status == BlockStatus.TimedOut
            ? new CommandException(ExitCode.TimedOut, $"a write has waited {limit.TotalSeconds} s: {cause}")
            : new CommandException(ExitCode.Failure, $"a write has failed: {cause}");
    }

    private async Task<VolumeRecord> ReadAsync(string volume, string id, CancellationToken cancellationToken)
    {
        ClusterState state = await _cluster.Metadata.ReadAsync(cancellationToken);
        return state.Volume(volume) is { } record && record.Id == id ? Unfilled(record)
            : throw Deleted(volume);
    }

    private Filling Find(string volume, string id) =>
        _fillings.GetValueOrDefault(id) is { } filling && filling.Volume.Name == volume ? filling
        : throw (_cluster.Metadata.State.Volume(volume)?.Id == id ? NotHere(volume) : Deleted(volume));

    private CommandException NotHere(string volume) => new(ExitCode.NotFound,
        $"node {_cluster.Node.Identity.Name} is not filling volume {volume}: its daemon has restarted, or " +
        "the filling was begun elsewhere or has ended");

    private sealed class Filling(IServedVolume volume, VolumeRecord record, SpaceGrants space)
    {
        private readonly Lock _lock = new();
        private int _writes;
        private Exception? _failure;
        private bool _isClosed;

        public IServedVolume Volume => volume;

        public VolumeRecord Record => record;

        public SpaceGrants Space => space;

        public void BeginWrite()
        {
            lock (_lock)
            {
                RequireNoFailure();
                if (_isClosed || _writes == MaxWrites)
                {
                    throw Refusal(_isClosed ? "its filling is ending" : $"{MaxWrites} writes are in flight");
                }

                _writes++;
            }
        }

        public void EndWrite(Exception? failure)
        {
            lock (_lock)
            {
                _writes--;
                _failure ??= failure;
            }
        }

        public void Close()
        {
            lock (_lock)
            {
                RequireNoFailure();
                if (_writes > 0)
                {
                    throw Refusal("a write is still in flight");
                }

                _isClosed = true;
            }
        }

        private void RequireNoFailure()
        {
            // Writes overtake each other, so any of them may be the one whose answer the user sees.
            if (_failure is CommandException cause)
            {
                throw cause.WithAdvice($"create volume {volume.Name} anew");
            }

            if (_failure is not null)
            {
                throw Refusal("an earlier write has failed, so it must be created anew");
            }
        }

        private CommandException Refusal(string why) =>
            new(ExitCode.Busy, $"volume {volume.Name} refuses this: {why}");
    }
}
