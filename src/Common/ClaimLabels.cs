namespace Ublk.Common;

/// <summary>The labels that say which claim of Kubernetes a volume or a backup belongs to.</summary>
internal static class ClaimLabels
{
    public const string Prefix = "qublk.csi/", Namespace = $"{Prefix}namespace", Name = $"{Prefix}claim";

    /// <summary>The claim's filesystem, or <see cref="Block"/>.</summary>
    public const string Content = $"{Prefix}content";

    public const string Block = "block";

    /// <summary>NAMESPACE/NAME; null without a claim.</summary>
    public static string? ClaimOf(IReadOnlyDictionary<string, string>? labels) =>
        labels?.GetValueOrDefault(Namespace) is { } space && labels.GetValueOrDefault(Name) is { } name
            ? $"{space}/{name}"
            : null;

    public static bool IsOfDriver(string key) => key.StartsWith(Prefix, StringComparison.Ordinal);
}
