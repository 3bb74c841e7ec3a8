using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Top;

/// <summary>Reads the rounds from the daemon.</summary>
/// <param name="interval">The pause before each further round.</param>
internal sealed class TopReader(AdminClient daemon, TimeSpan interval, TimeProvider time)
{
    // The daemon itself waits less than a second for other nodes.
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(10);

    private readonly LoadRates _rates = new();

    /// <summary>Reads a round now. The first has no rates yet.</summary>
    /// <exception cref="CommandException">The daemon refuses, or does not answer.</exception>
    public async Task<TopRound> ReadAsync(CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(s_limit, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        try
        {
            Task<IReadOnlyList<VolumeView>> volumes = daemon.CallAsync(VolumeApi.Volumes, both.Token);
            Task<LoadView> load = daemon.CallAsync(ClusterApi.Load, both.Token);
            await Task.WhenAll(volumes, load);
            return _rates.Next(time.GetUtcNow(), await volumes, await load);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new CommandException(ExitCode.TimedOut,
                $"the daemon has not answered within {s_limit.TotalSeconds} s",
                "see its log");
        }
    }

    /// <summary>Reads a round after the interval.</summary>
    /// <exception cref="CommandException">The daemon refuses, or does not answer.</exception>
    public async Task<TopRound> NextAsync(CancellationToken cancellationToken)
    {
        await Task.Delay(interval, time, cancellationToken);
        return await ReadAsync(cancellationToken);
    }
}
