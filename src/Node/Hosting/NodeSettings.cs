using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Configuration;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Node.Logging;
using Ublk.Node.Services.Host;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Volumes;
using Ublk.Uring;

namespace Ublk.Node.Hosting;

/// <summary>
/// The daemon's settings, from its configuration file (JSON), then QUBLK_ environment variables, then
/// options. Later sources override earlier ones.
/// </summary>
internal sealed record NodeSettings
{
    /// <summary>The data directory unless a setting names another.</summary>
    public const string UsualData = "/var/lib/qublk";

    /// <summary>Default path of the optional configuration file.</summary>
    public const string DefaultConfiguration = "/etc/qublk/qublk.json";

    /// <summary>The default port for remote administration.</summary>
    public const int RemotePort = NodePorts.Default + 4;

    private const string Prefix = "QUBLK_";
    private const string UsualUnitDirectory = "/run/systemd/system";

    /// <summary>The node's directory.</summary>
    public required string Data { get; init; }

    /// <summary>The run directory: sockets and other state that does not survive a reboot.</summary>
    public required string Run { get; init; }

    /// <summary>Address to listen at; the ports are those of the node's address.</summary>
    public required IPAddress Listen { get; init; }

    /// <summary>The node's address from now on; null leaves it unchanged.</summary>
    public string? Address { get; init; }

    /// <summary>Its host on a network for replication; empty for none; null leaves it unchanged.</summary>
    public string? DataAddress { get; init; }

    /// <summary>Addresses of other nodes, for a node that knows none of the current ones.</summary>
    public IReadOnlyList<string> Peers { get; init; } = [];

    /// <summary>How long an orphan is kept; null for ever.</summary>
    public TimeSpan? OrphanLife { get; init; }

    /// <summary>How much of the disk snapshots may take.</summary>
    public SnapshotRoom SnapshotRoom { get; init; } = SnapshotRoom.Default;

    /// <summary>How much of the data directory's filesystem is promised to no replica.</summary>
    public SnapshotRoom KeepFree { get; init; } = new(0);

    /// <summary>Bytes for writes in flight, for each attached volume.</summary>
    public required long WindowBytes { get; init; }

    /// <summary>Bytes for writes that paused replicas still need, for all volumes together.</summary>
    public long BacklogBytes { get; init; }

    /// <summary>The most bytes of one replica that have write intents.</summary>
    public long HotSetBytes { get; init; } = DefaultHotSetBytes;

    /// <summary>Whether image I/O bypasses the page cache.</summary>
    public required DirectMode Direct { get; init; }

    /// <summary>Whether bulk writes yield to the commits of volumes attached here.</summary>
    public OnOff Pacing { get; init; }

    /// <summary>Whether a busy I/O thread polls for a moment before it sleeps.</summary>
    public OnOff Polling { get; init; }

    /// <summary>Whether a data directory in memory, or a disk that sends no flushes, is accepted.</summary>
    public OnOff Volatile { get; init; }

    /// <summary>Whether spare replicas may get short writes in batches.</summary>
    public OnOff Batching { get; init; }

    /// <summary>Whether replication may leave TLS after its handshake, for records of our own.</summary>
    public OnOff FastRecords { get; init; }

    /// <summary>How long a write may wait for its batch. Longer waits save no more.</summary>
    public TimeSpan BatchDelay => Batching == OnOff.On ? TimeSpan.FromMilliseconds(1) : TimeSpan.Zero;

    /// <summary>Threads that do the I/O, each for some of the volumes.</summary>
    public required int Loops { get; init; }

    /// <summary>Processor of the first I/O thread; the others use the next ones. Null for any.</summary>
    public int? Processor { get; init; }

    public required LogFormat LogFormat { get; init; }

    /// <summary>Program to run on volume events (<see cref="VolumeHook"/>); null for none.</summary>
    public string? Hook { get; init; }

    /// <summary>Units that services may start here, beside those of <see cref="ServicePermits"/>.</summary>
    public IReadOnlyList<string> ServiceUnits { get; init; } = [];

    /// <summary>The same for the places at which they may mount their volumes.</summary>
    public IReadOnlyList<string> ServiceMounts { get; init; } = [];

    /// <summary>Where systemd finds the units that the daemon writes for services.</summary>
    public string UnitDirectory { get; init; } = UsualUnitDirectory;

    /// <summary>The configuration file, which need not exist.</summary>
    public string Configuration { get; init; } = DefaultConfiguration;

    public ServiceSettings Services => new(Run, UnitDirectory, new(
        Path.Combine(Path.GetDirectoryName(Configuration)!, "service-permits"),
        [.. ServiceUnits, .. ServiceMounts]));

    /// <summary>Lifetime of the node certificates that this node issues.</summary>
    public required TimeSpan CertificateLife { get; init; }

    /// <summary>Delays before volumes fail over and replicas are rebuilt.</summary>
    public required ControlOptions Control { get; init; }

    /// <summary>How long status, lists and metrics wait for another node.</summary>
    public required TimeSpan StatusTimeout { get; init; }

    /// <summary>The drills in which this node takes part.</summary>
    public DrillConsent Drills { get; init; }

    /// <summary>Where the node serves its metrics and status page; null for nowhere.</summary>
    public IPEndPoint? Web { get; init; }

    /// <summary>Where the node serves the admin API over HTTPS; null for nowhere.</summary>
    public IPEndPoint? Remote { get; init; }

    /// <summary>Where the node serves NVMe/TCP; null for nowhere.</summary>
    public IPEndPoint? Nvme { get; init; }

    /// <summary>Who is told of this node's events: webhooks (HTTP URLs) and programs (file URLs).</summary>
    public IReadOnlyList<Uri> Notify { get; init; } = [];

    /// <summary>The least severity of the events of which they are told.</summary>
    public EventSeverity NotifySeverity { get; init; } = EventSeverity.Warning;

    /// <summary>Whether the node exports metrics and traces over OTLP.</summary>
    public Telemetry Telemetry { get; init; }

    /// <summary>Path of the admin API's socket.</summary>
    public string AdminSocket => Admin.AdminSocket.In(Run);

    /// <summary>Reads the settings.</summary>
    /// <param name="file">The configuration file; null for the default one, which need not exist.</param>
    /// <param name="options">Options that were given, by their names without dashes.</param>
    /// <exception cref="CommandException">A value is wrong, or a name is unknown.</exception>
    public static NodeSettings Read(string? file, IReadOnlyDictionary<string, string?> options)
    {
        IConfigurationRoot configuration = Load(file, options);
        string usualRun = configuration["RUN_DIR"] is { Length: > 0 } given ? given : "/run/qublk";
        IPAddress listen = Parse(configuration, "listen", IPAddress.Any, TryAddress, "an IP address");
        return new NodeSettings
        {
            Configuration = Path.GetFullPath(file ?? DefaultConfiguration),
            Data = Parse(configuration, "data", UsualData, TryPath, "a path"),
            Run = Path.GetFullPath(Parse(configuration, "run", usualRun, TryPath, "a path")),
            Listen = listen,
            Address = Parse<string?>(configuration, "address", null, TryNode, "HOST or HOST:PORT"),
            DataAddress = Parse<string?>(
                configuration, Spelled(configuration, "data-address"), null, TryHost,
                "a host name or IP address without a port"),
            Peers = Parse<string[]>(configuration, "peers", [], TryNodes,
                "addresses with commas between them"),
            OrphanLife = Parse<TimeSpan?>(
                configuration, "orphans", TimeSpan.FromDays(7), TryOrphanLife, "1s to 365d, or never"),
            SnapshotRoom = ShareOf(configuration, "snapshot-room", SnapshotRoom.Default),
            KeepFree = ShareOf(configuration, "keep-free", new(0)),
            WindowBytes = Parse(configuration, "window", 32L << 20, TryWindow,
                $"a size of {Sizes.Format(MinWindowBytes)} to {Sizes.Format(MaxWindowBytes)}"),
            BacklogBytes = BacklogOf(configuration),
            HotSetBytes = Parse(configuration, Spelled(configuration, "hot-set"), DefaultHotSetBytes,
                TryHotSet, $"a size of {Sizes.Format(MinHotSetBytes)} to {Sizes.Format(MaxHotSetBytes)}"),
            Direct = Parse(configuration, "direct", DirectMode.Auto, TryEnum, "auto, on or off"),
            Volatile = Parse(configuration, "volatile", OnOff.Off, TryEnum, "on or off"),
            Pacing = Parse(configuration, "pacing", OnOff.On, TryEnum, "on or off"),
            Batching = Parse(configuration, "batching", OnOff.On, TryEnum, "on or off"),
            FastRecords = Parse(
                configuration, Spelled(configuration, "fast-records"), OnOff.On, TryEnum, "on or off"),
            Polling = Parse(configuration, "polling", OnOff.On, TryEnum, "on or off"),
            Loops = Parse(
                configuration, "loops", Math.Clamp(Environment.ProcessorCount / 2, 1, MostLoops), TryLoops,
                $"a number of threads, 1 to {MostLoops}"),
            Processor = Parse<int?>(
                configuration, "processor", null, TryProcessor, "the number of a processor"),
            LogFormat = Parse(configuration, "log", DefaultFormat(), TryEnum, "text, journal or json"),
            Hook = Parse<string?>(
                configuration, "hook", null, TryProgram, "the absolute path of an existing program"),
            ServiceUnits =
                ListOf(configuration, "service-units", ServiceRules.FullUnit, ServiceRules.ProblemOfUnit),
            ServiceMounts =
                ListOf(configuration, "service-mounts", ServiceRules.PlainPath, ServiceRules.ProblemOfMount),
            UnitDirectory = Parse(
                configuration, Spelled(configuration, "unit-directory"), UsualUnitDirectory, TryPath,
                "a path"),
            CertificateLife = Parse(
                configuration, "certificates", ClusterAuthority.NodeLife, TryLife, "1m to 365d"),
            Control = ControlOf(configuration),
            StatusTimeout = Parse(
                configuration, Spelled(configuration, "status-timeout"), TimeSpan.FromMilliseconds(350),
                TryStatusTimeout, "a number of seconds, from 0.1s to 2s"),
            Drills = Parse(configuration, "drills", DrillConsent.Off, TryEnum, "off, volume or node"),
            Web = Parse<IPEndPoint?>(configuration, "web", null, TryWeb,
                $"off, or an IP address with or without a port, such as 127.0.0.1:{WebPort}"),
            Remote = ListenerOf(configuration, "remote", listen, RemotePort),
            Nvme = ListenerOf(configuration, "nvme", listen, NvmePort.Default),
            Notify = Parse<Uri[]>(configuration, "notify", [], TryReceivers, "receivers"),
            NotifySeverity = Parse(
                configuration, Spelled(configuration, "notify-severity"), EventSeverity.Warning, TryEnum,
                "note, warning or critical"),
            Telemetry = Parse(configuration, "telemetry", Telemetry.Off, TryEnum, "off or otlp"),
        };
    }

    private static IConfigurationRoot Load(string? file, IReadOnlyDictionary<string, string?> options)
    {
        if (file is not null && !File.Exists(file))
        {
            throw new CommandException(ExitCode.NotFound, $"there is no configuration file {file}");
        }

        string path = Path.GetFullPath(file ?? DefaultConfiguration);
        try
        {
            CheckFile(path);
            return new ConfigurationBuilder()
                .AddJsonFile(path, optional: true, reloadOnChange: false)
                .AddEnvironmentVariables(Prefix)
                .AddInMemoryCollection(options)
                .Build();
        }
        catch (Exception damaged) when (damaged is InvalidDataException or FormatException)
        {
            throw new CommandException(
                ExitCode.Usage, $"{path} is not valid JSON: {damaged.GetBaseException().Message}");
        }
    }

    private static SnapshotRoom ShareOf(IConfigurationRoot configuration, string name, SnapshotRoom usual) =>
        Parse(configuration, Spelled(configuration, name), usual, SnapshotRoom.TryParse,
            "0% to 100%, or a size of at least 1M");

    private static string[] ListOf(
        IConfigurationRoot configuration, string name, Func<string, string> plain,
        Func<string, string?> problemOf)
    {
        string text =
            TextOf(configuration, name) ?? TextOf(configuration, Spelled(configuration, name)) ?? "";
        string[] items = [.. text.Split([',', ' '], StringSplitOptions.RemoveEmptyEntries).Select(plain)];
        return items.Select(problemOf).OfType<string>().FirstOrDefault() is { } problem
            ? throw new CommandException(ExitCode.Usage, $"{name}: {problem}") : items;
    }

    private static ControlOptions ControlOf(IConfigurationRoot configuration)
    {
        var usual = new ControlOptions();
        int silenceMs = Parse(configuration, "silence", usual.SilenceMs, TrySilence, "1.8s to 10m");
        return usual with
        {
            SilenceMs = silenceMs,
            PausingMs = Math.Max(silenceMs, usual.PausingMs),
            UnheardMs = Math.Max(silenceMs, usual.UnheardMs),
            RebuildMs = Parse(configuration, "rebuild", usual.RebuildMs, TryRebuild, "1m to 30d, or never"),
            RebuildSlots = Parse(
                configuration, Spelled(configuration, "rebuild-slots"), usual.RebuildSlots, TrySlots,
                "1 to 64"),
        };
    }

    // With 'on', clients of IPv4 and IPv6 are served unless 'listen' names one address.
    private static IPEndPoint? ListenerOf(
        IConfigurationRoot configuration, string name, IPAddress listen, int port) =>
        Spelling.TruthOf(configuration[name]) switch
        {
            true => new IPEndPoint(
                listen.Equals(IPAddress.Any) && Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : listen, port),
            false => null,
            null => Parse<IPEndPoint?>(
                configuration, name, null, (text, out place) => TryListener(text, port, out place),
                $"on, off, or an IP address with or without a port, such as 0.0.0.0:{port}"),
        };

    // The name of an environment variable cannot have a dash.
    private static string Spelled(IConfigurationRoot configuration, string name) =>
        configuration[name] is null ? name.Replace('-', '_') : name;

    private const int WebPort = NodePorts.Default + 3;
    private const int MostLoops = 64;
    private const long MinHotSetBytes = 64L << 20;
    private const long DefaultHotSetBytes = 16L << 30;
    private const long MaxHotSetBytes = 256L << 30;
    private const long MinWindowBytes = 8L << 20;
    private const long MaxWindowBytes = 1L << 30;

    /// <summary>The names of all settings.</summary>
    public static IReadOnlyList<string> Names => s_names;

    private static readonly string[] s_names =
        [
            "data", "run", "listen", "window", "direct", "loops", "processor", "log", "hook", "silence",
            "rebuild", "certificates", "address", "data-address", "peers", "orphans", "drills", "pacing",
            "web", "notify", "notify-severity", "telemetry", "polling", "remote", "snapshot-room", "batching",
            "fast-records", "status-timeout", "rebuild-slots", "backlog", "hot-set", "keep-free", "nvme",
            "service-units", "service-mounts", "unit-directory", "volatile",
        ];

    private delegate bool Parser<T>(string text, out T value);

    private static LogFormat DefaultFormat() =>
        Environment.GetEnvironmentVariable("JOURNAL_STREAM") is { Length: > 0 } ? LogFormat.Journal
        : LogFormat.Text;

    private static void CheckFile(string path)
    {
        IConfigurationRoot alone = new ConfigurationBuilder()
            .AddJsonFile(path, optional: true, reloadOnChange: false).Build();

        // The URL of a webhook is its password.
        if (TextOf(alone, "notify")?.Contains("://", StringComparison.Ordinal) == true)
        {
            PrivateFile.CloseToOthers(path);
        }

        foreach (IConfigurationSection one in alone.GetChildren())
        {
            if (!s_names.Contains(one.Key, StringComparer.OrdinalIgnoreCase))
            {
                throw new CommandException(ExitCode.Usage,
                    $"{path}: there is no setting '{one.Key}'",
                    Spelling.Suggest(one.Key, s_names) ?? $"use one of {string.Join(", ", s_names)}");
            }
        }
    }

    private static T Parse<T>(
        IConfigurationRoot configuration, string name, T usual, Parser<T> parser, string expected)
    {
        if (TextOf(configuration, name) is not { } text)
        {
            return usual;
        }

        if (name is "orphans" or "certificates" or "silence" or "rebuild" &&
            Durations.AmbiguityOf(text) is { } readings)
        {
            throw new CommandException(ExitCode.Usage, $"{name}: {readings}");
        }

        foreach (string spelling in SpellingsOf(text))
        {
            if (parser(spelling, out T value))
            {
                return value;
            }
        }

        IEnumerable<string> words = typeof(T).IsEnum
            ? Enum.GetNames(typeof(T)).Select(word => word.ToLowerInvariant())
            : ((string[])["off", "never"]).Where(word => parser(word, out _));
        throw new CommandException(
            ExitCode.Usage, $"{name}: '{text}' is not {expected}", Spelling.Suggest(text, words));
    }

    // A JSON array is read like a list with commas.
    private static string? TextOf(IConfigurationRoot configuration, string name)
    {
        string[] items = [.. configuration.GetSection(name).GetChildren().Select(item => item.Value ?? "")];
        return configuration[name] ?? (items.Length > 0 ? string.Join(',', items) : null);
    }

    // JSON's false is off, or never for a setting that has that word instead.
    private static string[] SpellingsOf(string text) => Spelling.TruthOf(text) switch
    {
        true => [text, "on"],
        false => [text, "off", "never"],
        null when text.Equals("never", StringComparison.OrdinalIgnoreCase) => [text, "never"],
        null => [text],
    };

    private static bool TryAddress(string text, out IPAddress address)
    {
        bool isOne = IPAddress.TryParse(text, out IPAddress? parsed);
        address = parsed ?? IPAddress.Any;
        return isOne;
    }

    private static bool TryWeb(string text, out IPEndPoint? web) => TryListener(text, WebPort, out web);

    private static bool TryListener(string text, int usualPort, out IPEndPoint? place)
    {
        // A number alone would pass as an address.
        text = text.Replace("localhost", "127.0.0.1", StringComparison.Ordinal);
        bool isAddress = IPEndPoint.TryParse(text, out place) && text.AsSpan().ContainsAny('.', ':');
        place = place is { Port: 0 } ? new IPEndPoint(place.Address, usualPort) : place;
        return isAddress || text is "off" or "";
    }

    // The error does not repeat the text: the URL of a webhook is often a secret. A program need not
    // exist: if it is removed one day, the daemon must still restart.
    private static bool TryReceivers(string text, out Uri[] receivers)
    {
        receivers =
        [
            .. text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries).Select(
                (part, index) => Uri.TryCreate(part, UriKind.Absolute, out Uri? uri) &&
                    uri.Scheme is "file" or "http" or "https" ? uri
                    : throw new CommandException(ExitCode.Usage,
                        $"notify: receiver {index + 1} is not an HTTP URL or the absolute path of a program",
                        "write %2C for a comma")),
        ];
        return true;
    }

    private static bool TryPath(string text, out string path) => (path = text).Length > 0;

    private static bool TryNode(string text, out string? address) =>
        (address = NodePorts.Normalize(text)) is not null;

    private static bool TryHost(string text, out string? host) => (host = text) is "" ||
        NodePorts.IsHost(text);

    private static bool TryNodes(string text, out string[] addresses)
    {
        string[] parts = text.Split([',', ' '], StringSplitOptions.RemoveEmptyEntries);
        addresses = [.. parts.Select(NodePorts.Normalize).OfType<string>()];
        return addresses.Length == parts.Length;
    }

    private static bool TryOrphanLife(string text, out TimeSpan? life)
    {
        bool isOne = Durations.TryParse(text, out long seconds) && seconds <= 365 * 86_400;
        life = isOne ? TimeSpan.FromSeconds(seconds) : null;
        return isOne || text == "never";
    }

    private static bool TryWindow(string text, out long bytes) =>
        Sizes.TryParse(text, out bytes) && bytes is >= MinWindowBytes and <= MaxWindowBytes;

    // The runtime counts the host's memory, or three quarters of the control group's limit. The default
    // leaves room for the windows and all else; no value may take so much that the daemon is killed.
    private static long BacklogOf(IConfigurationRoot configuration)
    {
        long memory = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes >> 23 << 23;
        long usual = Math.Min(512L << 20, memory / 8);
        return Math.Min(memory / 2, Parse(configuration, "backlog", usual, TryBacklog, "8M to 64G, or off"));
    }

    private static bool TryBacklog(string text, out long bytes)
    {
        bytes = 0;
        return text.Equals("off", StringComparison.OrdinalIgnoreCase) ||
            (Sizes.TryParse(text, out bytes) && bytes is >= MinWindowBytes and <= 64L << 30);
    }

    private static bool TryHotSet(string text, out long bytes) =>
        Sizes.TryParse(text, out bytes) && bytes is >= MinHotSetBytes and <= MaxHotSetBytes;

    private static bool TryEnum<T>(string text, out T value) where T : struct, Enum =>
        Enum.TryParse(text, ignoreCase: true, out value) && text.Trim().All(char.IsAsciiLetter);

    private static bool TryProgram(string text, out string? program)
    {
        program = text;
        return Path.IsPathRooted(text) && File.Exists(text);
    }

    private static bool TrySilence(string text, out int milliseconds)
    {
        milliseconds = Durations.SecondsOf(text) is >= 1.8m and <= 600 and { } seconds
            ? (int)(seconds * 1000) : 0;
        return milliseconds > 0;
    }

    private static bool TryStatusTimeout(string text, out TimeSpan timeout)
    {
        decimal seconds = Durations.SecondsOf(text) is >= 0.1m and <= 2 and { } given ? given : 0;
        timeout = TimeSpan.FromSeconds((double)seconds);
        return seconds > 0;
    }

    private static bool TryRebuild(string text, out long milliseconds)
    {
        bool isOne = Durations.TryParse(text, out long seconds) && seconds is >= 60 and <= 30 * 86_400;
        milliseconds = isOne ? seconds * 1000 : 0;
        return isOne || text == "never";
    }

    private static bool TryLife(string text, out TimeSpan life)
    {
        bool isOne = Durations.TryParse(text, out long seconds) && seconds is >= 60 and <= 365 * 86_400;
        life = isOne ? TimeSpan.FromSeconds(seconds) : default;
        return isOne;
    }

    private static bool TrySlots(string text, out int slots) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out slots) &&
        slots is >= 1 and <= 64;

    private static bool TryLoops(string text, out int loops) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out loops) &&
        loops is >= 1 and <= MostLoops;

    private static bool TryProcessor(string text, out int? processor)
    {
        bool isOne = int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int number) &&
            number < Environment.ProcessorCount;
        processor = isOne ? number : null;
        return isOne;
    }
}
