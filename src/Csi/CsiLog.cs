using Microsoft.Extensions.Logging;

namespace Ublk.Csi;

internal static partial class CsiLog
{
    public static void Said(this ILogger log, string text) => Information(log, text);

    [LoggerMessage(1, LogLevel.Warning, "{Work}: {Problem}")]
    public static partial void Failed(this ILogger log, string work, string problem);

    [LoggerMessage(2, LogLevel.Information, "{Text}")]
    private static partial void Information(ILogger log, string text);
}

/// <summary>Logs the failure of work that is repeated, but not the same one twice in a row.</summary>
internal sealed class FailureLog(ILogger log, string work)
{
    private string? _last;

    public void Tell(string problem)
    {
        if (_last != problem)
        {
            log.Failed(work, _last = problem);
        }
    }

    public void Clear() => _last = null;
}
