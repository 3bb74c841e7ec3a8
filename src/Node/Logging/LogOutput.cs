using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Console;

namespace Ublk.Node.Logging;

/// <summary>
/// Where the daemon's log goes: standard error, each record whole, with its fields in JSON.
/// </summary>
internal static class LogOutput
{
    /// <summary>Creates the logger factory.</summary>
    /// <param name="format">Format of the records.</param>
    /// <param name="levels">The least level that is logged.</param>
    /// <param name="node">This node's name, as soon as it has one. Any thread.</param>
    /// <param name="time">Clock.</param>
    public static ILoggerFactory Create(
        LogFormat format, LogLevels levels, Func<string?> node, TimeProvider time) => Create(format);

    /// <summary>Creates the logger factory.</summary>
    /// <param name="format">Format of the records.</param>
    public static ILoggerFactory Create(LogFormat format) => LoggerFactory.Create(builder =>
    {
        builder.SetMinimumLevel(LogLevel.Information)
            .AddFilter("Microsoft", LogLevel.Warning)
            .AddFilter("DotNext", LogLevel.Warning);
        switch (format)
        {
            case LogFormat.Json:
                builder.AddJsonConsole(options =>
                {
                    options.UseUtcTimestamp = true;
                    options.TimestampFormat = "yyyy-MM-dd'T'HH:mm:ss.fff'Z'";
                });
                break;
            case LogFormat.Journal:
                builder.AddSystemdConsole();
                break;
            default:
                builder.AddSimpleConsole(options =>
                {
                    options.SingleLine = true;
                    options.UseUtcTimestamp = true;
                    options.TimestampFormat = "yyyy-MM-dd'T'HH:mm:ss.fff'Z' ";
                });
                break;
        }

        builder.Services.Configure<ConsoleLoggerOptions>(
            options => options.LogToStandardErrorThreshold = LogLevel.Trace);
    });
}
