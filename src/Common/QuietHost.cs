using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Ublk.Common;

/// <summary>
/// A minimal HTTP host. It ignores configuration files and environment variables, leaves signals to the
/// daemon, and writes its warnings to the daemon's log.
/// </summary>
internal static class QuietHost
{
    // How long requests in flight may take while the daemon stops.
    private static readonly TimeSpan s_stopLimit = TimeSpan.FromSeconds(10);

    /// <summary>Creates a builder for the host.</summary>
    public static WebApplicationBuilder CreateBuilder(ILoggerFactory logs)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions
        {
            EnvironmentName = Environments.Production,
            ContentRootPath = "/",
        });
        builder.Logging.SetMinimumLevel(LogLevel.Warning).AddProvider(new DaemonLogs(logs));
        builder.Services.AddSingleton<IHostLifetime, SilentLifetime>();
        builder.Services.Configure<HostOptions>(options => options.ShutdownTimeout = s_stopLimit);
        return builder;
    }

    /// <summary>Sends a long body in one piece. A plain write makes a TLS record of each page.</summary>
    public static async Task WriteWholeAsync(
        this HttpResponse response, ReadOnlyMemory<byte> body, CancellationToken ended)
    {
        response.ContentLength = body.Length;
        await response.StartAsync(ended);
        body.CopyTo(response.BodyWriter.GetMemory(body.Length));
        response.BodyWriter.Advance(body.Length);
        _ = await response.BodyWriter.FlushAsync(ended);
    }

    private sealed class DaemonLogs(ILoggerFactory logs) : ILoggerProvider
    {
        public ILogger CreateLogger(string categoryName) => logs.CreateLogger(categoryName);

        public void Dispose()
        {
            // The daemon's logs outlive the host.
        }
    }

    // The default lifetime would handle the process's signals.
    private sealed class SilentLifetime : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
