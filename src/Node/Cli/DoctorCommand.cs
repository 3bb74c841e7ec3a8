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

    // The default keeps the exit code's meaning for scripts that go on to attach a device.
    private static readonly Option<string[]> s_need = new Option<string[]>("--need")
    {
        Description = "A capability that must work for exit code 0; may be repeated",
        DefaultValueFactory = _ => [HostReport.Devices],
    }.AcceptOnlyFromAmong(HostReport.Names);

    /// <summary>The command.</summary>
    public static Command Build()
    {
        var command = new Command("doctor",
            "Report what works on this host, what is missing, and how to fix it (exit code 0: what " +
            "--need names works, 3: it does not)")
        {
            s_data, s_need,
        };

        // The first signal lets the checks finish, so that the test device and file are removed.
        command.Run(async (parse, output, _) =>
        {
            IReadOnlyList<CheckReport> checks = await HostChecks.RunAsync(TimeProvider.System)
                .ConfigureAwait(false);
            using var daemon = new AdminClient(AdminSocket.UsualPath);
            if (await NodeCheck.CertificateAsync(daemon, TimeProvider.System).ConfigureAwait(false)
                is { } certificate)
            {
                checks = [.. checks, certificate];
            }

            HostReport report = HostReport.Of(checks,
                parse.GetValue(s_data) is { } directory ? DiskProbe.Run(directory, TimeProvider.System) : []);
            string[] missing = [.. parse.GetValue(s_need)!.Except(
                report.Capabilities.Where(one => one.Works).Select(one => one.Name), StringComparer.Ordinal)];
            if (output.IsJson)
            {
                output.Text(JsonSerializer.Serialize(report, ReportJson.Default.HostReport));
            }
            else
            {
                Print(report, missing);
            }

            return (int)(missing.Length == 0 ? ExitCode.Success : ExitCode.Unsupported);
        });
        return command;
    }

    private static void Print(HostReport report, string[] missing)
    {
        foreach (CheckReport check in report.Checks)
        {
            Console.Out.WriteLine($"{check.Result,-8} {check.Name}: {check.Detail}");
            if (check.Advice is { } advice)
            {
                Console.Out.WriteLine($"         -> {advice}");
            }
        }

        Console.Out.WriteLine();
        Console.Out.WriteLine("CAPABILITY  WORKS  FROM LINUX  PURPOSE");
        foreach ((string name, bool works, string kernel, string description) in report.Capabilities)
        {
            Console.Out.WriteLine($"{name,-11} {(works ? "yes" : "no"),-6} {kernel,-11} {description}");
        }

        Console.Out.WriteLine();
        if (missing.Length > 0)
        {
            Console.Out.WriteLine($"missing: {string.Join(", ", missing)} (exit code 3)" +
                (missing is [HostReport.Devices] && report.Verdict == HostReport.NbdOnly
                    ? "; if this host needs no ublk devices, run: qublk doctor --need nbd" : ""));
        }

        Console.Out.WriteLine($"verdict: {report.Verdict}");
    }
}
