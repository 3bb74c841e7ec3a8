using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>
/// The policies that a new volume, a change and a view have in common. Null is the default or, in a change,
/// leaves the value as it is.
/// </summary>
internal record PolicySettings
{
    /// <summary>Whether a replica follows the volume to its attached node; the default is stay.</summary>
    public LocalPolicy? Local { get; init; }

    /// <summary>The class of the disks for its replicas; empty for any, the default.</summary>
    public string? Class { get; init; }

    /// <summary>
    /// The seconds between scheduled scrubs, from 10 to 366 days; the default is 30 days. 0 is for none, and
    /// a view then leaves it out.
    /// </summary>
    public long? ScrubSeconds { get; init; }

    /// <summary>The most reads and writes in a second, from 10; 0 for no limit, the default.</summary>
    public long? LimitIops { get; init; }

    /// <summary>
    /// The most bytes read and written in a second, from 5 MiB; 0 for no limit, the default.
    /// </summary>
    public long? LimitBytesPerSecond { get; init; }

    /// <summary>
    /// For how many seconds the volume saves up its unused limits, up to 3600; the default is 0.
    /// </summary>
    public long? LimitBurstSeconds { get; init; }

    /// <summary>Whether the volume's deletion is refused; the default is false.</summary>
    public bool? IsProtected { get; init; }

    /// <summary>The policies with the values that are given here.</summary>
    /// <param name="nowMs">Unix time in milliseconds.</param>
    public VolumePolicies ApplyTo(VolumePolicies before, long nowMs) => before with
    {
        Local = Local ?? before.Local,
        Class = Class == "" ? null : Class ?? before.Class,
        Scrub = ChangedScrub(before.Scrub, nowMs),
        Limits = new IoLimits(
            LimitIops ?? before.Limits.Iops, LimitBytesPerSecond ?? before.Limits.BytesPerSecond,
            LimitBurstSeconds ?? before.Limits.BurstSeconds),
        IsProtected = IsProtected ?? before.IsProtected,
    };

    private ScrubSchedule? ChangedScrub(ScrubSchedule? before, long nowMs)
    {
        if (ScrubSeconds is not { } seconds || seconds == before?.EverySeconds)
        {
            return before;
        }

        return new ScrubSchedule(seconds, nowMs, before?.LastMs);
    }
}

/// <summary>A request to rename a volume.</summary>
/// <param name="Name">The new name.</param>
internal sealed record RenameRequest(string Name)
{
    public static RenameRequest Checked(RenameRequest request) =>
        RequestRules.Volume(request.Name) != DrillVolume.Name ? request
            : throw RequestRules.Wrong($"drills use the name {DrillVolume.Name}", "choose another");
}

/// <summary>A request to change some labels of a volume; the others stay.</summary>
internal sealed record LabelChange
{
    /// <summary>The new values; an empty one removes its label.</summary>
    public required IReadOnlyDictionary<string, string> Labels { get; init; }

    /// <summary>Nothing is changed unless the labels have these values now; empty means absent.</summary>
    public IReadOnlyDictionary<string, string>? Expected { get; init; }

    public static LabelChange Checked(LabelChange change)
    {
        foreach ((string key, string value) in change.Labels.Concat(change.Expected?.AsEnumerable() ?? []))
        {
            RequestRules.Refuse(
                "labels",
                PolicyRules.ProblemOfLabel(key) ?? (value == "" ? null : PolicyRules.ProblemOfLabel(value)));
        }

        return change;
    }

    /// <summary>The policies with these labels; the same object if they have them already.</summary>
    public VolumePolicies ApplyTo(VolumePolicies before)
    {
        if (Labels.All(label => before.LabelOf(label.Key) == label.Value))
        {
            return before;
        }

        var labels = Labels
            .UnionBy(before.Labels?.AsEnumerable() ?? [], label => label.Key, StringComparer.Ordinal)
            .Where(label => label.Value.Length > 0).OrderBy(label => label.Key, StringComparer.Ordinal)
            .ToDictionary(StringComparer.Ordinal);
        return before with { Labels = labels.Count == 0 ? null : labels };
    }
}

/// <summary>The versions of the records in a node's copy of the metadata.</summary>
/// <param name="Revision">The revision of that copy; it increases with every change.</param>
/// <param name="HasLeader">Whether the node knows a metadata leader; if not, its copy may be old.</param>
/// <param name="Volumes">All volumes; one that is not listed any more was deleted.</param>
/// <param name="Nodes">All nodes that were not removed.</param>
internal sealed record WatchView(
    ulong Revision, bool HasLeader, IReadOnlyList<RecordVersion> Volumes, IReadOnlyList<RecordVersion> Nodes);

/// <summary>A volume or node, and when it last changed.</summary>
/// <param name="Name">Its name.</param>
/// <param name="Id">Its ID, which stays when a volume is renamed.</param>
/// <param name="Version">The revision of its last change.</param>
internal sealed record RecordVersion(string Name, string Id, ulong Version);
