namespace Ublk.Node.Logging;

/// <summary>The format of log records.</summary>
internal enum LogFormat
{
    /// <summary>A human-readable line, for a terminal.</summary>
    Text,
    /// <summary>A line with the journal's priority before it.</summary>
    Journal,
    /// <summary>One JSON object per line.</summary>
    Json,
}
