using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Drills;
using Ublk.Node.Drills.Reports;

namespace Ublk.Cli.Drill;

/// <summary>The verbs that read the reports of drills.</summary>
internal static class ReportCommands
{
    public static Command Report()
    {
        var id = new Argument<string?>("ID")
        {
            Description = "A drill of 'drill status' (default: the last)", Arity = ArgumentArity.ZeroOrOne,
        };
        var html = new Option<string?>("--html")
        {
            Description = "Write the report as a web page to a file", HelpName = "FILE",
        };
        var to = new Option<string?>("--to")
        {
            Description = "Copy all its files to DIRECTORY/ID, for an auditor", HelpName = "DIRECTORY",
        };
        return new Verb("report", "Show a drill's report",
            "The command works on any node.",
            examples: ["drill report --html report.html"])
        {
            id, html, to,
        }.Runs(
            async session =>
            {
                string drill = session.Parse.GetValue(id) ?? await LastAsync(session);
                DrillReport report = await ReadAsync(session, drill);
                if (session.Value(html) is { } page)
                {
                    await CopyAsync(session, drill, "report.html", page);
                }

                if (session.Value(to) is { } root)
                {
                    string directory =
                        Directory.CreateDirectory(Path.Combine(Path.GetFullPath(root), drill)).FullName;
                    foreach (string file in ReportStore.FileNames)
                    {
                        await CopyAsync(session, drill, file, Path.Combine(directory, file));
                    }
                }

                return session.Output.Answer(report, DrillReportJson.Default.DrillReport, ReportText.Show);
            });
    }

    public static Command Verify()
    {
        var directory = new Argument<string>("DIRECTORY")
        {
            Description = "A report, a directory of reports, or an audit log",
        };
        var authority = new Option<string?>("--authority")
        {
            Description = "The cluster's authority.pem, from a source that you trust; reports need it",
            HelpName = "FILE",
        };
        return new Verb("verify", "Check the signatures and files of reports",
            "The command needs no daemon. The exit code is 7 if anything was changed.",
            examples: ["drill verify reports --authority authority.pem"])
        {
            directory, authority,
        }.Runs(session =>
        {
            Verification result = ReportVerifier.Verify(session.Value(directory), session.Value(authority));
            _ = session.Output.Answer(result, DrillReportJson.Default.Verification, (_, output) =>
                output.Say(string.Join('\n', result.Checked.Select(line => $"ok     {line}")
                    .Concat(result.Problems.Select(line => $"WRONG  {line}")))));
            return Task.FromResult((int)(result.IsValid ? ExitCode.Success : ExitCode.BadImage));
        });
    }

    public static Command Compare()
    {
        var first = new Argument<string>("EARLIER") { Description = "A drill's ID or directory" };
        var second = new Argument<string>("LATER") { Description = "The later drill's ID or directory" };
        return new Verb("compare", "Show the figures of two drills side by side",
            examples: ["drill compare reports/march reports/april"])
        {
            first, second,
        }.Runs(
            async session => session.Output.Answer(
                ReportFigures.Compare(
                    await FindAsync(session, session.Value(first)),
                    await FindAsync(session, session.Value(second))),
                DrillReportJson.Default.Comparison, ReportText.Show));
    }

    public static async Task<DrillReport> ReadAsync(AdminSession session, string drill) =>
        ReportStore.Parse(await session.Cluster.ReportFileAsync(drill, "report.json", session.Ended));

    private static async Task<DrillReport> FindAsync(AdminSession session, string name) =>
        ((string[])[Path.Combine(name, "report.json"), name]).FirstOrDefault(File.Exists) is { } file
            ? ReportStore.Parse(await File.ReadAllBytesAsync(file, session.Ended))
            : await ReadAsync(session, name);

    private static async Task<string> LastAsync(AdminSession session) =>
        (await session.Cluster.CallAsync(DrillApi.Drills, session.Ended)).Drills
            .LastOrDefault(drill => drill.Stage == DrillStage.Done)?.Id ??
        throw new CommandException(ExitCode.NotFound, "no node has a report", "see 'qublk drill status'");

    private static async Task CopyAsync(AdminSession session, string drill, string file, string path)
    {
        byte[] bytes = await session.Cluster.ReportFileAsync(drill, file, session.Ended);
        await File.WriteAllBytesAsync(path, bytes, CancellationToken.None);
    }
}
