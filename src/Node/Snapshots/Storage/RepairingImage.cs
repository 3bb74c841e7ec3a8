using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>
/// A copy on this node that takes its damaged blocks from the other copies, and stores them.
/// </summary>
internal sealed class RepairingImage(KeptCopy copy, SavedImage own, IRpcClient nodes, VolumeServices host)
    : IFrozenImage
{
    private int _repairs;

    public long SizeBytes => own.SizeBytes;

    public int BlockBytes => own.BlockBytes;

    public ChangeMark Mark => own.Mark;

    public bool WasRepaired => _repairs > 0;

    /// <summary>Whether right bytes could not be stored.</summary>
    public bool StaysDamaged { get; private set; }

    public async ValueTask ReadAsync(
        long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        try
        {
            await own.ReadAsync(offsetBytes, buffer, cancellationToken);
        }
        catch (SnapshotException damage)
        {
            try
            {
                // Made for each repair, so that it knows the copies of this moment.
                await using var others = new ReplicatedImage(
                    nodes, host, copy.Key, copy.Record.Replica.Replica);
                await RepairAsync(others, offsetBytes, buffer, cancellationToken);
            }
            catch (CommandException failure)
            {
                throw new SnapshotException($"{damage.Message}; {failure.Message}");
            }

            if (Interlocked.Increment(ref _repairs) == 1)
            {
                host.Tell(copy.Record.Volume, EventKinds.SnapshotDamaged,
                    $"a copy of snapshot {copy.Record} is read from another node where it is damaged, and " +
                    $"{(StaysDamaged ? "cannot be" : "is")} repaired: {damage.Message}");
            }
        }
    }

    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        own.DataAsync(cancellationToken);

    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) => own.ChangedAsync(since, cancellationToken);

    public ValueTask DisposeAsync() => own.DisposeAsync();

    private async Task RepairAsync(
        ReplicatedImage others, long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        ByteRange blocks = DataRanges.WholeBlocks(this, offsetBytes, buffer.Length);
        long start = blocks.OffsetBytes;
        byte[] whole = new byte[blocks.LengthBytes];
        foreach ((long at, long length) in DataRanges.Pieces([blocks], IFrozenImage.MaxReadBytes))
        {
            Memory<byte> piece = whole.AsMemory((int)(at - start), (int)length);
            await others.ReadAsync(at, piece, cancellationToken);
            try
            {
                own.Repair(at, piece.Span);
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                StaysDamaged = true;
            }
        }

        whole.AsMemory((int)(offsetBytes - start), buffer.Length).CopyTo(buffer);
    }
}
