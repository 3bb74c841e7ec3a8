using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots;
using Ublk.Node.Snapshots.Storage;

namespace Ublk.Node.Standbys;

/// <summary>Carries out the steps of one round, on the metadata leader.</summary>
internal sealed class StandbySites(
    ClusterOperations operations, SnapshotService snapshots, StandbyRecord standby, TimeProvider time,
    CancellationToken ended) : IStandbySites, IDisposable
{
    private static readonly TimeSpan s_serveLimit = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_pointLimit = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_reportLimit = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(100);

    private readonly ClusterAccess _cluster = operations.Cluster;
    private readonly SourceCluster _source = operations.Cluster.Host.Connect(standby.Access);
    private readonly SourceRequest _sources = new([.. standby.Members.Select(member => member.Source)]);
    private readonly WriterLeases _writers = new(operations.Cluster, "a standby's round");
    private SnapshotReading[] _readings = [];

    public ClusterState State => _cluster.Metadata.State;

    public long NowMs => time.GetUtcNow().ToUnixTimeMilliseconds();

    public async Task<ulong> ExecuteAsync(ClusterCommand command) =>
        (await _cluster.ExecuteAsync(command, ended)).Revision;

    public async Task TakePointAsync(IReadOnlyList<VolumeRecord> volumes, string name)
    {
        await Task.WhenAll(volumes.SelectMany(
            volume => volume.Snapshots.Where(one => one.Name == name && one.IsPoint()),
            ForgetIfUnreadableAsync));

        // A round that was ended may still be taking it.
        await new Retry(s_lookPause, time) { Limit = s_pointLimit }.CallAsync(
            async () =>
            {
                string[] bare = [.. volumes.Where(one => State.VolumeWithId(one.Id)?.Snapshot(name) is null)
                    .Select(one => one.Name)];
                if (bare.Length > 0)
                {
                    _ = await snapshots.CreatePointAsync(new() { Volumes = bare, Name = name }, ended);
                }
            },
            failure => failure is CommandException { Code: ExitCode.Busy }, ended);
    }

    public async Task ExpireAsync(VolumeRecord volume, string name)
    {
        try
        {
            await snapshots.ExpireAsync(volume.Name, name, ended);
        }
        catch (CommandException kept) when (kept.Code is ExitCode.NotFound or ExitCode.Busy)
        {
            // It is gone already, or somebody reads it; a later round sees to that.
        }
    }

    public Task<IReadOnlyList<SourceView>> SourcesAsync() =>
        _source.CallAsync(SourceApi.Sources, Nothing.Value, ended);

    public Task DemoteSourcesAsync(SourceRequest request) =>
        _source.CallAsync(SourceApi.DemoteSources, request, ended);

    public async Task<bool?> AreUnchangedAsync(IReadOnlyList<ReadingView> cuts)
    {
        IReadOnlyList<ReadingView> present = await _source.CallAsync(SourceApi.CutSources, _sources, ended);
        return (await Task.WhenAll(cuts.Zip(present, IsUnchangedAsync))).Aggregate((all, one) => all & one);

        async Task<bool?> IsUnchangedAsync(ReadingView before, ReadingView now)
        {
            await using var reading = new SnapshotReading(_source.Client, now, time);
            RangePage changed = await _source.CallAsync(
                DataApi.ReadingRanges.For(now.Id), new RangeRequest(before.Mark), ended);
            return changed.IsKnown ? now.SizeBytes == before.SizeBytes && changed.Ranges is [] : null;
        }
    }

    public async Task<bool> HaveLostAsync(IReadOnlyList<ReadingView> cuts)
    {
        RangePage[] pages = await Task.WhenAll(
            from pair in standby.VolumesIn(State).Zip(cuts)
            where pair.First.Common is not null
            select _source.CallAsync(
                DataApi.ReadingRanges.For(pair.Second.Id),
                new RangeRequest(pair.First.Common!.OtherMark, FromBytes: pair.Second.SizeBytes), ended));
        return pages.Any(page => page.IsLost == true);
    }

    public async Task WithCutsAsync(Func<IReadOnlyList<ReadingView>, Task> use)
    {
        if (standby.IsReceiving)
        {
            await RequireRoomAsync();
        }

        IReadOnlyList<ReadingView> cuts = await _source.CallAsync(SourceApi.CutSources, _sources, ended);
        _readings = [.. cuts.Select(cut => new SnapshotReading(_source.Client, cut, time))];
        try
        {
            await use(cuts);
        }
        finally
        {
            await Task.WhenAll(_readings.Select(reading => reading.DisposeAsync().AsTask()));
        }
    }

    public async Task<PullResult> PullAsync(VolumeRecord volume, ReadingView cut, ulong round)
    {
        if (cut.SizeBytes > volume.Configuration.SizeBytes)
        {
            _ = await operations.Changes.ResizeAsync(
                volume.Name, new ResizeRequest(cut.SizeBytes), ended, followsSource: true);
        }

        NodeRecord writer = await _writers.Of(volume).WriterAsync(s_serveLimit, ended);
        var request = new PeerPullRequest(new(volume.Name, volume.Id), round, standby.Access, cut);
        while (!_readings.Any(reading => reading.HasLapsed))
        {
            if (await _cluster.Node.Rpcs.AskAsync(writer, PullWriter.Pull, request, ended)
                is { Result: { } done })
            {
                return done;
            }

            await RequireRoomAsync();
        }

        throw new CommandException(
            ExitCode.TimedOut, $"the source cluster has not answered for {cut.LeaseSeconds} s");
    }

    public Task ReleaseAsync() => _writers.DisposeAsync();

    public void Dispose() => _source.Dispose();

    // Nobody can copy such a point, so no round would begin. Between rounds it can simply be taken again.
    private async Task ForgetIfUnreadableAsync(VolumeRecord volume, SnapshotRecord point)
    {
        try
        {
            var request = new ReadingRequest { Volume = volume.Name, Snapshot = point.Name };
            await snapshots.CloseReadingAsync((await snapshots.OpenReadingAsync(request, ended)).Id, ended)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        catch (CommandException) when (State.StandbyOf(volume.Id) is { IsReceiving: false })
        {
            // A node that returns has its copy recorded again.
            _ = await Task.WhenAll(
                point.Copies.Select(at => ExecuteAsync(new ReportCopies(volume.Id, at, [], [point.Id]))));
        }
    }

    // Only the point is whole in a round. No node drops its copy by itself, as all disks may fill at once.
    private async Task RequireRoomAsync()
    {
        foreach (VolumeRecord volume in standby.VolumesIn(State).OfType<VolumeRecord>())
        {
            var copies = (
                from one in await _cluster.AskAllAsync(
                    SnapshotRpcs.List, new PeerListRequest(volume.Id), s_reportLimit, ended)
                from copy in one.Answer?.Snapshots ?? []
                where copy.Record.Name == standby.Point?.Name
                select (one.Node, copy.Id, one.Answer!.IsDiskFull)).ToLookup(copy => copy.IsDiskFull);
            foreach ((NodeRecord node, string id, _) in copies[true])
            {
                bool mayDelete = !standby.Keeps(standby.Point!.Name) &&
                    copies[false].Count() >= SnapshotCopies.NeededBy(volume, wantedCopies: null);
                if (!mayDelete)
                {
                    throw new CommandException(ExitCode.Failure,
                        $"there is not enough space on node {node.Name} for a round beside the newest point",
                        "free some there") { Reason = Reasons.NoSpace };
                }

                _ = await _cluster.Node.Rpcs.AskAsync(
                    node, SnapshotRpcs.Delete, new PeerDeleteRequest(id, SparesRead: false), ended);
            }
        }
    }
}
