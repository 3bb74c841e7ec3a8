using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

internal static class NodeLossForecast
{
    /// <summary>What the loss of a node would do to the volumes.</summary>
    /// <param name="without">The node; null for each in turn.</param>
    /// <param name="forecastOf">What the controller would do without a node.</param>
    public static WhatIfView Of(
        ObservedCluster now, uint? without, Func<uint, FailoverForecast> forecastOf)
    {
        VolumeImpact[] volumes =
        [
            .. now.State.Volumes.Where(volume => !DrillVolume.Is(volume))
                .Select(volume => new VolumeImpact(now.FactsOf(volume))),
        ];
        NodeLossView[] losses =
        [
            .. now.Nodes.Where(node => without is null || node.Id == without).Select(node =>
            {
                FailoverForecast forecast = forecastOf(node.Id);
                Func<VolumeRecord, VolumeFacts> then = now.Without(node.Id, forecast.Leader).FactsOf;
                return new NodeLossView(node.Name, forecast.Leader is not null,
                [
                    .. volumes.Select(one => one.Without(node.Id, then, forecast)).OfType<VolumeFateView>(),
                ]);
            }),
        ];
        return new WhatIfView(!losses.SelectMany(loss => loss.Volumes).Any(fate => fate.IsUnsafe()), losses)
        {
            Disks = now.State.Nodes
                .Where(node => node is { IsMember: true, StoredDisks: not null } &&
                    (without ?? node.Id) == node.Id)
                .SelectMany(node => node.Disks, (node, disk) => Of(now, node, disk.Name))
                .ToArray() is [_, ..] disks ? disks : null,
        };
    }

    private static DiskLossView Of(ObservedCluster now, NodeRecord node, string disk)
    {
        ObservedCluster then = now.WithoutDisk(node.Id, disk);
        return new DiskLossView(node.Name, disk,
        [
            .. from volume in now.State.Volumes
               where !DrillVolume.Is(volume) && volume.Replicas.Any(replica => replica.IsOn(node.Id, disk))
               select new VolumeImpact(now.FactsOf(volume)).WithoutReplica(then.FactsOf(volume)),
        ]);
    }
}
