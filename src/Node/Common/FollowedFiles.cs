using System.Security.Cryptography;

namespace Ublk.Node.Common;

/// <summary>
/// What some files hold together, read again when they change. They are compared by what is in them, so it
/// does not matter how they are replaced: written anew, renamed, or reached by links that lead elsewhere now.
/// While they cannot be read, or do not go together, what was read last stays. Any thread.
/// </summary>
/// <typeparam name="T">What is made of them; not disposed of, because it may be in use.</typeparam>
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

    /// <summary>Reads them, and follows them from then on.</summary>
    /// <param name="paths">The files.</param>
    /// <param name="read">Makes something of them; may throw whatever.</param>
    /// <param name="tell">Hears, for people, that others are used now, or why they are not.</param>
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

    /// <summary>What was read last, and made sense.</summary>
    public T Now => _now;

    /// <summary>Looks whether they have changed. One call at a time.</summary>
    public void LookAgain()
    {
        // Looked at before they are read: what changes in between is seen the next time.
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
            _tell($"{_paths[0]} has changed, and what was read before stays in use: {failure.Message}");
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
