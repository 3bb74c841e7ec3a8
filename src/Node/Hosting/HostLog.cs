using Microsoft.Extensions.Logging;

namespace Ublk.Node.Hosting;

/// <summary>The daemon's log messages.</summary>
internal static partial class HostLog
{
    [LoggerMessage(30, LogLevel.Information, "qublk {Version} is ready: {Standing}; admin API at {Socket}")]
    public static partial void Ready(ILogger log, string version, string standing, string socket);

    [LoggerMessage(31, LogLevel.Information, "the daemon has stopped")]
    public static partial void Stopped(ILogger log);

    [LoggerMessage(32, LogLevel.Critical, "{Problem}")]
    public static partial void Failed(ILogger log, string problem, Exception? defect);

    [LoggerMessage(33, LogLevel.Warning,
        "this process is not fully protected from memory pressure (see 'qublk doctor'); run it as root " +
        "without limits on locked memory")]
    public static partial void Unprotected(ILogger log);

    [LoggerMessage(34, LogLevel.Error, "the audit log cannot be written, and loses records: {Problem}")]
    public static partial void Unaudited(ILogger log, string problem);

    [LoggerMessage(35, LogLevel.Error, "{Problem}")]
    public static partial void BackgroundFailed(ILogger log, string problem, Exception? defect);
}
