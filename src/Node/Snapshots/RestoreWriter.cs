using System.Runtime.CompilerServices;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots;

/// <summary>Does the restores of the volumes that are attached to this node, when their jobs ask.</summary>
internal sealed class RestoreWriter(ClusterAccess cluster, TimeProvider time, CancellationToken ending)
{
    private static readonly TimeSpan s_answerLimit = TimeSpan.FromMilliseconds(500);

    private readonly ConditionalWeakTable<IServedVolume, Attachment> _attachments = [];

    public void Map(RpcRoutes routes) => routes.Map(SnapshotRpcs.Restore, ContinueAsync);

    // The metadata is read in turn with the runs, so that a late request never begins a restore that has
    // ended, and two restores never write at once.
    private Task<double> ContinueAsync(VolumeName name, CancellationToken ended)
    {
        IServedVolume served = cluster.Node.Served(name.Name, name.Id);
        Attachment own = _attachments.GetOrCreateValue(served);
        return own.Turns.RunAsync(async () =>
        {
            if (own.Run is null && served.IsServed &&
                (await cluster.Metadata.ReadAsync(ended))
                    .VolumeWithId(name.Id) is { Restore.Problem: null } volume)
            {
                own.Run = Task.Run(
                    () => served.OwnWrites.RunAsync(() => RunAsync(served, volume, own)), ending);
            }

            Task run = own.Run ?? Task.Delay(s_answerLimit / 10, time, ended);
            await run.WaitAtMostAsync(s_answerLimit, time, ended);
            cluster.ThrowIfStopping(ending);
            if (run.IsCompleted)
            {
                own.Run = null;
                await run;
            }

            return own.Restore?.Part ?? 0;
        });
    }

    private async Task RunAsync(IServedVolume served, VolumeRecord volume, Attachment own)
    {
        (string id, SnapshotKey source, _) = volume.Restore!;
        string? problem = null;
        try
        {
            await using var snapshot = new ReplicatedImage(
                cluster.Node.Rpcs, cluster.Metadata.State, cluster.Node.Identity.Node, source, except: null);
            using var target = new RestoredVolume(
                cluster, served, volume, state => state.VolumeWithId(volume.Id)?.Restore == volume.Restore);
            VolumeRestore restore = own.Restore = new(snapshot, target);
            var present = await target.AskPresentAsync(
                async cut => (await cut.DataAsync(ending), await cut.ChangedAsync(snapshot.Mark, ending)),
                ending);
            await restore.RunAsync(await restore.RangesAsync(present, ending), ending);
            if (volume.Restore.IsFull || volume.ImageDamage().Any())
            {
                IReadOnlyList<ByteRange>[] answers =
                    await target.AskPresentAsync(cut => restore.DamageInAsync(cut, ending), ending);
                target.Space.BeginRepair();
                await restore.RunAsync(answers.Aggregate(DataRanges.Union), ending, areDamaged: true);
            }

            served.ForgetScrub();
            await cluster.RecordSpanAsync(served, volume, ending);
        }
        catch (CommandException lost) when (lost.Code == ExitCode.BadImage)
        {
            problem = lost.Message;
        }

        _ = await cluster.ExecuteAsync(new EndRestore(id, problem), ending);
    }

    private sealed class Attachment
    {
        public SerialQueue Turns { get; } = new();

        public Task? Run { get; set; }

        public VolumeRestore? Restore { get; set; }
    }
}
