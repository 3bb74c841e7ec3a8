using System.CommandLine;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Admin;
using Ublk.Node.Drills.Agent;
using Ublk.Node.Hosting;

namespace Ublk.Cli.Drill;

/// <summary>The verb <c>drill agent</c>.</summary>
internal static class AgentCommand
{
    public static Command Build()
    {
        var config = new Option<string?>("--config")
        {
            Description = $"The daemon's configuration file (default: {NodeSettings.DefaultConfiguration})",
        };
        var command = new Verb("agent", "Run this host's drill agent",
            "qublk-drill.service runs this command. The agent reads the daemon's settings.",
            examples: ["drill agent --config /etc/qublk/qublk.json"])
        {
            config,
        };
        command.Run((parse, _) => ServeAsync(
            NodeSettings.Read(
                parse.GetValue(config), new Dictionary<string, string?>(StringComparer.Ordinal))));
        return command;
    }

    private static async Task<int> ServeAsync(NodeSettings settings)
    {
        if (settings.Drills == DrillConsent.Off)
        {
            throw new CommandException(ExitCode.Usage,
                "this node's settings allow no drills",
                $"set \"drills\" to \"volume\" or \"node\" in {NodeSettings.DefaultConfiguration}");
        }

        using var signals = new SignalInbox(PosixSignal.SIGINT, PosixSignal.SIGTERM);
        TimeProvider time = TimeProvider.System;
        string path = new AgentSocket(settings.Run, time).Path;
        await AdminSocket.MakeWayAsync(path, time, CancellationToken.None);
        using Socket listener = AdminSocket.Bind(path);
        listener.Listen();

        // It must end a fault even while swap or its own pages wait for the frozen daemon.
        _ = ServingProcess.Protect();

        // Requests on a filesystem block their threads, and the timers of a fault must not wait for one.
        _ = ThreadPool.SetMinThreads(32, 1);
        var routes = new RpcRoutes();
        var agent = new DrillAgent(settings.Run, settings.Drills, time);
        agent.Start(routes);
        using var ending = new CancellationTokenSource();
        Task serving = AgentSocket.ServeAsync(listener, routes, time, ending.Token);
        new ServiceNotifier().Ready();
        Output.Note($"the drill agent is ready at {path}; drills: {ValueWords.Of(settings.Drills)}");
        Task first = await Task.WhenAny(serving, signals.NextAsync());
        await ending.CancelAsync();
        await agent.StopAsync();
        await first;
        return (int)ExitCode.Success;
    }
}
