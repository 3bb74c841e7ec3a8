using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Uring;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>Changes a volume's size, settings and quorum, and accepts the loss of its replicas.</summary>
internal sealed class VolumeChangeService(ClusterAccess cluster, RecentEvents events, TimeProvider time)
{
    private static readonly TimeSpan s_forceLimit = TimeSpan.FromSeconds(60);

    // Enough for a writer whose replicas are in sync; a longer resync lifts the latch when it ends.
    private static readonly TimeSpan s_latchLimit = TimeSpan.FromSeconds(10);

    public void Map(AdminRoutes routes)
    {
        routes.Map(VolumeApi.ResizeVolume, (call, request) => ResizeAsync(call.Volume, request, call.Ended));
        routes.Map(VolumeApi.SetVolume, (call, request) => SetAsync(call.Volume, request, call.Ended));
        routes.Map(
            VolumeApi.AcceptLoss, (call, request) => AcceptLossAsync(call.Volume, request, call.Ended));
    }

    public async Task<VolumeView> ResizeAsync(
        string volume, ResizeRequest request, CancellationToken cancellationToken, bool followsSource = false)
    {
        VolumeRecord record = await cluster.ReadVolumeAsync(volume, cancellationToken);
        if (record.Role == SiteRole.Standby && !followsSource &&
            request.SizeBytes > record.Configuration.SizeBytes)
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {volume} is a standby, and grows with its source", "resize the source instead");
        }

        await cluster.UpdateAsync(
            async state => await PrepareGrowthAsync(
                await RegroupedAsync(NewestOf(record, state)), request.SizeBytes,
                cancellationToken),
            cancellationToken);
        if (NewestOf(record, cluster.Metadata.State).IsChanging)
        {
            await InForceAsync(record);
        }

        return await cluster.ChangedVolumeAsync(volume, cancellationToken);
    }

    public async Task<VolumeView> SetAsync(
        string volume, VolumeSettings settings, CancellationToken cancellationToken)
    {
        VolumeRecord record = await cluster.ReadVolumeAsync(volume, cancellationToken);
        int replicas =
            settings.Replicas ?? record.Policies.Goal?.Replicas ?? record.WholeGroup.Replicas.Count;
        if (settings.WriteQuorum is { } wanted &&
            ClusterRules.ProblemOfQuorum(replicas, wanted) is { } problem)
        {
            throw new CommandException(ExitCode.Usage, problem);
        }

        if (settings.Class is { Length: > 0 } named && named != record.Policies.Class &&
            !cluster.Metadata.State.Nodes.Any(
                node => node.IsMember && node.Disks.Any(disk => disk.Class == named)))
        {
            throw new CommandException(
                ExitCode.NotFound,
                $"nothing was changed: no disk has the class {named}", "see 'qublk disk list'");
        }

        await cluster.ChangePoliciesAsync(
            record,
            now => settings.ApplyTo(now.Policies, time.GetUtcNow().ToUnixTimeMilliseconds()) with
            {
                Goal = GoalRules.After(cluster.Metadata.State, now, settings.Replicas, settings.WriteQuorum),
            },
            cancellationToken);
        bool? verifies = settings.HasChecksums == record.VerifiesEveryRead ? null : settings.HasChecksums;
        if (verifies is not null ||
            settings is not { Acknowledges: null, OnQuorumLoss: null, Failover: null, Degrade: null })
        {
            await cluster.UpdateVolumeAsync(
                record,
                now => new ChangeVolume(volume, now.Version)
                {
                    Acknowledges = settings.Acknowledges, OnQuorumLoss = settings.OnQuorumLoss,
                    Failover = settings.Failover, Degrade = settings.Degrade, VerifiesEveryRead = verifies,
                },
                cancellationToken);
        }

        // While replicas are to be added or removed, those steps bring the quorum.
        if (settings.WriteQuorum is { } quorum && replicas == record.WholeGroup.Replicas.Count &&
            (record.IsChanging || record.WholeGroup.WriteQuorum != quorum))
        {
            await SetQuorumAsync(record, quorum);
        }

        if (settings.Degrade == DegradePolicy.Auto)
        {
            await UnlatchAsync(volume, cancellationToken);
        }

        return await cluster.ChangedVolumeAsync(volume, cancellationToken);
    }

    public async Task<LossView> AcceptLossAsync(
        string volume, LossRequest request, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ReadAsync(cancellationToken);
        var plan = LossPlan.Of(observed, volume, request);
        if (request.IsPlan || plan.IsDone)
        {
            return plan.View;
        }

        if (plan.Volume.Attachment?.Service is { } service)
        {
            throw CommandException.Unchanged(
                $"service {service} uses volume {volume}, and may remember writes that would be lost",
                $"stop it first, and start it afterwards: qublk service stop {service} --force");
        }

        // The replicas were asked after the metadata was read, and the writer may have regrouped between.
        if ((await cluster.ReadVolumeAsync(volume, cancellationToken)).Configuration !=
            plan.Volume.Configuration)
        {
            throw new CommandException(ExitCode.Busy,
                $"nothing was changed: the replicas of volume {volume} have changed meanwhile",
                $"see 'qublk volume explain {volume}'");
        }

        // From here on, an operator who stops waiting must not leave the volume half way.
        await GiveUpAsync(plan, observed, CancellationToken.None);
        return plan.View with { Volume = await cluster.ChangedVolumeAsync(volume, cancellationToken) };
    }

    // The writer's own changes of the group take a moment, and are no reason to refuse an operator.
    private Task<VolumeRecord> RegroupedAsync(VolumeRecord volume)
    {
        if (volume is not { Wanted: not null, Attachment: not null, IsChanging: true })
        {
            return Task.FromResult(volume);
        }

        return Polling.AskAsync(
            () => NewestOf(volume, cluster.Metadata.State), static now => now.IsChanging,
            s_latchLimit / 2, time);
    }

    // Returns the command that records the new size; null if the volume has that size.
    private async Task<ClusterCommand?> PrepareGrowthAsync(
        VolumeRecord volume, long sizeBytes, CancellationToken cancellationToken)
    {
        ConfigurationRecord now = volume.Configuration;
        string? problem = ClusterRules.ProblemOfSize(sizeBytes, volume.BlockBytes) ??
            (sizeBytes >= now.SizeBytes ? null
            : $"volume {volume.Name} has {Sizes.Format(now.SizeBytes)} and cannot shrink");
        if (problem is not null)
        {
            throw new CommandException(ExitCode.Usage, problem);
        }

        if (sizeBytes == now.SizeBytes)
        {
            return null;
        }

        if (now.Next is not null)
        {
            throw new CommandException(ExitCode.Busy,
                $"the replicas of volume {volume.Name} are being changed",
                $"resize it when that has ended: see 'qublk volume explain {volume.Name}'");
        }

        await MakeRoomAsync(volume, sizeBytes, cancellationToken);
        return new Configure(
            volume.Name, volume.Version, now with { Number = now.Number + 1, SizeBytes = sizeBytes });
    }

    // A replica whose node or disk is away makes space when it returns, before it receives writes.
    private async Task MakeRoomAsync(
        VolumeRecord volume, long sizeBytes, CancellationToken cancellationToken)
    {
        CommandException?[] silent = await Task.WhenAll(volume.Replicas.Select(async replica =>
        {
            try
            {
                await cluster.AskAsync(
                    replica.Node, NodeRpcs.MakeSpace,
                    new PeerSpaceRequest(new ReplicaName(volume.Id, replica.Id), sizeBytes),
                    cancellationToken);
                return null;
            }
            catch (CommandException failure) when (failure.Code == ExitCode.TimedOut)
            {
                return failure;
            }
            catch (CommandException failure)
            {
                ObservedCluster observed = await cluster.ReadForAsync(volume.Name, cancellationToken);
                if (!observed.HasLostFiles(volume, replica))
                {
                    throw;
                }

                return new CommandException(failure.Code,
                    $"volume {volume.Name} cannot grow without its replica on node " +
                    $"{observed.State.Node(replica.Node)?.Name} ({failure.Message})",
                    $"see 'qublk volume explain {volume.Name}'");
            }
        }));
        GroupRecord group = volume.Configuration.Group;
        ReplicaRecord[] there = [.. volume.Replicas.Where((_, at) => silent[at] is null)];
        if (there.Count(replica => group.Replicas.Contains(replica.Id)) < group.WriteQuorum &&
            !WriterNeeds.CanExcludeOthers(volume, there.Contains))
        {
            throw silent.First(failure => failure is not null)!;
        }
    }

    // Only a writer lifts the latch. The volume's view tells if it stays, so that is no failure.
    private async Task UnlatchAsync(string volume, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ReadAsync(cancellationToken);
        VolumeRecord record = VolumeIn(observed.State, volume);
        if (record is { IsLatched: true, Standing: VolumeStanding.Ready, IsComplete: true } &&
            observed.OpenIn(record, record.WholeGroup) == record.WholeGroup.Replicas.Count)
        {
            await using var writer = new WriterLease(cluster, record, "a change of its settings");
            _ = await writer.UntilAsync((_, now) => !now.IsLatched, s_latchLimit, cancellationToken);
        }
    }

    private async Task GiveUpAsync(
        LossPlan plan, ObservedCluster observed, CancellationToken cancellationToken)
    {
        // The volume's users may remember writes that are now lost, so their device must fail.
        (string volume, AttachmentRecord? before) = (plan.Volume.Name, plan.Volume.Attachment);
        if (before is not null)
        {
            await cluster.DetachAsync(volume, before, isForced: true, cancellationToken);
        }

        VolumeRecord record = NewestOf(plan.Volume, await cluster.Metadata.ReadAsync(cancellationToken));
        _ = await cluster.ExecuteAsync(
            new AcceptLoss(volume, record.Version, [.. plan.Kept.Select(replica => replica.Id)])
            {
                Unfinished = plan.Unfinished,
            },
            cancellationToken);
        events.Add(EventKinds.LossAccepted, volume, plan.View.Text);
        if (before is { IsTemporary: false } && plan.Unfinished is null)
        {
            NodeRecord to = observed.State.Node(
                observed.ReportOf(before.Node) is null ? plan.Kept[0].Node : before.Node)!;
            if (before.Nvme is not null)
            {
                to = observed.State.Nodes.Where(node => node.TakesData).Prepend(to)
                    .OrderBy(node => observed.NvmePathOf(record, node.Id) is null)
                    .FirstOrDefault(node => observed.ReportOf(node.Id)?.NvmePaths is not null, to);
            }

            PeerAttachRequest request = cluster.PeerRequestFor(volume, before, to) with
            {
                Nvme = before.Nvme is { } host ? new(host) { MayBegin = true } : null,
            };
            await cluster.AttachAsync(to, request, cancellationToken);
        }

        // The first writer after a pause brings the change into force.
        if (!record.IsPaused)
        {
            await InForceAsync(record);
        }
    }

    // A change of the voters that is under way is the planner's to finish, and so is this one if it fails.
    private async Task SetQuorumAsync(VolumeRecord record, int quorum)
    {
        static bool IsOpen(ObservedCluster observed, VolumeRecord now) => observed.IsSettled(now) &&
            now.Configuration.Next?.Replicas.SequenceEqual(now.Configuration.Group.Replicas) != false;

        await using var writer = new WriterLease(cluster, record, "a change of its quorum");
        for (long start = time.GetTimestamp(); await writer.UntilAsync(IsOpen, s_forceLimit);)
        {
            ObservedCluster observed = await cluster.ReadForAsync(record.Name, default);
            VolumeRecord volume = NewestOf(record, observed.State);
            if (!IsOpen(observed, volume))
            {
                continue;
            }

            string? problem =
                GroupChange.Next(volume, now => now with { WriteQuorum = quorum }, out var step);
            if (problem is not null)
            {
                throw new CommandException(ExitCode.Busy, problem);
            }

            if (step is null)
            {
                return;
            }

            if (!volume.IsChanging && observed.ProblemOfQuorum(volume, step.Next) is { } shortage)
            {
                // A node may be restarting.
                if (time.GetElapsedTime(start) > s_latchLimit)
                {
                    throw new CommandException(ExitCode.TimedOut, shortage);
                }

                await Task.Delay(s_latchLimit / 20, time);
                continue;
            }

            _ = await writer.WriterAsync(s_forceLimit, CancellationToken.None);
            _ = await cluster.TryExecuteAsync(step, volume, CancellationToken.None);
        }

        throw new CommandException(ExitCode.TimedOut,
            $"a change of volume {record.Name} does not come into force",
            $"see 'qublk volume explain {record.Name}'");
    }

    private async Task InForceAsync(VolumeRecord record)
    {
        string volume = record.Name;
        await using var writer = new WriterLease(cluster, record, "a change of its configuration");
        if (!await writer.UntilAsync((_, now) => now.InForce == now.Configuration.Number, s_forceLimit))
        {
            throw new CommandException(ExitCode.TimedOut,
                $"the change of volume {volume} is recorded but not in force yet: it takes effect when " +
                $"enough replicas are reachable. See 'qublk volume explain {volume}'");
        }
    }
}
