using System.Runtime.CompilerServices;
using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Standbys;

/// <summary>A request to give a standby's volume the bytes of a cut.</summary>
/// <param name="Round">The standby's version.</param>
/// <param name="Access">Its access file, which only voters have.</param>
internal sealed record PeerPullRequest(VolumeName Volume, ulong Round, string Access, ReadingView Cut);

/// <param name="Result">Null while it is under way.</param>
internal sealed record PullProgress(PullResult? Result);

/// <summary>Writes to the standbys that are attached to this node, when the leader asks.</summary>
internal sealed class PullWriter(ClusterAccess cluster, TimeProvider time, CancellationToken ending)
{
    private static readonly TimeSpan s_answerLimit = TimeSpan.FromSeconds(1);

    private readonly ConditionalWeakTable<IServedVolume, Run> _runs = [];
    private readonly Lock _lock = new();

    /// <summary>Begins a pull, or waits a little for it.</summary>
    public static Rpc<PeerPullRequest, PullProgress> Pull { get; } =
        new("v1/standbys/pull", PullJson.Default.PeerPullRequest, PullJson.Default.PullProgress);

    public void Map(RpcRoutes routes) => routes.Map(Pull, ContinueAsync);

    private static bool IsWanted(PeerPullRequest request, ClusterState state) =>
        state.StandbyOf(request.Volume.Id) is { IsReceiving: true } now && now.Version == request.Round;

    private async Task<PullProgress> ContinueAsync(PeerPullRequest request, CancellationToken ended)
    {
        IServedVolume served = cluster.Node.Served(request.Volume.Name, request.Volume.Id);
        Run? run;
        lock (_lock)
        {
            if (!_runs.TryGetValue(served, out run) || run.Round < request.Round)
            {
                _runs.AddOrUpdate(served, run = new Run(request.Round, Task.Run(
                    () => served.OwnWrites.RunAsync(() => RunAsync(served, request)), ending)));
            }
        }

        await run.Work.WaitAtMostAsync(s_answerLimit, time, ended);
        cluster.ThrowIfStopping(ending);
        return run.Round != request.Round ? throw Replaced()
            : new PullProgress(run.Work.IsCompleted ? await run.Work : null);
    }

    private static CommandException Replaced() => new(ExitCode.Busy, "the standby has changed meanwhile");

    // A dead link must not keep a promotion waiting, so the end of the round ends all requests.
    private async Task<PullResult> RunAsync(IServedVolume served, PeerPullRequest request)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(ending);
        using var over = CancellationTokenSource.CreateLinkedTokenSource(ending);
        Task<PullResult> pulling = IsWanted(request, state) ? PullAsync(served, request, state, over.Token)
            : throw Replaced();
        while (!pulling.IsCompleted && IsWanted(request, state) && !ending.IsCancellationRequested)
        {
            _ = await Task.WhenAny(pulling, cluster.Metadata.ChangedAsync(state.Revision, over.Token));
            state = cluster.Metadata.State;
        }

        await over.CancelAsync();
        await ((Task)pulling).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return pulling.IsCanceled ? throw Replaced() : await pulling;
    }

    private async Task<PullResult> PullAsync(
        IServedVolume served, PeerPullRequest request, ClusterState state, CancellationToken ended)
    {
        VolumeRecord volume = state.VolumeWithId(served.Id)!;
        long rate = state.StandbyOf(volume.Id)!.Policy.BytesPerSecond;
        var limit = new BandwidthLimit(rate, time);
        using SourceCluster source = cluster.Host.Connect(request.Access);
        using var target = new RestoredVolume(cluster, served, volume, now => IsWanted(request, now));

        // Eight replies a second keep a low limit even.
        long pieces = Math.Clamp(
            rate == 0 ? long.MaxValue : rate / 8 / DeltaCopy.CoarseBytes, 1,
            BlocksRequest.MaxBytes / DeltaCopy.CoarseBytes);
        var copy = new DeltaCopy(
            new DistantCut(source, request.Cut, limit, cluster.Node.Storage.Background), target,
            (int)pieces * DeltaCopy.CoarseBytes);
        IReadOnlyList<ByteRange> ranges = await copy.RangesAsync(
            volume.Common?.OtherMark, (await PresentAsync()).Changed,
            async () => (await target.AskPresentAsync(present => present.DataAsync(ended), ended))
                .Aggregate(DataRanges.Union),
            ended);

        // The ranges may be whole regions. Only if they do not fit is it worth a comparison of their blocks.
        long most = ranges.Sum(range => range.LengthBytes);
        if (most > 0 && await target.Space.ShortageAsync(most, most) is not null)
        {
            (long written, long added) = await copy.MeasureAsync(ranges, ended);
            if (await target.Space.ShortageAsync(written, added) is { } problem)
            {
                throw RestoreRequests.NoSpace(problem);
            }
        }

        await copy.RunAsync(ranges, ended);
        (ChangeMark mark, IReadOnlyList<ByteRange>? changed) = await PresentAsync();
        return new PullResult($"{mark}", changed is not [], limit.ReceivedBytes);

        // A replica that was added after the common point cannot tell what has changed since.
        async Task<(ChangeMark Mark, IReadOnlyList<ByteRange>? Changed)> PresentAsync() =>
            (await target.AskPresentAsync(
                async present => (present.Mark, Changed: volume.Common is not { } common ? null
                    : await present.ChangedAsync(SnapshotRules.Mark(common.OwnMark), ended)),
                ended)).MinBy(one => one.Changed?.Sum(range => range.LengthBytes) ?? long.MaxValue);
    }

    private sealed record Run(ulong Round, Task<PullResult> Work);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull, UseStringEnumConverter = true)]
[JsonSerializable(typeof(PeerPullRequest))]
[JsonSerializable(typeof(PullProgress))]
internal sealed partial class PullJson : JsonSerializerContext;
