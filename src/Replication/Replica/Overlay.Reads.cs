using Ublk.Replication.Snapshots;
using Ublk.Uring;

namespace Ublk.Replication.Replica;

/// <content>
/// Reading a cut. The image is read first. A grain that is not saved when that has ended has not changed, so
/// readers and changes never wait for each other.
/// </content>
internal sealed partial class Overlay
{
    /// <summary>Reads the volume as it was at the cut.</summary>
    /// <param name="offsetBytes">Start of a block of 4 KiB.</param>
    /// <param name="buffer">Whole blocks, up to 1 MiB. Only the last may reach beyond the volume.</param>
    /// <param name="ended">Gets false if the cut is dropped; may be called at once.</param>
    public void Read(long offsetBytes, IoBuffer buffer, Action<bool> ended)
    {
        if (!IsOpen)
        {
            ended(false);
            return;
        }

        int length = (int)Math.Min(buffer.LengthBytes, Table.SizeBytes - offsetBytes);
        ReadImage(offsetBytes, buffer.Slice(0, length), () => ReadSaved(offsetBytes, buffer, ended));
    }

    /// <summary>
    /// The grains of written regions in which the image may no longer be as it was at the cut.
    /// </summary>
    public List<ByteRange> Changed() =>
    [
        .. _saved.EachRun().Select(run => new ByteRange(
            (long)run.First * Grain, (long)(run.Count - 1) * Grain + LengthOf(run.First + run.Count - 1))),
    ];

    private void ReadSaved(long offsetBytes, IoBuffer buffer, Action<bool> ended)
    {
        int parts = 1; // Held until all parts are issued.
        for (int at = 0, length; at < buffer.LengthBytes && IsOpen; at += length)
        {
            (int grain, int skipped) = ((int)((offsetBytes + at) / Grain), (int)((offsetBytes + at) % Grain));
            length = Math.Min(Grain - skipped, buffer.LengthBytes - at);
            if (_places.TryGetValue(grain, out int place))
            {
                parts++;
                _cut.Effects.ReadSide(
                    (long)place * Grain + skipped, buffer.Slice(at, length),
                    Track("read the side file", 0, OnPart));
            }
            else if (_saved.Contains(grain) || WasNeverWritten(grain))
            {
                buffer.Span.Slice(at, length).Clear();
            }
        }

        OnPart();

        void OnPart()
        {
            if (--parts == 0)
            {
                ended(IsOpen);
            }
        }
    }
}
