using System.CommandLine;
using System.Runtime.InteropServices;
using Microsoft.Extensions.Logging;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Identity;
using Ublk.Node;
using Ublk.Node.Drills.Faults;
using Ublk.Node.Hosting;
using Ublk.Node.Logging;
using Ublk.Uring;
using Ublk.Wire;

namespace Ublk.Cli.Node;

/// <summary>The verb <c>serve</c>: the daemon.</summary>
internal static class ServeCommand
{
    private static readonly HelpGroup[] s_serveGroups =
    [
        new("Network",
        [
            "--listen", "--address", "--data-address", "--peers", "--nvme", "--remote", "--certificates",
        ]),
        new("Failure handling", ["--silence", "--rebuild", "--orphans", "--drills"]),
        new("Service", ["--service-units", "--service-mounts", "--unit-directory", "--hook"]),
        new("Monitoring",
        [
            "--log", "--web", "--notify", "--notify-severity", "--telemetry", "--status-timeout",
        ]),
        new("Performance",
        [
            "--window", "--backlog", "--hot-set", "--pacing", "--polling", "--batching", "--fast-records",
            "--direct", "--loops", "--processor",
        ]),
    ];

    private static readonly TimeSpan s_leavingLimit = TimeSpan.FromSeconds(5);

    private static readonly Option<string?> s_config = new("--config")
    {
        Description = $"JSON configuration file (default: {NodeSettings.DefaultConfiguration}, if it exists)",
    };

    // Named as in the configuration file.
    private static readonly Option<string?>[] s_settings =
    [
        Setting("data", "The node's data directory, for this daemon only (default: /var/lib/qublk)"),
        Setting("volatile", "Whether a new node's data directory may be in memory, and a new disk may be " +
            "mounted without flushes: on or off (default)"),
        Setting("run", "Directory for sockets and files that last until reboot (default: /run/qublk)"),
        Setting("listen",
            "IP address to listen on (default: 0.0.0.0, or :: for a node with an IPv6 address)"),
        Setting("address", "New address of this node, HOST[:PORT]; it tells the other nodes"),
        Setting("data-address", "New host address of this node on a network for replication; '' for none"),
        Setting("peers", "Current addresses of other nodes, with commas; one is needed after all nodes " +
            "have changed theirs"),
        Setting("window", "Memory for writes in flight, per attached volume (default: 32M)"),
        Setting("backlog", "Memory for writes that paused replicas still need, or off (default: 512M, or " +
            "less under a memory limit)"),
        Setting("pacing", "Whether bulk writes, resyncs, and copies and reads of snapshots yield to other " +
            "requests on this node: on (default) or off"),
        Setting("hot-set", "How much of each replica can be written without a record first, and is " +
            "compared after a power loss (default: 16G)"),
        Setting("polling", "Whether a busy I/O thread polls for a moment before it sleeps, which trades " +
            "idle processor time for latency: on (default) or off"),
        Setting("batching", "Whether replicas that the quorum does not need may get short writes in " +
            "batches, up to 1 ms later: on (default) or off"),
        Setting("fast-records", "Whether replication may use this program's own encrypted records after " +
            "the TLS handshake: on (default), or off for standard TLS alone"),
        Setting("direct", "Whether image I/O bypasses the page cache: auto, on or off"),
        Setting("loops", "Number of I/O threads; each serves some of the volumes (default: half the " +
            "number of processors)"),
        Setting("processor", "Processor for the first I/O thread; the other threads use the following " +
            "processors (default: any)"),
        Setting("log", "Log format: text, journal or json"),
        Setting("hook", "Program to run when a volume becomes usable on this node, and when it stops being " +
            "usable (default: none)"),
        Setting(
            "service-units", "The systemd units that services may start here, with commas (default: none)"),
        Setting("service-mounts", "The places at which services may mount their volumes here, with commas " +
            "(default: none)"),
        Setting("unit-directory", "Where the units of services are written (default: /run/systemd/system)"),
        Setting("silence", "How long a node may be silent before its volumes with automatic failover are " +
            "attached elsewhere (default: 1.8s, a little less than a lease)"),
        Setting("status-timeout", "How long status, lists and metrics wait for another node: 0.1s to 2s " +
            "(default: 0.35s)"),
        Setting("rebuild-slots", "How many replicas are copied to one disk at a time (default: 2)"),
        Setting("rebuild", "How long a node may be silent before its replicas are rebuilt elsewhere, or " +
            "'never' (default: 10m)"),
        Setting("orphans", "How long the files of a replica that was rebuilt elsewhere are kept, or " +
            "'never' (default: 7d)"),
        Setting("snapshot-room", "How much of each disk snapshots may take: a " +
            "percentage or a size (default: 20%)"),
        Setting("keep-free", "How much of the data directory's filesystem is promised to no replica: a " +
            "percentage or a size (default: 0%)"),
        Setting("certificates", "Lifetime of the node certificates that this node issues; each node renews " +
            "its certificate after two thirds of it (default: 90d)"),
        Setting("drills", "The drills in which this node takes part: off, volume or node (default: off)"),
        Setting("web", "Where to serve metrics and the status page, ADDRESS[:PORT]; on an address that " +
            "other hosts reach, with TLS and a login (default: off; port 7453)"),
        Setting("nvme", "Where to serve NVMe/TCP to outside hosts: on (port 4420), ADDRESS[:PORT] or off " +
            "(default)"),
        Setting("remote", "Where to serve the admin API over HTTPS, to clients from 'access create': " +
            "on, or ADDRESS[:PORT] (default: off; port 7454)"),
        Setting("notify", "Webhook URLs or programs that receive this node's events, with commas (default: " +
            "none)"),
        Setting("notify-severity", "The lowest severity of those events: note, warning or critical " +
            "(default: warning)"),
        Setting("telemetry", "Export metrics and traces as OTEL_ variables say: off (default) or otlp"),
    ];

    /// <summary>Builds the command.</summary>
    public static Command Build()
    {
        var command = new Verb("serve", "Run the daemon of this host",
            "If the data directory belongs to no node yet, the daemon waits for 'qublk node init' or " +
            "'qublk node join'. You can also give every setting in the configuration file, or in an " +
            "environment variable such as QUBLK_DATA. Options override variables, and variables override " +
            "the file.",
            examples: ["serve --data /var/lib/qublk --web 127.0.0.1"],
            groups: s_serveGroups)
        {
            s_config,
        };
        foreach (Option<string?> setting in s_settings)
        {
            command.Options.Add(setting);
        }

        command.Run((parse, output) => ServeAsync(NodeSettings.Read(
            parse.GetValue(s_config),
            s_settings.Where(setting => parse.GetValue(setting) is not null)
                .ToDictionary(setting => setting.Name[2..], parse.GetValue, StringComparer.Ordinal)),
            output));
        return command;
    }

    private static Option<string?> Setting(string name, string description) =>
        new($"--{name}") { Description = description };

    private static async Task<int> ServeAsync(NodeSettings settings, Output output)
    {
        using var signals = new SignalInbox(PosixSignal.SIGINT, PosixSignal.SIGTERM);
        var fault = new TaskCompletionSource<Exception>(TaskCreationOptions.RunContinuationsAsynchronously);
        TimeProvider time = TimeProvider.System;
        var levels = new LogLevels(time);
        NodeDirectory? opened = null;
        using ILoggerFactory logs =
            LogOutput.Create(settings.LogFormat, levels, () => opened?.Identity?.Name, time);
        ILogger log = logs.CreateLogger("qublk");
        Background.Report = (problem, defect) => HostLog.BackgroundFailed(log, problem, defect);
        if (!ServingProcess.Protect())
        {
            HostLog.Unprotected(log);
        }

        ThreadPoolGuard.Start();
        var manager = new ServiceNotifier();
        using var report = new ServiceReport(
            manager, "recovers: opens the node's metadata and replicas", time);

        await new HoldFile(settings.Run).WaitAsync(time);

        // A killed daemon holds the lock until the kernel has finished its I/O.
        using NodeDirectory directory = await Polling.TryAsync(
            () => NodeDirectory.Open(settings.Data),
            static failure => failure is CommandException { Code: ExitCode.Busy }, s_leavingLimit, time);
        opened = directory;
        using DaemonParts parts = await DaemonParts.StartAsync(
            directory, settings, logs, levels, time, failure => fault.TrySetResult(failure));
        NodeLifecycle host = parts.Host;
        report.Serve(() => host.Runtime?.Doing ?? "waits for 'qublk node init' or 'qublk node join'");
        HostLog.Ready(log, ProgramVersion.Text, Standing(host), settings.AdminSocket);
        Exception? failed = await WatchAsync(host, manager, fault.Task, signals.NextAsync(), time);
        report.End("drains: finishes the requests in flight");

        // No orderly stop follows or outlasts a fault: the other components could hang waiting for the
        // failed one.
        if (failed is not null)
        {
            return Fail(failed, output, log);
        }

        Task<int> ended = EndAsync(signals.NextAsync(), parts.StopAsync(), output, log);
        _ = await Task.WhenAny((Task)ended, fault.Task);
        return fault.Task.IsCompleted ? Fail(await fault.Task, output, log) : await ended;
    }

    private static int Fail(Exception fault, Output output, ILogger log)
    {
        string problem =
            $"the daemon cannot continue and must be restarted: {ResourceShortage.Explain(fault)}";
        bool isDefect = fault is not (CommandException or IOException) && ResourceShortage.Of(fault) is null;
        HostLog.Failed(log, problem, isDefect ? fault : null);
        return output.Fail(ExitCode.Failure, problem);
    }

    private static async Task<int> EndAsync(Task<PosixSignal> again, Task stopped, Output output, ILogger log)
    {
        if (await Task.WhenAny(stopped, again) == again)
        {
            return output.Fail(ExitCode.Failure,
                "stopped by the second signal with requests in flight; the daemon will recover its volumes " +
                "at the next start");
        }

        await stopped;
        HostLog.Stopped(log);
        return (int)ExitCode.Success;
    }

    // Returns null on a signal, or else the fault.
    private static async Task<Exception?> WatchAsync(
        NodeLifecycle host, ServiceNotifier manager, Task<Exception> fault, Task<PosixSignal> signal,
        TimeProvider time)
    {
        TimeSpan period = manager.WatchdogPeriod / 3 ?? TimeSpan.FromSeconds(5);
        while (true)
        {
            Task tick = Task.Delay(period, time);
            Task<Exception> metadata = host.Runtime?.Metadata.Faulted ?? fault;
            await Task.WhenAny(fault, metadata, signal, tick);
            if (signal.IsCompleted)
            {
                return null;
            }

            if (fault.IsCompleted || metadata.IsCompleted)
            {
                return await (fault.IsCompleted ? fault : metadata);
            }

            // No watchdog ping while a loop is stalled, so the service manager restarts the daemon.
            if (host.Runtime is null || await host.Runtime.IsAliveAsync(period, time))
            {
                manager.Alive();
            }
        }
    }

    private static string Standing(NodeLifecycle host) => host.Runtime is { } runtime
        ? $"node {runtime.Identity.Name} of cluster {runtime.Identity.Cluster} at {runtime.Contact.Address}"
        : "no node yet: waits for 'qublk node init' or 'qublk node join'";
}
