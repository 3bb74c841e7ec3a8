using Ublk.Common;
using Ublk.Wire;

namespace Ublk.Node.Volumes;

/// <summary>
/// Freezes filesystems through the hook. Every freeze is followed by a thaw: when it is asked for, after
/// <see cref="Limit"/>, or at the next start if the daemon has died. Any thread.
/// </summary>
internal sealed class VolumeFreezes(VolumeHook hook, VolumeRunDirectory run, TimeProvider time)
{
    /// <summary>The longest time from the call of the freeze to that of the thaw.</summary>
    public static readonly TimeSpan Limit = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, Freeze> _freezes = new(StringComparer.Ordinal);

    /// <summary>Thaws what an earlier daemon has left frozen, in the background.</summary>
    public void Resume()
    {
        foreach ((string volume, string? device, string? nbd) in run.Frozen())
        {
            Freeze freeze = Begin(volume, "");
            Background.Start($"thaw of volume {volume}", EndAsync(volume, freeze, device, nbd));
        }
    }

    /// <summary>Freezes a volume's filesystem.</summary>
    /// <param name="device">Path of its device; null for none.</param>
    /// <param name="nbd">URI of its NBD export; null for none.</param>
    /// <exception cref="CommandException">It is not frozen.</exception>
    public async Task FreezeAsync(string volume, string id, string? device, string? nbd)
    {
        if (!hook.IsSet)
        {
            throw new CommandException(ExitCode.Failure,
                $"the host of volume {volume} has no hook that could freeze it",
                "set one with 'qublk serve --hook FILE', or leave out --freeze");
        }

        if (await hook.AcceptsAnyStepAsync(volume, Limit))
        {
            throw new CommandException(ExitCode.Failure,
                $"volume {volume} was not frozen: its hook succeeds even for a step that does not exist",
                "let the hook fail for each step that it does not know, or leave out --freeze");
        }

        Freeze freeze = Begin(volume, id);
        Task late = Task.Delay(Limit, time);
        try
        {
            run.KeepFrozen(volume, device, nbd);
            if (await hook.CallAsync("freeze", volume, device, nbd, Limit) is { } why)
            {
                throw new CommandException(ExitCode.Failure, $"volume {volume} was not frozen: {why}");
            }
        }
        catch
        {
            // The hook may have frozen a part.
            await EndAsync(volume, freeze, device, nbd);
            throw;
        }

        Background.Start($"thaw of volume {volume}", EndLaterAsync());

        async Task EndLaterAsync()
        {
            _ = await Task.WhenAny(freeze.Asked.Task, late);
            await EndAsync(volume, freeze, device, nbd);
        }
    }

    /// <summary>Thaws a volume's filesystem; false if this freeze had ended already.</summary>
    public async Task<bool> ThawAsync(string volume, string id)
    {
        Freeze? freeze;
        lock (_lock)
        {
            freeze = _freezes.GetValueOrDefault(volume);
        }

        if (freeze?.Id != id || !freeze.Asked.TrySetResult())
        {
            return false;
        }

        await freeze.Ended.Task;
        return true;
    }

    /// <summary>Thaws everything, while the volumes are still served.</summary>
    public Task ThawAllAsync()
    {
        lock (_lock)
        {
            return Task.WhenAll([.. _freezes.Values.Select(freeze =>
            {
                _ = freeze.Asked.TrySetResult();
                return freeze.Ended.Task;
            })]);
        }
    }

    private Freeze Begin(string volume, string id)
    {
        var freeze = new Freeze(id);
        lock (_lock)
        {
            return _freezes.TryAdd(volume, freeze) ? freeze : throw new CommandException(
                ExitCode.Busy, $"volume {volume} is frozen for another snapshot", "try again in a moment");
        }
    }

    private async Task EndAsync(string volume, Freeze freeze, string? device, string? nbd)
    {
        _ = freeze.Asked.TrySetResult();
        try
        {
            // A failure is an event; the snapshot is frozen all the same.
            _ = await hook.CallAsync("thaw", volume, device, nbd, VolumeHook.Limit);
            run.ForgetFrozen(volume);
        }
        finally
        {
            lock (_lock)
            {
                _ = _freezes.Remove(volume);
            }

            freeze.Ended.SetResult();
        }
    }

    private sealed record Freeze(string Id)
    {
        // Whoever sets it first has ended the freeze.
        public TaskCompletionSource Asked { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public TaskCompletionSource Ended { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
