using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Cli.Snapshot;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Volume;

/// <summary>The command that labels a volume, and labels as they are written on a command line.</summary>
internal sealed class VolumeLabelCommands(CompletionNames names)
{
    /// <summary>A volume's labels in one line; empty for none.</summary>
    public static string Describe(VolumeView volume) =>
        string.Join(", ", volume.Labels?.Select(label => $"{label.Key}={label.Value}") ?? []);

    /// <summary>Reads KEY=VALUE, and KEY- for an absent label, whose value is then empty.</summary>
    /// <exception cref="Common.CommandException">One is wrong, or given twice.</exception>
    public static Dictionary<string, string> Read(IEnumerable<string> arguments)
    {
        var labels = new Dictionary<string, string>(StringComparer.Ordinal);
        foreach (string term in TermsOf(arguments))
        {
            (string key, string value) = term.Split('=', 2) switch
            {
                [string one, string text] => (Checked(one), Checked(text)),
                [[.. string one, '-']] => (Checked(one), ""),
                _ => throw RequestRules.Wrong(
                    $"'{term}' is not a label", "write KEY=VALUE, or KEY- for none"),
            };
            RequestRules.Refuse("labels", labels.TryAdd(key, value) ? null : $"{key} is given twice");
        }

        return labels;
    }

    /// <summary>Reads KEY=VALUE, KEY!=VALUE and KEY, which must all hold.</summary>
    /// <exception cref="Common.CommandException">One is wrong.</exception>
    public static Func<VolumeView, bool> SelectorOf(IEnumerable<string> arguments)
    {
        string selector = string.Join(',', TermsOf(arguments));
        RequestRules.Refuse("labels", selector is "" ? null : LabelSelector.ProblemOf(selector));
        return volume => selector is "" || LabelSelector.Matches(selector, volume.Labels);
    }

    public Command Label()
    {
        Argument<string> name = names.Volume();
        var labels = new Argument<string[]>("LABEL")
        {
            Description = "KEY=VALUE sets a label, and KEY- removes it", Arity = ArgumentArity.OneOrMore,
        };
        var expected = new Option<string[]>("--if")
        {
            Description = "Make the change only if this label has this value now. KEY- requires that the " +
                "label is absent",
            HelpName = "KEY=VALUE",
        };
        return new Verb("label", "Set or remove labels of a volume",
            "Labels that you do not name stay as they are.",
            examples: ["volume label db team=shop", "volume label db team-"])
        {
            name, labels, expected, AdminVerb.Yes,
        }.Changes(session =>
        {
            var change = new LabelChange
            {
                Labels = Read(session.Value(labels)), Expected = Read(session.Value(expected) ?? []),
            };
            return VolumeCommands.ChangeAsync(
                session, session.Value(name), () => LabelAsync(session, session.Value(name), change),
                Describe,
                view => $"{view.Name} has " +
                    (view.Labels is null ? "no labels" : $"the labels {Describe(view)}"));
        });
    }

    private static async Task<VolumeView> LabelAsync(AdminSession session, string volume, LabelChange change)
    {
        VolumeView? before = await Idempotency.FindAsync(
            () => session.Cluster.CallAsync(VolumeApi.Volume.For(volume), session.Ended));
        if (before is not null &&
            await ScheduleLosses.OfLabelsAsync(session, before, change.Labels) is { } loss)
        {
            session.Confirm(loss, "volume", volume);
        }

        return await session.Cluster.CallAsync(VolumeApi.LabelVolume.For(volume), change, session.Ended);
    }

    private static IEnumerable<string> TermsOf(IEnumerable<string> arguments) =>
        arguments.SelectMany(argument => argument.Split(',', StringSplitOptions.TrimEntries));

    private static string Checked(string text) =>
        PolicyRules.ProblemOfLabel(text) is { } problem ? throw RequestRules.Wrong(problem) : text;
}
