using Ublk.Common;
using Ublk.Node.Drills.Faults;
using Ublk.Node.Drills.History;
using Ublk.Uring;

namespace Ublk.Node.Drills.Agent;

/// <summary>The faults that need the agent's privileges, or must outlast the daemon.</summary>
internal static class AgentFaults
{
    public static IFault Of(
        Scenario scenario, LocalFacts local, string run, DrillLoad? load) => scenario switch
    {
        { Harm: Harm.Rot } => new RotFault(load, local.Image ??
            throw new CommandException(ExitCode.NotFound, "this node has no image of the drill volume")),
        { Kills: true } => new KillFault(local.Daemon, run, local.DeadlineNs),
        { Harm: Harm.Freeze } => new FreezeFault(local.Daemon),
        { DropsPackets: true } => Packets(scenario, local),
        { Harm: Harm.NodeDiskFull } => new FullDiskFault(local.Data, local.DeadlineNs),
        { Harm: Harm.Restart } => new RestartFault(local.Daemon, run),
        _ => throw new CommandException(ExitCode.Usage, $"the agent does not hold {scenario.Name}"),
    };

    /// <summary>Why a fault cannot be made on this host; null if it can.</summary>
    public static async Task<string?> ProblemOfAsync(Scenario scenario, LocalFacts local, string run) =>
        scenario switch
        {
            { HitsNode: false } => null,
            _ when ((string[])[run, Environment.ProcessPath ?? run]).FirstOrDefault(IsOnVolume) is { } path =>
                $"its agent needs {path}, which lies on a device that the fault may stop; move it",
            _ when !local.Daemon.Runs() => "its agent cannot see the daemon's process; run both on the host",
            { DropsPackets: true } => await Packets(scenario, local).ProblemAsync(),
            { Harm: Harm.NodeDiskFull } => FullDiskFault.ProblemOf(local.Data),
            { Harm: Harm.Restart } => await RestartFault.ProblemOfAsync(local.Daemon),
            _ => null,
        };

    private static bool IsOnVolume(string path) =>
        new FileInfo($"/sys/dev/block/{PathStatus.DeviceOf(path)}").LinkTarget is { } device &&
        (device.Contains("/ublkb", StringComparison.Ordinal) ||
            device.Contains("/nbd", StringComparison.Ordinal));

    private static PacketFault Packets(Scenario scenario, LocalFacts local) =>
        new(scenario.Harm, local.Addresses, local.PeerAddresses, local.DeadlineNs);
}
