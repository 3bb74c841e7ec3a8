using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Ublk.Node.Common;

/// <summary>
/// An empty host for HTTP: neither files nor variables of the surroundings configure it, signals are the
/// daemon's own business, and its warnings go where the daemon's go.
/// </summary>
internal static class QuietHost
{
    // How long who has asked waits for an answer while the daemon stops.
    private static readonly TimeSpan s_stopLimit = TimeSpan.FromSeconds(10);

    /// <summary>Begins to build one.</summary>
    /// <param name="logs">The daemon's.</param>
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

    private sealed class DaemonLogs(ILoggerFactory logs) : ILoggerProvider
    {
        public ILogger CreateLogger(string categoryName) => logs.CreateLogger(categoryName);

        public void Dispose()
        {
            // The daemon's logs outlive the host.
        }
    }

    // The usual one takes the process's signals.
    private sealed class SilentLifetime : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
