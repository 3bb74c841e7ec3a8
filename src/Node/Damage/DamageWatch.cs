using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;

namespace Ublk.Node.Damage;

/// <summary>Tells the metadata of the damage that this node knows of, until it is stored there.</summary>
internal sealed class DamageWatch(ClusterAccess cluster, TimeProvider time)
{
    private static readonly TimeSpan s_round = TimeSpan.FromSeconds(2);

    private INodeStorage Own => cluster.Node.Storage;

    public Task RunAsync(CancellationToken ending) => Rounds.RepeatAsync(
        ended => Task.WhenAll(ReportScrubsAsync(), ReportReadsAsync(), ReportCopiesAsync(), ReportLossAsync())
            .WaitAsync(ended),
        s_round, time, ending);

    private async Task ReportScrubsAsync()
    {
        foreach ((string id, ScrubState? scrub) in Own.Scrubs)
        {
            if (scrub.Finding() is { } found && cluster.Metadata.State.VolumeWithId(id) is { } volume)
            {
                await cluster.ReportDamageAsync(volume, [found], []);
            }
        }
    }

    private async Task ReportReadsAsync()
    {
        foreach ((ReplicaName name, string text) in await Own.DamageAsync())
        {
            if (cluster.Metadata.State.VolumeWithId(name.Volume) is { } volume &&
                volume.IsWanted(name.Replica) && volume.DamageOf(name.Replica) is null)
            {
                DamageRecord[] found = [new(name.Replica, text)];
                await cluster.ReportDamageAsync(volume, found, []);

                // A scrub may have repaired it, and ended, while the report was on its way.
                if (!(await Own.DamageAsync()).ContainsKey(name))
                {
                    await cluster.ReportDamageAsync(volume, [], found);
                }
            }
        }
    }

    // The volume is then treated as one without checksums, and so is scrubbed.
    private async Task ReportLossAsync()
    {
        ClusterState state = cluster.Metadata.State;
        foreach (ReplicaName name in state.HasChecksumLevel ? await Own.UnfilledAsync() : [])
        {
            if (state.VolumeWithId(name.Volume) is not { HasChecksums: true } volume ||
                !volume.IsWanted(name.Replica))
            {
                continue;
            }

            try
            {
                var loss = new ChangeVolume(volume.Name, volume.Version) { IsConverted = false };
                if ((await cluster.Metadata.ExecuteAsync(loss, default)).Status == CommandStatus.Done)
                {
                    cluster.Tell(volume.Name, EventKinds.ChecksumsLost,
                        $"replica {name.Replica} of volume {volume.Name} has lost its checksums; a scrub " +
                        "fills them in again");
                }
            }
            catch (MetadataException)
            {
                // The next round tries again.
            }
        }
    }

    // A copy's own record is the truth, and the metadata follows it.
    private async Task ReportCopiesAsync()
    {
        var copies = Own.Copies.ToList();
        HashSet<string> suspects = [.. copies.Where(copy => copy.IsDamaged).Select(copy => copy.Key.Volume)];
        foreach (VolumeRecord volume in
            cluster.Metadata.State.Volumes.Where(one => one.Damage is not null || suspects.Contains(one.Id)))
        {
            ILookup<bool, DamageRecord> own = copies.Where(copy => copy.Key.Volume == volume.Id).ToLookup(
                copy => copy.IsDamaged,
                copy => new DamageRecord(copy.Replica, "a read failed", copy.Key.Snapshot));
            await cluster.ReportDamageAsync(
                volume, own[true].Where(found => volume.Snapshots.Any(found.IsAbout)),
                own[false].Intersect(volume.Damage ?? []));
        }
    }
}
