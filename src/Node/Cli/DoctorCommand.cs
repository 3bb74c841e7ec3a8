using System.CommandLine;
using System.Text.Json;
using Ublk.Node.Common;
using Ublk.Node.Daemon;

namespace Ublk.Node.Cli;

/// <summary>The verb that tells what works on this host, what is missing, and what to do.</summary>
internal static class DoctorCommand
{
    private static readonly Option<string?> s_data = new("--data")
    {
        Description = "Also check the durability and speed of this directory's disk; writes 16 MiB of " +
            "temporary data there",
        HelpName = "DIRECTORY",
    };

    /// <summary>The command.</summary>
    public static Command Build()
    {
        var command = new Command("doctor",
            "Report what works on this host, what is missing, and how to fix it (exit code 0: usable, " +
            "3: not usable)")
        {
            s_data,
        };

        // The first signal lets the checks finish, so that the test device and file are removed.
        command.Run(async (parse, output, _) =>
        {
            DoctorReport report = await HostChecks.RunAsync(TimeProvider.System).ConfigureAwait(false);
            using var daemon = new AdminClient(AdminSocket.UsualPath);
            if (await NodeCheck.CertificateAsync(daemon, TimeProvider.System).ConfigureAwait(false)
                is { } certificate)
            {
                report = report with { Checks = [.. report.Checks, certificate] };
            }

            if (parse.GetValue(s_data) is { } directory)
            {
                report = report with
                {
                    Checks = [.. report.Checks, .. DiskProbe.Run(directory, TimeProvider.System)],
                };
            }

            if (output.IsJson)
            {
                output.Text(JsonSerializer.Serialize(report, ReportJson.Default.DoctorReport));
            }
            else
            {
                Print(report);
            }

            bool isUsable = report.Verdict != HostChecks.Unusable;
            return (int)(isUsable ? ExitCode.Success : ExitCode.Unsupported);
        });
        return command;
    }

    private static void Print(DoctorReport report)
    {
        foreach (CheckReport check in report.Checks)
        {
            Console.Out.WriteLine($"{check.Result,-8} {check.Name}: {check.Detail}");
            if (check.Advice is { } advice)
            {
                Console.Out.WriteLine($"         -> {advice}");
            }
        }

        Console.Out.WriteLine($"verdict: {report.Verdict}");
    }
}
