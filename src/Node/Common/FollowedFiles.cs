using System.Security.Cryptography;

namespace Ublk.Node.Common;

/// <summary>
/// A value loaded from a set of files and reloaded when they change. Changes are detected by content, so the
/// files may be rewritten, renamed or relinked. While they are unreadable or inconsistent, the previous value
/// stays. Any thread.
/// </summary>
/// <typeparam name="T">The loaded value; never disposed, because it may be in use.</typeparam>
internal sealed class FollowedFiles<T> : IAsyncDisposable where T : class
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(5);

    private readonly IReadOnlyList<string> _paths;
    private readonly Func<T> _read;
    private readonly Action<string> _tell;
    private readonly TimeProvider _time;
    private readonly CancellationTokenSource _ending = new();
    private readonly Task _following;
    private volatile T _now;
    private string _seen;

    /// <summary>Loads the files and starts to watch them.</summary>
    /// <param name="paths">The files.</param>
    /// <param name="read">Loads the value; may throw any exception.</param>
    /// <param name="tell">Receives a message when a reload succeeds or fails.</param>
    /// <param name="time">Clock.</param>
    public FollowedFiles(
        IReadOnlyList<string> paths, Func<T> read, Action<string> tell, TimeProvider time)
    {
        _paths = paths;
        _read = read;
        _tell = tell;
        _time = time;
        _seen = Look();
        _now = read();
        _following = Task.Run(FollowAsync);
    }

    /// <summary>The last value that loaded successfully.</summary>
    public T Now => _now;

    /// <summary>Reloads the files if they have changed. One call at a time.</summary>
    public void LookAgain()
    {
        // Hash before loading, so that the next check detects a change in between.
        string found = Look();
        if (found == _seen)
        {
            return;
        }

        _seen = found;
        try
        {
            _now = _read();
            _tell($"{_paths[0]} has changed, and is used from now on");
        }
        catch (Exception failure)
        {
            _tell($"{_paths[0]} has changed, but the previous version stays in use: {failure.Message}");
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync().ConfigureAwait(false);
        await _following.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _ending.Dispose();
    }

    private async Task FollowAsync()
    {
        using var timer = new PeriodicTimer(s_period, _time);
        while (await timer.WaitForNextTickAsync(_ending.Token).ConfigureAwait(false))
        {
            LookAgain();
        }
    }

    private string Look() => string.Join(' ', _paths.Select(DigestOf));

    private static string DigestOf(string path)
    {
        try
        {
            return Convert.ToHexStringLower(SHA256.HashData(File.ReadAllBytes(path)));
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return failure.GetType().Name;
        }
    }
}
