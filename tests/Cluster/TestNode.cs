using System.Diagnostics;
using System.Net.Sockets;
using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>
/// A daemon with a data and a run directory of its own, started and ended as often as a test wants.
/// </summary>
/// <param name="address">Its IP address.</param>
/// <param name="directory">Where its files are.</param>
/// <param name="space">The network namespace that it runs in; null for that of the tests.</param>
internal sealed class TestNode(string name, string address, string directory, string? space = null)
    : IAsyncDisposable
{
    private readonly HttpClient _admin = new(new SocketsHttpHandler
    {
        UseProxy = false,
        PooledConnectionLifetime = TimeSpan.Zero,
        ConnectCallback = async (_, cancellationToken) =>
        {
            var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
            string path = Path.Combine(directory, "run", "admin.sock");
            await socket.ConnectAsync(new UnixDomainSocketEndPoint(path), cancellationToken);
            return new NetworkStream(socket, ownsSocket: true);
        },
    })
    {
        BaseAddress = new Uri("http://localhost/v1/"), Timeout = Wait.Limit,
    };

    private Process? _process;

    public string Name => name;

    /// <summary>Its IP address.</summary>
    public string Address { get; set; } = address;

    /// <summary>Whether it joins as a witness.</summary>
    public bool IsWitness { get; set; }

    public string Data { get; } = Path.Combine(directory, "data");

    public string Run { get; } = Path.Combine(directory, "run");

    public string Log { get; } = Path.Combine(directory, "log");

    /// <summary>The daemon.</summary>
    public int ProcessId => _process!.Id;

    /// <summary>Whether the daemon runs, stopped or not.</summary>
    public bool IsRunning => _process is { HasExited: false };

    /// <summary>Whether its directory belongs to a node.</summary>
    public bool IsNodes => File.Exists(Path.Combine(Data, "node.json"));

    /// <summary>Where NBD clients find a volume that is attached here.</summary>
    public string SocketOf(string volume) => Path.Combine(Run, "volumes", $"{volume}.nbd");

    /// <summary>Additional settings of the daemon, used from its next start.</summary>
    public Dictionary<string, string> Settings { get; } = new(StringComparer.Ordinal);

    /// <summary>
    /// Whether the daemon keeps the default status-timeout, which a healthy node may miss beside other tests.
    /// </summary>
    public bool HasDefaultStatusTimeout { get; set; } = Thoroughness.IsMeasured;

    /// <summary>Whether the daemon chooses the number of its loops. Otherwise it has two.</summary>
    public bool HasDefaultLoops { get; set; }

    /// <summary>The command that starts the program for an operator's verbs.</summary>
    public string[] OperatorProgram { get; set; } = Qublk.Command;

    /// <summary>The command that starts this node's program, used from its next start.</summary>
    public string[] Program { get; set; } = Qublk.Command;

    /// <summary>Starts the daemon, and does not wait for it.</summary>
    public void Launch() => _process = Spawn(
        "serve", "--data", Data, "--log", "text", "--listen", Settings.GetValueOrDefault("listen", Address));

    /// <summary>Starts a verb on the node's host, with its settings and its log.</summary>
    public Process Spawn(params string[] verb) => Spawn(Program, verb);

    /// <summary>The same with another command for the program.</summary>
    public Process Spawn(string[] program, params string[] verb)
    {
        Directory.CreateDirectory(Run);
        // Not ip(8): its mount namespace would keep the disks of other nodes mounted.
        string[] enter = space is null ? [] : ["nsenter", $"--net=/run/netns/{space}"];
        string[] command = [.. enter, .. program, .. verb];
        var start = new ProcessStartInfo(
            "/bin/sh", ["-c", "exec \"$@\" >>\"$LOG\" 2>&1 </dev/null", "sh", .. command])
        {
            UseShellExecute = false,
        };
        start.Environment["LOG"] = Log;
        start.Environment["QUBLK_RUN_DIR"] = Run;
        start.Environment["DOTNET_TieredPGO"] = "0";
        start.Environment["QUBLK_VOLATILE"] = "on"; // A small disk is a tmpfs.
        if (!HasDefaultLoops)
        {
            start.Environment["QUBLK_LOOPS"] = "2"; // With one, nothing would have to find the right one.
        }

        if (!HasDefaultStatusTimeout)
        {
            start.Environment["QUBLK_STATUS_TIMEOUT"] = "2s";
        }

        foreach ((string setting, string value) in Settings)
        {
            start.Environment[$"QUBLK_{setting.ToUpperInvariant()}"] = value;
        }

        return Process.Start(start)!;
    }

    /// <summary>Starts the daemon, and waits until it answers and its node, if any, is running.</summary>
    public async Task StartAsync()
    {
        Launch();
        await ReadyAsync();
    }

    /// <summary>Waits until the daemon answers and its node, if any, is running.</summary>
    public Task ReadyAsync() => Wait.UntilAsync(
        async () => await TryStatusAsync() is { } status &&
            (!IsNodes || status.Member("node") is not null),
        () => $"{name} does not start{(IsRunning ? "" : ", it has ended")}");

    /// <summary>Kills the daemon.</summary>
    public async Task KillAsync()
    {
        Signals.Send(ProcessId, Signals.Kill);
        await EndedAsync();
    }

    /// <summary>Stops the daemon, which must exit cleanly.</summary>
    public async Task TerminateAsync()
    {
        Signals.Send(ProcessId, Signals.Terminate);
        int code = await EndedAsync();
        Assert.True(code == 0, $"{name} ended with {code}");
    }

    /// <summary>Freezes the daemon, and waits until it is frozen.</summary>
    public void Freeze()
    {
        Signals.Send(ProcessId, Signals.Stop);

        // On a busy host its other threads run on for some milliseconds, and serve requests.
        Assert.True(SpinWait.SpinUntil(IsFrozen, Wait.Limit), $"{name} does not stand still");
    }

    /// <summary>Resumes the daemon.</summary>
    public void Thaw() => Signals.Send(ProcessId, Signals.Continue);

    /// <summary>Waits for the daemon to exit, and returns its exit code.</summary>
    public async Task<int> EndedAsync()
    {
        using var limit = new CancellationTokenSource(Wait.Limit);
        try
        {
            await _process!.WaitForExitAsync(limit.Token);
        }
        catch (OperationCanceledException late)
        {
            throw new TimeoutException($"{name} does not end within {Wait.Limit}", late);
        }

        return _process.ExitCode;
    }

    /// <summary>Starts the daemon, which must end by itself, and say why.</summary>
    /// <param name="code">Its exit code.</param>
    /// <param name="words">Text that its message must contain.</param>
    public async Task RefusesToStartAsync(int code, params string[] words)
    {
        long before = File.Exists(Log) ? new FileInfo(Log).Length : 0;
        Launch();
        Assert.Equal(code, await EndedAsync());
        string said = ReadLog()[(int)before..];
        Assert.All(words, word => Assert.Contains(word, said, StringComparison.OrdinalIgnoreCase));
        Assert.DoesNotContain("   at ", said);
    }

    /// <summary>Runs a verb against the daemon.</summary>
    public Task<Outcome> AskAsync(params string[] arguments) =>
        Qublk.RunAsync(OperatorProgram, Run, arguments);

    /// <summary>Runs a verb against the daemon, and asserts success.</summary>
    public async Task<Outcome> DoAsync(params string[] arguments) => (await AskAsync(arguments)).Done();

    /// <summary>The output of 'qublk status --json', without starting a process.</summary>
    public Task<JsonElement> StatusAsync() => GetAsync("status");

    /// <summary>What the admin API answers.</summary>
    /// <param name="path">The route after the version prefix.</param>
    public async Task<JsonElement> GetAsync(string path)
    {
        using var document = JsonDocument.Parse(await _admin.GetStringAsync(path));
        return document.RootElement.Clone();
    }

    /// <summary>Sends a request that the admin API must refuse, and returns its status and reason.</summary>
    public async Task<(int Status, string? Reason)> RefusalOfAsync(
        string method, string path, string? json = null)
    {
        using var request = new HttpRequestMessage(HttpMethod.Parse(method), path)
        {
            Content = json is null ? null : new StringContent(json, null, "application/json"),
        };
        using HttpResponseMessage response = await _admin.SendAsync(request);
        using var problem = JsonDocument.Parse(await response.Content.ReadAsStringAsync());
        return ((int)response.StatusCode, problem.RootElement.Member("reason")?.GetString());
    }

    /// <summary>The status; null if the daemon does not answer.</summary>
    public async Task<JsonElement?> TryStatusAsync()
    {
        try
        {
            return await StatusAsync();
        }
        catch (Exception failure) when (
            failure is HttpRequestException or OperationCanceledException or SocketException or IOException)
        {
            return null;
        }
    }

    /// <summary>A volume as the daemon sees it; null if it sees none, or does not answer.</summary>
    public async Task<JsonElement?> VolumeAsync(string volume) => await TryStatusAsync() is { } status
        ? status.GetProperty("volumes").EnumerateArray()
            .Where(one => one.GetProperty("name").GetString() == volume).Cast<JsonElement?>().FirstOrDefault()
        : null;

    /// <summary>The output of 'qublk volume explain --json', without starting a process.</summary>
    public async Task<IReadOnlyList<JsonElement>> ExplainAsync(string volume)
    {
        using var document = JsonDocument.Parse(
            await _admin.GetStringAsync($"volumes/{volume}/explain"));
        return [.. document.RootElement.Clone().GetProperty("findings").EnumerateArray()];
    }

    /// <summary>The daemon's whole log.</summary>
    /// <summary>The folder of the replicas on an added disk; or, for null, in the data directory.</summary>
    public string FolderOf(string? disk) => disk is null ? Path.Combine(Data, "replicas")
        : Directory.GetDirectories(Path.Combine(directory, disk), "qublk-*").Single();

    public string ReadLog() => File.Exists(Log) ? File.ReadAllText(Log) : "";

    // The state follows the program's name, which is in parentheses (proc_pid_stat(5)).
    private bool IsFrozen() => Directory.EnumerateDirectories($"/proc/{ProcessId}/task").All(thread =>
    {
        string stat = File.ReadAllText(Path.Combine(thread, "stat"));
        return stat[stat.LastIndexOf(')') + 2] == 'T';
    });

    /// <summary>Kills the daemon and erases all that the host had.</summary>
    public async Task DestroyAsync()
    {
        await KillAsync();
        Directory.Delete(Data, recursive: true);
        Directory.Delete(Run, recursive: true);
    }

    public async ValueTask DisposeAsync()
    {
        if (IsRunning)
        {
            await KillAsync();
        }

        _process?.Dispose();
        _admin.Dispose();
    }
}
