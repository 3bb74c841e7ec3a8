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

    public ClusterOperations(IClusterHost host, RecentEvents events, TimeProvider time)
    {
        (_events, _time) = (events, time);
        Cluster = new ClusterAccess(host, time);
        Jobs = new JobRegistry(Cluster, events, time);
        Orphans = new OrphanCollector(Cluster, events, time);
        Status = new ClusterService(host, Cluster, Jobs, events, time);
        Nodes = new NodeService(host, Cluster, Orphans, events, time);
        Volumes = new VolumeService(Cluster, Jobs, events, time);
        Changes = new VolumeChangeService(Cluster, events, time);
        Attachments = new AttachmentService(Cluster, events);
    }

    /// <summary>Reads the cluster, and sends it commands.</summary>
    public ClusterAccess Cluster { get; }

    public JobRegistry Jobs { get; }

    public OrphanCollector Orphans { get; }

    public ClusterService Status { get; }

    public NodeService Nodes { get; }

    public VolumeService Volumes { get; }

    public VolumeChangeService Changes { get; }

    public AttachmentService Attachments { get; }

    public void Map(AdminRoutes routes)
    {
        Status.Map(routes);
        Nodes.Map(routes);
        new AuthorityService(Cluster, Nodes, _events).Map(routes);
        Volumes.Map(routes);
        Attachments.Map(routes);
        Changes.Map(routes);
        new UpgradeService(Cluster, Status, Jobs, _time).Map(routes);
    }
}
