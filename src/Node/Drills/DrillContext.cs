using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Audit;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills;

/// <summary>What the parts of a daemon that run drills share.</summary>
internal sealed record DrillContext(
    ClusterOperations Operations, NodeSettings Settings, NodeContext Context)
{
    private const int ClockReadings = 8;
    private const long GoodClockNs = 25_000_000;

    public DrillFiles Files { get; } = new(Settings.Data);

    public ILogger Log { get; } = Context.Logs.CreateLogger("qublk");

    public ClusterAccess Cluster => Operations.Cluster;

    public AuditLog Audit => Context.Audit;

    public TimeProvider Time => Context.Time;

    public uint Self => Cluster.Node.Identity.Node;

    public IEnumerable<NodeRecord> Nodes =>
        Cluster.Metadata.State.Nodes.Where(node => node.Standing != NodeStanding.Removed);

    public async Task<TResponse> AskAsync<TRequest, TResponse>(
        uint node, Rpc<TRequest, TResponse> rpc, TRequest request) => await Cluster.Node.Rpcs.AskAsync(
            Cluster.Metadata.State.Node(node) ??
            throw new CommandException(ExitCode.NotFound, $"there is no node {node} any more"),
            rpc, request, CancellationToken.None);

    /// <summary>A node's answer; null if it gives none.</summary>
    public async Task<TResponse?> TryAsync<TRequest, TResponse>(
        uint node, Rpc<TRequest, TResponse> rpc, TRequest request) where TResponse : class
    {
        Task<TResponse> answer = AskAsync(node, rpc, request);
        return await ExitCodes.ProblemOfAsync(answer) is null ? await answer : null;
    }

    /// <summary>Tells all nodes at once, and returns the names of those that did not confirm.</summary>
    public async Task<string[]> TellAllAsync<TRequest>(Rpc<TRequest, Nothing> rpc, TRequest request)
    {
        string?[] silent = await Task.WhenAll(Nodes.Select(async node =>
            await TryAsync(node.Id, rpc, request) is null ? node.Name : null));
        return [.. silent.OfType<string>()];
    }

    /// <summary>
    /// Compares a node's clock with this one by the quickest of some readings; null without one.
    /// </summary>
    public async Task<ClockOffset?> ClockOfAsync(uint node)
    {
        ClockOffset? best = node == Self ? new ClockOffset(0, 0) : null;

        // A busy node gets more tries to answer quickly once.
        for (int i = 0; node != Self && i < ClockReadings * (best?.UncertaintyNs > GoodClockNs ? 4 : 1); i++)
        {
            long sentNs = BootClock.NowNs;
            Task<long> answer = AskAsync(node, DrillRpcs.Clock, Nothing.Value);
            if (await ExitCodes.ProblemOfAsync(answer) is not null)
            {
                break;
            }

            var reading = ClockOffset.Of(sentNs, await answer, BootClock.NowNs);
            best = best?.UncertaintyNs < reading.UncertaintyNs ? best : reading;
        }

        return best;
    }

    /// <summary>Writes a step of a drill to the daemon's log, and durably to the audit log.</summary>
    public Task RecordAsync(string drill, EventKind step, string text, Caller? caller = null)
    {
        LogLevel level = step == EventKinds.DrillStuck ? LogLevel.Critical : LogLevel.Information;
        DrillLog.Noted(Log, level, drill, text);
        return Audit.AppendAsync(step, DrillVolume.Name, text, drill, caller);
    }

    /// <summary>Detaches the drill volume with this ID, if it exists, and deletes it if asked to.</summary>
    public async Task ReleaseVolumeAsync(string id, bool deletes)
    {
        ClusterState state = await Cluster.Metadata.ReadAsync(CancellationToken.None);
        if (state.Volume(DrillVolume.Name) is not { } volume || volume.Id != id)
        {
            return;
        }

        if (volume.Attachment is { } attachment)
        {
            await Cluster.DetachAsync(volume.Name, attachment, isForced: true, CancellationToken.None);
        }

        if (deletes)
        {
            await Operations.Volumes.DeleteVolumeAsync(volume, CancellationToken.None);
        }
    }
}

/// <summary>Log messages of drills.</summary>
internal static partial class DrillLog
{
    [LoggerMessage(EventId = 60, Message = "drill {Drill}: {Text}", EventName = "Drill")]
    public static partial void Noted(ILogger log, LogLevel level, string drill, string text);

    [LoggerMessage(61, LogLevel.Error, "drill {Drill} ended without a report", EventName = "DrillDefect")]
    public static partial void Failed(ILogger log, string drill, Exception failure);
}
