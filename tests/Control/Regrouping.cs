using Ublk.ControlPlane.Metadata;

namespace Ublk.Tests.Control;

/// <summary>
/// Models what the writer of a volume with --degrade auto does to its group: it excludes replicas when it
/// lacks its quorum, brings them back when they are in sync, and lifts the latch.
/// </summary>
internal static class Regrouping
{
    /// <summary>Each writer that reaches the metadata may take its next step.</summary>
    public static void Go(ControlWorld world)
    {
        foreach (VolumeRecord volume in world.Truth.Volumes.Where(one => one.Degrade == DegradePolicy.Auto))
        {
            if (volume.Attachment is { } attachment && world.Leader is not null &&
                world.HearsMajority(world.Node(attachment.Node)) && world.Random.Next(5) == 0 &&
                Next(world, volume) is { } command)
            {
                world.Apply(command);
            }
        }
    }

    private static ClusterCommand? Next(ControlWorld world, VolumeRecord volume)
    {
        ConfigurationRecord now = volume.Configuration, next = now with { Number = now.Number + 1 };
        uint[] inSync = [.. volume.Replicas.Where(one => world.IsInSync(volume, one)).Select(one => one.Id)];
        bool Lacks(GroupRecord? group) => group?.Replicas.Count(inSync.Contains) < group?.WriteQuorum;
        bool isWhole = volume.WholeGroup.Replicas.All(inSync.Contains);
        if (Lacks(now.Group) || Lacks(now.Next))
        {
            return new ExcludeReplicas(volume.Name, volume.Attachment!.Epoch, now.Number, inSync);
        }

        if (volume.InForce < now.Number)
        {
            return new ConfirmConfiguration(volume.Name, now.Number);
        }

        if (volume.IsLatched && isWhole)
        {
            return new UnlatchVolume(volume.Name, volume.Version);
        }

        if (volume.Wanted is null)
        {
            return null;
        }

        if (now.Next is { } begun)
        {
            return new Configure(volume.Name, volume.Version, next with { Group = begun, Next = null });
        }

        return isWhole
            ? new Configure(volume.Name, volume.Version, next with { Next = volume.Wanted })
            : null;
    }
}
