using Ublk.Node.Snapshots.Storage;

namespace Ublk.ControlSim;

/// <summary>Watches one history, and calls <see cref="World.Fail"/> when a promise is broken.</summary>
internal abstract class Check
{
    public static Check[] AllFor(World world) =>
    [
        new PatienceCheck(world), new MetadataCheck(world),
        new CopyCheck(world), new NumberCheck(world), new HealthCheck(world), new ProgressCheck(),
        new ContentsCheck(world), new SnapshotCheck(world), new StandbyCheck(world), new NvmeCheck(world),
        new FailoverCheck(world), new RecoveryCheck(world), new LinkCheck(world), new ServiceCheck(world),
        new EncryptionCheck(world), new BackupCheck(world),
    ];

    public virtual void OnRequest(string target)
    {
    }

    /// <summary>A node that takes itself for the leader has decided on a command.</summary>
    public virtual void OnProposed(Daemon daemon, ClusterCommand command)
    {
    }

    public virtual void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
    }

    public virtual void OnEvent(Daemon daemon, EventKind kind, string subject)
    {
    }

    public virtual void OnServed(ModelAttachment attachment)
    {
    }

    public virtual void OnDeleting(ModelReplica replica)
    {
    }

    public virtual void OnWritten(ModelAttachment attachment)
    {
    }

    public virtual void OnFlushed(ModelAttachment attachment)
    {
    }

    /// <summary>A restore or round is about to write these, or a reading has given them.</summary>
    public virtual void OnDelivered(Block?[] blocks)
    {
    }

    public virtual void OnCut(ModelImage cut)
    {
    }

    public virtual void OnKept(ModelImage copy)
    {
    }

    /// <param name="rank">As what it has given way for lack of space; null if it was deleted.</param>
    public virtual void OnDropped(ModelImage copy, SpaceUse? rank)
    {
    }

    /// <summary>Called just before a fault strikes or ends.</summary>
    public virtual void OnFault(Cluster cluster)
    {
    }

    /// <summary>
    /// What has yet to happen after the faults. The history fails if some of it never does.
    /// </summary>
    public virtual IEnumerable<Failure> Unsettled(Cluster cluster) => [];

    /// <summary>Does what only an operator can. Called now and then while something is unsettled.</summary>
    public virtual Task RemedyAsync(Step step) => Task.CompletedTask;

    /// <summary>Called for each cluster when all is settled.</summary>
    public virtual Task FinishAsync(Step step) => Task.CompletedTask;
}
