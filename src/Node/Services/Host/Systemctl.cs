using System.ComponentModel;
using Ublk.Common;

namespace Ublk.Node.Services.Host;

/// <summary>What systemd says of a unit. The values are those of 'systemctl show'.</summary>
internal sealed record UnitFacts(
    string Name, string LoadState, string ActiveState, string UnitFileState, bool EndsAtOnce)
{
    public bool AwaitsRestart { get; init; }

    /// <summary>How often systemd has restarted it since somebody started it.</summary>
    public int Restarts { get; init; }

    /// <summary>The file from which it was loaded; empty if there is none.</summary>
    public string File { get; init; } = "";

    /// <summary>The units with PartOf= it.</summary>
    public string[] Parts { get; init; } = [];

    /// <summary>The units that start only after it.</summary>
    public string[] Before { get; init; } = [];

    /// <summary>The units that it wants, requires or triggers.</summary>
    public string[] Starts { get; init; } = [];

    /// <summary>The units that cannot run without it.</summary>
    public string[] Dependents { get; init; } = [];

    /// <summary>Its mount point; empty if it is no mount.</summary>
    public string Where { get; init; } = "";

    /// <summary>Whether it has no process of its own, and stays active whatever its parts do.</summary>
    public bool IsUmbrella { get; init; }

    /// <summary>Whether a socket or a timer starts it when it is needed.</summary>
    public bool IsOnDemand { get; init; }

    /// <summary>Whether it is a service that starts after the early boot, as the daemon does.</summary>
    public bool IsLateService { get; init; }

    public bool IsDown => ActiveState is "inactive" or "failed";

    public bool IsStopping => ActiveState == "deactivating";

    public bool HasFailed => ActiveState == "failed";

    /// <summary>The end of its name, such as ".target".</summary>
    public string Type => Path.GetExtension(Name);

    public bool IsEnabled => UnitFileState is "enabled" or "enabled-runtime";
}

/// <summary>Runs systemctl and the other programs that services need.</summary>
internal sealed class Systemctl(TimeProvider time)
{
    /// <summary>For questions. Starts and stops have the limits of their service.</summary>
    public static readonly TimeSpan Limit = TimeSpan.FromSeconds(30);

    /// <summary>Gives a command for some units, and waits for its end.</summary>
    /// <exception cref="CommandException">It has failed.</exception>
    public async Task OrderAsync(string verb, string[] units, CancellationToken over)
    {
        if (units.Length > 0 &&
            await RunAsync(["systemctl", verb, "--", .. units], Timeout.InfiniteTimeSpan, over)
            is { ExitCode: not 0 } result)
        {
            throw new CommandException(ExitCode.Failure,
                $"{Phrase.And(units)} did not {verb} ({ComplaintOf(result)})",
                $"see 'journalctl -u {Uring.ShellWord.Quote(units[0])}'");
        }
    }

    /// <exception cref="CommandException">systemd does not answer.</exception>
    public async Task<UnitFacts[]> ShowAsync(string[] units, CancellationToken over)
    {
        const string Properties = "LoadState,ActiveState,SubState,UnitFileState,Type,RemainAfterExit," +
            "NRestarts,FragmentPath,ConsistsOf,Before,DefaultDependencies,Wants,Requires,Triggers," +
            "TriggeredBy,BoundBy,RequiredBy,Where";
        string output = units.Length == 0 ? ""
            : await AskAsync(["show", $"--property={Properties}", "--", .. units], over);
        return
        [
            .. units.Zip(output.Split("\n\n"), (unit, block) =>
            {
                string Of(string property) => block.Split('\n').Select(line => line.Split('=', 2))
                    .FirstOrDefault(pair => pair[0] == property)?[^1] ?? "";
                return new UnitFacts(
                    unit, Of("LoadState"), Of("ActiveState"), Of("UnitFileState"),
                    EndsAtOnce: Of("Type") == "oneshot" && Of("RemainAfterExit") == "no")
                {
                    AwaitsRestart = Of("SubState") == "auto-restart",
                    Restarts = int.TryParse(Of("NRestarts"), out int restarts) ? restarts : 0,
                    File = Of("FragmentPath"),
                    Parts = NamesIn(Of("ConsistsOf")), Before = NamesIn(Of("Before")),
                    Starts = NamesIn($"{Of("Wants")} {Of("Requires")} {Of("Triggers")}"),
                    Dependents = NamesIn($"{Of("BoundBy")} {Of("RequiredBy")}"),
                    Where = Of("Where"), IsOnDemand = Of("TriggeredBy") != "",
                    IsUmbrella = Path.GetExtension(unit) == ".target" || Of("Type") == "oneshot",
                    IsLateService =
                        Path.GetExtension(unit) == ".service" && Of("DefaultDependencies") == "yes",
                };
            }),
        ];

        // A name with a backslash is quoted as for a shell.
        static string[] NamesIn(string list) => list.Replace(@"\\", @"\", StringComparison.Ordinal)
            .Split([' ', '"'], StringSplitOptions.RemoveEmptyEntries);
    }

    /// <summary>Some units, followed by their parts and the parts of those.</summary>
    /// <param name="isOpened">Whether a unit's parts are wanted; null for all.</param>
    /// <exception cref="CommandException">systemd does not answer.</exception>
    public async Task<UnitFacts[]> ShowWithPartsAsync(
        string[] units, CancellationToken over, Func<UnitFacts, bool>? isOpened = null)
    {
        List<UnitFacts> all = [];
        for (string[] next = units; next is not [];)
        {
            all.AddRange(await ShowAsync(next, over));
            next =
            [
                .. all.Where(isOpened ?? (_ => true)).SelectMany(unit => unit.Parts)
                    .Except(all.Select(unit => unit.Name), StringComparer.Ordinal),
            ];
        }

        return [.. all];
    }

    /// <summary>Kills what holds up the stop of some units and their parts, and returns its names.</summary>
    /// <exception cref="CommandException">systemd does not answer.</exception>
    public async Task<string[]> KillAsync(string[] units)
    {
        // The others wait for their turn, and may well stop in order.
        UnitFacts[] all = await ShowWithPartsAsync(units, default);
        bool isAnyStopping = Array.Exists(all, unit => unit.IsStopping);
        string[] left =
            [.. all.Where(unit => isAnyStopping ? unit.IsStopping : !unit.IsDown).Select(unit => unit.Name)];
        if (left is not [])
        {
            // This fails for a unit without processes, after it has killed the others.
            _ = await RunAsync(["systemctl", "kill", "--signal=KILL", "--", .. left], Limit);
        }

        return left;
    }

    /// <summary>Returns the output of a quick command.</summary>
    /// <exception cref="CommandException">It has failed.</exception>
    public async Task<string> AskAsync(string[] words, CancellationToken over = default)
    {
        ChildResult result = await RunAsync(["systemctl", .. words], Limit, over);
        return result.ExitCode == 0 ? result.Output
            : throw new CommandException(ExitCode.Failure, $"cannot ask systemd ({ComplaintOf(result)})");
    }

    /// <summary>Runs any program. One that is missing fails as it would in a shell.</summary>
    public async Task<ChildResult> RunAsync(
        string[] command, TimeSpan limit, CancellationToken over = default)
    {
        try
        {
            return await ChildProcess.Piped(command[0], command[1..]).WithEnvironment(("LC_ALL", "C"))
                .RunAsync(default, ChildProcess.AllOutput, limit, time, over);
        }
        catch (Win32Exception failure)
        {
            return new ChildResult(127, "", $"{command[0]} cannot be run: {ChildProcess.ReasonOf(failure)}");
        }
    }

    public static string ComplaintOf(ChildResult result) => result.ExitCode is null ? "it took too long"
        : result.Error.Split('\n')[0].Split(" See ")[0].TrimEnd('.');
}
