using System.Text.Json.Serialization;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>What a volume is to its copy in another cluster.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<SiteRole>))]
internal enum SiteRole
{
    /// <summary>An ordinary volume.</summary>
    Primary,

    /// <summary>It follows the other volume, and gets no frontend.</summary>
    Standby,

    /// <summary>The other volume has taken its place, so it gets no frontend that writes.</summary>
    Demoted,
}

/// <summary>A moment at which a volume and one in another cluster had the same bytes.</summary>
/// <param name="AtMs">Unix time in milliseconds, by the clock of the cluster that was following.</param>
/// <param name="OwnMark">That moment in this volume's history.</param>
/// <param name="OtherMark">That moment in the other's.</param>
internal sealed record CommonPoint(long AtMs, string OwnMark, string OtherMark);

/// <summary>One volume of a standby.</summary>
/// <param name="Volume">Its ID.</param>
/// <param name="Source">The ID of the volume that it follows.</param>
/// <param name="SourceName">The name that that volume had at the beginning.</param>
internal sealed record StandbyMember(string Volume, string Source, string SourceName);

/// <summary>How a standby follows.</summary>
/// <param name="Keep">The number of newest points that stay.</param>
/// <param name="KeepHourly">The number of hours whose first point stays.</param>
/// <param name="BytesPerSecond">The limit of what it receives; 0 for none.</param>
internal sealed record StandbyPolicy(
    long EverySeconds = 60, int Keep = 5, int KeepHourly = 24, long BytesPerSecond = 0);

/// <summary>A moment of the source that a standby has received whole, or its fallback.</summary>
/// <param name="Name">The name of the snapshots that keep it.</param>
/// <param name="AtMs">
/// It has all writes that were acknowledged before this time: Unix milliseconds, by this cluster's clock.
/// </param>
/// <param name="ReceivedBytes">What its round has received.</param>
internal sealed record StandbyPoint(string Name, long AtMs, long ReceivedBytes = 0)
{
    /// <summary>Whether it is no moment of the source, but what the volumes held before.</summary>
    [JsonIgnore]
    public bool IsFallback => AtMs == 0;

    /// <summary>
    /// What the volumes hold when they begin to follow. It is stored as a point that promises no write of the
    /// source, so that all guards of a point cover it.
    /// </summary>
    public static StandbyPoint Fallback(string name) => new(name, AtMs: 0);
}

/// <summary>What has gone wrong with a standby.</summary>
/// <param name="Failure">Why the last round has failed; null if only a switch was given up.</param>
/// <param name="Reason">One of <see cref="Reasons"/> for that failure; null for none.</param>
internal sealed record StandbyTrouble(string? Failure, string? Reason)
{
    /// <summary>Why a planned switch was given up; null if none was.</summary>
    public string? WhyNoSwitch { get; init; }

    public static StandbyTrouble Of(Exception failure) =>
        new(ScheduleRules.Fitted(failure.Message), Reasons.Of(failure));
}

/// <summary>
/// Volumes that follow those of another cluster together (docs/internals/data-protection.md).
/// </summary>
internal sealed record StandbyRecord
{
    /// <summary>32 hexadecimal digits.</summary>
    public required string Id { get; init; }

    public required IReadOnlyList<StandbyMember> Members { get; init; }

    /// <summary>The text of its access file. Only voters store it; empty on other nodes.</summary>
    public required string Access { get; init; }

    /// <summary>The identifier of the cluster that it follows.</summary>
    public required string SourceCluster { get; init; }

    public required StandbyPolicy Policy { get; init; }

    /// <summary>The newest point; null while all volumes are new, and have nothing to lose.</summary>
    public StandbyPoint? Point { get; init; }

    /// <summary>Whether a round has begun since that point, so that only its snapshots are whole.</summary>
    public bool IsReceiving { get; init; }

    /// <summary>Whether the next round demotes the source, and ends with a promotion.</summary>
    public bool IsSwitching { get; init; }

    /// <summary>The newest snapshot with writes that its source may lack; null for none.</summary>
    public string? Diverged { get; init; }

    /// <summary>The points with writes that the source has lost. They do not expire. Null for none.</summary>
    public IReadOnlyList<string>? KeptPoints { get; init; }

    [JsonPropertyName("trouble")]
    public StandbyTrouble? StoredTrouble { get; init; }

    /// <summary>In place of <see cref="StoredTrouble"/>, if that was recorded below level 19.</summary>
    public string? Problem { get; init; }

    /// <summary>What has gone wrong since its last point; null for nothing.</summary>
    [JsonIgnore]
    public StandbyTrouble? Trouble => Problem is null ? StoredTrouble : ReleasedTexts.TroubleOf(Problem);

    /// <summary>Revision of the last change. It also names the round that may write.</summary>
    public ulong Version { get; init; }
}

/// <summary>Makes a standby of new volumes, and of demoted ones.</summary>
/// <param name="Common">For each member, what it has in common with its source; null for nothing.</param>
internal sealed record BeginStandby(StandbyRecord Standby, IReadOnlyList<CommonPoint?> Common)
    : ClusterCommand;

/// <summary>Changes a standby, which ends the round that is running. Null stays unchanged.</summary>
/// <param name="Version">The expected version of the record, as in the following commands.</param>
internal sealed record ChangeStandby(string Standby, ulong Version) : ClusterCommand
{
    public StandbyPolicy? Policy { get; init; }

    public string? Access { get; init; }

    /// <summary>Whether to begin a planned switch.</summary>
    public bool Switches { get; init; }

    /// <summary>Any trouble also gives up a planned switch.</summary>
    public StandbyTrouble? Trouble { get; init; }

    /// <summary>In place of <see cref="Trouble"/>, below level 19.</summary>
    public string? Problem { get; init; }
}

/// <summary>Lets a round write to a standby's volumes.</summary>
internal sealed record BeginRound(string Standby, ulong Version) : ClusterCommand
{
    /// <summary>Whether the newest point stays until an operator deletes it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool KeepsPoint { get; init; }
}

/// <summary>A standby's volumes hold a point, durably.</summary>
/// <param name="Common">For each member.</param>
internal sealed record EndRound(
    string Standby, ulong Version, StandbyPoint Point, IReadOnlyList<CommonPoint> Common) : ClusterCommand;

/// <summary>Makes a standby's volumes ordinary ones, with the bytes of its point.</summary>
/// <param name="Rollbacks">For each member, or empty if they hold that point now.</param>
internal sealed record PromoteStandby(string Standby, ulong Version, IReadOnlyList<RestoreRecord> Rollbacks)
    : ClusterCommand
{
    /// <summary>Whether the members that never had contents stay unusable, until they are deleted.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool AbandonsEmpty { get; init; }
}

/// <summary>Ends a standby. Its volumes stay unusable, until they are deleted.</summary>
internal sealed record AbandonStandby(string Standby, ulong Version) : ClusterCommand;

/// <summary>Demotes all of some volumes, or none; or makes them writable again.</summary>
/// <param name="Volumes">Their IDs.</param>
internal sealed record DemoteVolumes(IReadOnlyList<string> Volumes, bool IsDemoted = true) : ClusterCommand
{
    /// <summary>For each volume, its <see cref="VolumeRecord.Successor"/>; null for none.</summary>
    public IReadOnlyList<string>? Successors { get; init; }

    public string? SuccessorOf(string volume) =>
        Volumes.Zip(Successors ?? []).FirstOrDefault(pair => pair.First == volume).Second;
}
