using Ublk.Replication.Snapshots;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Replica;

/// <summary>
/// Copy-before-write for one cut: before a grain first changes, its bytes go to the end of the side file.
/// Whatever goes wrong here drops the cut, and never fails or stops a change.
/// </summary>
internal sealed partial class Overlay
{
    private const int Grain = StoreFormat.GrainBytes;

    private readonly Cut _cut;
    private readonly OverlayAccess _image;
    private readonly Stack<IoBuffer> _scratch = new();

    // Grains of written regions that may change. Those without a place in the side file were zeros.
    private readonly GrainMap _saved;
    private readonly Dictionary<int, int> _places = [];
    private readonly HashSet<int> _saving = [];
    private int _nextPlace;
    private int _inFlight;

    /// <summary>Starts with nothing changed.</summary>
    public Overlay(Cut cut, ChangeTable table, OverlayAccess image)
    {
        (_cut, Table, _image) = (cut, table, image);
        for (int at = 0; at < cut.Scratch.LengthBytes; at += Grain)
        {
            _scratch.Push(cut.Scratch.Slice(at, Grain));
        }

        _saved = new GrainMap(EndGrainOf(table.SizeBytes));
        (_searched, _holes) = (new(table.Versions.Regions), new(table.Versions.Regions));
    }

    /// <summary>The versions at the cut.</summary>
    public ChangeTable Table { get; }

    /// <summary>The length of the side file.</summary>
    public long SavedBytes => (long)_nextPlace * Grain;

    private bool IsOpen => _cut.Stage == CutStage.Open;

    /// <summary>
    /// Whether a range may change now. If not, saves as many of its grains as there is memory for.
    /// </summary>
    public bool TrySave(long offsetBytes, long lengthBytes)
    {
        // The volume may have grown since the cut.
        int end = Math.Min(EndGrainOf(offsetBytes + lengthBytes), _saved.Grains);
        int grain = IsOpen ? NextUnsaved((int)(offsetBytes / Grain), end) : end;
        bool isSaved = grain >= end;
        for (; grain < end && _scratch.Count > 0; grain = NextUnsaved(grain + 1, end))
        {
            if (_saving.Add(grain))
            {
                Save(grain, _scratch.Pop());
            }
        }

        return isSaved;
    }

    /// <summary>Gives the cut up, unless that has happened, and lets all changes go on.</summary>
    /// <param name="why">The cause, for its readers.</param>
    public void Drop(string why)
    {
        if (IsOpen)
        {
            _cut.Problem = why;
            _cut.Enter(CutStage.Dropped);
            _image.GoOn();
            EndIfUnused();
        }
    }

    private static int EndGrainOf(long endBytes) => (int)((endBytes + Grain - 1) / Grain);

    private int LengthOf(int grain) => (int)Math.Min(Grain, Table.SizeBytes - (long)grain * Grain);

    // A region that was never written is zeros, so writing it needs no read first.
    private bool WasNeverWritten(int grain) => Table.Versions[grain / StoreFormat.GrainsPerRegion] == 0;

    private int NextUnsaved(int grain, int end)
    {
        while (grain < end && !_saved.ContainsAll(grain, end - grain))
        {
            grain = _saved.NextOut(grain);
            if (!WasNeverWritten(grain))
            {
                return grain;
            }

            grain = (grain / StoreFormat.GrainsPerRegion + 1) * StoreFormat.GrainsPerRegion;
        }

        return end;
    }

    private void Save(int grain, IoBuffer scratch)
    {
        IoBuffer old = scratch.Slice(0, LengthOf(grain));
        ReadImage((long)grain * Grain, old, () =>
        {
            if (!IsOpen || !old.Span.ContainsAnyExcept((byte)0))
            {
                OnSaved(grain, scratch);
            }
            else if (SavedBytes + Grain > _cut.RoomBytes)
            {
                Drop($"the volume has changed by more than the {_cut.RoomBytes} bytes of snapshot space");
            }
            else
            {
                int place = _nextPlace++;
                _cut.Effects.WriteSide((long)place * Grain, scratch, Track("write the side file", 0, () =>
                {
                    _places.Add(grain, place);
                    OnSaved(grain, scratch);
                }));
            }
        });
    }

    private void OnSaved(int grain, IoBuffer scratch)
    {
        _saved.Add(grain, 1);
        _ = _saving.Remove(grain);
        _scratch.Push(scratch);
        _image.GoOn();
    }

    private void ReadImage(long offsetBytes, in IoBuffer buffer, Action then) => _image.Read(
        offsetBytes, buffer, Track($"read the replica's image at {offsetBytes}", buffer.LengthBytes, then));

    // Counts an I/O as in flight, and gives its completion, which drops the cut after a failure.
    private Action<int> Track(string what, int expected, Action then)
    {
        _inFlight++;
        return result =>
        {
            if (result == -Errno.EILSEQ)
            {
                Drop($"cannot {what}: {Snapshots.SnapshotException.CorruptBlock}");
            }
            else if (result != expected)
            {
                Drop($"cannot {what}: {Errno.Describe(result < 0 ? result : -Errno.EIO)}");
            }

            then();
            _inFlight--;
            EndIfUnused();
        };
    }

    private void EndIfUnused()
    {
        if (_cut.Stage == CutStage.Dropped && _inFlight == 0)
        {
            _image.Remove(this);
            _cut.Enter(CutStage.Ended);
        }
    }
}
