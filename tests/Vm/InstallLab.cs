using System.Diagnostics;
using System.Text.RegularExpressions;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Vm;

/// <summary>Debian hosts on one network, and a reader who types pages of the manual into them.</summary>
internal sealed class InstallLab : IDisposable
{
    private static readonly TimeSpan s_repeatLimit = TimeSpan.FromMinutes(3);
    private static readonly TimeSpan s_repeatPause = TimeSpan.FromSeconds(1);

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-install-");
    private readonly FrameSwitch _switch;
    private readonly List<InstallHost> _hosts = [];
    private readonly Queue<InstallStep> _steps;

    /// <param name="pages">Their names in docs.</param>
    public InstallLab(params string[] pages)
    {
        string text =
            string.Concat(pages.Select(page => File.ReadAllText(Path.Combine(Checkout.Root, "docs", page))));
        _steps = new Queue<InstallStep>(InstallStep.Read(text));
        Assert.Equal(text.Split("```sh").Length - 1, _steps.Count);
        Assert.Equal(text.Split("```text").Length - 1, _steps.Count(step => step.Output is not null));
        Files = _directory.CreateSubdirectory("files").FullName;
        _switch = new FrameSwitch(Cable);
    }

    /// <summary>The native program to install.</summary>
    public static string Program => Environment.GetEnvironmentVariable("QUBLK_BINARY") ??
        Path.Combine(Checkout.Root, "artifacts", "qublk", "qublk");

    /// <summary>Files put here before the boot are in the current directory of each host.</summary>
    public string Files { get; }

    public IReadOnlyList<InstallHost> Hosts => _hosts;

    /// <summary>The words of the page that the reader replaces.</summary>
    public Dictionary<string, string> Placeholders { get; } = new(StringComparer.Ordinal);

    public string Cable => Path.Combine(_directory.FullName, "switch");

    /// <summary>Runs a program of this machine, which must succeed.</summary>
    public static async Task RunAsync(string program, params string[] arguments)
    {
        Outcome ran = await new TestProcess([program, .. arguments])
        {
            Directory = Checkout.Root, Limit = Timeout.InfiniteTimeSpan,
        }.RunAsync();
        Assert.True(ran.Code == 0, $"{program} failed: {ran.Text}");
    }

    /// <summary>Puts a package of the program among the files.</summary>
    public Task PackageAsync(string version) => RunAsync(
        Path.Combine(Checkout.Root, "eng", "package"),
        "--binary", Program, "--version", version, "--format", "deb", "--fast", "--output", Files);

    /// <summary>Boots hosts with the addresses 192.0.2.1, 192.0.2.2 and so on.</summary>
    /// <param name="packages">What they have beyond Debian's base, separated by commas.</param>
    /// <param name="slowClock">How many times slower their clocks run, as with eng/vm.</param>
    public async Task BootAsync(string[] names, string packages = "", int slowClock = 1)
    {
        string disk = $"{Files}.img";
        File.Copy(Path.Combine(Checkout.Root, "tests/Vm/install/writer"), Path.Combine(Files, "writer"));
        await RunAsync("mke2fs", "-q", "-t", "ext4", "-O", "^has_journal", "-d", Files, disk, "1G");
        _hosts.AddRange(names.Select((name, i) => new InstallHost(
            name, _directory.FullName, $"192.0.2.{i + 1}", Cable, disk, packages, $"{slowClock}")));
        await Task.WhenAll(_hosts.Select(async host =>
        {
            await host.BootAsync();
            await host.DoAsync("mount -o ro /dev/vdb /mnt && cp /mnt/[qw]* . && umount /mnt");
        }));
    }

    /// <summary>Types the commands of the page's next section, which must have this heading.</summary>
    /// <param name="only">The host to type into, where the page says "one host at a time".</param>
    public async Task FollowAsync(string section, InstallHost? only = null)
    {
        InstallStep[] steps = [.. _steps.TakeWhile(step => step.Section == section)];
        Assert.True(steps.Length > 0, $"the page's next commands are not under '{section}'");
        foreach (InstallStep step in steps)
        {
            InstallHost[] hosts = only is null ? [.. _hosts.Where(host => step.IsFor(host.Name))] : [only];
            Assert.NotEmpty(hosts);
            await Task.WhenAll(hosts.Select(host => TypeAsync(host, step)));
        }

        if (only is null || only == _hosts[^1])
        {
            Skip(section);
        }
    }

    /// <summary>Passes over a section whose commands are not for these hosts.</summary>
    public void Skip(string section)
    {
        while (_steps.TryPeek(out InstallStep? step) && step.Section == section)
        {
            _steps.Dequeue();
        }
    }

    /// <summary>Starts install/writer on a host.</summary>
    public static async Task StartWriterAsync(InstallHost host, string directory)
    {
        await host.DoAsync($"mkdir {directory} && touch {directory}/sums && " +
            $"systemd-run -q --unit writer --remain-after-exit --working-directory {directory} ~/writer");
        await AwaitWritesAsync(host, directory);
    }

    /// <summary>Waits until the writer has written and verified some more files.</summary>
    public static Task AwaitWritesAsync(InstallHost host, string directory) => host.DoAsync(
        $"(n=$(wc -l <{directory}/sums); until (($(wc -l <{directory}/sums) > n + 2)); do " +
        "systemctl is-active -q writer || { journalctl --no-pager -u writer; exit 1; }; sleep 0.5; done)");

    /// <summary>Stops the writer, which must have met no error.</summary>
    public static async Task StopWriterAsync(InstallHost host) => Assert.Equal("exited", await host.DoAsync(
        "touch /run/writer.stop; while s=$(systemctl show -P SubState writer); [ $s = running ]; " +
        "do sleep 0.5; done; echo $s"));

    /// <summary>Checks that all pages were typed, and that no kernel has met an error.</summary>
    /// <param name="hasFenced">Whether devices were taken from their users.</param>
    public void AssertFinished(bool hasFenced = false)
    {
        Assert.Empty(_steps);
        string errors =
            hasFenced ? "BUG: |Oops: " : "I/O error.*ublkb|EXT4-fs error|BUG: |Oops: |WARNING: CPU";
        Assert.All(_hosts, host => Assert.DoesNotMatch(errors, host.KernelLog));
    }

    public void Dispose()
    {
        _hosts.ForEach(host => host.Dispose());
        _switch.Dispose();
        _directory.Delete(recursive: true);
    }

    private async Task TypeAsync(InstallHost host, InstallStep step)
    {
        long start = Stopwatch.GetTimestamp();
        while (await TryAsync(host, step) is { } problem)
        {
            if (!step.IsRepeated || Stopwatch.GetElapsedTime(start) > s_repeatLimit)
            {
                (_, string journal) = await host.TypeAsync("journalctl --no-pager --lines 60");
                Assert.Fail($"{host.Name}, '{step.Section}': {problem}\n{journal}");
            }

            await Task.Delay(s_repeatPause);
        }
    }

    // Returns what went otherwise than the page says, or null.
    private async Task<string?> TryAsync(InstallHost host, InstallStep step)
    {
        string shown = "";
        foreach (string command in step.Commands)
        {
            // The reader pastes the token.
            string typed = command.StartsWith("qublk node join -", StringComparison.Ordinal)
                ? $"echo {InstallStep.Token} | {command}" : command;
            (int code, string output) = await host.TypeAsync(Placeholders.Aggregate(
                typed, (text, word) => text.Replace(word.Key, word.Value, StringComparison.Ordinal)));
            shown += output;
            if (code != 0)
            {
                return $"'{command}' ended with {code}:\n{output}";
            }
        }

        Match match = step.Compare(shown);
        if (match.Groups[InstallStep.Token] is { Success: true } token)
        {
            Placeholders[InstallStep.Token] = token.Value;
        }

        return match.Success ? null : $"the page shows\n{step.Output}but the terminal\n{shown}";
    }
}
