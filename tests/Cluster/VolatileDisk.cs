using System.Diagnostics;
using System.Globalization;
using Ublk.Testing;

namespace Ublk.Tests.Cluster;

/// <summary>
/// A disk with a volatile cache, and a filesystem on it: ext4 on a loop device, whose file is served by
/// nbdfuse out of nbdkit's cache. When its power is cut, everything is gone that the filesystem had not told
/// the disk to flush, and what the kernel still had of it in memory. Needs root.
/// </summary>
/// <param name="mount">Path of the directory where it is mounted.</param>
/// <param name="directory">Where its files are.</param>
internal sealed class VolatileDisk(string mount, string directory) : IAsyncDisposable
{
    private static readonly Dictionary<string, string> s_none = new(StringComparer.Ordinal);

    private int _cache;
    private Process? _server;
    private bool _isMounted;

    /// <summary>How long each write to the disk takes, from the next time that it gets power.</summary>
    public int WriteMs { get; set; }

    /// <summary>Whether it answers flushes without carrying them out, from then too.</summary>
    public bool IgnoresFlushes { get; set; }

    /// <summary>Its filesystem, ext4 or xfs, from the next time that it is formatted.</summary>
    public string Filesystem { get; set; } = "ext4";

    /// <summary>Without the cache it is a plain loop device: much faster, but it loses nothing.</summary>
    public bool HasCache { get; set; } = true;

    private string Image => Path.Combine(directory, "disk.img");

    private string Served => Path.Combine(directory, "disk", "served");

    // Nothing may be filled or unmounted that is not this test's.
    private string Own => _isMounted ? mount : throw new InvalidOperationException($"{mount} is not mounted");

    private string Filler => Path.Combine(Own, "filler");

    /// <summary>Makes it, and mounts it.</summary>
    /// <param name="mebibytes">Its size.</param>
    public async Task FormatAsync(int mebibytes)
    {
        _ = Directory.CreateDirectory(Path.GetDirectoryName(Served)!);
        _ = Directory.CreateDirectory(mount);
        File.Delete(Image);
        _ = await RunAsync("truncate", "-s", $"{mebibytes}M", Image);
        _ = await RunAsync($"mkfs.{Filesystem}", "-q", Image);
        await PowerOnAsync();
    }

    /// <summary>The disk has power again, and is mounted.</summary>
    public async Task PowerOnAsync()
    {
        if (HasCache)
        {
            await StartCacheAsync();
        }

        // Such a loop device goes with its mount, also if the test is killed.
        _ = await RunAsync("mount", "-t", Filesystem, "-o", "loop", HasCache ? Served : Image, mount);
        _isMounted = true;
    }

    /// <summary>Takes a disk without a cache from under its daemon, whose open files go on working.</summary>
    public async Task PullAsync()
    {
        _ = await RunAsync("umount", "--lazy", Own);
        _isMounted = false;
    }

    private async Task StartCacheAsync()
    {
        string socket = Path.Combine(directory, "disk.sock"), process = Path.Combine(directory, "disk.pid");
        File.Delete(socket);
        File.Delete(process);

        // In the background: otherwise nbdkit ends with the thread that has started it, at any time.
        _ = await RunAsync(
            "sh", "-c", "\"$@\" >/dev/null 2>&1", "sh", "nbdkit", "--pidfile", process, "--unix", socket,
            "--filter=delay", "--filter=cache", "file", Image, $"delay-write={WriteMs}ms",
            IgnoresFlushes ? "cache=unsafe" : "cache=writeback", "cache-min-block-size=4K");
        await Wait.UntilAsync(
            async () => File.Exists(process) && int.TryParse(
                await File.ReadAllTextAsync(process), CultureInfo.InvariantCulture, out _cache),
            () => "nbdkit does not start");
        var server = Process.Start("nbdfuse", [Served, "--unix", socket]);
        _server = server;
        await Wait.UntilAsync(
            () => Task.FromResult(server.HasExited || File.Exists(Served)),
            () => $"nbdfuse does not serve {Served}");
    }

    /// <summary>Uses up all free space, also what is reserved for root.</summary>
    public async Task FillAsync()
    {
        // ext4 keeps what it has allocated when it runs out.
        Outcome outcome = await Qublk.ProgramAsync(
            s_none, "env", "LC_ALL=C", "fallocate", "--length", $"{new FileInfo(Image).Length}", Filler);
        _ = outcome.Refused(1, "No space left");
    }

    /// <summary>Frees that space again, so that no power cut brings the filler back.</summary>
    public async Task FreeAsync()
    {
        File.Delete(Filler);
        _ = await RunAsync("sync", mount);
    }

    /// <summary>The disk answers with errors from now on, and stays mounted.</summary>
    public void Fail()
    {
        if (_cache != 0)
        {
            Signals.Send(_cache, Signals.Kill);
            _cache = 0;
        }
    }

    /// <summary>Drops unflushed data. All processes with files open on the disk must have exited.</summary>
    public async Task CutPowerAsync()
    {
        // Both at once: either one alone would still write something.
        Fail();
        if (_server is { } server)
        {
            _server = null;
            server.Kill();
            await server.WaitForExitAsync();
            server.Dispose();
        }

        if (_isMounted)
        {
            _isMounted = false;
            await ReleaseAsync("umount", mount);
            if (HasCache)
            {
                await ReleaseAsync("umount", Path.GetDirectoryName(Served)!);
            }
        }
    }

    public async ValueTask DisposeAsync() => await CutPowerAsync();

    // In-flight I/O of a killed process keeps its files open for a moment.
    private static async Task ReleaseAsync(params string[] command)
    {
        string problem = "";
        await Wait.UntilAsync(
            async () =>
            {
                Outcome outcome = await Qublk.ProgramAsync(s_none, command);
                problem = outcome.Text;
                return outcome.Code == 0;
            },
            () => $"{string.Join(' ', command)}: {problem}");
    }

    private static async Task<string> RunAsync(params string[] command) =>
        (await Qublk.ProgramAsync(s_none, command)).Done().Output;
}
