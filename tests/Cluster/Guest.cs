using System.Diagnostics;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>
/// A realistic workload: a machine whose disk is a volume over NBD, with a filesystem and two databases that
/// commit continuously. Its power can be cut. Needs root.
/// </summary>
internal sealed class Guest(string export) : IAsyncDisposable
{
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-guest-");
    private Process? _machine;
    private GuestDatabase[] _databases = [];

    /// <summary>How long each database rests after a commit.</summary>
    public TimeSpan Rest { get; init; }

    /// <summary>Takes the duration of each commit, on any thread.</summary>
    public Action<TimeSpan>? Timed { get; init; }

    /// <summary>How many transactions the slower database has committed.</summary>
    public long Commits => _databases.Min(database => database.Commits);

    /// <summary>Sets the socket that the next connection uses.</summary>
    /// <param name="socket">Path of the server's socket.</param>
    public void PointTo(string socket)
    {
        string link = Path.Combine(_directory.FullName, "server");
        _ = File.CreateSymbolicLink($"{link}.new", socket);
        File.Move($"{link}.new", link, overwrite: true);
    }

    /// <summary>Starts the guest. All earlier commits of its databases must be present.</summary>
    public async Task StartAsync()
    {
        File.SetUnixFileMode(_directory.FullName, UnixFileMode.UserRead | UnixFileMode.UserWrite |
            UnixFileMode.UserExecute | UnixFileMode.GroupExecute | UnixFileMode.OtherExecute);
        _machine?.Dispose();
        _machine = Begin("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
            Path.Combine(Checkout.Root, "tests", "Cluster", "guest.sh"), _directory.FullName, export);
        string? said = await _machine.StandardOutput.ReadLineAsync();
        Assert.True(said == "ready", $"the guest does not start: {said}");
        string[] inside = ["nsenter", "--target", Inside(_machine.Id), "--mount", "--pid"];
        string files = Path.Combine(_directory.FullName, "fs");
        if (_databases.Length == 0)
        {
            _databases =
            [
                new GuestDatabase("PostgreSQL", "psql", "--host", Path.Combine(_directory.FullName, "run"),
                    "--username", "postgres", "--no-psqlrc", "--quiet", "--no-align", "--tuples-only",
                    "--set", "ON_ERROR_STOP=1"),
                // By default SQLite does not sync the removal of its journal, which is the commit: the last
                // transaction before a power cut would be undone.
                new GuestDatabase("SQLite", "sqlite3", "-bail", "-cmd", "PRAGMA synchronous = EXTRA",
                    Path.Combine(files, "lite")),
            ];
        }

        await Task.WhenAll(_databases.Select(database => database.StartAsync(inside, Rest, Timed)));
    }

    /// <summary>Waits until each database has committed this many more transactions.</summary>
    public Task GoOnAsync(int transactions) =>
        Task.WhenAll(_databases.Select(database => database.GoOnAsync(transactions)));

    /// <summary>Cuts its power: nothing is written any more, and what was not flushed is lost.</summary>
    public async Task CutPowerAsync()
    {
        // Whoever leaves a mount namespace last unmounts it. The process that serves the disk would then wait
        // for itself for ever, so the namespace is held until all processes have closed their output.
        using (File.OpenHandle($"/proc/{_machine!.Id}/ns/mnt"))
        {
            _machine.Kill();
            await _machine.StandardOutput.BaseStream.CopyToAsync(Stream.Null);
        }

        await _machine.WaitForExitAsync();
        await Task.WhenAll(_databases.Select(database => database.EndAsync()));
        _machine.Dispose();
        _machine = null;
    }

    /// <summary>Shuts down cleanly, and checks the databases and the filesystem for damage.</summary>
    public async Task EndAsync()
    {
        await Task.WhenAll(_databases.Select(database => database.EndAsync()));
        Task<string> said = _machine!.StandardOutput.ReadToEndAsync();
        _machine.StandardInput.Close();
        Task ending = _machine.WaitForExitAsync();
        if (await Task.WhenAny(ending, Task.Delay(Wait.Limit)) != ending)
        {
            Outcome processes = await Qublk.ToolAsync(
                "nsenter", "--target", Inside(_machine.Id), "--mount", "--pid",
                "ps", "-eLo", "pid,stat,wchan:30,args");
            Assert.Fail($"the guest does not shut down:\n{processes.Output}");
        }

        Assert.True(_machine.ExitCode == 0, $"the guest ended with {_machine.ExitCode}:\n{await said}");
    }

    public async ValueTask DisposeAsync()
    {
        if (_machine is { HasExited: false })
        {
            await CutPowerAsync();
        }

        _machine?.Dispose();
        _directory.Delete(recursive: true);
    }

    /// <summary>Starts a program with redirected input and output.</summary>
    internal static Process Begin(string program, params string[] arguments) =>
        new TestProcess([program, .. arguments]) { SharesError = true }.Start();

    // The first process in the guest's namespaces, by its PID on the host.
    private static string Inside(int process) =>
        File.ReadAllText($"/proc/{process}/task/{process}/children").Trim();
}
