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

    private static readonly Option<string?> s_endpoint = new("--endpoint")
    {
        Description = "Serve the Container Storage Interface at this socket", HelpName = "PATH",
        CustomParser = result => result.Tokens[0].Value.Replace(Scheme, "", StringComparison.Ordinal),
    };

    public static Command Build() => new Verb("csi", "Run a part of the Kubernetes driver",
        "The pods of the Helm chart run these commands.")
    {
        AdminVerb.Socket, Node(), Controller(), Daemon(), Probe(),
    };

    private static Command Node()
    {
        var kubelet = new Option<string?>("--kubelet")
        {
            Description = "Register with the kubelet that has this directory", HelpName = "DIR",
        };
        var command = new Verb("node", "Attach, format and mount volumes for the pods of this host",
            examples: ["csi node --endpoint /csi/csi.sock --kubelet /var/lib/kubelet"])
        {
            s_endpoint, kubelet,
        };
        return command.Serves(kubelet, (parse, daemon, logs, ending) => NodePlugin.RunAsync(
            daemon, FullPathOf(parse, s_endpoint), FullPathOf(parse, kubelet), logs, TimeProvider.System,
            ending));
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
        var command = new Verb("controller", "Create volumes for claims, and replace pods of failed nodes",
            examples: ["csi controller --release storage"])
        {
            s_endpoint, release, sidecars,
        };
        return command.Serves(release, (parse, daemon, logs, ending) =>
            new ControllerPlugin(
                FullPathOf(parse, s_endpoint), parse.GetValue(release), parse.GetValue(sidecars))
                .RunAsync(daemon, new ClassOptions().Read, logs, TimeProvider.System, ending));
    }

    private static Command Daemon()
    {
        Option<string>
            secret = Required("--secret", "NAME", "The Secret through which the daemons form a cluster"),
            node = Required("--node", "NAME", "The name of this node in Kubernetes"),
            address = Required("--address", "HOST", "Where the other nodes reach this one"),
            domain = Required("--domain-label", "LABEL", "The label of a Node with its failure domain");
        var command = new Verb("daemon", "Run the daemon in a pod, and join the cluster",
            "The command starts 'qublk serve', and restarts it when it ends.",
            examples:
            [
                "csi daemon --secret cluster --node alpha --address 10.0.0.1 --domain-label " +
                    "topology.kubernetes.io/zone",
            ])
        {
            secret, node, address, domain,
        };
        return command.Serves(null, (parse, daemon, logs, ending) =>
        {
            var formation = new ClusterFormation(
                parse.GetValue(secret)!, parse.GetValue(node)!, parse.GetValue(address)!,
                parse.GetValue(domain)!);
            TimeProvider time = TimeProvider.System;
            return new PodDisk(logs.CreateLogger("qublk"), time).RunAsync(
                () => DaemonSupervisor.RunAsync(formation, daemon, logs, time, ending), daemon, ending);
        });

        static Option<string> Required(string name, string value, string help) =>
            new(name) { HelpName = value, Description = help, Required = true };
    }

    // Other commands would advise 'node init', and so a second cluster, in the pod's events.
    private static Command Probe() =>
        new Command("probe", "Succeed if the daemon of this pod has joined its cluster").Runs(async session =>
            (await session.Cluster.CallAsync(ClusterApi.Status, session.Ended)).Node is not null
                ? (int)ExitCode.Success
                : session.Output.Fail(ExitCode.NotFound, "this node has not joined; see the log of its pod"));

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
