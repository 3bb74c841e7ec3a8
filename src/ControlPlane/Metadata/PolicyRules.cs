using System.Buffers;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>Valid values of <see cref="VolumePolicies"/>. Each method returns a message, or null.</summary>
internal static class PolicyRules
{
    public const int MaxLabels = 64;

    private const int MaxLabelLength = 253;

    // At these rates a full queue of 128 requests of 1 MiB is answered before a guest's 30 s run out.
    private const long LeastIops = 10, LeastBytesPerSecond = 5 << 20;
    private const long MostIops = 1_000_000_000, MostBytesPerSecond = 1L << 40;
    private const long MostBurstSeconds = 3600;
    private const long LeastScrubSeconds = 10, MostScrubSeconds = 366 * 86_400;

    private static readonly SearchValues<char> s_labelLetters =
        SearchValues.Create("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./");

    public static string? ProblemOf(VolumePolicies? policies) => policies is null ? null :
        (policies.Goal is { } goal ? ClusterRules.ProblemOfQuorum(goal.Replicas, goal.WriteQuorum) : null) ??
        (Enum.IsDefined(policies.Local) ? null : "invalid policy for local replicas") ??
        (policies.Scrub is { } scrub ? ProblemOfScrub(scrub.EverySeconds) : null) ??
        ProblemOf(policies.Limits) ?? DiskRecord.ProblemOfClass(policies.Class) ??
        (policies.Labels?.Count > MaxLabels ? $"a volume has at most {MaxLabels} labels" : null) ??
        policies.Labels?.Select(label => ProblemOfLabel(label.Key) ?? ProblemOfLabel(label.Value))
            .FirstOrDefault(problem => problem is not null);

    /// <summary>Checks the key or the value of a label.</summary>
    public static string? ProblemOfLabel(string? text) =>
        text is { Length: >= 1 and <= MaxLabelLength } && !text.AsSpan().ContainsAnyExcept(s_labelLetters) &&
        char.IsAsciiLetterOrDigit(text[0]) && char.IsAsciiLetterOrDigit(text[^1])
            ? null
            : $"'{text}' is not valid in a label: use 1 to {MaxLabelLength} letters, digits, '-', '_', '.' " +
                "and '/', with a letter or digit at both ends";

    /// <summary>The refusal to delete a volume.</summary>
    public static string Protected(string volume) =>
        $"volume {volume} is protected from deletion; to lift that: qublk volume unprotect {volume}";

    private static string? ProblemOfScrub(long seconds) =>
        seconds is 0 or (>= LeastScrubSeconds and <= MostScrubSeconds) ? null
            : $"a scrub every {seconds} s is out of range: use {LeastScrubSeconds} s to 366 days";

    private static string? ProblemOf(IoLimits limits)
    {
        if (limits.Iops is not (0 or (>= LeastIops and <= MostIops)))
        {
            return $"a limit of {limits.Iops} requests a second is out of range: " +
                $"use {LeastIops} to {MostIops}";
        }

        if (limits.BytesPerSecond is not (0 or (>= LeastBytesPerSecond and <= MostBytesPerSecond)))
        {
            return $"a limit of {limits.BytesPerSecond} bytes a second is out of range: use " +
                $"{Sizes.Format(LeastBytesPerSecond)} to {Sizes.Format(MostBytesPerSecond)}";
        }

        if (limits.BurstSeconds is < 0 or > MostBurstSeconds)
        {
            return $"a burst of {limits.BurstSeconds} s is out of range: use at most {MostBurstSeconds} s";
        }

        return null;
    }
}
