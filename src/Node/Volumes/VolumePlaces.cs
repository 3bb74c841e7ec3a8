using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Node.Volumes;

/// <summary>Converts a volume's metadata to the types of the replication layer.</summary>
internal static class VolumePlaces
{
    /// <summary>A volume's identifier.</summary>
    public static VolumeId IdOf(VolumeRecord volume) => new(HexIds.Parse(volume.Id));

    /// <summary>What a volume's writer may do about absent replicas.</summary>
    public static Degrading DegradingOf(VolumeRecord volume, ClusterState state) =>
        !volume.MayRegroup ? Degrading.Never : new Degrading
        {
            MayExclude = volume.MayExclude,
            MayShrink = volume.Degrade == DegradePolicy.Auto,
            Wanted = volume.Wanted is { } wanted ? VolumeGroups.GroupOf(volume, wanted) : null,
            Leaving = VolumeGroups.PlacesOf(volume, volume.Replicas
                .Where(replica => state.Node(replica.Node)?.Maintenance is not null).Select(one => one.Id)),
        };

    /// <summary>What a new attempt of a volume's writer begins with.</summary>
    public static VolumeTerms TermsOf(VolumeRecord volume, ClusterState state)
    {
        var members = new ReplicaMember?[ReplicaMask.Places];
        foreach (ReplicaRecord replica in volume.Replicas)
        {
            members[replica.Place] = MemberOf(replica);
        }

        return new VolumeTerms(
            VolumeGroups.ConfigurationOf(volume), members, volume.Configuration.SizeBytes,
            DegradingOf(volume, state));
    }

    /// <summary>The replica that is served on this node, if any; of two, the one that stays.</summary>
    public static ReplicaRecord? LocalOf(VolumeRecord volume, VolumeServices host) => volume.Replicas
        .Where(replica => replica.Node == host.Node.Value && ServedOf(volume, replica, host) is not null)
        .MaxBy(replica =>
            (volume.Configuration.Next ?? volume.Configuration.Group).Replicas.Contains(replica.Id));

    /// <summary>
    /// The replica in each place, up to the highest occupied place. The local one is accessed directly, the
    /// others by their node's address.
    /// </summary>
    public static IReadOnlyList<VolumePlace> Of(
        VolumeRecord volume, ReplicaRecord? local, ClusterState state, VolumeServices host, NodeLoop loop)
    {
        int count = volume.Replicas.Max(replica => replica.Place) + 1;
        var places = new VolumePlace[count];
        Array.Fill(places, new VolumePlace(null, null, null));
        foreach (ReplicaRecord replica in volume.Replicas)
        {
            ServedReplica? served = replica == local ? ServedOf(volume, replica, host) : null;
            VolumePlace place = ByAddress(volume, replica, state, host, loop);
            places[replica.Place] = served is null ? place : place with { Local = served, Peer = null };
        }

        return places;
    }

    /// <summary>A replica that is reached by its node's address, even if that is this node.</summary>
    public static VolumePlace ByAddress(
        VolumeRecord volume, ReplicaRecord replica, ClusterState state, VolumeServices host,
        NodeLoop loop) => new(
        MemberOf(replica), null,
        state.Node(replica.Node) is { } node
            ? PeerOf(volume, replica, node, host.Metadata, host.Addresses, loop) : null);

    /// <summary>The same for a replica that a writer has named; null if this node does not know it.</summary>
    public static ReplicaPeerOptions? FindPeer(
        VolumeId id, ReplicaId number, IClusterMetadata metadata, AddressBook addresses, NodeLoop loop)
    {
        ClusterState state = metadata.State;
        return state.VolumeWithId(id.ToString()) is { } volume &&
            volume.Replicas.FirstOrDefault(one => one.Id == number.Value) is { } replica &&
            state.Node(replica.Node) is { } node
            ? PeerOf(volume, replica, node, metadata, addresses, loop) : null;
    }

    private static ServedReplica? ServedOf(VolumeRecord volume, ReplicaRecord replica, VolumeServices host) =>
        host.Replicas.Find(new ReplicaName(volume.Id, replica.Id));

    private static ReplicaMember MemberOf(ReplicaRecord replica) =>
        new(new ReplicaId(replica.Id), new Incarnation(HexIds.Parse(replica.Incarnation)));

    private static ReplicaPeerOptions PeerOf(
        VolumeRecord volume, ReplicaRecord replica, NodeRecord node, IClusterMetadata metadata,
        AddressBook addresses, NodeLoop loop)
    {
        return new()
        {
            Session = loop.Session with { Peer = new NodeId(node.Id) },
            NodeNow = () => new NodeId(NodeNow().Id),
            Factory = loop.FactoryFor(volume, node.Id),
            EndPoint = new NodeEndPoint(addresses, NodeNow),
        };

        // A node that replaces this one inherits the replica, while the writer may be waiting for it.
        NodeRecord NodeNow()
        {
            ClusterState state = metadata.State;
            ReplicaRecord? now = state.Volume(volume.Name)?.Replicas
                .FirstOrDefault(one => one.Incarnation == replica.Incarnation);
            return state.Node((now ?? replica).Node) ?? node;
        }
    }
}
