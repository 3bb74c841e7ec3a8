using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using Ublk.Common;
using Ublk.Wire;

namespace Ublk.Backups;

/// <summary>How a command waits for a repository, and shows how far it is.</summary>
/// <param name="Wait">How long it waits for a lock.</param>
internal sealed record Attendance(TimeProvider Time, TimeSpan Wait)
{
    /// <summary>The wait unless the operator names another.</summary>
    public static readonly TimeSpan UsualWait = TimeSpan.FromMinutes(15);

    /// <summary>Takes remarks for the operator.</summary>
    public Action<string> Remark { get; init; } = _ => { };

    /// <summary>Takes what the operator must learn even if the work succeeds unattended.</summary>
    public Action<string> Warn { get; init; } = _ => { };

    /// <summary>Takes the part of the work that is done, from 0 to 1, on any thread.</summary>
    public Action<double> Progress { get; init; } = _ => { };
}

/// <summary>
/// Keeps a prune apart from everybody else. Each writes its lock and then lists the others', so of two that
/// begin together at least one sees the other. A prune that sees anybody steps back, so none waits
/// in a circle.
/// </summary>
internal sealed class RepositoryLock : IAsyncDisposable
{
    private static readonly Backoff s_backoff = new(TimeSpan.FromSeconds(0.1), TimeSpan.FromSeconds(3.2));
    private static readonly TimeSpan s_renewal = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_releaseLimit = TimeSpan.FromSeconds(10);
    private static readonly Lazy<string> s_space = new(SpaceOfThisProcess);

    private readonly IObjectStore _store;
    private readonly TimeProvider _time;
    private readonly LockName _name;
    private readonly CancellationTokenSource _releasing = new();
    private readonly Lock _gate = new();
    private readonly Dictionary<StoredObject, long> _firstSeen = [];
    private (long Stamp, DateTimeOffset At)? _renewed;
    private bool _hasLapsed;
    private volatile bool _isGone;
    private Task _renewing = Task.CompletedTask;

    private RepositoryLock(IObjectStore store, LockKind kind, TimeProvider time)
    {
        string host =
            string.Concat(Environment.MachineName.Select(c => char.IsAsciiLetterOrDigit(c) ? c : '-'));
        (_store, _time) = (store, time);
        _name = new LockName(kind, host, s_space.Value, Environment.ProcessId, HexIds.NextText()[..12]);
    }

    /// <summary>Takes a lock. A reader that cannot write to the store goes without one.</summary>
    /// <exception cref="CommandException">Somebody else is still there after the wait.</exception>
    public static async Task<RepositoryLock> TakeAsync(
        IObjectStore store, LockKind kind, Attendance attendance, CancellationToken ended)
    {
        var taken = new RepositoryLock(store, kind, attendance.Time);
        try
        {
            await taken.AwaitOthersAsync(attendance, ended);
            taken._renewing =
                Background.WatchAsync("renewal of the lock", taken.KeepAsync(), taken._releasing.Token);
        }
        catch (IOException) when (kind == LockKind.Read)
        {
            // The worst that a prune can do to it is to make it fail.
        }
        catch
        {
            await taken.DisposeAsync();
            throw;
        }

        return taken;
    }

    /// <summary>Stands in for the lock of a prune, in a store that refuses all writes.</summary>
    /// <exception cref="CommandException">Somebody else is there.</exception>
    public static async Task<RepositoryLock> WithoutWritingAsync(
        IObjectStore store, TimeProvider time, CancellationToken ended)
    {
        await foreach (StoredObject found in store.ListAsync(LockName.Folder, ended))
        {
            if (LockName.Parse(found.Key) is { } other && time.GetUtcNow() - found.Written <= LockName.Life)
            {
                throw InUse(store, other, "repeat this later");
            }
        }

        return new RepositoryLock(store, LockKind.Prune, time);
    }

    /// <summary>
    /// Fails if others may have taken the lock for dead; it leaves half its life as a margin.
    /// </summary>
    public void Require()
    {
        if (_isGone)
        {
            throw new IOException($"the lock on {_store.Address} has gone, so the repository may have been " +
                "emptied or exchanged; check it, and repeat the command");
        }

        if (HasLapsed())
        {
            throw new IOException($"the lock on {_store.Address} was not renewed for " +
                $"{LockName.Life.TotalMinutes / 2} minutes, as this host slept or the store did not " +
                "answer; repeat the command");
        }
    }

    /// <summary>The same, and fails if the store no longer has the lock.</summary>
    public async Task ConfirmAsync()
    {
        Require();
        await LookAsync(CancellationToken.None);
        Require();
    }

    public async ValueTask DisposeAsync()
    {
        await _releasing.CancelAsync();
        await _renewing;
        _releasing.Dispose();
        using var limit = new CancellationTokenSource(s_releaseLimit, _time);
        await _store.DeleteAsync(_name.Key, limit.Token)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private static CommandException InUse(IObjectStore store, LockName other, string advice) => new(
        ExitCode.Busy, $"{store.Address} is in use by {other}",
        $"{advice}. If that process has crashed, its lock {other.Key} ends within " +
        $"{LockName.Life.TotalMinutes} minutes");

    private static string SpaceOfThisProcess()
    {
        try
        {
            return Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(
                File.ReadAllText("/proc/sys/kernel/random/boot_id") +
                (new FileInfo("/proc/self/ns/pid").LinkTarget ?? HexIds.NextText()))), 0, 8);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return HexIds.NextText()[..16];
        }
    }

    private static bool IsRunning(int process)
    {
        try
        {
            Process.GetProcessById(process).Dispose();
            return true;
        }
        catch (ArgumentException)
        {
            return false;
        }
    }

    // The monotonic clock stands still while the host sleeps, and the wall clock can be set back.
    private bool HasLapsed()
    {
        lock (_gate)
        {
            return _hasLapsed |= _renewed is var (stamp, at) &&
                (_time.GetElapsedTime(stamp) > LockName.Life / 2 ||
                    _time.GetUtcNow() - at > LockName.Life / 2);
        }
    }

    private async Task WriteAsync(bool isNew, CancellationToken ended)
    {
        (long, DateTimeOffset) before = (_time.GetTimestamp(), _time.GetUtcNow());
        await _store.PutAsync(_name.Key, ReadOnlyMemory<byte>.Empty, ended);
        lock (_gate)
        {
            _hasLapsed = !isNew && HasLapsed();
            _renewed = before;
        }
    }

    private async Task AwaitOthersAsync(Attendance attendance, CancellationToken ended)
    {
        long began = _time.GetTimestamp();
        for (int round = 0; ; round++)
        {
            await WriteAsync(isNew: true, ended);
            if (await FindOtherAsync(ended) is not { } other)
            {
                return;
            }

            if (_name.Kind == LockKind.Prune)
            {
                await _store.DeleteAsync(_name.Key, ended);
            }

            if (_time.GetElapsedTime(began) >= attendance.Wait)
            {
                throw InUse(_store, other, "repeat this later, or with a longer --wait");
            }

            if (round == 0)
            {
                attendance.Remark($"waiting for {other} to finish");
            }

            // At random, or two prunes would step back for each other for ever.
            int mostMs = (int)s_backoff.After(round + 1).TotalMilliseconds;
            await Task.Delay(
                TimeSpan.FromMilliseconds(RandomNumberGenerator.GetInt32(mostMs / 2, mostMs)), _time, ended);
        }
    }

    private async Task<LockName?> FindOtherAsync(CancellationToken ended)
    {
        List<StoredObject> all = await _store.ListAsync(LockName.Folder, ended).ToListAsync(ended);
        int own = all.FindIndex(found => found.Key == _name.Key);
        if (own < 0)
        {
            throw new IOException($"{_store.Address} does not list a lock that was just written; a " +
                "repository needs a store that does");
        }

        bool mayDelete = true;
        foreach (StoredObject found in all)
        {
            if (found.Key == _name.Key || LockName.Parse(found.Key) is not { } other)
            {
                continue;
            }

            // A renewal changes the object's time, and so begins a new watch.
            _ = _firstSeen.TryAdd(found, _time.GetTimestamp());
            TimeSpan age = all[own].Written - found.Written;
            if (_name.Outlives(other, age, _time.GetElapsedTime(_firstSeen[found]), IsRunning))
            {
                // A key that may not delete leaves a lock with each run.
                mayDelete = mayDelete && await TryDeleteAsync(found.Key, ended);
            }
            else if (_name.WaitsFor(other, age))
            {
                return other;
            }
        }

        return null;
    }

    private async Task<bool> TryDeleteAsync(string key, CancellationToken ended)
    {
        Task deleting = _store.DeleteAsync(key, ended);
        await deleting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return deleting.IsCompletedSuccessfully;
    }

    private async Task KeepAsync()
    {
        using var timer = new PeriodicTimer(s_renewal, _time);
        while (await timer.WaitForNextTickAsync(_releasing.Token) && !HasLapsed())
        {
            await RenewAsync(_releasing.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // A renewal would put the lock into another repository too, and so hide the exchange.
    private async Task RenewAsync(CancellationToken ended)
    {
        await LookAsync(ended);
        if (!_isGone)
        {
            await WriteAsync(isNew: false, ended);
        }
    }

    private async Task LookAsync(CancellationToken ended)
    {
        if (!await _store.ListAsync(LockName.Folder, ended).AnyAsync(one => one.Key == _name.Key, ended))
        {
            _isGone = true;
        }
    }
}
