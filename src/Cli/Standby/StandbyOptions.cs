using System.CommandLine;
using Ublk.Cli.Access;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Standby;

/// <summary>The settings of a standby, as options and as the keys of a volume file.</summary>
internal sealed class StandbyOptions
{
    public const string From = "from", Every = "every", Keep = "keep", KeepHourly = "keep-hourly";
    public const string Limit = "limit-bandwidth";

    private readonly Option<string?> _from = new($"--{From}")
    {
        Description = "The access to the other cluster: the path of its file, or a name from 'access import'",
        HelpName = "ACCESS",
    };

    private readonly Option<long> _every = new($"--{Every}")
    {
        Description = "How often the standby fetches the changes (default: 1m)", HelpName = "DURATION",
        CustomParser = ArgumentParsers.Duration,
    };

    private readonly Option<int?> _keep = new($"--{Keep}")
    {
        Description = "Keep the N newest recovery points as snapshots (default: 5)", HelpName = "N",
    };

    private readonly Option<int?> _keepHourly = new($"--{KeepHourly}")
    {
        Description = "Also keep the first recovery point of each of the last N hours (default: 24)",
        HelpName = "N",
    };

    private readonly Option<long?> _limit = LimitOption("received");

    /// <param name="what">Which bytes it limits.</param>
    public static Option<long?> LimitOption(string what) => new($"--{Limit}")
    {
        Description = $"Maximum bytes {what} per second, with K, M, G; or none (the default)",
        HelpName = "SIZE",
        CustomParser = result =>
        {
            string? readings = Sizes.AmbiguityOfRate(result.Tokens[0].Value);
            long? limit = readings is null ? LimitOf(result.Tokens[0].Value) : null;
            if (limit is null)
            {
                result.AddError($"--{Limit}: {readings ?? "write a size such as 10M, or none"}");
            }

            return limit;
        },
    };

    /// <summary>Reads a limit; null if it is not valid.</summary>
    public static long? LimitOf(string text) =>
        text.Trim().Equals("none", StringComparison.OrdinalIgnoreCase) ? 0 : VolumeSetting.BandwidthOf(text);

    /// <summary>The text of the access file that a name or a path means.</summary>
    public static string AccessOf(string from) =>
        AccessFile.CheckedForStandby(AccessFiles.Read(AccessFiles.Find(from)).Text());

    /// <summary>How a standby differs from the settings that are given.</summary>
    public static IEnumerable<Difference> DifferencesOf(StandbySettings wanted, StandbyView now) =>
        Difference.Among(
            (Every, $"{now.EverySeconds}s", wanted.EverySeconds is { } every ? $"{every}s" : null),
            (Keep, $"{now.Keep}", wanted.Keep is { } keep ? $"{keep}" : null),
            (KeepHourly, $"{now.KeepHourly}", wanted.KeepHourly is { } hours ? $"{hours}" : null),
            (Limit, TextOf(now.LimitBytesPerSecond), TextOf(wanted.LimitBytesPerSecond)));

    /// <summary>How a standby differs from a request in what cannot be changed.</summary>
    public static IEnumerable<Difference> FixedDifferencesOf(StandbyRequest wanted, StandbyView now) =>
        Difference.Among(
            ("the group", StandbyTables.NameOf(now), string.Join(',', wanted.Volumes)),
            ("source", string.Join(',', now.Sources),
                wanted.Sources is { } sources ? string.Join(',', sources) : null));

    public static string? TextOf(long? limit) =>
        limit switch { null => null, 0 => "none", _ => Apply.VolumeExport.SizeText(limit.Value) };

    public Command AddTo(Command command, bool needsAccess)
    {
        _from.Required = needsAccess;
        Array.ForEach<Option>([_from, _every, _keep, _keepHourly, _limit], command.Options.Add);
        return command;
    }

    /// <summary>Adds the settings of a command line to a request.</summary>
    public T Given<T>(AdminSession session, T request) where T : StandbySettings => request with
    {
        Access = session.Value(_from) is { } from ? AccessOf(from) : null,
        EverySeconds = session.Value(_every) is > 0 and long seconds ? seconds : null,
        Keep = session.Value(_keep), KeepHourly = session.Value(_keepHourly),
        LimitBytesPerSecond = session.Value(_limit),
    };
}
