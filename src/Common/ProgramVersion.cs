using System.Reflection;

namespace Ublk.Common;

/// <summary>The version of this program.</summary>
internal static class ProgramVersion
{
    private const int CommitDigits = 9;

    /// <summary>Its version and the beginning of its commit, as in 0.4.0+67b12ca12.</summary>
    public static string Text { get; } = Short(typeof(ProgramVersion).Assembly
        .GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion ?? "unknown");

    private static string Short(string version)
    {
        int commit = version.IndexOf('+', StringComparison.Ordinal) + 1;
        return commit > 0 && version.Length > commit + CommitDigits
            ? version[..(commit + CommitDigits)] : version;
    }
}
