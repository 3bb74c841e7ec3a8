using System.CommandLine;
using System.Text.Json;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Disks;
using Ublk.Node.Hosting;

namespace Ublk.Cli.Doctor;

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
        Description = "A capability that must work for exit code 0; may be repeated (default: ublk, or " +
            "witness on a running witness)",
        DefaultValueFactory = _ => [HostReport.Devices],
    }.AcceptOnlyFromAmong(HostReport.Names);

    private static readonly Option<bool> s_powerCut = new("--power-cut")
    {
        Description = "Instead of the checks, write to --data and print the number of each durable write " +
            "until you cut this host's power; watch from another host",
    };

    private static readonly Option<long?> s_afterPowerCut = new("--after-power-cut")
    {
        Description = "Check that --data still has every write up to the last number that --power-cut " +
            "printed",
        HelpName = "NUMBER",
    };

    /// <summary>The command.</summary>
    public static Command Build()
    {
        var command = new Verb("doctor", "Check whether this host is ready",
            "The report says what works, what is missing, and how to fix it. The exit code is 0 if all " +
            "that --need names works, and 3 if it does not.",
            examples: ["doctor", "doctor --need node --data /var/lib/qublk"])
        {
            s_data, s_need, s_powerCut, s_afterPowerCut,
        };

        // The first signal lets the checks finish, so that the test device and file are removed.
        command.Run((parse, output, ended) =>
            (parse.GetValue(s_data), parse.GetValue(s_powerCut), parse.GetValue(s_afterPowerCut)) switch
            {
                (_, false, null) => CheckAsync(parse, output),
                ({ } directory, true, null) => PowerCutTrial.WriteAsync(directory, output, ended),
                ({ } directory, false, { } last) => Task.FromResult(AfterPowerCut(directory, last, output)),
                _ => throw new CommandException(ExitCode.Usage,
                    $"give {s_data.Name} DIRECTORY, and either {s_powerCut.Name} or {s_afterPowerCut.Name}"),
            });
        return command;
    }

    private static async Task<int> CheckAsync(ParseResult parse, Output output)
    {
        IReadOnlyList<CheckReport> checks = await HostChecks.RunAsync(TimeProvider.System);
        using var daemon = new AdminClient(AdminSocket.UsualPath);
        NodeView? own = await NodeCheck.OwnAsync(
            ended => daemon.CallAsync(ClusterApi.Status, ended), TimeProvider.System);
        if (NodeCheck.CertificateOf(own) is { } certificate)
        {
            checks = [.. checks, certificate];
        }

        string[] needed = own is { IsWitness: true } && parse.GetResult(s_need) is not { Implicit: false }
            ? [HostReport.Witness] : parse.GetValue(s_need)!;
        bool isWitness = needed.Contains(HostReport.Witness, StringComparer.Ordinal);
        checks = [.. checks, .. isWitness ? [] : CheckReflinks(own, parse.GetValue(s_data))];
        checks = [.. checks, .. CheckDiskFiles(own)];
        HostReport report = HostReport.Of(checks, CheckDisk(parse.GetValue(s_data), isWitness), isWitness);
        string[] missing = report.MissingOf(needed);
        if (output.IsJson)
        {
            output.Text(JsonSerializer.Serialize(report, ReportJson.Default.HostReport));
        }
        else
        {
            Print(report, missing);
            output.Say(report.ReadinessFor(needed));
        }

        return (int)(missing.Length == 0 ? ExitCode.Success : ExitCode.Unsupported);
    }

    private static IReadOnlyList<CheckReport> CheckDisk(string? directory, bool isWitness)
    {
        if (directory is not null)
        {
            return DiskProbe.Run(directory, TimeProvider.System);
        }

        if (!isWitness)
        {
            return [];
        }

        return [new("disk", CheckReport.Warning, "not checked, though it is all that a witness needs",
            "name the data directory: qublk doctor --need witness --data /var/lib/qublk")];
    }

    // A node knows its disks. Before it exists, its data directory is the only one.
    private static IEnumerable<CheckReport> CheckReflinks(NodeView? own, string? directory)
    {
        static CheckReport Lack(string? path, string advice) => new(
            "snapshots", CheckReport.Warning, $"each is a full copy, because {path} has no reflinks", advice);

        if (own is not null || directory is null)
        {
            return (own?.Disks ?? []).Where(disk => disk is { ReflinkAdvice: not null, IsDraining: false })
                .Select(disk => Lack(disk.Path, disk.ReflinkAdvice!));
        }

        string data = Path.TrimEndingDirectorySeparator(Path.GetFullPath(directory));
        string? advice = ReflinkSupport.Probe(data, data)
            ?.AdviceFor(DiskRecord.Usual[0], new DriveInfo(data).AvailableFreeSpace, replicaBytes: 0);
        return advice is null ? [] : [Lack(data, $"once this host is a node: {advice}")];
    }

    private static IEnumerable<CheckReport> CheckDiskFiles(NodeView? own) =>
        (own?.Disks ?? []).Where(disk => disk.FileFault is not null)
        .Select(disk => ReportOf(disk, disk.FileFault!));

    private static CheckReport ReportOf(DiskView disk, DiskFileFault fault) => fault.IsDeleted
        ? new($"disk {disk.Name}", CheckReport.Warning,
            $"{fault.File} was deleted or replaced, so a reboot loses the disk's data",
            $"qublk disk drain {disk.Name}")
        : new($"disk {disk.Name}", CheckReport.Warning,
            $"the loop device of {fault.File} takes discards, or has no direct I/O",
            OperatorCommand.AddDisk(disk with { Path = fault.File }).Line);

    private static int AfterPowerCut(string directory, long last, Output output)
    {
        CheckReport check = PowerCutTrial.Check(directory, last);
        _ = output.Answer(check, ReportJson.Default.CheckReport, (_, _) => Print(check));
        return (int)(check.Result == CheckReport.Ok ? ExitCode.Success : ExitCode.Unsupported);
    }

    private static void Print(CheckReport check)
    {
        Console.Out.WriteLine($"{check.Result,-8} {check.Name}: {check.Detail}");
        if (check.Advice is { } advice)
        {
            Console.Out.WriteLine($"         -> {advice}");
        }
    }

    private static void Print(HostReport report, string[] missing)
    {
        foreach (CheckReport check in report.Checks)
        {
            Print(check);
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
