using System.Diagnostics;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>
/// A database of a <see cref="Guest"/> and its one client, which inserts the numbers from 1 on, each in a
/// transaction of its own, and knows the last that was committed.
/// </summary>
/// <param name="name">Display name.</param>
/// <param name="client">
/// Command of a client that takes SQL, prints rows, and ends with the first error.
/// </param>
internal sealed class GuestDatabase(string name, params string[] client)
{
    private Process? _process;
    private Task _working = Task.CompletedTask;
    private long _last;
    private volatile bool _isEnding;

    public long Commits => Interlocked.Read(ref _last);

    /// <summary>Checks that all commits are present, and continues inserting.</summary>
    /// <param name="inside">Command prefix that runs a program in the guest.</param>
    /// <param name="rest">The pause after each commit.</param>
    /// <param name="timed">Takes the duration of each commit.</param>
    public async Task StartAsync(string[] inside, TimeSpan rest, Action<TimeSpan>? timed)
    {
        _isEnding = false;
        _process = Guest.Begin(inside[0], [.. inside[1..], .. client]);
        await TellAsync("CREATE TABLE IF NOT EXISTS t (n integer PRIMARY KEY, word text);");
        string found = await AskAsync(
            "SELECT count(*) || ' ' || coalesce(max(n), 0) FROM t WHERE word = 'word ' || n;");
        long[] numbers = [.. found.Split(' ').Select(long.Parse)];

        // One may have been committed without an answer.
        Assert.True(
            numbers[0] == numbers[1] && numbers[1] - _last is 0 or 1,
            $"{name} has {numbers[0]} rows up to {numbers[1]}, and had committed {_last}");
        _last = numbers[1];
        _working = Task.Run(() => WorkAsync(rest, timed));
    }

    /// <summary>Waits until this many more transactions are committed.</summary>
    public async Task GoOnAsync(int transactions)
    {
        long wanted = Interlocked.Read(ref _last) + transactions;
        await Wait.UntilAsync(
            () => Task.FromResult(Interlocked.Read(ref _last) >= wanted || _working.IsCompleted),
            () => $"{name} stands still at {_last}");
        Assert.False(_working.IsCompleted, $"{name} has failed at {_last + 1}");
    }

    /// <summary>Stops the client.</summary>
    public async Task EndAsync()
    {
        _isEnding = true;
        await _working;
        _process?.Dispose();
        _process = null;
    }

    private async Task WorkAsync(TimeSpan rest, Action<TimeSpan>? timed)
    {
        try
        {
            while (!_isEnding)
            {
                (long next, long start) = (_last + 1, Stopwatch.GetTimestamp());
                Assert.Equal($"{next}", await AskAsync(
                    $"INSERT INTO t VALUES ({next}, 'word {next}') RETURNING n;"));
                Interlocked.Exchange(ref _last, next);
                timed?.Invoke(Stopwatch.GetElapsedTime(start));
                await Task.Delay(rest);
            }

            _process!.StandardInput.Close();
        }
        catch (IOException)
        {
            // The client has ended: the database had an error, or its machine no power.
        }

        await _process!.WaitForExitAsync();
    }

    private async Task<string> AskAsync(string question)
    {
        await TellAsync(question);
        return await _process!.StandardOutput.ReadLineAsync() ?? throw new IOException($"{name} has ended");
    }

    private async Task TellAsync(string words)
    {
        await _process!.StandardInput.WriteLineAsync(words);
        await _process.StandardInput.FlushAsync();
    }
}
