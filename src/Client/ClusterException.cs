namespace Ublk.Client;

/// <summary>
/// Any failure of a <see cref="ClusterClient"/>. The message says what is wrong, where, and how to fix it.
/// </summary>
/// <param name="exitCode">The exit code that <c>qublk</c> has for this failure.</param>
/// <param name="message">What is wrong.</param>
/// <param name="cause">The failure of the connection or the file; null for none.</param>
public sealed class ClusterException(int exitCode, string message, Exception? cause = null)
    : Exception(message, cause)
{
    /// <summary>The exit code that <c>qublk</c> has for this failure; see <see cref="ExitCodes"/>.</summary>
    public int ExitCode { get; } = exitCode;

    /// <summary>The daemon's refusal; null if it sent none.</summary>
    public Problem? Problem { get; init; }

    /// <summary>
    /// Whether the order may have been carried out, or the job may go on. Look at the cluster before you
    /// repeat it.
    /// </summary>
    public bool IsOutcomeUnknown { get; init; }
}
