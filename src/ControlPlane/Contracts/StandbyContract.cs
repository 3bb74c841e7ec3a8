using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.State;
using static Ublk.ControlPlane.Contracts.RequestRules;

namespace Ublk.ControlPlane.Contracts;

/// <summary>How a standby follows. What is null stays as it is, or has its default.</summary>
internal record StandbySettings
{
    /// <summary>The text of an access file of the other cluster, with the role standby.</summary>
    public string? Access { get; init; }

    /// <summary>The time from one round's beginning to the next; the default is 60.</summary>
    public long? EverySeconds { get; init; }

    /// <summary>How many of the newest points stay as snapshots; the default is 5.</summary>
    public int? Keep { get; init; }

    /// <summary>For how many hours the first point of the hour stays; the default is 24.</summary>
    public int? KeepHourly { get; init; }

    /// <summary>The most that it receives, after compression; 0, the default, for no limit.</summary>
    public long? LimitBytesPerSecond { get; init; }

    public static StandbySettings Checked(StandbySettings settings) =>
        StandbyRules.ProblemOf(settings.ApplyTo(new())) is { } problem ? throw Wrong(problem) : settings;

    public StandbyPolicy ApplyTo(StandbyPolicy policy) => new(
        EverySeconds ?? policy.EverySeconds, Keep ?? policy.Keep, KeepHourly ?? policy.KeepHourly,
        LimitBytesPerSecond ?? policy.BytesPerSecond);
}

/// <summary>A request to follow volumes of another cluster. It needs the member access.</summary>
internal sealed record StandbyRequest : StandbySettings
{
    /// <summary>The names of 1 to 16 volumes in this cluster, which always hold one moment.</summary>
    public required IReadOnlyList<string> Volumes { get; init; }

    /// <summary>Their names in the other cluster; null for the same.</summary>
    public IReadOnlyList<string>? Sources { get; init; }

    /// <summary>The number of replicas of each new volume; 0 for the usual one.</summary>
    public int Replicas { get; init; }

    /// <summary>The class of the disks of each new volume; null for any.</summary>
    public string? Class { get; init; }

    public static StandbyRequest Checked(StandbyRequest request)
    {
        _ = CheckedButForAccess(request);
        Refuse("access", request.Access?.Contains('{') == true ? null : "send the text of an access file");
        return request;
    }

    /// <summary>For a volume file, which needs an access only to create the standby.</summary>
    public static StandbyRequest CheckedButForAccess(StandbyRequest request)
    {
        _ = StandbySettings.Checked(request);
        SnapshotRules.Group(request.Volumes);
        SnapshotRules.Group(request.Sources ?? request.Volumes);
        InRange("replicas", request.Replicas, 0, QuorumRule.MaxReplicas);
        Refuse("class", DiskRecord.ProblemOfClass(request.Class));
        Refuse("source", request.Sources is null || request.Sources.Count == request.Volumes.Count ? null
            : "name one for each volume");
        return request;
    }
}

/// <summary>Volumes that follow those of another cluster together.</summary>
internal sealed record StandbyView
{
    /// <summary>Their names in this cluster.</summary>
    public required IReadOnlyList<string> Volumes { get; init; }

    /// <summary>The names that their sources had at the beginning.</summary>
    public required IReadOnlyList<string> Sources { get; init; }

    /// <summary>The identifier of the other cluster.</summary>
    public required string SourceCluster { get; init; }

    /// <summary>The time from one round's beginning to the next.</summary>
    public required long EverySeconds { get; init; }

    /// <summary>How many of the newest points stay as snapshots.</summary>
    public required int Keep { get; init; }

    /// <summary>For how many hours the first point of the hour stays.</summary>
    public required int KeepHourly { get; init; }

    /// <summary>The most that it receives; 0 for no limit.</summary>
    public required long LimitBytesPerSecond { get; init; }

    /// <summary>The name of the snapshots of its newest whole point; absent if it has none.</summary>
    public string? Point { get; init; }

    /// <summary>That point has every write that the source had acknowledged before this time.</summary>
    public DateTimeOffset? PointAt { get; init; }

    /// <summary>How long ago that was.</summary>
    public double? AgeSeconds { get; init; }

    /// <summary>What the round of that point has received.</summary>
    public long? ReceivedBytes { get; init; }

    /// <summary>Whether it has no point, or one older than twice the interval and than 30 s.</summary>
    public required bool IsBehind { get; init; }

    /// <summary>Whether a round has begun to write since that point.</summary>
    public required bool IsReceiving { get; init; }

    /// <summary>True while a planned switch is under way; otherwise absent.</summary>
    public bool? IsSwitching { get; init; }

    /// <summary>True if it waits for an operator after a recovery of the metadata; else absent.</summary>
    public bool? IsPaused { get; init; }

    /// <summary>
    /// Until its first point, the snapshots with what its volumes held before, to which a forced promotion
    /// returns; absent for none.
    /// </summary>
    public string? Fallback { get; init; }

    /// <summary>The snapshots with writes that the source may lack; absent for none.</summary>
    public string? Diverged { get; init; }

    /// <summary>Why the last round has failed; absent if it has not.</summary>
    public string? Problem { get; init; }

    /// <summary>no-space if that round has lacked space; otherwise absent.</summary>
    public string? Reason { get; init; }

    public static StandbyView Of(StandbyRecord standby, ClusterState state, DateTimeOffset now)
    {
        VolumeRecord[] volumes = standby.VolumesIn(state);
        StandbyPoint? point = standby.WholePointIn(state);
        DateTimeOffset? at = point is null ? null : DateTimeOffset.FromUnixTimeMilliseconds(point.AtMs);
        double? age = now - at is { } elapsed ? Math.Round(elapsed.Duration().TotalSeconds, 3) : null;
        return new StandbyView
        {
            Volumes = [.. volumes.Select(volume => volume.Name)],
            Sources = [.. standby.Members.Select(member => member.SourceName)],
            SourceCluster = standby.SourceCluster, EverySeconds = standby.Policy.EverySeconds,
            Keep = standby.Policy.Keep, KeepHourly = standby.Policy.KeepHourly,
            LimitBytesPerSecond = standby.Policy.BytesPerSecond,
            Point = point?.Name, PointAt = at, AgeSeconds = age, ReceivedBytes = point?.ReceivedBytes,
            IsBehind = standby.Policy.IsBehind(age), IsReceiving = standby.IsReceiving,
            Diverged = volumes.Select(one => one.Readable(standby.Diverged, state)).Max(one => one?.Name),
            Fallback = standby.WholeStateIn(state) is { IsFallback: true } own ? own.Name : null,
            IsSwitching = standby.IsSwitching ? true : null, Problem = standby.Trouble?.Failure,
            Reason = standby.Trouble?.Reason is Reasons.NoSpace ? Reasons.NoSpace : null,
            IsPaused = standby.IsPausedIn(state) ? true : null,
        };
    }
}

/// <summary>A standby that is not switching any more.</summary>
/// <param name="Volumes">The names of its volumes.</param>
/// <param name="Sources">The names that their sources had at the beginning. They may be read-only.</param>
/// <param name="WasSwitching">Whether a switch was under way.</param>
internal sealed record CancelledSwitch(
    IReadOnlyList<string> Volumes, IReadOnlyList<string> Sources, bool WasSwitching);

/// <summary>A request to promote a standby.</summary>
/// <param name="IsForced">
/// Whether to take the newest point without asking the source. Otherwise the source is demoted, and its last
/// writes are received first.
/// </param>
internal sealed record PromotionRequest(bool IsForced = false);

/// <summary>The result of a promotion.</summary>
/// <param name="Volumes">The volumes that were promoted.</param>
/// <param name="PointAt">
/// They have every write that the source had acknowledged before this time; absent for a demoted volume,
/// and after a return to the fallback.
/// </param>
/// <param name="Job">The job that takes an unfinished round out of them; absent for none.</param>
internal sealed record PromotionView(
    IReadOnlyList<string> Volumes, DateTimeOffset? PointAt = null, JobView? Job = null);
