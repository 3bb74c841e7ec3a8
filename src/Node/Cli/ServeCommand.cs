using System.CommandLine;
using System.Runtime.InteropServices;
using Microsoft.Extensions.Logging;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Daemon;
using Ublk.Node.Identity;
using Ublk.Uring;

namespace Ublk.Node.Cli;

/// <summary>The verb <c>serve</c>: the daemon.</summary>
internal static class ServeCommand
{
    private static readonly TimeSpan s_leavingLimit = TimeSpan.FromSeconds(5);

    private static readonly Option<string?> s_config = new("--config")
    {
        Description = $"Configuration file, JSON; {NodeSettings.DefaultConfiguration} where there is one",
    };

    // Named as in the configuration file.
    private static readonly Option<string?>[] s_settings =
    [
        Setting("data", "The node's directory, this daemon's alone; /var/lib/qublk"),
        Setting("run", "Where sockets are and what does not outlive the boot; /run/qublk"),
        Setting("listen", "IP address to listen at; 0.0.0.0"),
        Setting("window", "Memory for writes under way, for each attached volume; 32M"),
        Setting("direct", "Whether images go past the page cache: auto, on or off"),
        Setting("loops", "Threads that do the I/O, each for some of the volumes; half as many as processors"),
        Setting("processor", "Processor of the first of these threads, the others have those behind it; any"),
        Setting("log", "How the log looks: text, journal or json"),
        Setting("hook", "Program that is told when a volume can be used here, and when no more; none"),
        Setting("silence", "How long a node may be silent before its volumes are attached elsewhere, of " +
            "those that are by themselves; a little less than a lease, 1.8s"),
        Setting("rebuild", "How long it may be before its replicas are made anew elsewhere, or never; 10m"),
        Setting("certificates", "How long the certificates of nodes are good for that this one issues; " +
            "each node has its own renewed after two thirds of that; 90d"),
    ];

    /// <summary>Builds it.</summary>
    public static Command Build()
    {
        var command = new Command("serve",
            "Run the daemon of this host. It waits for 'qublk node init' or 'qublk node join' where its " +
            "directory belongs to no node yet. Every setting can also stand in the configuration file, or " +
            "in a variable of the environment (QUBLK_DATA, and so on); options count before variables, " +
            "these before the file")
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
        using ILoggerFactory logs = LogOutput.Create(settings.LogFormat);
        ILogger log = logs.CreateLogger("qublk");
        if (!ServingProcess.Protect())
        {
            HostLog.Unprotected(log);
        }

        var manager = new ServiceNotifier();
        using var report = new ServiceReport(
            manager, "recovers: opens the node's metadata and replicas", time);

        // A daemon that was killed has the lock until the kernel has finished what it had asked for.
        using NodeDirectory directory = await Polling.TryAsync(
            () => NodeDirectory.Open(settings.Data),
            static failure => failure is CommandException { Code: ExitCode.Busy }, s_leavingLimit, time)
            .ConfigureAwait(false);
        var events = new RecentEvents(time);
        var host = new NodeLifecycle(directory, settings, new NodeSurroundings(
            logs, events, time, failure => fault.TrySetResult(failure)));
        var operations = new ClusterOperations(host, events, time);
        AdminServer admin = await AdminServer.StartAsync(
            settings.AdminSocket, operations, logs, time, CancellationToken.None).ConfigureAwait(false);
        await host.StartAsync().ConfigureAwait(false);
        var control = new ControlLoop(host, operations, events, time, log);
        report.Serve(() => host.Runtime?.Doing ?? "waits for 'qublk node init' or 'qublk node join'");
        HostLog.Ready(log, ProgramVersion.Text, Standing(host), settings.AdminSocket);
        string? failed = await WatchAsync(host, manager, fault.Task, signals.NextAsync(), time)
            .ConfigureAwait(false);
        report.End("drains: finishes what its volumes have in hand");
        if (failed is not null)
        {
            // What is left could wait for what has died.
            HostLog.Failed(log, failed);
            return output.Fail(ExitCode.Failure, failed);
        }

        Task<PosixSignal> again = signals.NextAsync();
        Task stopped = StopAsync();
        if (await Task.WhenAny(stopped, again).ConfigureAwait(false) == again)
        {
            return output.Fail(ExitCode.Failure,
                "ended at the second signal, with work in hand; the next daemon of this node recovers its " +
                "volumes");
        }

        await stopped.ConfigureAwait(false);
        HostLog.Stopped(log);
        return (int)ExitCode.Success;

        async Task StopAsync()
        {
            await control.DisposeAsync().ConfigureAwait(false);
            await host.StopAsync().ConfigureAwait(false);
            await admin.StopAsync(CancellationToken.None).ConfigureAwait(false);
        }
    }

    // Ends with the signal, or with what is wrong.
    private static async Task<string?> WatchAsync(
        NodeLifecycle host, ServiceNotifier manager, Task<Exception> fault, Task<PosixSignal> signal,
        TimeProvider time)
    {
        TimeSpan period = manager.WatchdogPeriod / 3 ?? TimeSpan.FromSeconds(5);
        while (true)
        {
            Task tick = Task.Delay(period, time);
            Task<Exception> metadata = host.Runtime?.Metadata.Faulted ?? fault;
            await Task.WhenAny(fault, metadata, signal, tick).ConfigureAwait(false);
            if (signal.IsCompleted)
            {
                return null;
            }

            if (fault.IsCompleted || metadata.IsCompleted)
            {
                Exception failure = await (fault.IsCompleted ? fault : metadata).ConfigureAwait(false);
                return $"the daemon has to end, and is to be started again: {failure.Message}";
            }

            // A loop that stands still is not told to be well: the manager then starts the daemon anew.
            if (host.Runtime is null ||
                await host.Runtime.IsAliveAsync(period, time).ConfigureAwait(false))
            {
                manager.Alive();
            }
        }
    }

    private static string Standing(NodeLifecycle host) => host.Runtime is { } runtime
        ? $"node {runtime.Identity.Name} of cluster {runtime.Identity.Cluster} at {runtime.Identity.Address}"
        : "no node yet: waits for 'qublk node init' or 'qublk node join'";
}

/// <summary>What is logged of the daemon.</summary>
internal static partial class HostLog
{
    [LoggerMessage(30, LogLevel.Information, "qublk {Version} is ready: {Standing}; admin API at {Socket}")]
    public static partial void Ready(ILogger log, string version, string standing, string socket);

    [LoggerMessage(31, LogLevel.Information, "the daemon has stopped")]
    public static partial void Stopped(ILogger log);

    [LoggerMessage(32, LogLevel.Critical, "{Problem}")]
    public static partial void Failed(ILogger log, string problem);

    [LoggerMessage(33, LogLevel.Warning,
        "this process is not fully protected from memory pressure (see 'qublk doctor'); run it as root " +
        "without limits on locked memory")]
    public static partial void Unprotected(ILogger log);
}
