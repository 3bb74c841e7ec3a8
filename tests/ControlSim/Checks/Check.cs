namespace Ublk.ControlSim;

/// <summary>Watches one history, and calls <see cref="World.Fail"/> when a promise is broken.</summary>
internal abstract class Check
{
    public static Check[] AllFor(World world) =>
    [
        new CopyCheck(world), new NumberCheck(world), new HealthCheck(world), new ProgressCheck(),
    ];

    public virtual void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
    }

    public virtual void OnEvent(Daemon daemon, string kind, string subject)
    {
    }

    public virtual void OnServed(ModelAttachment attachment)
    {
    }

    public virtual void OnDeleting(ModelReplica replica)
    {
    }

    /// <summary>Called just before a fault strikes or ends.</summary>
    public virtual void OnFault(Cluster cluster)
    {
    }

    /// <summary>What has yet to happen after the faults. The history fails if some of it never does.</summary>
    public virtual IEnumerable<Failure> Unsettled(Cluster cluster) => [];

    /// <summary>Does what only an operator can. Called now and then while something is unsettled.</summary>
    public virtual Task RemedyAsync(Step step) => Task.CompletedTask;

    /// <summary>Called for each cluster when all is settled.</summary>
    public virtual Task FinishAsync(Step step) => Task.CompletedTask;
}
