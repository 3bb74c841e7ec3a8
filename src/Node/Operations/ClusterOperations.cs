using Ublk.ControlPlane.Contracts;
using Ublk.Node.Admin;
using Ublk.Node.Hosting;

namespace Ublk.Node.Operations;

/// <summary>
/// The services for nodes and volumes. Each runs a request on the node that receives it, as a few metadata
/// commands and requests to nodes. Long work becomes a job, which the metadata leader carries out. A refused
/// request changes nothing.
/// </summary>
internal sealed class ClusterOperations
{
    private readonly RecentEvents _events;
    private readonly TimeProvider _time;
    private readonly JobRegistry _jobs;
    private readonly OrphanCollector _orphans;

    public ClusterOperations(IClusterHost host, RecentEvents events, TimeProvider time)
    {
        (_events, _time) = (events, time);
        Cluster = new ClusterAccess(host, time);
        _jobs = new JobRegistry(Cluster, events, time);
        _orphans = new OrphanCollector(Cluster, events, time);
        Status = new ClusterService(host, Cluster, _jobs, events, time);
        Nodes = new NodeService(host, Cluster, _orphans, events, time);
        Volumes = new VolumeService(Cluster, _jobs, events, time);
        Replicas = new ReplicaService(Cluster, _jobs);
        Changes = new VolumeChangeService(Cluster, events, time);
    }

    /// <summary>Reads the cluster, and sends it commands.</summary>
    public ClusterAccess Cluster { get; }

    public JobRegistry Jobs => _jobs;

    public OrphanCollector Orphans => _orphans;

    public ClusterService Status { get; }

    public NodeService Nodes { get; }

    public VolumeService Volumes { get; }

    public ReplicaService Replicas { get; }

    public VolumeChangeService Changes { get; }

    public void Map(AdminRoutes routes)
    {
        Status.Map(routes);
        Nodes.Map(routes);
        Volumes.Map(routes);
        Replicas.Map(routes);
        new DiskService(Cluster, _jobs, Replicas, _events).Map(routes);
        new AttachmentService(Cluster, _events).Map(routes);
        Changes.Map(routes);
        new UpgradeService(Cluster, Status, _jobs, _time).Map(routes);
    }
}
