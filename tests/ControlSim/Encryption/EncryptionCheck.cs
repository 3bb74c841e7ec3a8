namespace Ublk.ControlSim;

/// <summary>A volume on encrypted disks gets no replica on a plain one, unless its class is plain.</summary>
internal sealed class EncryptionCheck(World world) : Check
{
    private const string Stays = "a new replica stays encrypted", Leaves = "a plain class leaves encryption";

    // The IDs of the volumes whose class has been plain. Work that was planned then may still be under way.
    private readonly HashSet<string> _released = new(StringComparer.Ordinal);

    /// <summary>What some histories must reach.</summary>
    public static string[] Paths { get; } = [Stays, Leaves];

    public static Verb[] Verbs { get; } =
    [
        new("set class plain", 1, step => VolumeVerbs.SetAsync(step, new() { Class = "plain" })),
    ];

    /// <summary>Whether the cluster may insist on encryption. It cannot look at a lost disk.</summary>
    public static bool IsNeeded(Cluster cluster, VolumeRecord volume) =>
        cluster.Encrypts && volume.Policies.Class != "plain" &&
        volume.Replicas.Select(cluster.DiskOf).All(disk => disk.IsEncrypted || !disk.IsReadable);

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        foreach (VolumeRecord volume in cluster.State.Volumes)
        {
            if (volume.Policies.Class == "plain")
            {
                _ = _released.Add(volume.Id);
            }

            if (before.VolumeWithId(volume.Id) is { Replicas.Count: > 0 } old &&
                old.Replicas.All(one => cluster.DiskOf(one).IsEncrypted))
            {
                foreach (ReplicaRecord added in volume.Replicas.ExceptBy(
                    old.Replicas.Select(one => one.Id), one => one.Id))
                {
                    Judge(volume, cluster.DiskOf(added));
                }
            }
        }
    }

    private void Judge(VolumeRecord volume, ModelDisk disk)
    {
        if (!disk.IsEncrypted && !_released.Contains(volume.Id))
        {
            world.Fail("encrypted data on a plain disk", $"{volume.Name} gets a replica on {disk}");
        }

        _ = world.Reached.Add(disk.IsEncrypted ? Stays : Leaves);
    }
}
