namespace Ublk.Node.Logging;

/// <summary>The format of log records.</summary>
internal enum LogFormat
{
    /// <summary>A human-readable line, for a terminal.</summary>
    Text,
    /// <summary>Entries with fields for the journal, or else lines with its priority before them.</summary>
    Journal,
    /// <summary>One JSON object per line.</summary>
    Json,
}
