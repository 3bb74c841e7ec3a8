using System.Buffers.Binary;
using Ublk.Frontend.Targets;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.VhostUser;

/// <summary>
/// A slot for one request of a guest at a time. A long one goes to the target in pieces, one after the other.
/// Used on the loop's thread. Source: virtio 1.2, section 5.2.6.
/// </summary>
internal sealed class VirtioBlkRequest(VirtioBlkDevice device, int slot) : IClientCompletion, IPayloadWaiter
{
    public const int IdBytes = 20;

    private const uint In = 0, Out = 1, Flush = 4, GetId = 8, Discard = 11, WriteZeroes = 13;
    private const byte Ok = 0, IoError = 1, Unsupported = 2;
    private const int HeaderBytes = 16, RangeBytes = 16;
    private const uint MayUnmap = 1;

    // No chain may be longer. A lower bound needs the feature SIZE_MAX, and a guest that has seen that could
    // not migrate to a node with the previous release.
    private const long MaxTransferBytes = uint.MaxValue;

    private readonly DescriptorChain _chain = new(device.Memory);
    private Virtqueue _queue = null!;
    private ushort _head;

    // What is left of it; the buffer is that of the piece in flight.
    private BlockRequest _left;
    private long _dataOffset;
    private bool _isDirect;
    private BlockStatus _status;

    /// <summary>Whether it waits only for <see cref="Answer"/>.</summary>
    public bool HasEnded { get; private set; }

    public long LengthBytes => _chain.LengthBytes;

    /// <summary>Begins the next request of a queue; false if it has none.</summary>
    /// <exception cref="VhostUserException">The guest has broken a rule.</exception>
    public bool TryBegin(Virtqueue queue, bool takesNew)
    {
        if (!queue.TryTake(_chain, takesNew, out _head))
        {
            return false;
        }

        if (_chain.ReadableBytes < HeaderBytes || _chain.LengthBytes == _chain.ReadableBytes)
        {
            throw new VhostUserException("a request lacks its header, or space for its status");
        }

        Span<byte> header = stackalloc byte[(int)Math.Min(_chain.ReadableBytes, HeaderBytes + RangeBytes)];
        CopyFromGuest(0, header);
        if (device.Memory.IsLost())
        {
            throw new VhostUserException(GuestMemory.Loss);
        }

        (_queue, _left, HasEnded) = (queue, default, false);
        _status = device.IsOutdated ? BlockStatus.Gone : Parse(header);
        if (_status == BlockStatus.Ok && (_left.LengthBytes > 0 || _left.Operation == BlockOperation.Flush))
        {
            BeginPiece();
        }
        else
        {
            device.OnReady(this);
        }

        return true;
    }

    /// <summary>Goes on after a piece.</summary>
    public void Continue()
    {
        IoBuffer piece = _left.Buffer;
        _status = device.IsAbandoned ? BlockStatus.Gone : _status;
        if (piece is { IsMemory: true, LengthBytes: > 0 })
        {
            bool hasRead = _status == BlockStatus.Ok && _left.Operation == BlockOperation.Read;
            CopyToGuest(_dataOffset, hasRead ? piece.Span : []);
            device.Pool.Return(piece);
        }

        _chain.Log(_dataOffset, piece.IsScattered ? piece.LengthBytes : 0);
        int done = _status == BlockStatus.Ok ? piece.LengthBytes : 0;
        _dataOffset += done;
        _left = _left with
        {
            OffsetBytes = _left.OffsetBytes + done, LengthBytes = _left.LengthBytes - done, Buffer = default,
        };
        _isDirect &= _status != BlockStatus.NeedsMemory;
        HasEnded = _status == BlockStatus.NeedsMemory ? !piece.IsScattered
            : done == 0 || _left.LengthBytes == 0;
        if (!HasEnded)
        {
            BeginPiece();
        }
    }

    public void Answer()
    {
        if (device.IsAbandoned)
        {
            return;
        }

        // The next daemon repeats what has failed because this one is leaving. If answers must keep their
        // order, it repeats everything.
        if (!device.IsLeaving || (_status == BlockStatus.Ok && !device.Memory.IsLogged))
        {
            byte status = _status switch
            {
                BlockStatus.Ok => Ok,
                BlockStatus.NotSupported => Unsupported,
                _ => IoError,
            };
            CopyToGuest(_chain.LengthBytes - 1, [status]);
            _queue.Answer(_head, (uint)Math.Min(_chain.LengthBytes - _chain.ReadableBytes, uint.MaxValue));
        }
    }

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status)
    {
        _status = status;
        device.OnReady(this);
    }

    bool IClientCompletion.IsAbandoned(ulong token) => device.IsAbandoned;

    public bool TryContinue()
    {
        if (device.IsAbandoned)
        {
            device.OnReady(this);
            return true;
        }

        IoBuffer buffer = default;
        int length = (int)Math.Min(_left.LengthBytes, PayloadPool.MaxBlockBytes);
        bool hasData = _left.Operation is BlockOperation.Read or BlockOperation.Write;
        if (_isDirect)
        {
            buffer = device.Lists.Fill(slot, _chain.PartsOf(_dataOffset, length, device.Parts));
        }
        else if (hasData && !device.Pool.TryRent(length, out buffer))
        {
            return false;
        }

        _left = _left with { Buffer = buffer };
        if (_left.Operation == BlockOperation.Write)
        {
            // The guest's pages may change in flight, and the replicas would then differ.
            CopyFromGuest(_dataOffset, buffer.Span);
            if (device.Memory.IsLost())
            {
                ((IBlockCompletion)this).OnBlockCompleted(0, BlockStatus.IoError);
                return true;
            }
        }

        device.Target.Submit(hasData ? _left with { LengthBytes = length } : _left, this);
        return true;
    }

    private void BeginPiece()
    {
        if (!TryContinue())
        {
            device.Pool.Wait(this);
        }
    }

    private BlockStatus Parse(ReadOnlySpan<byte> header)
    {
        BlockLimits limits = device.Limits;
        uint type = BinaryPrimitives.ReadUInt32LittleEndian(header);
        long given = _chain.ReadableBytes - HeaderBytes, room = _chain.LengthBytes - _chain.ReadableBytes - 1;
        (_dataOffset, _isDirect) = (type == Out ? HeaderBytes : _chain.ReadableBytes, false);
        switch (type)
        {
            case In when given == 0:
                _isDirect = device.ReadsDirectly;
                return Prepare(BlockOperation.Read, header[8..], room, MaxTransferBytes);
            case Out when room == 0:
                return Prepare(BlockOperation.Write, header[8..], given, MaxTransferBytes);
            case Flush:
                _left = _left with { Operation = BlockOperation.Flush };
                return BlockStatus.Ok;
            case GetId:
                CopyToGuest(_dataOffset, device.Serial.AsSpan(0, (int)Math.Min(room, IdBytes)));
                return BlockStatus.Ok;
            case Discard or WriteZeroes when given == RangeBytes:
                ReadOnlySpan<byte> range = header[HeaderBytes..];
                long length = (long)BinaryPrimitives.ReadUInt32LittleEndian(range[8..]) << 9;
                return (type, BinaryPrimitives.ReadUInt32LittleEndian(range[12..])) switch
                {
                    (Discard, 0) => Prepare(BlockOperation.Discard, range, length, limits.MaxDiscardBytes),
                    (WriteZeroes, var flags and (0 or MayUnmap)) => Prepare(
                        BlockOperation.WriteZeroes, range, length, limits.MaxWriteZeroesBytes,
                        flags == MayUnmap ? BlockRequestFlags.None : BlockRequestFlags.NoUnmap),
                    _ => BlockStatus.NotSupported,
                };
            default:
                return type is In or Out ? BlockStatus.InvalidRange : BlockStatus.NotSupported;
        }
    }

    private BlockStatus Prepare(
        BlockOperation operation, ReadOnlySpan<byte> sector, long length, long mostBytes,
        BlockRequestFlags flags = BlockRequestFlags.None)
    {
        BlockLimits limits = device.Limits;
        ulong first = BinaryPrimitives.ReadUInt64LittleEndian(sector);
        long offset = first <= long.MaxValue >> 9 ? (long)first * VirtioBlkConfig.SectorBytes : -1;
        bool isChange = operation != BlockOperation.Read;

        // A guest without the flush takes every answered write for durable.
        if (isChange && limits.HasVolatileCache && !device.Has(VirtioFeatures.Flush))
        {
            flags |= BlockRequestFlags.ForceUnitAccess;
        }

        _left = new BlockRequest(operation, flags, offset, length, default, 0);
        if (isChange && limits.IsReadOnly)
        {
            return BlockStatus.ReadOnly;
        }

        if (length <= mostBytes && limits.Contains(offset, length, device.Target.SizeBytes))
        {
            return BlockStatus.Ok;
        }

        return BlockStatus.InvalidRange;
    }

    private void CopyFromGuest(long offsetBytes, Span<byte> bytes)
    {
        foreach (IoBuffer part in _chain.PartsOf(offsetBytes, bytes.Length, device.Parts))
        {
            part.Span.CopyTo(bytes);
            bytes = bytes[part.LengthBytes..];
        }
    }

    private void CopyToGuest(long offsetBytes, ReadOnlySpan<byte> bytes)
    {
        int done = 0;
        foreach (IoBuffer part in _chain.PartsOf(offsetBytes, bytes.Length, device.Parts))
        {
            bytes.Slice(done, part.LengthBytes).CopyTo(part.Span);
            done += part.LengthBytes;
        }

        _chain.Log(offsetBytes, done);
    }
}
