using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Operations;

/// <summary>What the reports say about a volume's writer.</summary>
internal static class ObservedWriters
{
    /// <summary>Who needs its temporary attachment, apart from jobs.</summary>
    public static IEnumerable<string> HoldersOf(this ObservedCluster observed, VolumeRecord volume)
    {
        IEnumerable<string> named =
            from node in observed.State.Nodes
            from hold in observed.ReportOf(node.Id)?.Holds ?? []
            where hold.Volume == volume.Id
            select $"{hold.Holder} on node {node.Name}";
        if (volume is { Filling: not null, Restore: null })
        {
            return named.Append("its import");
        }

        // The rounds of a standby may leave no time for a catch-up.
        bool isResyncing = volume.Role == SiteRole.Standby &&
            observed.AttachmentOf(volume)?.Places.Any(place => place.Stage == ReplicaStage.Resyncing) == true;
        return isResyncing ? named.Append("a resync") : named;
    }

    /// <summary>Whether its configuration may be followed by the next one.</summary>
    public static bool IsSettled(this ObservedCluster observed, VolumeRecord volume) => !volume.IsChanging ||
        (volume.InForce == volume.Configuration.Number &&
            observed.AttachmentOf(volume) is { IsSettled: true } writer &&
            writer.Configuration == volume.InForce);

    /// <summary>Why a configuration could not come into force; null if it could.</summary>
    public static string? ProblemOfQuorum(
        this ObservedCluster observed, VolumeRecord volume, ConfigurationRecord next)
    {
        GroupRecord group = next.Next ?? next.Group;
        int there = observed.OpenIn(volume, group);
        return there >= group.WriteQuorum ? null
            : $"volume {volume.Name} would stand still: it would need {group.WriteQuorum} replicas, and " +
                $"reach {there}; bring the others back or remove them first";
    }

    /// <summary>
    /// Prefers a node that reaches all replicas and has one in sync; otherwise any node that answers.
    /// </summary>
    /// <param name="loadOf">Orders the nodes that are equally good.</param>
    /// <param name="failed">The hosts that have failed, once for each attempt. They come last.</param>
    /// <exception cref="CommandException">No node can take the volume.</exception>
    public static NodeRecord NextHost(
        this ObservedCluster observed, VolumeRecord volume, AttachmentRecord? leaving,
        Func<uint, int>? loadOf = null, IReadOnlyList<uint>? failed = null)
    {
        (ClusterState state, bool isDevice) = (observed.State, leaving is { IsDevice: true });
        bool MayHave(uint node) => node != leaving?.Node && state.Node(node) is { TakesData: true } &&
            observed.ReportOf(node) is { } report && !(isDevice && report.HasDevices == false) &&
            !observed.Laggards.Any(one => one.Node == node && one.LacksState) &&
            (leaving?.Nvme is null || report.NvmePaths is not null);
        bool HasFreeAddresses(uint node) => leaving is null || observed.ExportAddresses.AreFree(
            volume.Name, leaving, observed.CurrentState.Node(leaving.Node),
            observed.CurrentState.Node(node)!);

        // A failure may be due to a broken link, and only those of the voters are known.
        failed ??= [];
        IEnumerable<uint> fit = volume.Replicas.Zip(observed.ReplicasOf(volume))
            .OrderBy(one => (!one.Second.IsWell(), !one.Second.Decides, loadOf?.Invoke(one.First.Node)))
            .Select(one => one.First.Node).Concat(state.Nodes.Select(node => node.Id))
            .OrderBy(node => failed.Count(one => one == node))
            .ThenBy(node => observed.NvmePathOf(volume, node) is null)
            .ThenBy(node => observed.BrokenLinks.Count(
                link => volume.Replicas.Any(replica => link == NodeLink.Of(node, replica.Node))))
            .ThenBy(node => failed.Count > 0 && !observed.Nodes.Any(one => one.Id == node && one.IsVoter))
            .Where(MayHave);
        if (state.Node(fit.FirstOrDefault(HasFreeAddresses)) is { } best)
        {
            return best;
        }

        string why = fit.Any() ? "other volumes have taken its port or socket on each"
            : $"no active node {(isDevice ? "with the ublk driver " : "")}" +
                $"{(leaving?.Nvme is null ? "" : "with NVMe/TCP ")}is reachable";
        throw new CommandException(ExitCode.Failure, $"no other node can take volume {volume.Name}: {why}");
    }
}
