using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Operations;

namespace Ublk.Node.Upkeep;

/// <summary>What the planner decides about one goal in one round.</summary>
/// <param name="Text">What 'job' and 'volume explain' show.</param>
internal abstract record Decision(string Text)
{
    /// <summary>The part of the goal that is reached, 0 to 1; null if it is unknown.</summary>
    public double? Part { get; init; }

    /// <summary>An action that may be repeated. Later rounds find its result under its key.</summary>
    public sealed record Act(
        ActionKey Key, string Text, Func<ClusterOperations, CancellationToken, Task<object?>> RunAsync)
        : Decision(Text);

    /// <summary>The work goes on by itself.</summary>
    public sealed record Progress(string Text) : Decision(Text);

    /// <summary>The work stands still. The text is the reason.</summary>
    /// <param name="LimitMs">After this time the goal fails with the code; null for never.</param>
    public sealed record Wait(string Text, long? LimitMs, ExitCode Code = ExitCode.TimedOut) : Decision(Text)
    {
        /// <summary>The event that reports this wait once, if no job exists that would show it.</summary>
        public EventKind Event { get; init; } = EventKinds.None;
    }

    /// <summary>The goal is reached, or has failed.</summary>
    public sealed record End(string Text, ExitCode Code = ExitCode.Success) : Decision(Text)
    {
        public bool IsReached => Code == ExitCode.Success;
    }
}
