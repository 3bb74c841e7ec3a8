using Ublk.Replication.Pacing;
using Ublk.Replication.Snapshots;
using Ublk.Uring.Native;

namespace Ublk.Replication.Runtime;

/// <content>
/// Saves a cut as files while the stream goes on: the changing image is cloned, and the grains that have
/// changed since the cut are then put back.
/// </content>
public sealed partial class ReplicaCut
{
    /// <summary>
    /// An earlier snapshot on the same disk, with sound checksums; null for none. If the cut can be cloned,
    /// saving reads only what has changed since.
    /// </summary>
    public SavedImage? Predecessor { get; set; }

    /// <summary>The space that a full copy may take. A larger one fails before its first write.</summary>
    public long SpaceBytes { get; set; } = long.MaxValue;

    /// <summary>Whether it was saved into the predecessor's <see cref="SpareImage"/>.</summary>
    public bool HasUsedSpare { get; private set; }

    /// <summary>What saving has written to the image, beside the blocks that it has cloned.</summary>
    public long WrittenBytes { get; private set; }

    /// <summary>
    /// Saves the cut, for <see cref="SavedImage"/>. The files are synced, or deleted on failure.
    /// </summary>
    /// <param name="imagePath">The raw image to create.</param>
    /// <param name="versionsPath">The file of versions to create.</param>
    /// <param name="hasRoom">Asked before that many bytes are written; false ends the saving.</param>
    /// <param name="cancellationToken">Ends the saving.</param>
    /// <exception cref="IOException">The cut was dropped, or a file cannot be written.</exception>
    public Task<SaveMethod> SaveAsync(
        string imagePath, string versionsPath, Func<long, bool> hasRoom, BackgroundPace pace,
        CancellationToken cancellationToken)
    {
        List<ByteRange>? changed = Predecessor is null ? null : _table.ChangedSince(Predecessor.Mark);
        HasUsedSpare = changed is not null && Predecessor!.SizeBytes == SizeBytes &&
            SpareImage.TryUse(Predecessor.ImagePath, imagePath);
        return SnapshotWriter.CreateAsync(
            imagePath, versionsPath, _table, changed is not null ? Predecessor : null, hasRoom, WriteAsync,
            hasImage: HasUsedSpare);

        async Task<SaveMethod> WriteAsync(SnapshotWriter writer, bool hasSums)
        {
            List<ByteRange>? refused = HasUsedSpare
                ? await CloneChangesAsync(writer, changed!, cancellationToken).ConfigureAwait(false)
                : await CloneAsync(writer, cancellationToken).ConfigureAwait(false);
            bool isCloned = refused is not null;

            // Where nothing has changed, the predecessor's checksums tell of lost data.
            IReadOnlyList<ByteRange> data =
                await ListDataAsync(verified: hasSums ? changed : null).ConfigureAwait(false);
            if (refused is not null)
            {
                long cloned = SnapshotWriter.ClonedOf(SizeBytes);
                List<ByteRange> newer = await OnLoopAsync(_driver.Overlay.Changed).ConfigureAwait(false);
                List<ByteRange> rest = DataRanges.Union(
                    HasUsedSpare ? DataRanges.Common(newer, changed!) : newer,
                    cloned < SizeBytes ? [new ByteRange(cloned, SizeBytes - cloned)] : []);
                rest = DataRanges.Union(rest, DataRanges.Common(data, refused));
                writer.Clear(HasUsedSpare ? DataRanges.Without(refused, data) : []);
                await this.ReadEachAsync(rest, writer.Put, pace, cancellationToken).ConfigureAwait(false);
            }
            else
            {
                writer.Empty(SizeBytes); // A refused clone may have left a part of its range.
                await this.RequireSpaceAsync(data, SpaceBytes, pace, cancellationToken).ConfigureAwait(false);
            }

            // After a crash, only regions are known. Until the sync, a block that was put back still seems
            // shared.
            if (isCloned && hasSums && !HasUsedSpare)
            {
                writer.Sync();
                changed = [.. DataRanges.Without(changed!, Predecessor!.GrainsSharedWith(imagePath))];
            }

            writer.ClearSums(hasSums ? DataRanges.Without(changed!, data) : []);
            await this.ReadEachAsync(
                hasSums && isCloned ? DataRanges.Common(data, changed!) : data,
                isCloned ? writer.Sum : (ImageReading.Use)writer.Put + writer.Sum, pace, cancellationToken)
                .ConfigureAwait(false);
            WrittenBytes = writer.WrittenBytes;
            return isCloned ? SaveMethod.Reflink : SaveMethod.Copy;
        }
    }

    // Returns the steps that the filesystem has refused.
    private async Task<List<ByteRange>> CloneChangesAsync(
        SnapshotWriter writer, List<ByteRange> changed, CancellationToken cancellationToken)
    {
        const int StepsAtOnce = 64;
        List<ByteRange> refused = [];
        foreach (ByteRange[] steps in SnapshotWriter.StepsOf(changed, SizeBytes).Chunk(StepsAtOnce))
        {
            refused.AddRange(await CloneStepsAsync(writer, steps, cancellationToken).ConfigureAwait(false));
        }

        return refused;
    }

    // Returns the steps that the filesystem has refused; null if it refuses the first, or there is none.
    private async Task<List<ByteRange>?> CloneAsync(
        SnapshotWriter writer, CancellationToken cancellationToken)
    {
        List<ByteRange>? refused = null;
        long data = 0;
        foreach (ByteRange step in SnapshotWriter.StepsOf(_table.Written(), SizeBytes))
        {
            if (data >= step.EndBytes)
            {
                continue; // Discarded. If that was after the cut, the overlay has the bytes.
            }

            if (await CloneStepsAsync(writer, [step], cancellationToken).ConfigureAwait(false) is [])
            {
                refused ??= [];
            }
            else if (refused is null)
            {
                return null;
            }
            else
            {
                refused.Add(step);
            }

            data = await UseImageAsync(image => image.NextData(step.EndBytes)).ConfigureAwait(false);
        }

        return refused;
    }

    // Returns the steps that the filesystem has refused.
    private async Task<ByteRange[]> CloneStepsAsync(
        SnapshotWriter writer, ByteRange[] steps, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        ByteRange[] refused = await UseImageAsync(image =>
        {
            _driver.Replica.Image.MarkShared();
            return Array.FindAll(steps, step => !writer.TryClone(image, step));
        }).ConfigureAwait(false);
        return Problem is null ? refused : throw Dropped();
    }
}
