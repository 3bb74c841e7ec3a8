using System.CommandLine;
using System.Text.Json.Serialization;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.Node.Drills;

namespace Ublk.Cli.Drill;

/// <summary>A scenario as the command line describes it.</summary>
internal sealed record ScenarioView(
    string Name, int[] Levels, string Does, string Means, string Needs, string Proves, string DoesNotProve,
    int? MinSeconds, int? MaxSeconds);

[JsonSourceGenerationOptions(WriteIndented = true, PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(ScenarioView[]))]
internal sealed partial class ScenarioJson : JsonSerializerContext;

/// <summary>The verbs that describe scenarios. They need no daemon.</summary>
internal static class ScenarioCommands
{
    public static Argument<string> Name()
    {
        var name = new Argument<string>("SCENARIO")
        {
            Description = "A scenario of 'drill list'", HelpName = "SCENARIO",
        };
        name.CompletionSources.Add([.. Scenarios.All.Select(scenario => scenario.Name)]);
        return name;
    }

    public static Command List() => new Command("list", "List the scenarios").Runs(session => Task.FromResult(
        session.Output.Answer(
            [.. Scenarios.All.Select(ViewOf)], ScenarioJson.Default.ScenarioViewArray, Print)));

    public static Command Show()
    {
        Argument<string> name = Name();
        var command = new Verb("show", "Show what a scenario does, needs and proves",
            examples: ["drill show fence"])
        {
            name,
        };
        return command.Runs(session => Task.FromResult(session.Output.Answer(
            ViewOf(Scenarios.Named(session.Value(name))), ScenarioJson.Default.ScenarioView, Print)));
    }

    private static void Print(ScenarioView[] all, Output output)
    {
        output.Table(["SCENARIO", "LEVEL", "WHAT IT DOES"],
            all.Select(one => (string[])[one.Name, string.Join(", ", one.Levels), one.Does]));
        output.Say("levels: 0 harms nothing, 1 a volume made for the drill, 2 one of yours, 3 a whole node");
    }

    private static void Print(ScenarioView view, Output output)
    {
        output.Row(view.Name,
            view.Does + (view.MaxSeconds is { } most ? $", for {view.MinSeconds} to {most} s" : ""));
        output.Row("level", string.Join(", or with --volume ", view.Levels));
        output.Row("means", view.Means);
        output.Row("needs", view.Needs);
        output.Row("proves", view.Proves);
        output.Row("does not prove", view.DoesNotProve);
    }

    private static ScenarioView ViewOf(Scenario scenario)
    {
        int level = scenario.LevelOn(null);
        bool lasts = !scenario.IsOneAct && level > 0;
        string?[] needs =
        [
            (scenario.Harm, level) switch
            {
                (Harm.Site, _) => "the setting drills on this node; --volume and --check",
                (_, 0) => "the setting drills on this node, a voter",
                _ => "the setting drills and the agent on every node",
            },
            scenario.LosesReplica ? "three nodes" : null,
            scenario.HitsNode ? "drills set to node on the target" : null,
            scenario.DropsPackets ? "nft there" : null,
            scenario.EndsDaemon ? "systemd there" : null,
            scenario.Harm == Harm.NodeDiskFull ? "a filesystem of its own for the data directory" : null,
        ];
        return new ScenarioView(
            scenario.Name, scenario.TakesNamedVolume && level > 0 ? [1, 2] : [level], scenario.Summary,
            scenario.Means, string.Join("; ", needs.OfType<string>()), scenario.Proves, scenario.NotShown,
            lasts ? scenario.MinSeconds : null, lasts ? scenario.MaxSeconds : null);
    }
}
