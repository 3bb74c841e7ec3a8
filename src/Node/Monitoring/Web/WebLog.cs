using System.Net;
using Microsoft.Extensions.Logging;

namespace Ublk.Node.Monitoring.Web;

/// <summary>What is logged of the web listener.</summary>
internal static partial class WebLog
{
    [LoggerMessage(110, LogLevel.Information, "metrics and the status page are at {Url}")]
    public static partial void Listens(ILogger log, string url);

    [LoggerMessage(111, LogLevel.Warning, "the web listener refuses {Client}: wrong login or password")]
    public static partial void WrongLogin(ILogger log, IPAddress? client);

    [LoggerMessage(114, LogLevel.Error,
        "a request to the web listener failed because of a defect of this program")]
    public static partial void Defect(ILogger log, Exception failure);
}
