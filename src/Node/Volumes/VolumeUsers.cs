using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire;

namespace Ublk.Node.Volumes;

/// <summary>
/// Has the hook start and stop the users of one attachment, and repeats a start that has failed. Any thread.
/// </summary>
internal sealed class VolumeUsers(VolumeServices host, PeerAttachRequest request, VolumeFrontends frontends)
{
    private static readonly Backoff s_pauses = new(TimeSpan.FromSeconds(2), TimeSpan.FromMinutes(5));

    private readonly Lock _lock = new();
    private Task _start = Task.CompletedTask;
    private bool _isWanted;
    private bool _isDue;
    private (int Count, long At) _failures;

    /// <summary>Why the last start has failed; null if it has not.</summary>
    public string? Problem { get; private set; }

    /// <summary>Notes that the frontends can be used.</summary>
    public void Want()
    {
        lock (_lock)
        {
            (_isWanted, _isDue, _failures) = (true, true, default);
        }
    }

    public void StartIfDue(VolumeRecord? volume)
    {
        lock (_lock)
        {
            // The operator's hook knows nothing of the drill volume, and must start nothing for a benchmark.
            if (DrillVolume.Is(volume) || request.Nbd == host.Run.BenchSocketOf(request.Volume) ||
                request.IsForService == true || volume?.Attachment?.Service is not null)
            {
                (_isDue, Problem) = (false, null);
            }

            bool hasPaused = _failures.Count == 0 ||
                host.Time.GetElapsedTime(_failures.At) >= s_pauses.After(_failures.Count);
            if (_isWanted && _isDue && _start.IsCompleted && hasPaused)
            {
                _isDue = false;
                _start = Background.WatchAsync($"start hook of volume {request.Volume}", StartAsync());
            }
        }
    }

    /// <summary>Stops the users before a detach.</summary>
    /// <exception cref="CommandException">The hook has failed, and no force was asked for.</exception>
    public async Task StopAsync(bool isForced)
    {
        lock (_lock)
        {
            _isWanted = false;
        }

        if (await host.Hook.StopAsync(request.Volume, isGone: false) is { } problem && !isForced)
        {
            throw new CommandException(ExitCode.Busy,
                $"the users of volume {request.Volume} could not be stopped: {problem}",
                "stop them yourself, or use --force");
        }
    }

    private async Task StartAsync()
    {
        string? problem = await host.Hook.StartAsync(
            request.Volume, frontends.Device, frontends.NbdUri, frontends.VhostUser);
        lock (_lock)
        {
            Problem = problem;
            _isDue |= problem is not null;
            _failures = problem is null ? default : (_failures.Count + 1, host.Time.GetTimestamp());
        }
    }
}
