using System.Net;
using Ublk.Common;
using Ublk.ControlPlane.Raft;
using Ublk.Uring;

namespace Ublk.ControlPlane.Metadata;

/// <summary>The metadata found on a stopped node.</summary>
/// <param name="State">The state that a recovery would keep; without a log, the last state seen.</param>
/// <param name="Voters">Addresses of the voters that it knew.</param>
/// <param name="Log">The extent of its log; null if it has none.</param>
internal sealed record MetadataFound(
    ClusterState State, IReadOnlyList<string> Voters, RaftRecovery.Extent? Log)
{
    /// <summary>A newer state than the log's, of which another voter has told it; null for none.</summary>
    public ClusterState? Seen { get; init; }

    /// <summary>Why its log cannot be used; null if it can, or if it has none.</summary>
    public string? LogProblem { get; init; }
}

/// <summary>
/// Recovers from the permanent loss of most voters, on a stopped survivor. It becomes the only voter and
/// keeps all it knows (<see cref="RaftRecovery"/>). Recent commands may be lost although other nodes saw
/// their effect, so revisions continue far above all earlier ones, and every node then follows the survivor
/// (<see cref="SkipRevisions"/>).
/// </summary>
internal static class ClusterRecovery
{
    private static readonly TimeSpan s_leaderLimit = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_leaderPause = TimeSpan.FromMilliseconds(50);

    /// <summary>Inspects the metadata without changing its contents.</summary>
    /// <param name="directory">The node's directory of the metadata.</param>
    /// <exception cref="RaftException">The log cannot be used.</exception>
    /// <exception cref="CommandException">The cached state is corrupt.</exception>
    public static async Task<MetadataFound> LookAsync(
        string directory, CancellationToken cancellationToken = default)
    {
        var files = new MetadataFiles(directory);
        if (!files.HasLog)
        {
            return LookAtCopy(directory);
        }

        var machine = new ClusterLog(new NewestState(ClusterState.Empty));
        RaftRecovery.Extent extent = await RaftRecovery.LookAsync(files.LogPath, machine, cancellationToken);
        string[] voters = [.. extent.Voters.Select(NodePorts.OfLog).Order(StringComparer.Ordinal)];
        return new MetadataFound(machine.State, voters, extent)
        {
            Seen = files.ReadViewIfSound()?.State is { } seen && seen.Revision > machine.State.Revision
                ? seen : null,
        };
    }

    /// <summary>Inspects only the last state that the node has seen.</summary>
    /// <exception cref="CommandException">It is corrupt.</exception>
    public static MetadataFound LookAtCopy(string directory)
    {
        MetadataView? view = new MetadataFiles(directory).ReadView();
        return new MetadataFound(view?.State ?? ClusterState.Empty, view?.Voters ?? [], null);
    }

    /// <summary>
    /// The commands that stop all work. It may have ended in the lost commands, and would then act on a state
    /// that is long gone. Undo snapshots stay, because a lost command may have kept them.
    /// </summary>
    /// <param name="seen">A revision that the node has seen. No other state may get it again.</param>
    public static IEnumerable<ClusterCommand> StopsOf(ClusterState state, ulong seen)
    {
        const string Result = "it was stopped, because the metadata was recovered; check the volumes with " +
            "'qublk status', and repeat its command if it is still needed";
        IEnumerable<ClusterCommand> ends = state.Jobs.SelectMany(job => job.Steps.Select(
            (_, at) => new EndJobStep(job.Id, job.Ended + at, Result, (int)ExitCode.Failure)));
        ends = ends.Concat(
            from volume in state.Volumes
            from snapshot in volume.Snapshots
            where snapshot.ExpiresAt is not null
            select new ChangeExpiry(new(volume.Id, snapshot.Id), null, null));
        if (seen > state.Revision)
        {
            ends = ends.Prepend(new SkipRevisions(seen));
        }

        string[] volumes = [.. state.Volumes.Where(PauseRules.MayBeOverwritten).Select(volume => volume.Id)];
        return volumes is [] ? ends : ends.Append(new PauseVolumes(volumes));
    }

    /// <summary>
    /// Makes the node the only voter. If interrupted, it must be called again before the node can start.
    /// </summary>
    /// <param name="directory">The node's directory of the metadata; it has a log.</param>
    /// <returns>The state from now on.</returns>
    /// <exception cref="RaftException">The log cannot be used.</exception>
    public static async Task<ClusterState> RecoverAsync(
        string directory, string address, TimeProvider time, CancellationToken cancellationToken = default)
    {
        // Reject an unusable log before changing anything.
        var files = new MetadataFiles(directory);
        _ = await RaftRecovery.LookAsync(files.LogPath, null, cancellationToken);
        files.BeginRecovery();
        EndPoint self = NodePorts.Log(address);
        _ = await RaftRecovery.RecoverAsync(files.LogPath, self, cancellationToken);
        var machine = new ClusterLog(new NewestState(ClusterState.Empty));
        RaftLog log = await RaftLog.StartAsync(Alone(files.LogPath, self, time), machine, cancellationToken);
        await using (log)
        {
            await LeapAsync(log, machine, time, cancellationToken);
            await StopWorkAsync(log, machine, seen: 0, time, cancellationToken);
        }

        RaftStamp.Renew(files.LogPath);
        files.WriteView(new MetadataView(machine.State, [address], null));
        files.EndRecovery();
        return machine.State;
    }

    /// <summary>
    /// Makes a new log from a node's copy of the state, for <see cref="RecoverAsync"/>. A copy lacks the
    /// voters' secrets. So the cluster needs a new authority, and its join tokens are dropped.
    /// </summary>
    /// <param name="directory">The node's directory of the metadata.</param>
    public static async Task RebuildLogAsync(
        string directory, ClusterState copy, AuthorityRecord authority, string address, TimeProvider time,
        CancellationToken cancellationToken = default)
    {
        var files = new MetadataFiles(directory);
        if (Directory.Exists(files.NewLogPath))
        {
            Directory.Delete(files.NewLogPath, recursive: true);
        }

        var machine = new ClusterLog(
            new NewestState(ClusterState.Empty), copy with { Authority = authority, Tokens = [] });

        // No entry holds that state, so the first one must be followed by a snapshot.
        RaftLogOptions options = Alone(files.NewLogPath, NodePorts.Log(address), time) with
        {
            IsFirst = true, ShortSnapshotInterval = 1,
        };
        await using (RaftLog log = await RaftLog.StartAsync(options, machine, cancellationToken))
        {
            await LeapAsync(log, machine, time, cancellationToken);
        }

        files.BeginRecovery();
        files.AdoptNewLog();
    }

    /// <summary>Stops all work in the log of an only voter.</summary>
    /// <param name="seen">A revision that this node has seen. No other state may get it again.</param>
    public static async Task StopWorkAsync(
        RaftLog log, ClusterLog machine, ulong seen, TimeProvider time, CancellationToken cancellationToken)
    {
        await AwaitLeadAsync(log, time, cancellationToken);
        foreach (ClusterCommand stop in StopsOf(machine.State, seen))
        {
            _ = await log.ProposeAsync(
                CommandLevels.At(machine.State.Level, stop).Encode(), cancellationToken);
        }
    }

    // It listens on loopback, because other nodes must not connect yet.
    private static RaftLogOptions Alone(string path, EndPoint self, TimeProvider time) => new()
    {
        Directory = path, Self = self, Listen = new IPEndPoint(IPAddress.Loopback, 0), Time = time,
    };

    private static async Task LeapAsync(
        RaftLog log, ClusterLog machine, TimeProvider time, CancellationToken cancellationToken)
    {
        await AwaitLeadAsync(log, time, cancellationToken);
        ulong above = machine.State.Revision + SkipRevisions.Farthest;
        byte[] skip = CommandLevels.At(machine.State.Level, new SkipRevisions(above)).Encode();
        _ = await log.ProposeAsync(skip, cancellationToken);
        if (machine.State.Cluster.Length > 0 && machine.State.Revision <= above)
        {
            throw new InvalidOperationException($"revision {machine.State.Revision} is not above {above}");
        }
    }

    private static async Task AwaitLeadAsync(
        RaftLog log, TimeProvider time, CancellationToken cancellationToken)
    {
        bool hasEnded = await Polling.UntilAsync(
            () => log.IsLeader || log.Faulted.IsCompleted, s_leaderPause, s_leaderLimit, time,
            cancellationToken);
        if (!hasEnded || log.Faulted.IsCompleted)
        {
            throw new RaftException(RaftError.Directory,
                "the recovered log does not start" + (log.Faulted.IsCompleted
                    ? $": {(await log.Faulted).Message}" : "; repeat the command"));
        }

        // Once this node leads, the whole log gets applied.
        await log.BarrierAsync(cancellationToken);
    }
}
