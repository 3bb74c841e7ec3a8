namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Chooses volumes by their labels: KEY=VALUE, KEY!=VALUE and KEY, with commas, must all hold.
/// </summary>
internal static class LabelSelector
{
    /// <summary>Why a selector is invalid; null if it is valid.</summary>
    public static string? ProblemOf(string selector) => TermsOf(selector)
        .Select(term => PolicyRules.ProblemOfLabel(term.Key) ??
            (term.Value is null ? null : PolicyRules.ProblemOfLabel(term.Value)))
        .FirstOrDefault(problem => problem is not null);

    public static bool Matches(string selector, IReadOnlyDictionary<string, string>? labels) =>
        TermsOf(selector).All(term => term.Value == labels?.GetValueOrDefault(term.Key) == term.IsEqual);

    private static IEnumerable<(string Key, string? Value, bool IsEqual)> TermsOf(string selector) =>
        selector.Replace("==", "=", StringComparison.Ordinal).Split(',', StringSplitOptions.TrimEntries)
            .Select(term => term.Split('=', 2) switch
            {
                [[.. string key, '!'], string value] => (key, value, false),
                [string key, string value] => (key, value, true),
                _ => (term, (string?)null, false),
            });
}
