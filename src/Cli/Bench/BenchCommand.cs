using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using System.Runtime.InteropServices;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Bench;

/// <summary>The command that measures a volume.</summary>
internal sealed class BenchCommand(CompletionNames names)
{
    private const int AlignBytes = 4096;
    private const double UsualSeconds = 1.8;
    private const long UsualSpanBytes = 256 * BenchPlan.Mebibyte;

    private readonly Argument<string> _name = names.Volume();

    private readonly Option<int[]> _sizes = new("--sizes")
    {
        Description = "Sizes of reads and writes, separated by commas: multiples of 4K up to 4M " +
            "(default: 4K,1M)",
        HelpName = "LIST",
        Arity = ArgumentArity.ExactlyOne,
        CustomParser = result => ListOf(result, "multiples of 4K up to 4M, such as 4K,64K,1M",
            text => Sizes.TryParse(text, out long bytes) && bytes % AlignBytes == 0 &&
                bytes <= BenchPlan.MaxSizeBytes ? (int)bytes : null),
    };

    private readonly Option<int[]> _depths = new("--depths")
    {
        Description = $"Requests in flight, separated by commas: 1 to {BenchPlan.MaxDepth} (default: 1,32, " +
            "and 8 for sizes from 256K)",
        HelpName = "LIST",
        Arity = ArgumentArity.ExactlyOne,
        CustomParser = result => ListOf(result, $"numbers from 1 to {BenchPlan.MaxDepth}, such as 1,8,32",
            text => int.TryParse(text, out int depth) && depth is > 0 and <= BenchPlan.MaxDepth
                ? depth : null),
    };

    private readonly Option<double?> _seconds = new("--seconds")
    {
        Description = "How long each workload is measured, on the volume and again on the disk: 0.1 to " +
            $"3600 (default: {UsualSeconds})",
        HelpName = "N",
        CustomParser = ParseSeconds,
    };

    private readonly Option<long?> _span = new("--span")
    {
        Description = "How much of the start of the volume is used, and the size of the scratch file " +
            "(default: 256M)",
        HelpName = "SIZE",
        CustomParser = result => ArgumentParsers.Size(result),
    };

    private readonly Option<bool> _readOnly = new("--read-only")
    {
        Description = "Do not write to the volume, even if it is empty",
    };

    private readonly Option<bool> _overwrite = new("--overwrite")
    {
        Description = "Write even if the volume holds data; DESTROYS the data in the span",
    };

    public Command Build() => new Verb("bench", "Measure a volume's speed and find what limits it",
        "The command compares the volume with this node's disk and the network. By default, it writes only " +
        "to an empty volume that is not in use.",
        examples: ["bench db --read-only", "bench scratch --sizes 4K --depths 32 --seconds 10"])
    {
        _name, _sizes, _depths, _seconds, _span, _readOnly, _overwrite, AdminVerb.Yes,
    }.AsksDaemon().Runs(RunAsync);

    private static int[] ListOf(ArgumentResult result, string expected, Func<string, int?> parse)
    {
        string text = result.Tokens[0].Value;
        int?[] values = [.. text.Split(',').Select(parse)];
        if (!values.Contains(null))
        {
            return [.. values.OfType<int>().Distinct()];
        }

        result.AddError($"'{text}' is not a valid list; write {expected}");
        return [];
    }

    private static double? ParseSeconds(ArgumentResult result)
    {
        string text = result.Tokens[0].Value;
        if (double.TryParse(text.EndsWith('s') ? text[..^1] : text, NumberStyles.AllowDecimalPoint,
            CultureInfo.InvariantCulture, out double seconds) && seconds is >= 0.1 and <= 3600)
        {
            return seconds;
        }

        result.AddError($"'{text}' is not a valid time; write seconds from 0.1 to 3600");
        return null;
    }

    private BenchPlan PlanOf(AdminSession session)
    {
        var plan = new BenchPlan(
            RequestRules.Volume(session.Value(_name)),
            BenchPlan.WorkloadsOf(session.Value(_sizes) ?? [], session.Value(_depths) ?? []),
            TimeSpan.FromSeconds(session.Value(_seconds) ?? UsualSeconds),
            session.Value(_span) ?? UsualSpanBytes)
        {
            IsReadOnly = session.Value(_readOnly), Overwrites = session.Value(_overwrite),
        };
        return plan is { IsReadOnly: true, Overwrites: true }
            ? throw new CommandException(ExitCode.Usage, "give either --read-only or --overwrite")
            : plan.Within(long.MaxValue);
    }

    private async Task<int> RunAsync(AdminSession session)
    {
        BenchPlan plan = PlanOf(session);
        BenchSurvey survey =
            await session.Cluster.CallAsync(VolumeApi.SurveyVolume.For(plan.Volume), session.Ended);
        plan = plan.Within(survey.Volume.SizeBytes);
        if (plan.Overwrites)
        {
            session.Confirm(
                $"the data in the first {Sizes.Format(plan.SpanBytes)} of volume {plan.Volume} will be lost",
                "volume", plan.Volume);
        }

        // A lost terminal must not leave test data behind either.
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(session.Ended);
        using var hangUp = PosixSignalRegistration.Create(PosixSignal.SIGHUP, signal =>
        {
            signal.Cancel = true;
            ended.Cancel();
        });
        void Tell(string step)
        {
            if (session.Context.HasOperator && !session.Output.IsJson)
            {
                session.Output.Ask($"\r{step,-40}\r");
            }
        }

        BenchReport report;
        try
        {
            report = await new BenchRun(session.Cluster, plan, survey, Tell, session.Context.Time)
                .RunAsync(ended.Token);
        }
        finally
        {
            Tell("");
        }

        return session.Output.Answer(report, BenchJson.Default.BenchReport, BenchText.Show);
    }
}
