using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Upkeep;

/// <param name="FailingSinceMs">When the first of the attempts began that have failed in a row.</param>
internal sealed record ActionResult(object? Value, CommandException? Failure, long AtMs, long FailingSinceMs)
{
    /// <summary>Whether it has failed as a <see cref="HostFailure"/>.</summary>
    public bool IsDueToHost { get; init; }
}

/// <summary>The answer of an action that another host might have carried out.</summary>
internal sealed record HostFailure(uint Node, CommandException Failure);

/// <summary>
/// What earlier rounds have seen of one goal. A new leader lacks it, which only makes waits begin again.
/// </summary>
internal sealed class GoalMemory
{
    // A restore tries for ever. Older failures are forgotten, which gives their hosts another chance.
    private const int KeptHostFailures = 16;

    private readonly Dictionary<GoalTimer, (object? Value, long SinceMs)> _watched = [];
    private readonly Dictionary<uint, long> _missing = [];
    private long _advances;

    /// <summary>The last result of each action.</summary>
    public Dictionary<ActionKey, ActionResult> Results { get; } = [];

    /// <summary>The disks on which a new replica has failed.</summary>
    public List<(uint Node, string Disk, Decision.End Failure)> Avoided { get; } = [];

    /// <summary>The nodes that could not serve the volume, once for each of the last attempts.</summary>
    public List<uint> FailedHosts { get; } = [];

    /// <summary>Whether it is certain that no other leader has worked on the goal.</summary>
    public bool IsFirstRun { get; init; }

    /// <summary>The volume when this planner took the goal up.</summary>
    public VolumeRecord? First { get; set; }

    public Decision? Last { get; set; }

    /// <summary>Null while the goal is pursued. A job records the outcomes of its steps in order.</summary>
    public Decision.End? Outcome { get; set; }

    public bool IsActing { get; set; }

    /// <summary>Whether its volume lacks a sound replica.</summary>
    public bool IsRepair { get; set; }

    public bool HadWriter { get; set; }

    /// <summary>The number of the learner that a job has worked on, and not given up.</summary>
    public uint? Learner { get; set; }

    /// <summary>For how long a timer's value has been the same.</summary>
    public long UnchangedMs(GoalTimer timer, object? value, long nowMs)
    {
        if (!_watched.TryGetValue(timer, out var last) || !Equals(last.Value, value))
        {
            _watched[timer] = last = (value, nowMs);
        }

        return nowMs - last.SinceMs;
    }

    public void NoteFailedHost(uint node)
    {
        FailedHosts.Add(node);
        if (FailedHosts.Count > KeptHostFailures)
        {
            FailedHosts.RemoveAt(0);
        }
    }

    public void Advance() => _advances++;

    /// <summary>Notes how many regions a replica misses. Fewer than before are progress.</summary>
    public void See(uint replica, long missing)
    {
        _advances += missing < _missing.GetValueOrDefault(replica) ? 1 : 0;
        _missing[replica] = missing;
    }

    public long StalledMs(object subject, long nowMs) =>
        UnchangedMs(GoalTimer.Progress, (subject, _advances), nowMs);
}
