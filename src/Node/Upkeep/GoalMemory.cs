using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Upkeep;

/// <param name="FailingSinceMs">When the first of the attempts began that have failed in a row.</param>
internal sealed record ActionResult(object? Value, CommandException? Failure, long AtMs, long FailingSinceMs);

/// <summary>
/// What earlier rounds have seen of one goal. A new leader lacks it, which only makes waits begin again.
/// </summary>
internal sealed class GoalMemory
{
    private readonly Dictionary<string, (object? Value, long SinceMs)> _watched = new(StringComparer.Ordinal);
    private long _left;
    private long _advances;

    /// <summary>The last result of each action, by its name.</summary>
    public Dictionary<string, ActionResult> Results { get; } = new(StringComparer.Ordinal);

    /// <summary>The disks on which a new replica has failed.</summary>
    public List<(uint Node, string Disk, Decision.End Failure)> Avoided { get; } = [];

    /// <summary>Whether it is certain that no other leader has worked on the goal.</summary>
    public bool IsFirstRun { get; init; }

    /// <summary>The volume when this planner took the goal up.</summary>
    public VolumeRecord? First { get; set; }

    public Decision? Last { get; set; }

    /// <summary>Null while the goal is pursued. A job records the outcomes of its steps in order.</summary>
    public Decision.End? Outcome { get; set; }

    public bool IsActing { get; set; }

    public bool HadWriter { get; set; }

    /// <summary>The number of the new replica that it has created, and not given up.</summary>
    public uint? Learner { get; set; }

    /// <summary>For how long the value under a name has been the same.</summary>
    public long UnchangedMs(string name, object? value, long nowMs)
    {
        if (!_watched.TryGetValue(name, out var last) || !Equals(last.Value, value))
        {
            _watched[name] = last = (value, nowMs);
        }

        return nowMs - last.SinceMs;
    }

    /// <summary>For how long the work that is left on a subject has not fallen.</summary>
    public long StalledMs(object subject, long? left, long nowMs)
    {
        _advances += left < _left ? 1 : 0;
        _left = left ?? _left;
        return UnchangedMs("progress", (subject, _advances), nowMs);
    }
}
