using System.Diagnostics;
using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>A real systemd-journald in namespaces of its own, with its own /run: not the host's.</summary>
internal sealed class TestJournal : IAsyncDisposable
{
    private const string Journald = "/usr/lib/systemd/systemd-journald";

    // The copies of other tests' mounts would keep their disks in use.
    private const string Start = """
        set -e
        findmnt -ln -o TARGET | grep -E '/ublk-(cluster|disk)-' | xargs -r umount -l || true
        mount -t tmpfs tmpfs /run
        mount -t tmpfs tmpfs /var/log
        mkdir -p /run/systemd/journald.conf.d
        printf '%s\n' [Journal] Storage=volatile ReadKMsg=no Audit= ForwardToSyslog=no ForwardToWall=no \
            >/run/systemd/journald.conf.d/zz-test.conf
        touch "$1"
        SYSTEMD_LOG_TARGET=null exec "$0"
        """;

    // What systemd does for a service. TestNode asks for the format 'text'.
    private const string AsService =
        """export JOURNAL_STREAM=$(stat -L -c %d:%i /proc/$$/fd/2); exec "${@/#text/journal}" """;

    private readonly string _mark = $"/run/qublk-test-{Guid.NewGuid():N}";
    private readonly Process _journald;

    private TestJournal() => _journald = Process.Start(
        "unshare", ["--mount", "--net", "--propagation", "private", "sh", "-c", Start, Journald, _mark]);

    /// <summary>The program, started as a service that logs to this journal.</summary>
    public string[] Service =>
        [.. Enter, "systemd-cat", "-t", "qublk", "bash", "-c", AsService, "bash", .. Qublk.Command];

    /// <summary>The program with another standard error, as a service's script may start it.</summary>
    public string[] RedirectedTo(string file) =>
    [
        .. Service[..^Qublk.Command.Length], "sh", "-c", "exec \"$@\" 2>>\"$0\"", file, .. Qublk.Command,
    ];

    private string[] Enter => ["nsenter", $"--mount=/proc/{_journald.Id}/ns/mnt"];

    public static async Task<TestJournal> StartAsync()
    {
        Assert.SkipUnless(Signals.IsRoot, "mount namespaces need root");
        Assert.SkipUnless(File.Exists(Journald), "systemd is not installed; eng/test --ci installs it");
        var journal = new TestJournal();

        // Until the mark is there, that path shows the host's /run.
        string root = $"/proc/{journal._journald.Id}/root";
        await Wait.UntilAsync(
            async () => File.Exists(root + journal._mark) &&
                File.Exists($"{root}/run/systemd/journal/stdout") &&
                (await journal.ReadAsync()).Length > 0,
            () => "journald does not start");
        return journal;
    }

    /// <summary>Runs a program where this journal is the system's.</summary>
    public async Task<string> RunAsync(params string[] command) =>
        (await Qublk.ProgramAsync(
            new Dictionary<string, string>(StringComparer.Ordinal), [.. Enter, .. command]))
            .Done().Output;

    /// <summary>The entries that journalctl finds.</summary>
    public async Task<JsonElement[]> ReadAsync(params string[] matches) =>
    [
        .. (await RunAsync(["journalctl", "--quiet", "--all", "--output", "json", .. matches]))
            .Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => JsonElement.Parse(line)),
    ];

    /// <summary>Waits for an entry, and returns the first.</summary>
    public async Task<JsonElement> FindAsync(params string[] matches)
    {
        JsonElement[] found = [];
        await Wait.UntilAsync(
            async () => (found = await ReadAsync(matches)).Length > 0,
            () => $"the journal has no entry with {string.Join(' ', matches)}");
        return found[0];
    }

    public async ValueTask DisposeAsync()
    {
        _journald.Kill();
        await _journald.WaitForExitAsync();
        _journald.Dispose();
    }
}
