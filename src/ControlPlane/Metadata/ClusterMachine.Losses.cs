using Ublk.Replication.Store;

namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for replicas and nodes that are lost for good.</content>
internal static partial class ClusterMachine
{
    // Recovered metadata may have forgotten configurations and epochs that replicas have promised. The
    // skipped epochs also tell snapshots that older marks are void.
    private const ulong ForgottenNumbers = EpochHistory.SkippedAtLoss;

    private static Change Apply(ClusterState state, AcceptLoss loss)
    {
        if (Find(state, loss.Volume, loss.Version, out VolumeRecord volume) is { } refusal)
        {
            return refusal;
        }

        // The next writer must hear all kept replicas: any of them may have the only copy of a write.
        var group = new GroupRecord(loss.Kept, loss.Kept?.Count ?? 0);
        if (ProblemOfGroup(volume, group) is not null ||
            !group.Replicas.All(kept => volume.Configuration.HasVoter(kept) || volume.IsExcluded(kept)))
        {
            return Change.Not(CommandStatus.Invalid, "only voting or excluded replicas can be kept");
        }

        if (volume is not { Attachment: null, Standing: VolumeStanding.Ready })
        {
            return Change.Not(CommandStatus.Refused, $"volume {volume.Name} is attached, or not ready");
        }

        // A kept replica of a standby may have dropped out in the middle of a round.
        state = state.StandbyOf(volume.Id) is { } standby
            ? WithStandby(state, standby, standby with { IsReceiving = true }) : state;
        return To(state, volume with
        {
            Replicas = [.. volume.Replicas.Where(replica => group.Replicas.Contains(replica.Id))],
            GivenUp =
                [.. volume.GivenUp ?? [], .. volume.Replicas.Select(one => one.Id).Except(group.Replicas)],
            Restore = volume.Restore ?? loss.Unfinished?.Restore,
            Filling = volume.Filling ?? loss.Unfinished?.Filling,
            Restored = null,
            Abandoned = null,
            Wanted = null,
            IsLatched = volume.Degrade == DegradePolicy.Auto, // The kept replicas may differ.
            Epoch = volume.Epoch + ForgottenNumbers,
            Configuration = volume.Configuration with
            {
                Number = volume.Configuration.Number + ForgottenNumbers, Group = group, Next = null,
            },
        });
    }

    private static Change Apply(ClusterState state, ReplaceNode replace)
    {
        if (replace.Admit is not { Node: { } fresh } admit || !AreValid(replace.Steps))
        {
            return Change.Not(CommandStatus.Invalid, "invalid replacement");
        }

        NodeRecord? old = state.Nodes.FirstOrDefault(node => node.IsMember && node.Name == fresh.Name);
        if (old is null)
        {
            return Change.Not(CommandStatus.NotFound, $"there is no node {fresh.Name} to replace");
        }

        if (old.Keys.Contains(fresh.Key, StringComparer.Ordinal))
        {
            return Change.Nothing with { Number = old.Id }; // A retry after a lost reply.
        }

        if (old.IsWitness != fresh.IsWitness)
        {
            return Change.Not(CommandStatus.Invalid,
                $"node {old.Name} is {WitnessRules.RoleOf(old.IsWitness)}, and the node that replaces it " +
                "keeps that role; for another role, join under a new name");
        }

        NodeRecord retired = old with
        {
            Name = ReplaceNode.NameOf(old.Id), Keys = [], Standing = NodeStanding.Draining,
            Maintenance = null, Version = state.Revision + 1,
        };
        Change admitted = Apply(
            state with { Nodes = [.. state.Nodes.Select(node => node.Id == old.Id ? retired : node)] },
            admit with { Node = fresh with { Domain = fresh.Domain is "" ? old.Domain : fresh.Domain } });
        JobStep[] steps =
        [
            .. replace.Steps.Select(step => step with { Node = step.Node ?? admitted.Number }),
            new JobStep(JobStepKind.RemoveNode, "") { Node = old.Id },
        ];
        if (admitted.State is not { } after)
        {
            return admitted;
        }

        after = WithJob(after, new JobRecord(old.Name, ReplaceNode.TitleOf(old.Name), steps)
        {
            StoredKind = replace.Level < Level19 ? null : JobKind.NodeReplacement,
            BeganAtMs = admit.NowMs, Result = $"node {old.Name} has taken the place of the lost node",
        });
        return admitted with
        {
            State = replace.InheritsDisks ? new DiskInheritance(after, old, admitted.Number).Apply() : after,
        };
    }
}
