using Ublk.Replication.Checksums;
using Ublk.Replication.Snapshots;
using Ublk.Uring;

namespace Ublk.Replication.Replica;

/// <summary>
/// Holds each change of an image back until every overlay has the old bytes. The stream, a resync, a
/// reconcile and the marks of lost blocks all pass through here. Without overlays it only passes them on.
/// </summary>
internal sealed class OverlayAccess(ReplicaContext context, ReplicaChecksums inner)
{
    private const long WaitLimitNs = 10_000_000_000;

    private readonly List<Overlay> _overlays = [];
    private readonly List<Change> _waiting = [];
    private readonly Dictionary<ulong, Action<int>> _reads = [];
    private ulong _lastRead;

    private enum Verb : byte
    {
        Write,
        Punch,
        Zero,
        Expect,
    }

    /// <summary>Keeps the image's present bytes for a cut. No change may be in flight.</summary>
    public Overlay Add(Cut cut, ChangeTable table)
    {
        _overlays.Add(new Overlay(cut, table, this));
        return _overlays[^1];
    }

    /// <summary>Forgets an overlay that has ended.</summary>
    public void Remove(Overlay overlay) => _overlays.Remove(overlay);

    /// <summary>Drops all overlays.</summary>
    /// <param name="why">The cause, for their readers.</param>
    public void DropAll(string why) => Array.ForEach([.. _overlays], overlay => overlay.Drop(why));

    /// <summary>Drops the overlays if they keep a change waiting too long.</summary>
    public void OnTick()
    {
        if (_waiting.Count > 0 && context.Now - _waiting[0].WaitsSince > WaitLimitNs)
        {
            DropAll("the disk was too slow to keep the old contents of changed blocks");
        }
    }

    /// <summary>Reads the image for an overlay.</summary>
    /// <param name="buffer">Where the bytes go.</param>
    /// <param name="ended">Gets the number of bytes, or −errno.</param>
    public void Read(long offsetBytes, in IoBuffer buffer, Action<int> ended)
    {
        // The checksums' own name for a read takes the upper bits.
        _lastRead = (_lastRead + 1) & uint.MaxValue;
        _reads.Add(_lastRead, ended);
        inner.Read(ReplicaContext.Name(ReplicaIo.Overlay, _lastRead), offsetBytes, buffer);
    }

    /// <summary>A read for an overlay has ended.</summary>
    /// <param name="read">The value of its name.</param>
    /// <param name="result">Bytes, or −errno.</param>
    public void OnRead(ulong read, int result)
    {
        _ = _reads.Remove(read, out Action<int>? ended);
        ended!(result);
    }

    /// <summary>Issues the changes that no overlay needs to hold back any more, oldest first.</summary>
    public void GoOn() => _waiting.RemoveAll(change => TryIssue(change));

    /// <inheritdoc cref="ReplicaChecksums.Write"/>
    public void Write(ulong io, long offsetBytes, in IoBuffer bytes, uint[]? checksums = null)
    {
        if (_overlays.Count > 0)
        {
            Begin(new Change(Verb.Write, io, offsetBytes, bytes.LengthBytes, bytes));
        }
        else
        {
            inner.Write(io, offsetBytes, bytes, checksums);
        }
    }

    /// <inheritdoc cref="ReplicaChecksums.Zero"/>
    public void Zero(ulong io, long offsetBytes, long lengthBytes, bool keepsSpace) =>
        Begin(new Change(keepsSpace ? Verb.Zero : Verb.Punch, io, offsetBytes, lengthBytes));

    /// <inheritdoc cref="ReplicaChecksums.Expect"/>
    public void Expect(ulong io, long offsetBytes, uint checksum) =>
        Begin(new Change(Verb.Expect, io, offsetBytes, 1, Checksum: checksum));

    private void Begin(in Change change)
    {
        if (!TryIssue(change))
        {
            _waiting.Add(change with { WaitsSince = context.Now });
        }
    }

    private bool TryIssue(in Change change)
    {
        bool isSaved = true;
        foreach (Overlay overlay in _overlays)
        {
            isSaved &= change.Verb is Verb.Punch or Verb.Zero
                ? overlay.TrySaveData(change.OffsetBytes, change.LengthBytes)
                : overlay.TrySave(change.OffsetBytes, change.LengthBytes);
        }

        if (!isSaved)
        {
            return false;
        }

        switch (change.Verb)
        {
            case Verb.Write:
                inner.Write(change.Io, change.OffsetBytes, change.Bytes, checksums: null);
                break;
            case Verb.Expect:
                inner.Expect(change.Io, change.OffsetBytes, change.Checksum);
                break;
            default:
                inner.Zero(change.Io, change.OffsetBytes, change.LengthBytes, change.Verb == Verb.Zero);
                break;
        }

        return true;
    }

    private readonly record struct Change(
        Verb Verb, ulong Io, long OffsetBytes, long LengthBytes, IoBuffer Bytes = default, uint Checksum = 0,
        long WaitsSince = 0);
}
