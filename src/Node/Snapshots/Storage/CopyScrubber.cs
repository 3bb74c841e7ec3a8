using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>Verifies this node's copies of a volume's snapshots, and repairs them from the others.</summary>
internal sealed class CopyScrubber(SnapshotStore store, IRpcClient nodes, VolumeServices host)
{
    private static readonly TimeSpan s_answerLimit = TimeSpan.FromSeconds(2);

    private readonly Dictionary<string, (string Run, Task<CopyScrubReport> Work)> _scrubs =
        new(StringComparer.Ordinal);

    public async Task<CopyScrubReport> ContinueAsync(PeerCopyScrubRequest request, CancellationToken ended)
    {
        Task<CopyScrubReport> work;
        lock (_scrubs)
        {
            work = _scrubs.TryGetValue(request.Volume, out var last) &&
                (last.Run == request.Run || !last.Work.IsCompleted)
                ? last.Work : Task.Run(() => ScrubAsync(request.Volume), CancellationToken.None);
            _scrubs[request.Volume] = (request.Run, work);
        }

        await work.WaitAtMostAsync(s_answerLimit, host.Time, ended);
        return work.IsCompleted ? await work : new CopyScrubReport(IsDone: false, 0, 0, []);
    }

    /// <summary>Marks the copy if those blocks stay damaged.</summary>
    public async Task<Nothing> VerifyOwnBlocksAsync(KeptCopy copy, CancellationToken ended)
    {
        (bool isSound, _) = await VerifyAsync(copy, host.Replicas.ImageOf(copy.Record.Replica), ended);
        await store.MarkAsync(copy, copy.IsDamaged || !isSound);
        return Nothing.Value;
    }

    // Blocks that a copy shares with one that was just verified are not read again.
    private async Task<CopyScrubReport> ScrubAsync(string volume)
    {
        (int count, int repaired, List<string> damaged) = (0, 0, []);
        KeptCopy? verified = null;
        foreach (KeptCopy copy in store.Copies.Where(one => one.Key.Volume == volume)
            .Where(one => one.Record.Digest is not null).OrderByDescending(one => one.Record.TakenAt))
        {
            (bool isSound, bool wasDamaged) = await VerifyAsync(copy, verified?.Files.Image, default);
            verified = isSound ? copy : verified;
            await store.MarkAsync(copy, isDamaged: !isSound);
            if (store.Copies.Contains(copy))
            {
                count++;
                if (isSound || await TryGiveUpAsync(copy))
                {
                    repaired += wasDamaged ? 1 : 0;
                }
                else
                {
                    damaged.Add(copy.Record.Name);
                }
            }
        }

        return new CopyScrubReport(IsDone: true, count, repaired, damaged);
    }

    private async Task<(bool IsSound, bool WasDamaged)> VerifyAsync(
        KeptCopy copy, string? trustedFile, CancellationToken ended)
    {
        try
        {
            SavedImage own = copy.Open();
            await using var image = new RepairingImage(copy, own, nodes, host);
            bool hadDigest = own.Digest() == copy.Record.Digest;
            await ReadAsync(image, own.DataBeyond(hadDigest ? trustedFile : null), copy, ended);
            bool isSound = !image.StaysDamaged && (hadDigest || own.Digest() == copy.Record.Digest);
            return (isSound, image.WasRepaired || !isSound);
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            ended.ThrowIfCancellationRequested();
            return (false, true);
        }
    }

    // A copy that cannot be repaired in place is made anew, but only if the others have all of it.
    private async Task<bool> TryGiveUpAsync(KeptCopy copy)
    {
        try
        {
            await using var others = new ReplicatedImage(nodes, host, copy.Key, copy.Record.Replica.Replica);
            await ReadAsync(others, await others.DataAsync(CancellationToken.None), copy, default);
        }
        catch (CommandException)
        {
            return false;
        }

        await store.DropAsync(copy.Files.Id, EventKinds.SnapshotDamaged, "was damaged, and is copied anew");
        return true;
    }

    private Task ReadAsync(
        IFrozenImage image, IEnumerable<ByteRange> ranges, KeptCopy copy, CancellationToken ended) =>
        image.ReadEachAsync(
            ranges, (_, _) => { }, host.Replicas.DiskOf(copy.Record.Replica).Background, ended);
}
