using Ublk.ControlPlane.Metadata.Nvme;

namespace Ublk.ControlSim;

/// <summary>
/// No namespace is written once its host's cache may be wrong, only an operator begins or ends an export, and
/// a volume follows its host.
/// </summary>
internal sealed class NvmeCheck(World world) : Check
{
    // By the volume's ID: the namespace whose host knows its contents.
    private readonly Dictionary<string, uint> _current = new(StringComparer.Ordinal);
    private readonly HashSet<(string Volume, uint Namespace)> _stale = [];
    private readonly HashSet<string> _requests = new(StringComparer.Ordinal);

    public void ForgetRequests() => _requests.Clear();

    public override void OnRequest(string target) => _requests.Add(target);

    /// <summary>The volume's contents have changed behind its host's back.</summary>
    public void OnChanged(string volume)
    {
        if (_current.Remove(volume, out uint known))
        {
            _ = _stale.Add((volume, known));
        }
    }

    public override void OnWritten(ModelAttachment attachment)
    {
        if (_current.GetValueOrDefault(attachment.Id) != attachment.Namespace)
        {
            OnChanged(attachment.Id);
        }

        if (attachment.Namespace is { } space)
        {
            _current[attachment.Id] = space;
            if (_stale.Contains((attachment.Id, space)))
            {
                world.Fail("stale host writes", $"{attachment.Name} is written in its old namespace {space}");
            }
        }
    }

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        foreach (VolumeRecord now in cluster.State.Volumes.Where(volume => volume.Nvme is not null))
        {
            bool WasAsked(string verb) => _requests.Contains($"/v1/volumes/{now.Name}/{verb}");
            if (before.VolumeWithId(now.Id)?.NvmeExport()?.Host != now.NvmeExport()?.Host &&
                !(WasAsked("attach") || WasAsked("accept-loss") ||
                    (WasAsked("detach") && now.Attachment is null)))
            {
                world.Fail("export changes unasked", $"{now.Name} has another NVMe host after {command}");
            }
        }
    }

    public override IEnumerable<Failure> Unsettled(Cluster cluster) =>
        from volume in cluster.State.Volumes
        where volume is { Attachment.Nvme: not null, Failover: not FailoverPolicy.Manual }
        where FailoverCheck.IsPauseShort(world, volume)
        where cluster.HostOf(volume.Attachment!.Node).IsOutOfReach &&
            WriterNeeds.ShortageOf(volume, one => cluster.HostOf(one.Node).IsUp) is null &&
            cluster.State.Nodes.Any(
                node => node.TakesData && cluster.HostOf(node.Id) is { IsUp: true, IsOutOfReach: false })
        select new Failure("volume stays out of its host's reach", $"volume {volume.Name}");
}
