using System.CommandLine;
using Ublk.Cli.Events;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.Node.Hosting;
using Ublk.Node.Monitoring;

namespace Ublk.Cli.Support;

/// <summary>The verb <c>support</c>: one archive for a fault report.</summary>
internal static class SupportCommand
{
    private const string Settings = "settings.json";
    private const long UsualSeconds = 7 * 86_400;

    private static readonly Option<string?> s_output = new("--output")
    {
        Description = "The new archive (default: qublk-support-HOST-TIME.tar.gz in this directory)",
        HelpName = "FILE",
    };

    private static readonly Option<bool> s_list = new("--list")
    {
        Description = "Only list what the archive would hold",
    };

    private static readonly Option<long> s_since = new("--since")
    {
        Description = "Include the events and logs of this period (default: 7d)",
        HelpName = "DURATION", CustomParser = ArgumentParsers.Duration,
    };

    private static readonly Option<string?> s_data = new("--data")
    {
        Description = "The node's data directory (default: that of the daemon's settings)",
        HelpName = "DIRECTORY",
    };

    public static Command Build() => new Verb("support", "Collect logs and state for a bug report",
        "The archive contains no keys, tokens or volume data.",
        examples: ["support --since 2d --output support.tar.gz"])
    {
        s_output, s_list, s_since, s_data,
    }.AsksDaemon().Runs(async session =>
    {
        try
        {
            return await RunAsync(session);
        }
        catch (OperationCanceledException) when (session.Ended.IsCancellationRequested)
        {
            return session.Output.Fail(ExitCode.Interrupted, "stopped; nothing was written");
        }
    });

    private static async Task<int> RunAsync(AdminSession session)
    {
        TimeProvider time = session.Context.Time;
        DateTimeOffset now = time.GetUtcNow();
        string name = $"qublk-support-{Environment.MachineName}-{now:yyyyMMdd-HHmmss}";
        if (session.Value(s_list) && session.Value(s_output) is not null)
        {
            throw new CommandException(
                ExitCode.Usage, "--list writes nothing", "leave out --output or --list");
        }

        string? path = session.Value(s_list) ? null
            : Path.GetFullPath(session.Value(s_output) ?? $"{name}.tar.gz");
        if (path is not null)
        {
            SupportArchive.Check(path);
        }

        string? given = session.Value(s_data) is { } directory ? Path.GetFullPath(directory) : null;
        DateTimeOffset since =
            EventsCommand.Ago(session.Value(s_since) is > 0 and var ago ? ago : UsualSeconds, time);
        var contents = new SupportContents(time, session.Ended);
        string run = Path.GetDirectoryName(AdminVerb.PathOf(session.Parse))!;
        string? known = await AddSettingsAsync(contents, run);
        await new NodeFacts(contents, session.Cluster, given ?? known, time).AddAsync(since);
        await HostFacts.AddAsync(contents, since, time);
        session.Output.Say(contents.Describe());
        if (path is not null)
        {
            SupportArchive.Write(path, SupportArchive.Pack(name, contents, now), session.Ended);
            session.Output.Say($"\nwritten: {path}");
        }

        return session.Output.Answer(
            new SupportReport(path, contents.Files, contents.Missing), SupportJson.Default.SupportReport,
            static (_, _) => { });
    }

    // Returns the data directory that they name.
    private static async Task<string?> AddSettingsAsync(SupportContents contents, string run)
    {
        Dictionary<string, string?>? settings = null;
        bool hasRun = File.Exists(Path.Combine(run, ShownSettings.FileName));
        await contents.AddAsync(Settings,
            hasRun ? "the settings with which the daemon last started"
                : "the settings of the configuration file; those of a daemon are not known",
            TimeSpan.FromSeconds(15),
            _ => Task.FromResult(
                ShownSettings.TextOf(settings = hasRun ? ShownSettings.Read(run) : Configured())));
        return settings?.GetValueOrDefault("data");
    }

    private static Dictionary<string, string?> Configured()
    {
        try
        {
            return ShownSettings.Of(
                NodeSettings.Read(null, new Dictionary<string, string?>(StringComparer.Ordinal)));
        }
        catch (CommandException)
        {
            // Its message may quote a secret.
            throw new CommandException(
                ExitCode.Usage, "the settings are invalid", "'qublk serve' says why");
        }
    }
}
