using System.CommandLine;
using System.CommandLine.Parsing;
using Ublk.Common;
using Ublk.Frontend.Ublk;
using Ublk.Local;
using Ublk.Uring;

namespace Ublk.Cli.Local;

/// <summary>The options that every local device has, whatever it serves.</summary>
internal sealed class DeviceOptions
{
    /// <summary>Creates the options.</summary>
    /// <param name="id">Help text of --id.</param>
    /// <param name="depth">Help text of --depth.</param>
    public DeviceOptions(string id, string depth)
    {
        Id = new Option<int>("--id") { Description = id, DefaultValueFactory = _ => -1 };
        Depth = new Option<int>("--depth") { Description = depth, DefaultValueFactory = _ => 128 };
        AttachOptions.Range(Id, value => value >= -1, "0 or higher");
        AttachOptions.Range(Depth, value => value is >= 1 and <= 4096, "1 to 4096");
        AttachOptions.Range(Timeout, value => value is >= 0 and <= 86400, "0 to 86400 seconds");
        AttachOptions.Range(Processor, value => value is null or (>= 0 and < 1024), "0 to 1023");
        AttachOptions.Range(FetchLoops, value => value is >= 0 and <= 64, "0 to 64");
        DataPath.AcceptOnlyFromAmong([.. Enum.GetValues<UblkDataPath>().Select(path => path.Name())]);
    }

    public Option<int> Id { get; }

    public Option<int> Depth { get; }

    public Option<DirectMode> Direct { get; } = new("--direct")
    {
        Description = "Bypass the page cache (O_DIRECT)",
        DefaultValueFactory = _ => DirectMode.Auto,
    };

    public Option<string> AutoBuffers { get; } = AttachOptions.OnOff("--auto-buffers",
        "Read directly into the request's pages if the kernel supports it");

    public Option<string> DataPath { get; } = new("--data-path")
    {
        Description = "How data moves between the kernel and the server (default: the fastest way that " +
            "the kernel has)",
    };

    public Option<int> FetchLoops { get; } = new("--fetch-loops")
    {
        Description = "Additional threads that only take requests from the kernel and answer them, 0 to 64",
    };

    public Option<double> Timeout { get; } = new("--request-timeout")
    {
        Description = "Seconds after which a request fails with a time-out; 0 for never. " +
            "With a limit, reads are copied",
    };

    public Option<int?> Processor { get; } = new("--cpu")
    {
        Description = "Processor for the serving thread; further threads get the next ones",
    };

    public Option<string?> Link { get; } = new("--link")
    {
        Description = "Symbolic link that is created and removed with the device: a stable path for mounts",
    };

    /// <summary>What the user asked for.</summary>
    public LocalOptions Read(ParseResult parse) => new()
    {
        DeviceId = parse.GetValue(Id),
        Direct = parse.GetValue(Direct),
        Depth = parse.GetValue(Depth),
        AutoBuffers = parse.GetValue(AutoBuffers) == "on",
        DataPath = PathOf(parse.GetValue(DataPath)),
        FetchLoops = parse.GetValue(FetchLoops),
        RequestTimeoutSeconds = parse.GetValue(Timeout),
        Processor = parse.GetValue(Processor),
        Link = parse.GetValue(Link) is { Length: > 0 } link ? LinkPath(link) : null,
    };

    /// <summary>The data path that is forced; null for none.</summary>
    public UblkDataPath? ForcedPath(CommandResult result) =>
        PathOf(result.GetResult(DataPath)?.Tokens is [Token token] ? token.Value : null);

    /// <summary>Refuses options that contradict each other.</summary>
    public void CheckClashes(CommandResult result)
    {
        if (ForcedPath(result) is not { } path)
        {
            return;
        }

        if (path.Registers() && result.GetResult(AutoBuffers)?.Tokens is [{ Value: "off" }])
        {
            result.AddError($"{DataPath.Name} {path.Name()} uses the request's pages, which " +
                $"{AutoBuffers.Name} off forbids; leave out one of them");
        }

        if (path == UblkDataPath.AutoBuffers &&
            AttachOptions.TryGet(() => result.GetValue(FetchLoops), out int loops) && loops > 0)
        {
            result.AddError($"{FetchLoops.Name} cannot be used with {DataPath.Name} {path.Name()}: the " +
                "kernel gives these only to the thread that fetches; use explicit-buffers");
        }
    }

    private static UblkDataPath? PathOf(string? name) =>
        Enum.GetValues<UblkDataPath>().Cast<UblkDataPath?>().FirstOrDefault(p => p!.Value.Name() == name);

    private static string LinkPath(string text) => !Path.Exists(text) || new FileInfo(text).LinkTarget is { }
        ? Path.GetFullPath(text)
        : throw new CommandException(
            ExitCode.Busy, $"{text} exists and is not a symbolic link", "give --link another path");
}
