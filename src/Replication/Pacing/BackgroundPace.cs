namespace Ublk.Replication.Pacing;

/// <summary>
/// Makes work outside the volumes, such as copying a snapshot, yield as bulk writes do: a step that delays
/// somebody's request is followed by a pause. Any thread.
/// </summary>
public sealed class BackgroundPace(Contention contention, TimeProvider time)
{
    private long Now => time.GetElapsedTime(0).Ticks * TimeSpan.NanosecondsPerTick;

    /// <summary>Waits for the end of the current pause, if any, and runs one short step.</summary>
    /// <param name="step">The work.</param>
    public async Task RunAsync(Func<ValueTask> step, CancellationToken cancellationToken)
    {
        await PauseAsync(contention, cancellationToken).ConfigureAwait(false);
        contention.BeginBulk();
        try
        {
            await step().ConfigureAwait(false);
        }
        finally
        {
            contention.EndBulk();
        }
    }

    /// <summary>
    /// The same for a step whose bytes cross the network, during the step or just after it.
    /// </summary>
    public async Task TransferAsync(Func<Task> step, CancellationToken cancellationToken)
    {
        Contention? network = contention.Network;
        await PauseAsync(network, cancellationToken).ConfigureAwait(false);
        network?.OnTransfer(Now);
        await step().ConfigureAwait(false);
        network?.OnTransfer(Now);
    }

    // Only the current pause: others may follow it without end, and the work must still get done.
    private async Task PauseAsync(Contention? of, CancellationToken cancellationToken)
    {
        long now = Now;

        // Timers round down to whole milliseconds.
        if (of?.PausedUntil is { } until && until > now)
        {
            var pause = TimeSpan.FromMilliseconds(Math.Ceiling((until - now) / 1e6));
            await Task.Delay(pause, time, cancellationToken).ConfigureAwait(false);
        }
    }
}
