using System.Collections.Concurrent;
using Microsoft.Extensions.Logging.Abstractions;
using Ublk.Backups;
using Ublk.Cli.Backup;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Scheduling;
using Ublk.Tests.Unit.Admin;
using Ublk.Tests.Unit.Metadata;
using Ublk.Tests.Unit.Scheduling;

namespace Ublk.Tests.Unit.Backups;

/// <summary>
/// A cluster whose volumes are in memory. Its metadata commands, its backup scheduler and the work of that
/// scheduler's children are the real ones.
/// </summary>
internal sealed class BackedUpCluster(uint number, string socket, SetClock clock) : IAsyncDisposable
{
    public const int VolumeBytes = 256 << 10;

    private readonly ClusterWorld _world = ClusterWorld.Of(3);
    private AdminServer? _server;
    private uint _created;

    public WorldMetadata Metadata => field ??= new(_world);

    public ConcurrentDictionary<string, ChangingVolume> Volumes { get; } = new(StringComparer.Ordinal);

    /// <summary>What each backup must hold.</summary>
    public ConcurrentDictionary<string, byte[]> Contents { get; } = new(StringComparer.Ordinal);

    /// <summary>The texts of its events.</summary>
    public ConcurrentQueue<string> Told { get; } = [];

    /// <summary>Is put between each child and the repository.</summary>
    public Func<IObjectStore, IObjectStore> Wrap { get; set; } = store => store;

    public IEnumerable<ScheduledBackup> Backups => BackupGroups.OfNode(Metadata.State, 1);

    public async Task StartAsync()
    {
        var routes = new AdminRoutes();
        routes.Map(VolumeApi.Volume, call => Task.FromResult(ViewOf(call.Volume)));
        routes.Map(VolumeApi.Volumes, _ =>
            Task.FromResult<IReadOnlyList<VolumeView>>([.. Volumes.Keys.Select(ViewOf)]));
        routes.Map(SnapshotApi.RecordBackup, (call, outcome) =>
        {
            VolumeRecord volume = Metadata.State.Volume(call.Volume)!;
            if (ScheduleService.CommandOf(volume, outcome, clock.Now.ToUnixTimeMilliseconds()) is { } record)
            {
                _ = Metadata.Done(record);
            }

            return Task.FromResult(ViewOf(call.Volume));
        });
        routes.Map(DataApi.OpenReading, (_, request) => Task.FromResult(Cut([request.Volume])[0]));
        routes.Map(DataApi.OpenGroupReading, (_, request) => Task.FromResult(Cut(request.Volumes)));
        routes.Map(DataApi.CloseReading, _ => Task.CompletedTask);
        routes.Map(DataApi.ReadBytes, (call, offset, buffer) =>
            Read(call).ReadAsync(offset, buffer, default).AsTask());
        routes.Map(DataApi.ReadingRanges, async (call, request) => RangePage.Of(
            request.Since is null ? await Read(call).DataAsync(default)
                : await Read(call).ChangedAsync(SnapshotRules.Mark(request.Since), default),
            request.FromBytes));
        _server = await AdminServer.StartAsync(
            socket, new AdminServices(routes, new FakeOperations().Services.Audit),
            NullLoggerFactory.Instance,
            TimeProvider.System, default);
    }

    public void Create(string name)
    {
        uint id = (number << 16) + ++_created;
        Volumes[name] = new ChangingVolume(VolumeBytes) { Id = id, History = id, RegionBytes = 4096 }
            .Write(0, VolumeBytes, (int)id);
        _ = Metadata.Done(ClusterWorld.Volume(name, 1, 2, 3) with { Id = $"{id:x32}" });
        _ = Metadata.Done(new ChangeVolume(name, _world.Version(name)) { Standing = VolumeStanding.Ready });
    }

    public void Delete(string name)
    {
        _ = Volumes.TryRemove(name, out _);
        _ = Metadata.Done(
            new ChangeVolume(name, _world.Version(name)) { Standing = VolumeStanding.Deleting });
    }

    /// <summary>Does all that is due, as a daemon that has just started.</summary>
    public async Task WorkAsync()
    {
        var context =
            new BackupSchedulerContext(1, () => [], RunAsync, note => Told.Enqueue(note.Text), _ => { });
        var scheduler = new BackupScheduler(Metadata, context, clock);
        for (bool hasWorked = true; hasWorked;)
        {
            hasWorked = await scheduler.WorkAsync(default);
        }
    }

    public async ValueTask DisposeAsync() => await (_server?.StopAsync(default) ?? Task.CompletedTask);

    private ChangingVolume Read(AdminCall call) => Volumes[call[PathParameter.ReadingId]];

    private VolumeView ViewOf(string name) =>
        (new FakeOperations().Answer with { Name = name, Service = null })
        .WithSchedules(Metadata.State.Volume(name)!, Metadata.State, clock.Now);

    private IReadOnlyList<ReadingView> Cut(IReadOnlyList<string> names)
    {
        DateTimeOffset now = clock.Now += TimeSpan.FromSeconds(1);
        return [.. names.Select(name =>
        {
            Contents[BackupNames.Of(name, now)] = [.. Volumes[name].Bytes];
            return new ReadingView
            {
                Id = name, Volume = name, Node = "a", TakenAt = now, SizeBytes = VolumeBytes,
                BlockBytes = 512,
                Mark = $"{Volumes[name].Mark}", Consistency = SnapshotConsistency.Crash, LeaseSeconds = 60,
                Cluster = $"{number:x32}",
            };
        })];
    }

    private async Task<BackupResult> RunAsync(
        BackupOrder order, Action<BackupNews> tell, CancellationToken over)
    {
        try
        {
            return await new Child(order with { Socket = socket }, tell, clock, Wrap, over).RunAsync();
        }
        catch (KilledException)
        {
            return new("its process was killed");
        }
        finally
        {
            // A real child's lock ends with its process.
            Array.ForEach(Directory.GetFiles($"{order.Schedule.Repository}/locks"), File.Delete);
        }
    }

    private sealed class Child(
        BackupOrder order, Action<BackupNews> tell, TimeProvider time, Func<IObjectStore, IObjectStore> wrap,
        CancellationToken over) : OrderedWork(order, tell, time, over)
    {
        public override IObjectStore OpenStore() => wrap(base.OpenStore());
    }
}
