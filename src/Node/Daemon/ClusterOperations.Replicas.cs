using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;

namespace Ublk.Node.Daemon;

/// <content>
/// Adds and removes replicas while the volume is in use. Membership changes through a joint configuration.
/// Each step is recorded in the metadata first, and the attached node then applies it.
/// </content>
internal sealed partial class ClusterOperations
{
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(500);

    // Longer than a daemon needs to restart.
    private static readonly TimeSpan s_goneAfter = TimeSpan.FromSeconds(5);

    /// <inheritdoc/>
    public async Task<JobView> ScrubAsync(string volume, CancellationToken cancellationToken)
    {
        VolumeRecord record = await ReadVolumeAsync(volume, cancellationToken).ConfigureAwait(false);
        AttachmentRecord attachment = record.Attachment ??
            throw new CommandException(ExitCode.Busy,
                $"volume {volume} is not attached; attach it before a scrub: qublk volume attach {volume}");
        await AgentOf(attachment.Node).ScrubAsync(new ScrubOrder(volume), cancellationToken)
            .ConfigureAwait(false);
        return _jobs.Start(volume, $"scrub of volume {volume}", job => WatchScrubAsync(volume, job));
    }

    /// <inheritdoc/>
    public async Task<JobView> AddReplicaAsync(
        string volume, ReplicaRequest request, CancellationToken cancellationToken)
    {
        VolumeRecord record = await ChangeableAsync(volume, cancellationToken).ConfigureAwait(false);
        int count = record.Configuration.Group.Replicas.Count + 1;
        int quorum = request.WriteQuorum > 0 ? request.WriteQuorum : QuorumRule.Majority(count).WriteQuorum;
        RefuseQuorum(count, quorum);
        return _jobs.Start(volume, $"new replica of volume {volume}", job => WithAttachedAsync(
            volume, async () =>
            {
                ReplicaRecord fresh = await MakeAsync(volume, request.Node, job).ConfigureAwait(false);
                await LearnedAsync(volume, fresh, job).ConfigureAwait(false);
                await DecideAsync(
                    volume, GroupOf(record.Configuration.Group.Replicas.Append(fresh.Id), quorum), job)
                    .ConfigureAwait(false);
                job.Say($"replica {fresh.Id} now counts toward the quorum");
            }));
    }

    /// <inheritdoc/>
    public async Task<JobView> RemoveReplicaAsync(
        string volume, uint replica, ReplicaRequest request, CancellationToken cancellationToken)
    {
        VolumeRecord record = await ChangeableAsync(volume, cancellationToken).ConfigureAwait(false);
        ReplicaRecord leaving = ReplicaIn(record, replica);
        uint[] left = [.. record.Configuration.Group.Replicas.Where(one => one != replica)];
        int quorum = request.WriteQuorum > 0 ? request.WriteQuorum
            : left.Length > 0 ? QuorumRule.Majority(left.Length).WriteQuorum : 0;
        RefuseQuorum(left.Length, quorum);
        return _jobs.Start(volume, $"removal of replica {replica} of volume {volume}", job =>
            WithAttachedAsync(volume, async () =>
            {
                await DecideAsync(volume, GroupOf(left, quorum), job).ConfigureAwait(false);
                await DropAsync(volume, leaving, job).ConfigureAwait(false);
            }));
    }

    /// <inheritdoc/>
    public async Task<JobView> ReplaceReplicaAsync(
        string volume, uint replica, ReplicaRequest request, CancellationToken cancellationToken)
    {
        VolumeRecord record = await ChangeableAsync(volume, cancellationToken).ConfigureAwait(false);
        _ = ReplicaIn(record, replica);
        return _jobs.Start(
            volume, $"replacement of replica {replica} of volume {volume}",
            job => ReplaceAsync(volume, replica, request, job));
    }

    /// <inheritdoc/>
    public async Task<IReadOnlyList<ReplicaMoveView>> PlanBalanceAsync(CancellationToken cancellationToken)
    {
        ClusterSnapshot snapshot = await ReadAsync(cancellationToken).ConfigureAwait(false);
        return [.. Balance.Plan(snapshot.State, snapshot.Rooms).Select(move => new ReplicaMoveView(
            move.Volume, move.Replica, NameOf(move.From), NameOf(move.To), move.SizeBytes))];

        string NameOf(uint node) => snapshot.State.Node(node)!.Name;
    }

    /// <inheritdoc/>
    public async Task<JobView> BalanceAsync(CancellationToken cancellationToken)
    {
        IReadOnlyList<ReplicaMoveView> moves = await PlanBalanceAsync(cancellationToken)
            .ConfigureAwait(false);
        return _jobs.Start("nodes", "balance of the nodes", async job =>
        {
            await ReplaceAllAsync(
                [.. moves.Select(move => (move.Volume, move.Replica, (string?)move.To))], job)
                .ConfigureAwait(false);
            job.Say(moves.Count == 0 ? "no move would improve the balance of free space"
                : $"{moves.Count} replicas have moved");
        });
    }

    /// <summary>Rebuilds a lost node's replica on another node; completes when that is done.</summary>
    /// <param name="volume">Name of the volume.</param>
    /// <param name="replica">The replica to replace.</param>
    /// <exception cref="CommandException">It cannot be done now.</exception>
    public Task RebuildAsync(string volume, uint replica) => AsJobAsync(
        volume, $"rebuild of replica {replica} of volume {volume} on another node", async job =>
        {
            // The node may be up without sending heartbeats, as with an older release.
            ReplicaRecord gone = ReplicaIn(VolumeIn(Metadata.State, volume), replica);
            if (await IsThereAsync(gone.Node).ConfigureAwait(false))
            {
                throw new CommandException(ExitCode.Busy,
                    $"node {Metadata.State.Node(gone.Node)?.Name} answers, so its replica is not replaced");
            }

            await ReplaceAsync(volume, replica, new ReplicaRequest(), job).ConfigureAwait(false);
        });

    /// <summary>Finishes a membership change that another job began.</summary>
    /// <param name="volume">Name of the volume.</param>
    public Task FinishAsync(string volume) => AsJobAsync(
        volume, $"unfinished change of volume {volume}", job =>
        {
            ConfigurationRecord begun = VolumeIn(Metadata.State, volume).Configuration;
            return DecideAsync(volume, begun.Next ?? begun.Group, job);
        });

    private async Task<bool> IsThereAsync(uint node)
    {
        try
        {
            _ = await AgentOf(node).ReportAsync(CancellationToken.None).ConfigureAwait(false);
            return true;
        }
        catch (CommandException)
        {
            return false;
        }
    }

    private async Task AsJobAsync(string volume, string title, Func<JobProgress, Task> work)
    {
        Task done = Task.CompletedTask;
        var begun = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _ = _jobs.Start(volume, title, job =>
        {
            done = work(job);
            begun.SetResult();
            return done;
        });
        await begun.Task.ConfigureAwait(false);
        await done.ConfigureAwait(false);
    }

    private static GroupRecord GroupOf(IEnumerable<uint> replicas, int quorum) =>
        new([.. replicas.Order()], quorum);

    private static ReplicaRecord ReplicaIn(VolumeRecord volume, uint replica) =>
        volume.Replicas.FirstOrDefault(one => one.Id == replica) ?? throw new CommandException(
            ExitCode.NotFound,
            $"volume {volume.Name} has no replica {replica}; see 'qublk volume show {volume.Name}'");

    private static void RefuseQuorum(int count, int quorum)
    {
        if (ClusterRules.ProblemOfQuorum(count, quorum) is { } problem)
        {
            throw new CommandException(ExitCode.Usage, problem);
        }
    }

    private async Task<VolumeRecord> ChangeableAsync(string volume, CancellationToken cancellationToken)
    {
        VolumeRecord record = await ReadVolumeAsync(volume, cancellationToken).ConfigureAwait(false);
        return record.Standing == VolumeStanding.Ready ? record : throw new CommandException(
            ExitCode.Busy, $"volume {volume} is {record.Standing}, not ready");
    }

    // One at a time; if no target node is named, the cluster chooses one.
    private async Task ReplaceAllAsync((string Volume, uint Replica, string? To)[] replicas, JobProgress job)
    {
        for (int done = 0; done < replicas.Length; done++)
        {
            (string volume, uint replica, string? to) = replicas[done];
            double before = (double)done / replicas.Length;
            var part = new JobProgress((step, progress) =>
                job.Say($"volume {volume}: {step}", before + (progress ?? 0) / replicas.Length));
            await ReplaceAsync(volume, replica, new ReplicaRequest(to, 0), part).ConfigureAwait(false);
        }
    }

    // An available old replica stays a member until the new one is in sync; an unavailable one does not.
    private Task ReplaceAsync(string volume, uint replica, ReplicaRequest request, JobProgress job) =>
        WithAttachedAsync(volume, async () =>
        {
            VolumeRecord record = VolumeIn(Metadata.State, volume);
            ReplicaRecord leaving = ReplicaIn(record, replica);
            ReplicaRecord fresh = await MakeAsync(volume, request.Node, job).ConfigureAwait(false);
            await LearnedAsync(volume, fresh, job, unlessGone: leaving).ConfigureAwait(false);
            GroupRecord before = record.Configuration.Group;
            int quorum = request.WriteQuorum > 0 ? request.WriteQuorum : before.WriteQuorum;
            await DecideAsync(
                volume, GroupOf(before.Replicas.Where(one => one != replica).Append(fresh.Id), quorum), job)
                .ConfigureAwait(false);
            await DropAsync(volume, leaving, job).ConfigureAwait(false);
            await LearnedAsync(volume, fresh, job).ConfigureAwait(false);
            job.Say($"replica {fresh.Id} has replaced replica {replica}");
        });

    // Creates a replica, or reuses one from an interrupted attempt.
    private async Task<ReplicaRecord> MakeAsync(string volume, string? node, JobProgress job)
    {
        ClusterSnapshot snapshot = await ReadAsync(CancellationToken.None).ConfigureAwait(false);
        VolumeRecord record = VolumeIn(snapshot.State, volume);
        uint? wanted = node is null ? null : NodeIn(snapshot.State, node).Id;
        ReplicaRecord? begun = record.Replicas.FirstOrDefault(one =>
            !record.Configuration.Group.Replicas.Contains(one.Id) &&
            record.Configuration.Next?.Replicas.Contains(one.Id) != true &&
            (wanted is null || one.Node == wanted));
        if (begun is null)
        {
            uint to = wanted ?? PlaceFor(snapshot, record);
            CommandAnswer answer = await ExecuteAsync(
                new AddReplica(volume, record.Version, new ReplicaSpecification(to, HexIds.NextText())),
                CancellationToken.None).ConfigureAwait(false);
            record = VolumeIn(Metadata.State, volume);
            begun = ReplicaIn(record, answer.Number);
        }

        job.Say($"creating replica {begun.Id} on node {Metadata.State.Node(begun.Node)?.Name}", 0);
        await AgentOf(begun.Node).MakeReplicaAsync(
            OrderOf(record, begun, isFirst: false), CancellationToken.None).ConfigureAwait(false);
        return begun;
    }

    private static uint PlaceFor(ClusterSnapshot snapshot, VolumeRecord volume)
    {
        string? problem = Placement.Choose(
            snapshot.State, snapshot.Rooms, [.. volume.Replicas.Select(replica => replica.Node)], 1,
            volume.Configuration.SizeBytes, DomainSpread.Prefer, out IReadOnlyList<uint> nodes);
        return problem is null ? nodes[0] : throw new CommandException(ExitCode.Failure, problem);
    }

    // Waits until the replica is in sync, or the one that it replaces stays unavailable.
    private async Task LearnedAsync(
        string volume, ReplicaRecord replica, JobProgress job, ReplicaRecord? unlessGone = null)
    {
        long lastThere = time.GetTimestamp();
        while (true)
        {
            ClusterSnapshot snapshot = await LookAtAsync(volume, replica).ConfigureAwait(false);
            VolumeRecord record = VolumeIn(snapshot.State, volume);
            _ = ReplicaIn(record, replica.Id);
            PlaceReport? place = snapshot.PlaceOf(record, replica);
            bool isGone = unlessGone is not null &&
                snapshot.PlaceOf(record, unlessGone)?.Stage is
                    ReplicaStage.Closed or ReplicaStage.Behind;
            lastThere = isGone ? lastThere : time.GetTimestamp();
            if (place?.Stage == ReplicaStage.InSync || time.GetElapsedTime(lastThere) > s_goneAfter)
            {
                return;
            }

            long missing = snapshot.StatusOf(record, replica)?.MissingRegions ?? 0;
            const long RegionBytes = 1 << 20;
            long regions = Math.Max(1, record.Configuration.SizeBytes / RegionBytes);
            job.Say(
                place?.Problem ?? $"replica {replica.Id} is resyncing: {missing} of {regions} " +
                "regions of 1 MiB left",
                Math.Clamp(1 - (double)missing / regions, 0, 1));
            await Task.Delay(s_lookPause, time).ConfigureAwait(false);
        }
    }

    // Makes the group the only quorum group: first the joint configuration, then the final one.
    private async Task DecideAsync(string volume, GroupRecord group, JobProgress job)
    {
        while (true)
        {
            VolumeRecord record = await ReadVolumeAsync(volume).ConfigureAwait(false);
            ConfigurationRecord now = record.Configuration;
            await SettledAsync(volume, now).ConfigureAwait(false);
            if (now.Next is null && now.Group.Equals(group))
            {
                return;
            }

            job.Say(now.Next is null ? "adding the new quorum group" : "removing the old quorum group");

            // An interrupted change to a different group is undone first.
            ConfigurationRecord next = now with
            {
                Number = now.Number + 1,
                Group = now.Next?.Equals(group) == true ? group : now.Group,
                Next = now.Next is null ? group : null,
            };
            record = VolumeIn(Metadata.State, volume);
            _ = await ExecuteAsync(new Configure(volume, record.Version, next), CancellationToken.None)
                .ConfigureAwait(false);
        }
    }

    // Waits until the configuration is in force and, if it is joint, one group can be dropped.
    private async Task SettledAsync(string volume, ConfigurationRecord configuration)
    {
        while (true)
        {
            ClusterSnapshot snapshot = await LookAtAsync(volume).ConfigureAwait(false);
            VolumeRecord record = VolumeIn(snapshot.State, volume);
            AttachmentReport? attachment = snapshot.AttachmentOf(record);
            if (record.InForce >= configuration.Number && attachment?.Configuration >= configuration.Number &&
                (configuration.Next is null || attachment.IsSettled))
            {
                return;
            }

            await Task.Delay(s_lookPause / 5, time).ConfigureAwait(false);
        }
    }

    private async Task DropAsync(string volume, ReplicaRecord replica, JobProgress job)
    {
        VolumeRecord record = await ReadVolumeAsync(volume).ConfigureAwait(false);
        _ = await ExecuteAsync(
            new DropReplica(volume, record.Version, replica.Id), CancellationToken.None)
            .ConfigureAwait(false);
        job.Say($"removing the files of replica {replica.Id}");
        try
        {
            await AgentOf(replica.Node).RemoveReplicaAsync(
                new ReplicaName(record.Id, replica.Id), CancellationToken.None).ConfigureAwait(false);
            job.Say($"replica {replica.Id} was removed");
        }
        catch (CommandException failure)
        {
            job.Say($"replica {replica.Id} was removed, but its files remain: {failure.Message}");
        }
    }

    private async Task WatchScrubAsync(string volume, JobProgress job)
    {
        while (true)
        {
            ClusterSnapshot snapshot = await LookAtAsync(volume).ConfigureAwait(false);
            ScrubState? scrub = snapshot.AttachmentOf(VolumeIn(snapshot.State, volume))?.Scrub;
            if (scrub is { IsRunning: false })
            {
                job.Say(scrub.Result!);
                if (scrub.IsClean)
                {
                    return;
                }

                throw new CommandException(
                    ExitCode.BadImage, $"{scrub.Result}; see 'qublk volume explain {volume}'");
            }

            job.Say(scrub is null ? "waiting for the attached node" : "comparing the replicas");
            await Task.Delay(s_lookPause, time).ConfigureAwait(false);
        }
    }

    // A change needs a writer, so a detached volume is attached temporarily, preferably to a replica's node.
    private async Task WithAttachedAsync(string volume, Func<Task> work)
    {
        VolumeRecord record = await ReadVolumeAsync(volume).ConfigureAwait(false);
        if (record.Attachment is not null)
        {
            await work().ConfigureAwait(false);
            return;
        }

        NodeRecord node = await NextHolderAsync(record, leaving: 0).ConfigureAwait(false);
        _ = await Node.Agents.Of(node).AttachAsync(
            new AttachOrder { Volume = volume }, CancellationToken.None).ConfigureAwait(false);
        try
        {
            await work().ConfigureAwait(false);
        }
        finally
        {
            await Node.Agents.Of(node).DetachAsync(new DetachOrder(volume, false), CancellationToken.None)
                .ConfigureAwait(false);
        }
    }
}
