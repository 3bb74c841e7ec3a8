using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Audit;
using Ublk.Node.Logging;
using Ublk.Wire;

namespace Ublk.Node.Hosting;

/// <summary>What a node shares with the rest of its daemon.</summary>
/// <param name="OnFault">Called on a fatal error, after which the process must exit.</param>
internal sealed record NodeContext(
    ILoggerFactory Logs, RecentEvents Events, AuditLog Audit, TimeProvider Time, Action<Exception> OnFault)
{
    /// <summary>Handles the questions of other nodes.</summary>
    public RpcRoutes Rpcs { get; init; } = new();

    /// <summary>The level of the daemon's log.</summary>
    public LogLevels Levels { get; init; } = new(Time);

    /// <summary>Cancelled when the daemon begins to stop its parts.</summary>
    public CancellationToken Stopping { get; init; }

    /// <summary>Awaits a loop without which the daemon would only seem to work. Its fault is fatal.</summary>
    public Task WatchAsync(string name, Task loop, CancellationToken ending) => Background.WatchAsync(
        loop,
        cause => OnFault(new InvalidOperationException($"its {name} has failed: {cause.Message}", cause)),
        ending);
}
