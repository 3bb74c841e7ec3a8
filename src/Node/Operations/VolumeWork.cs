using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;
using Ublk.Replication.Primary;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>
/// Changes the configuration of one volume. Each change is recorded in the metadata first, and the writer
/// then applies it. So a detached volume is attached for that time, without a frontend.
/// </summary>
/// <param name="subject">The volume; a later one of the same name is never touched.</param>
internal sealed class VolumeWork(ClusterAccess cluster, VolumeRecord subject, JobWork work, TimeProvider time)
{
    private readonly string _name = subject.Name;
    private long? _hadWriterAt;
    private bool _hasAttached;

    /// <summary>The newest record.</summary>
    public async Task<VolumeRecord> ReadAsync()
    {
        VolumeRecord volume = NewestOf(subject, await cluster.Metadata.ReadAsync(work.Ending));
        work.ThrowIfEnded();
        return volume;
    }

    /// <summary>Runs a command that is based on a record.</summary>
    /// <exception cref="ConflictException">The record has changed.</exception>
    public async Task ExecuteAsync(ClusterCommand command)
    {
        work.ThrowIfEnded();
        CommandAnswer answer = await cluster.Metadata.ExecuteAsync(command.For(subject.Id), work.Ending);
        if (answer.Status != CommandStatus.Done)
        {
            throw answer.Status == CommandStatus.Conflict
                ? new ConflictException(answer.Problem) : AttachmentRules.Refusal(answer);
        }
    }

    /// <summary>Refuses to begin a change that could never come into force.</summary>
    public Task NeedQuorumAsync() => work.RetryAsync(async () =>
    {
        ObservedCluster observed = await cluster.ReadAsync(work.Ending);
        VolumeRecord volume = NewestOf(subject, observed.State);
        GroupRecord group = volume.Configuration.Group;
        int there = observed.OpenIn(volume, group);
        if (there < group.WriteQuorum && !WriterNeeds.CanExcludeOthers(
            volume, replica => observed.StatusOf(volume, replica) is { IsOpen: true }))
        {
            throw new CommandException(ExitCode.TimedOut,
                $"volume {_name} reaches {there} of its replicas, and needs {group.WriteQuorum}",
                "bring the others back or, if they are lost for good, see 'qublk volume accept-loss --help'");
        }
    });

    /// <summary>Asks the writer, and the node of a replica. Provides a writer if there is none.</summary>
    public async Task<ObservedCluster> LookAsync(ReplicaRecord? replica = null)
    {
        ObservedCluster observed = await cluster.LookAtAsync(_name, replica);
        VolumeRecord volume = NewestOf(subject, observed.State);
        bool hasWriter = volume.Attachment is { IsTemporary: false } ||
            observed.AttachmentOf(volume) is not null;
        _hadWriterAt = hasWriter ? time.GetTimestamp()
            : _hadWriterAt ?? (volume.Attachment is null ? null : time.GetTimestamp());

        // A volume that moves, or whose daemon restarts, is without a writer for a moment.
        if (_hadWriterAt is not { } last || time.GetElapsedTime(last) > JobWork.GoneAfter)
        {
            await work.RetryAsync(() => AttachAsync(volume.Attachment));
            _hadWriterAt = time.GetTimestamp();
        }

        return observed;
    }

    /// <summary>The node that serves the volume; null, after a pause, while none does yet.</summary>
    public async Task<NodeRecord?> WriterAsync()
    {
        ObservedCluster observed = await LookAsync();
        VolumeRecord volume = NewestOf(subject, observed.State);
        if (observed.AttachmentOf(volume) is { Stage: PrimaryStage.Serving })
        {
            return observed.State.Node(volume.Attachment!.Node);
        }

        work.Say($"waiting until the volume is served; see 'qublk volume explain {_name}'");
        await work.PauseAsync(JobWork.LookPause / 10);
        return null;
    }

    /// <summary>Ends a temporary attachment.</summary>
    public Task ReleaseAsync() =>
        work.RetryAsync(() => cluster.ReleaseAsync(_name, _hasAttached, work.Ending));

    /// <summary>
    /// Changes the voting group through a joint configuration. A change that is under way is finished first,
    /// so that concurrent changes add up.
    /// </summary>
    /// <param name="change">Returns the wanted group; the given one if that is as wanted.</param>
    public async Task DecideAsync(Func<GroupRecord, GroupRecord> change)
    {
        while (true)
        {
            VolumeRecord volume = await SettledAsync();
            if (GroupChange.Next(volume, change, out Configure? step) is { } problem)
            {
                throw new CommandException(ExitCode.Busy, problem);
            }

            if (step is null)
            {
                return;
            }

            bool isBegun = volume.Configuration.Next is not null;
            try
            {
                // A change that cannot come into force fails before it is recorded.
                GroupRecord after = step.Next.Next ?? step.Next.Group;
                if (!isBegun)
                {
                    await NeedQuorumAsync(volume, after);
                }

                _ = await LookAsync();
                work.Say(isBegun ? "removing the old quorum group" : "adding the new quorum group");
                await ExecuteAsync(step);
            }
            catch (ConflictException)
            {
                // The next round reads the record again.
            }
        }
    }

    // The wait ends early if the writer regroups meanwhile: the step is then refused, and planned again.
    private Task NeedQuorumAsync(VolumeRecord before, GroupRecord wanted) => work.RetryAsync(async () =>
    {
        ObservedCluster observed = await cluster.ReadAsync(work.Ending);
        VolumeRecord volume = NewestOf(subject, observed.State);
        int there = observed.OpenIn(volume, wanted);
        if (there < wanted.WriteQuorum && volume.Configuration.Number == before.Configuration.Number)
        {
            throw new CommandException(ExitCode.TimedOut,
                $"volume {_name} would stand still: it would need {wanted.WriteQuorum} replicas, and reach " +
                $"{there}",
                "bring the others back or remove them first");
        }
    });

    // Waits until the newest configuration is in force and, if it is joint, one group can be dropped.
    private async Task<VolumeRecord> SettledAsync()
    {
        VolumeRecord volume = await ReadAsync();
        while (volume.IsChanging)
        {
            ObservedCluster observed = await LookAsync();
            volume = NewestOf(subject, observed.State);
            ulong number = volume.Configuration.Number;
            AttachmentReport? writer = observed.AttachmentOf(volume);
            if (volume.InForce == number && writer?.Configuration == number && writer.IsSettled)
            {
                break;
            }

            if (writer is null or { LacksLease: true })
            {
                work.Say($"waiting until the volume is served; see 'qublk volume explain {_name}'");
            }

            await work.PauseAsync(JobWork.LookPause / 5);
        }

        return volume;
    }

    // Never a takeover: an operator may have attached the volume meanwhile.
    private async Task AttachAsync(AttachmentRecord? dead)
    {
        if (dead is not null && (await ReadAsync()).Attachment == dead)
        {
            await ExecuteAsync(new DetachVolume(_name, dead.Epoch));
        }

        if (await ReadAsync() is { Attachment: null } volume)
        {
            NodeRecord node = await cluster.NextHolderAsync(volume, leaving: null);
            try
            {
                _ = await cluster.AskAsync(
                    node.Id, NodeRpcs.Attach, new PeerAttachRequest { Volume = _name }, work.Ending);
                _hasAttached = true;
            }
            catch (CommandException busy) when (busy.Code == ExitCode.Busy)
            {
                throw new ConflictException(busy.Message);
            }
        }
    }
}
