using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;

namespace Ublk.Node.Daemon;

/// <content>
/// Replicas that come and go while the volume is used. Who decides changes by way of both groups together,
/// each step recorded first; the node that has the volume brings it about by itself.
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
                $"volume {volume} is attached nowhere; a scrub needs it to be: qublk volume attach {volume}");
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
        return _jobs.Start(volume, $"one more replica of volume {volume}", job => WithAttachedAsync(
            volume, async () =>
            {
                ReplicaRecord fresh = await MakeAsync(volume, request.Node, job).ConfigureAwait(false);
                await LearnedAsync(volume, fresh, job).ConfigureAwait(false);
                await DecideAsync(
                    volume, GroupOf(record.Configuration.Group.Replicas.Append(fresh.Id), quorum), job)
                    .ConfigureAwait(false);
                job.Say($"replica {fresh.Id} decides");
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
            job.Say(moves.Count == 0 ? "no move would make the room on the nodes more alike"
                : $"{moves.Count} replicas have moved");
        });
    }

    /// <summary>Makes a replica of a node that is gone anew on another one; ends when that is done.</summary>
    /// <param name="volume">Name of the volume.</param>
    /// <param name="replica">The replica that is given up.</param>
    /// <exception cref="CommandException">It cannot be done now.</exception>
    public Task RebuildAsync(string volume, uint replica) => AsJobAsync(
        volume, $"replica {replica} of volume {volume} anew on another node", async job =>
        {
            // It may be there and only not say so, as an older program does.
            ReplicaRecord gone = ReplicaIn(VolumeIn(Metadata.State, volume), replica);
            if (await IsThereAsync(gone.Node).ConfigureAwait(false))
            {
                throw new CommandException(ExitCode.Busy,
                    $"node {Metadata.State.Node(gone.Node)?.Name} answers: its replica is not given up");
            }

            await ReplaceAsync(volume, replica, new ReplicaRequest(), job).ConfigureAwait(false);
        });

    /// <summary>Brings a change of who decides to its end, which somebody else has begun.</summary>
    /// <param name="volume">Name of the volume.</param>
    public Task FinishAsync(string volume) => AsJobAsync(
        volume, $"the change of volume {volume} that was left", job =>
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

    // One after the other; where no node is named for the new one, the cluster chooses it.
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

    // One that is there is the better member until the new one has everything; one that is gone is not.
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
            job.Say($"replica {fresh.Id} has taken the place of replica {replica}");
        });

    // A replica is made; one that was begun before goes on.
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

        job.Say($"makes replica {begun.Id} on node {Metadata.State.Node(begun.Node)?.Name}", 0);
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

    // Until a replica has all that the volume holds, or the one whose place it takes is gone for good.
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
                place?.Problem ?? $"replica {replica.Id} is brought what it misses: {missing} of {regions} " +
                "regions of 1 MiB left",
                Math.Clamp(1 - (double)missing / regions, 0, 1));
            await Task.Delay(s_lookPause, time).ConfigureAwait(false);
        }
    }

    // Until a group decides alone: the joint configuration, and then that of the group.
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

            job.Say(now.Next is null ? "brings the new group in" : "lets the old group go");

            // A change to another group, which was cut off, is undone first.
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

    // In force, and, where two groups decide, so that one of them may be let go.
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
        job.Say($"removes the files of replica {replica.Id}");
        try
        {
            await AgentOf(replica.Node).RemoveReplicaAsync(
                new ReplicaName(record.Id, replica.Id), CancellationToken.None).ConfigureAwait(false);
            job.Say($"replica {replica.Id} is gone");
        }
        catch (CommandException failure)
        {
            job.Say($"replica {replica.Id} is one no more; its files are left: {failure.Message}");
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

            job.Say(scrub is null ? "waits for the node that has the volume" : "compares the replicas");
            await Task.Delay(s_lookPause, time).ConfigureAwait(false);
        }
    }

    // What changes a volume needs somebody who has it: where nobody does, a node of a replica, for so long.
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
