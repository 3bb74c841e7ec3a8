using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>What a standby has, when its rounds are due, and which points it keeps.</summary>
internal static class StandbyRules
{
    /// <summary>The <see cref="VolumeRecord.Filling"/> of a volume before and after its standby.</summary>
    public const string Filling = "a standby's source";

    /// <summary>The <see cref="VolumeRecord.Successor"/> if the request did not name it.</summary>
    public const string UnnamedSuccessor = "unnamed";

    public const string CalledOff = "the switch was called off";

    private const string PointPrefix = "point", FallbackPrefix = "point-before";
    private const int MostKept = 200;
    private const long MostSeconds = 7 * 86_400, LeastBytesPerSecond = 64 << 10;

    // A round takes some seconds, however short the interval is.
    private const long LeastBehindSeconds = 30;

    /// <summary>The standby of the volume with an ID; null if it has none.</summary>
    public static StandbyRecord? StandbyOf(this ClusterState state, string? volume) =>
        state.Standbys.FirstOrDefault(one => one.Members.Any(member => member.Volume == volume));

    public static VolumeRecord[] VolumesIn(this StandbyRecord standby, ClusterState state) =>
        [.. standby.Members.Select(member => state.VolumeWithId(member.Volume)!)];

    /// <summary>For each member, the snapshot of its newest point; null if that has no copy.</summary>
    public static SnapshotRecord?[] SnapshotsIn(this StandbyRecord standby, ClusterState state) =>
        [.. standby.VolumesIn(state).Select(volume => volume.Readable(standby.Point?.Name, state))];

    /// <summary>The snapshot with a name; null if there is none, or it has no copy.</summary>
    public static SnapshotRecord? Readable(this VolumeRecord volume, string? name, ClusterState state) =>
        volume.Snapshot(name ?? "") is { } snapshot && snapshot.CopiesIn(state).Any() ? snapshot : null;

    /// <summary>Whether a standby's round has taken it.</summary>
    public static bool IsPoint(this SnapshotRecord snapshot) => IsPoint(snapshot.Name, snapshot.IsScheduled);

    public static bool IsPoint(string name, bool isScheduled) =>
        isScheduled && name.StartsWith($"{PointPrefix}-", StringComparison.Ordinal);

    /// <summary>Whether a snapshot has writes that the source may lack, so that nothing drops it.</summary>
    public static bool Keeps(this StandbyRecord standby, string snapshot) =>
        standby.Diverged == snapshot ||
        standby.KeptPoints?.Contains(snapshot, StringComparer.Ordinal) == true;

    /// <summary>Whether it has never held a moment of its source.</summary>
    public static bool IsFirstCopy(this StandbyRecord standby) => standby.Point is not { IsFallback: false };

    /// <summary>The point or fallback that a promotion would give; null if there is none.</summary>
    public static StandbyPoint? WholeStateIn(this StandbyRecord standby, ClusterState state) =>
        standby.IsReceiving && standby.SnapshotsIn(state).Contains(null) ? null : standby.Point;

    /// <summary>The moment of the source that a promotion would give; null if there is none.</summary>
    public static StandbyPoint? WholePointIn(this StandbyRecord standby, ClusterState state) =>
        standby.IsFirstCopy() ? null : standby.WholeStateIn(state);

    /// <summary>What a new standby must keep until its first round has ended; null for nothing.</summary>
    /// <param name="old">Its volumes that were there before.</param>
    /// <param name="common">For each member, what it has in common with its source.</param>
    /// <param name="diverged">The snapshot that has their own writes; null if they have none.</param>
    public static StandbyPoint? FirstPoint(
        IReadOnlyList<VolumeRecord> old, IEnumerable<CommonPoint?> common, string? diverged,
        DateTimeOffset now)
    {
        if (diverged is null && common.Select(one => one?.AtMs).Distinct().ToArray() is [{ } atMs])
        {
            return new StandbyPoint(PointName(atMs, old), atMs);
        }

        return old.Count == 0 ? null : StandbyPoint.Fallback(diverged ?? SnapshotRecord.FreeName(
            FallbackPrefix, now, name => old.Any(volume => volume.Snapshot(name) is not null)));
    }

    /// <summary>Whether a volume was new in a group that has only its fallback yet.</summary>
    public static bool HasNothingFor(this StandbyRecord standby, VolumeRecord volume) =>
        standby.Point is { IsFallback: true } && volume.Common is null;

    /// <summary>The command that promotes it without its source.</summary>
    /// <remarks>
    /// It rolls back even between rounds, because recovered metadata may have forgotten one that began.
    /// The rollback of an empty volume has failed from the start, so that nothing serves its zeros.
    /// </remarks>
    public static PromoteStandby Promotion(this StandbyRecord standby, ClusterState state) => new(
        standby.Id, standby.Version, standby.SnapshotsIn(state) is var kept && kept.Contains(null) ? []
            : [.. standby.VolumesIn(state).Zip(kept, (volume, snapshot) => new RestoreRecord(
                HexIds.NextText(), new(volume.Id, snapshot!.Id), $"{volume.Name}@{snapshot.Name}")
            {
                Group = standby.Members.Count > 1 ? standby.Id : null,
                Problem = standby.HasNothingFor(volume) ? "it never had any contents, so delete it" : null,
            })]);

    /// <summary>Whether a round is due. A point from the future shows that the clock was set back.</summary>
    public static bool IsDue(this StandbyRecord standby, ClusterState state, long nowMs) =>
        standby is not { IsSwitching: false, IsReceiving: false, Trouble: null, Point: { } point } ||
        standby.VolumesIn(state).Any(volume => volume.Snapshot(point.Name) is null) ||
        Math.Abs(nowMs - point.AtMs) >= standby.Policy.EverySeconds * 1000;

    /// <summary>Whether a point of some age, or none, is older than the interval allows.</summary>
    public static bool IsBehind(this StandbyPolicy policy, double? ageSeconds) =>
        !(ageSeconds <= Math.Max(2 * policy.EverySeconds, LeastBehindSeconds));

    /// <summary>A name for a point that no snapshot of the volumes has.</summary>
    public static string PointName(long atMs, IReadOnlyList<VolumeRecord> volumes, string? former = null) =>
        SnapshotRecord.FreeName(
            PointPrefix, DateTimeOffset.FromUnixTimeMilliseconds(atMs),
            name => name == former || volumes.Any(volume => volume.Snapshot(name) is not null));

    /// <summary>The points of one volume that are no longer kept, or are lost.</summary>
    public static IEnumerable<SnapshotRecord> Expired(
        this StandbyRecord standby, VolumeRecord volume, ClusterState state)
    {
        SnapshotRecord[] points = [.. volume.Snapshots.Where(IsPoint)];
        return Surplus(
                [.. points.Select(one => (one.Name, one.TakenAt))], standby.Point?.Name, standby.Policy.Keep,
                standby.Policy.KeepHourly)
            .Where(name => !standby.Keeps(name))
            .Select(name => volume.Snapshot(name)!).Union(points.Where(one => !one.CopiesIn(state).Any()));
    }

    /// <summary>The names of the points that two counts do not keep.</summary>
    /// <param name="points">Those of one volume, oldest first.</param>
    /// <param name="present">The point that a promotion would give; it always stays.</param>
    public static IEnumerable<string> Surplus(
        (string Name, DateTimeOffset TakenAt)[] points, string? present, int keep, int keepHourly)
    {
        // Points that are dated after the newest would push out all later ones. They are not counted, and
        // they stay, because it may be the newest whose clock was wrong.
        int newest = Array.FindIndex(points, one => one.Name == present);
        string[] counted =
        [
            .. points.Where(one => newest < 0 || !WrongClock.IsAhead(one.TakenAt, points[newest].TakenAt))
                .Select(one => one.Name),
        ];

        // A fallback is no moment of the source, so it goes as soon as there is one.
        string[] moments =
            [.. counted.Where(name => !name.StartsWith(FallbackPrefix, StringComparison.Ordinal))];

        // By the name, which has the same time in all volumes of a group.
        int hourLength = PointPrefix.Length + "-yyyyMMdd-HH".Length;
        IEnumerable<string> hourly =
            moments.DistinctBy(name => string.Concat(name.Take(hourLength)), StringComparer.Ordinal);
        return counted.Except(moments.TakeLast(keep), StringComparer.Ordinal)
            .Except(hourly.TakeLast(keepHourly), StringComparer.Ordinal).Where(name => name != present);
    }

    public static string? ProblemOf(StandbyPolicy? policy) => policy switch
    {
        null => "the standby has no settings",
        { EverySeconds: < 1 or > MostSeconds } => "every: use 1 s to 7 days",
        { Keep: < 1 or > MostKept } => $"keep: use 1 to {MostKept}",
        { KeepHourly: < 0 or > MostKept } => $"keep-hourly: use 0 to {MostKept}",
        _ => ProblemOfBandwidth(policy.BytesPerSecond),
    };

    /// <param name="bytesPerSecond">0 for no limit.</param>
    public static string? ProblemOfBandwidth(long bytesPerSecond) =>
        bytesPerSecond is 0 or >= LeastBytesPerSecond ? null
            : $"limit-bandwidth: use at least {Sizes.Format(LeastBytesPerSecond)}, or none";

    /// <summary>Whether that trouble is recorded already, in either form.</summary>
    public static bool Has(this StandbyRecord standby, StandbyTrouble trouble) =>
        standby.StoredTrouble == trouble ||
        standby.Problem == ScheduleRules.Fitted(ReleasedTexts.TextOf(trouble));

    /// <summary>Ends a switch, and is no failure. The next round's end forgets the reason.</summary>
    public static ChangeStandby GiveUpSwitch(this StandbyRecord standby, string why) =>
        new(standby.Id, standby.Version)
        {
            Trouble = (standby.Trouble ?? new(Failure: null, Reason: null)) with { WhyNoSwitch = why },
        };

    /// <summary>Asking the source would not give certainty: a demotion may still be on its way.</summary>
    public static string MayBeDemoted(IEnumerable<string> sources) =>
        "Its source may be read-only now. Unless another standby has taken its place, make it writable " +
        $"with 'qublk standby promote {string.Join(',', sources)} --force' in the source cluster, not here";

    public static string Switching(string volume) =>
        $"a planned switch to standby {volume} is under way, which makes its source read-only; to call it " +
        $"off, use 'qublk job cancel --switch {volume}'";

    public static string NoPoint(string volume) =>
        $"standby {volume} has no recovery point; see 'qublk volume explain {volume}'";

    /// <summary>Why a demoted source refuses a standby that is not recorded as its successor.</summary>
    public static string DemotedFor(string volume, string? successor) => successor is null or UnnamedSuccessor
        ? $"volume {volume} was demoted for a standby that is not recorded. If no " +
            "other standby has taken its place, make it writable again, which loses nothing: run 'qublk " +
            $"standby promote {volume} --force' in the source cluster, not here. Then repeat your command " +
            "here"
        : $"volume {volume} was demoted for another standby, which may have taken its place and " +
            $"have newer writes; see 'qublk volume explain {volume}' there";

    public static string Following(string volume) =>
        $"volume {volume} is a standby of another cluster's volume; see 'qublk standby list'";

    public static string Demoted(string volume) =>
        $"volume {volume} is read-only, because of a switch to its standby in another cluster; " +
        $"see 'qublk volume explain {volume}'";
}
