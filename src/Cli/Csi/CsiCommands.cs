using System.CommandLine;
using Microsoft.Extensions.Logging;
using Ublk.Cli.Disk;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Controllers;
using Ublk.Csi.Daemons;
using Ublk.Csi.Mounting;
using Ublk.Node.Logging;

namespace Ublk.Cli.Csi;

/// <summary>The verb <c>csi</c>: the programs of the Helm chart's pods.</summary>
internal static class CsiCommands
{
    private const string Scheme = "unix://";
    private const long WeekSeconds = 7 * TimeSpan.SecondsPerDay;

    private static readonly Option<string?> s_endpoint = new("--endpoint")
    {
        Description = "Serve the Container Storage Interface at this socket", HelpName = "PATH",
        CustomParser = result => result.Tokens[0].Value.Replace(Scheme, "", StringComparison.Ordinal),
    };

    public static Command Build() => new Verb("csi", "Run a part of the Kubernetes driver",
        "The pods of the Helm chart run these commands.")
    {
        AdminVerb.Socket, Node(), Controller(), Daemon(), DrainGuard(), Probe(), Stop(), Start(), Unused(),
    };

    private static Command Node()
    {
        var kubelet = new Option<string?>("--kubelet")
        {
            Description = "Register with the kubelet that has this directory", HelpName = "DIR",
        };
        var trim = new Option<long?>("--trim-interval")
        {
            Description = "Give each filesystem's unused space back this often, or 'never' (default: 7d)",
            HelpName = "DURATION",
            CustomParser = result => result.Tokens[0].Value == "never" ? 0 : ArgumentParsers.Duration(result),
        };
        var command = new Verb("node", "Attach, format and mount volumes for the pods of this host",
            examples: ["csi node --endpoint /csi/csi.sock --kubelet /var/lib/kubelet"])
        {
            s_endpoint, kubelet, trim,
        };
        return command.Serves(kubelet, (parse, daemon, logs, ending) => NodePlugin.RunAsync(
            daemon, FullPathOf(parse, s_endpoint), FullPathOf(parse, kubelet),
            parse.GetValue(trim) ?? WeekSeconds, logs, TimeProvider.System, ending));
    }

    private static Command Controller()
    {
        var release = new Option<string?>("--release")
        {
            Description = "Watch Kubernetes from a pod of this Helm release", HelpName = "NAME",
        };
        var sidecars = new Option<bool>("--sidecars")
        {
            Description = "Leave provisioning, growth and snapshots to the standard sidecars at --endpoint",
        };
        var secret = new Option<string?>("--backup-secret")
        {
            Description = "Where the Secret with the repository for backups is mounted", HelpName = "DIR",
        };
        var schedules = new Option<string?>("--backup-schedules")
        {
            Description = "The chart's schedules of backups", HelpName = "JSON",
        };
        var anyCluster = new Option<bool>("--restore-from-any-cluster")
        {
            Description = "Let claims restore the backups of other clusters' namespaces of the same name",
        };
        var command = new Verb("controller", "Create volumes for claims, and replace pods of failed nodes",
            examples: ["csi controller --release storage"])
        {
            s_endpoint, release, sidecars, secret, schedules, anyCluster,
        };
        return command.Serves(release, (parse, daemon, logs, ending) =>
            new ControllerPlugin(
                FullPathOf(parse, s_endpoint), parse.GetValue(release), parse.GetValue(sidecars))
            {
                Backups = new ChartBackups(
                    FullPathOf(parse, secret) is { } path
                        ? new SecretRepository(path, TimeProvider.System) : null,
                    parse.GetValue(schedules) ?? "[]")
                {
                    RestoresFromAnyCluster = parse.GetValue(anyCluster),
                },
            }.RunAsync(daemon, new ClassOptions().Read, logs, TimeProvider.System, ending));
    }

    private static Command Daemon()
    {
        Option<string>
            secret = Required("--secret", "NAME", "The Secret through which the daemons form a cluster"),
            node = Required("--node", "NAME", "The name of this node in Kubernetes"),
            address = Required("--address", "HOST", "Where the other nodes reach this one"),
            domain = Required("--domain-label", "LABEL", "The label of a Node with its failure domain");
        var groups = new Option<string?>("--groups")
        {
            Description = "The disks and settings for groups of nodes, as in the chart", HelpName = "JSON",
        };
        var command = new Verb("daemon", "Run the daemon in a pod, and join the cluster",
            "The command starts 'qublk serve', and restarts it when it ends.",
            examples:
            [
                "csi daemon --secret cluster --node alpha --address 10.0.0.1 --domain-label " +
                    "topology.kubernetes.io/zone",
            ])
        {
            secret, node, address, domain, groups,
        };
        return command.Serves(null, (parse, daemon, logs, ending) =>
        {
            var formation = new ClusterFormation(
                parse.GetValue(secret)!, parse.GetValue(node)!, parse.GetValue(address)!,
                parse.GetValue(domain)!);
            TimeProvider time = TimeProvider.System;
            return DaemonSupervisor.RunAsync(
                formation, parse.GetValue(groups) ?? "[]", PodDisk.OfChart(logs.CreateLogger("qublk"), time),
                daemon, logs, time, HoldOf(parse), ending);
        });

        static Option<string> Required(string name, string value, string help) =>
            new(name) { HelpName = value, Description = help, Required = true };
    }

    private static Command DrainGuard() =>
        new Command("drain-guard", "Wait in the pod whose disruption budget holds a drain back").Serves(
            null, (_, _, _, ending) => Task.Delay(Timeout.InfiniteTimeSpan, TimeProvider.System, ending));

    // Other commands would advise 'node init', and so a second cluster, in the pod's events.
    private static Command Probe() =>
        new Command("probe", "Succeed if the daemon of this pod has joined its cluster").Runs(async session =>
        {
            if (HoldOf(session.Parse).IsAsked)
            {
                return session.Output.Fail(
                    ExitCode.Busy, "this node's daemon is stopped; run 'qublk csi start' in its pod");
            }

            return (await session.Cluster.CallAsync(ClusterApi.Status, session.Ended)).Node is not null
                ? (int)ExitCode.Success
                : session.Output.Fail(ExitCode.NotFound, "this node has not joined; see the log of its pod");
        });

    private static Command Stop() =>
        new Command("stop", "Stop the daemon of this pod, and keep the pod running").Runs(async session =>
        {
            DaemonHold hold = OwnHoldOf(session.Parse, "stop");
            bool isChanged = !hold.IsAsked;
            await hold.StopAsync(session.Ended);
            return session.Answer(
                isChanged, "daemon", "the daemon is stopped until 'qublk csi start', or a reboot");
        });

    private static Command Start() =>
        new Command("start", "Start the daemon of this pod after 'csi stop'").Runs(async session =>
        {
            DaemonHold hold = OwnHoldOf(session.Parse, "start");
            bool isChanged = hold.IsAsked;
            await hold.StartAsync(session.Ended);
            return session.Answer(
                isChanged, "daemon", isChanged ? "the daemon is starting" : "the daemon was not stopped");
        });

    private static Command Unused() =>
        new Command("unused", "Succeed if no pod uses a volume of the driver").Runs(async session =>
        {
            await UninstallGuard.RequireUnusedAsync(session.Ended);
            return (int)ExitCode.Success;
        });

    private static DaemonHold HoldOf(ParseResult parse) =>
        new(Path.GetFullPath(AdminVerb.PathOf(parse)), TimeProvider.System);

    private static DaemonHold OwnHoldOf(ParseResult parse, string verb) =>
        Environment.GetEnvironmentVariable("KUBERNETES_SERVICE_HOST") is not null ? HoldOf(parse)
            : throw new CommandException(ExitCode.Usage,
                "this command runs in a daemon's pod", $"on a host, use 'systemctl {verb} qublk'");

    private static string? FullPathOf(ParseResult parse, Option<string?> option) =>
        parse.GetValue(option) is { } path ? Path.TrimEndingDirectorySeparator(Path.GetFullPath(path)) : null;

    // Runs until a signal comes. A command needs the option orEndpoint, or --endpoint.
    private static Command Serves(
        this Command command, Option<string?>? orEndpoint,
        Func<ParseResult, AdminClient, ILoggerFactory, CancellationToken, Task> serve)
    {
        command.Run(async (parse, _, ending) =>
        {
            if (orEndpoint is not null && (parse.GetValue(orEndpoint) ?? parse.GetValue(s_endpoint)) is null)
            {
                throw new CommandException(
                    ExitCode.Usage, $"give {orEndpoint.Name}, {s_endpoint.Name} or both");
            }

            TimeProvider time = TimeProvider.System;
            using ILoggerFactory logs = LogOutput.Create(
                LogFormat.Text, new LogLevels(time), () => null, time);
            using var daemon = new AdminClient(AdminVerb.PathOf(parse));
            try
            {
                await serve(parse, daemon, logs, ending);
            }
            catch (OperationCanceledException) when (ending.IsCancellationRequested)
            {
                // That is the orderly end.
            }

            return (int)ExitCode.Success;
        });
        return command;
    }
}
