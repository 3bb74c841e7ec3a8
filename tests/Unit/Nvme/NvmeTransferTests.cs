using Ublk.Frontend.Nvme;
using Ublk.Node.Drills.History;
using Ublk.Wire.Blocks;
using Xunit;
using static Ublk.Tests.Unit.Nvme.Calls;
using static Ublk.Tests.Unit.Nvme.NvmeRig;

namespace Ublk.Tests.Unit.Nvme;

/// <summary>The commands of an I/O queue, and hosts that break the protocol.</summary>
public sealed class NvmeTransferTests : IDisposable
{
    private readonly NvmeRig _rig = new();
    private readonly byte[] _data = new byte[1 << 20];

    public NvmeTransferTests()
    {
        new Random(1).NextBytes(_data);
        _rig.Open();
    }

    [Theory]
    [InlineData(0, 1)]
    [InlineData(1, 5)]
    [InlineData(2, 4097)]
    [InlineData(3, 1)]
    [InlineData(3, int.MaxValue)]
    public void DataArrivesWholeHoweverItIsCut(byte digests, int pieceBytes)
    {
        RigConnection io = _rig.Connect(digests).Io;
        io.PieceBytes = pieceBytes;
        Answer request = io.Ask(LongWrite(Namespace, 32, 48 << 10));
        io.SendData(request, 0, _data.AsSpan(16 << 10, 1000));
        Assert.Equal(NvmeStatus.Success, io.Ask(Write(Namespace, 0, _data[..(16 << 10)])).Status);
        Assert.Equal(1, _rig.Disk.SubmitCount);
        io.SendData(request, 1000, _data.AsSpan((16 << 10) + 1000, (48 << 10) - 1000));
        Assert.Equal(NvmeStatus.Success, Assert.Single(io.Take()).Status);
        Assert.Equal(_data[..(64 << 10)], io.Ask(Read(Namespace, 0, 64 << 10)).Data);
    }

    [Fact]
    public void FlushesAndFlagsReachTheTarget()
    {
        RigConnection io = _rig.Connect().Io;
        (BlockOperation, BlockRequestFlags) Seen(NvmeCall call)
        {
            Assert.Equal(NvmeStatus.Success, io.Ask(call).Status);
            return (_rig.Disk.Last.Operation, _rig.Disk.Last.Flags);
        }

        Assert.Equal((BlockOperation.Flush, default), Seen(new(0, Namespace)));
        Assert.Equal(
            (BlockOperation.Write, BlockRequestFlags.ForceUnitAccess),
            Seen(Write(Namespace, 0, _data[..512]) with { Dword12 = 1 << 30 }));
        Assert.Equal((BlockOperation.WriteZeroes, BlockRequestFlags.NoUnmap), Seen(new(8, Namespace, 1, 7)));
        Assert.Equal((BlockOperation.WriteZeroes, default), Seen(new(8, Namespace, 1, 7 | 1 << 25)));
        Assert.Equal((512, 4096), (_rig.Disk.Last.OffsetBytes, _rig.Disk.Last.LengthBytes));
    }

    [Fact]
    public void TheLogOfEffectsNamesTheCommandsThatChangeData()
    {
        byte[] log = _rig.Connect().Admin.Ask(Log(0x05, 4096)).Data;
        Assert.Equal([1, 8, 9], Enumerable.Range(0, 256).Where(opcode => log[1024 + (4 * opcode)] == 3));
    }

    [Fact]
    public void ADiscardTakesAllOfItsRangesOrNone()
    {
        RigConnection io = _rig.Connect().Io;
        _data.CopyTo(_rig.Disk.Bytes, 0);
        Assert.Equal(NvmeStatus.OutOfRange, io.Ask(Discard(Namespace, (0, 1), (8191, 2))).Status);
        Assert.Equal(NvmeStatus.Success, io.Ask(Discard(Namespace, (0, 1)) with { Argument = 0 }).Status);
        Assert.Equal(NvmeStatus.Success, io.Ask(Discard(Namespace, (1, 1), (2, 0), (4, 2))).Status);
        Array.Clear(_data, 512, 512);
        Array.Clear(_data, 2048, 1024);
        Assert.Equal(_data, _rig.Disk.Bytes[.._data.Length]);
    }

    [Fact]
    public void AWrongCommandIsRefusedAndTheQueueGoesOn()
    {
        RigConnection io = _rig.Connect().Io;
        NvmeCall write = Write(Namespace, 0, _data[..1024]);
        Assert.Equal(NvmeStatus.OutOfRange, io.Ask(write with { Argument = 8191 }).Status);
        Assert.Equal(NvmeStatus.OutOfRange, io.Ask(write with { Argument = 1ul << 55 }).Status);
        Assert.Equal(NvmeStatus.InvalidDataLength, io.Ask(write with { Dword12 = 2 }).Status);
        Assert.Equal(NvmeStatus.InvalidDataLength, io.Ask(Read(Namespace, 0, 2 << 20)).Status);
        Assert.Equal(NvmeStatus.InvalidOpcode, io.Ask(write with { Opcode = 0x0d }).Status);
        Assert.Equal(0, _rig.Disk.SubmitCount);
        _rig.Disk.Status = BlockStatus.IoError;
        Assert.True(io.Ask(Read(Namespace, 0, 512)) is { Status: NvmeStatus.InternalError, Data: [] });
    }

    [Fact]
    public void AReadOnlyVolumeSaysSoAndRefusesChanges()
    {
        using var rig = new NvmeRig(isReadOnly: true);
        rig.Open();
        (RigConnection admin, RigConnection io) = rig.Connect();
        Assert.Equal(1, admin.Ask(Identify(0, Namespace)).Data[99]);
        Assert.All(
            [Write(Namespace, 0, _data[..512]), Discard(Namespace, (0, 1)), new(8, Namespace)],
            change => Assert.Equal(NvmeStatus.WriteProtected, io.Ask(change).Status));
    }

    [Fact]
    public void AwaitedDataIsReadBehindCommandsThatHaveNoMemory()
    {
        RigConnection io = _rig.Connect().Io;
        Answer request = io.Ask(LongWrite(Namespace, 0, _data.Length));
        for (int block = 0; block < 100; block++)
        {
            io.Send(Write(Namespace, 2048 + (ulong)block, _data[(512 * block)..][..512]));
        }

        io.Send(LongWrite(Namespace, 4096, _data.Length));
        Assert.Empty(io.Take());
        io.SendData(request, 0, _data);
        Assert.Equal(
            [.. Enumerable.Repeat(PduType.Response, 101), PduType.R2T], io.Take().Select(one => one.Type));
        Assert.Equal([.. _data, .. _data[..51_200]], _rig.Disk.Bytes[..(_data.Length + 51_200)]);
    }

    [Fact]
    public void NoDamagedBitOfAWriteReachesTheDisk()
    {
        byte[] sound = Sealed(Write(Namespace, 0, _data[..512]).Encode(1), digests: 3);
        for (int at = 0; at < sound.Length; at++)
        {
            RigConnection io = _rig.Connect(digests: 3).Io;
            io.Send([.. sound[..at], (byte)(sound[at] ^ 0x10), .. sound[(at + 1)..]]);
            Assert.Equal(PduType.C2HTermReq, Assert.Single(io.Take()).Type);
            io.Session.Release();
        }

        Assert.Equal(0, _rig.Disk.SubmitCount);
    }

    [Theory]
    [InlineData(0, 512, 512)]
    [InlineData(0, 0, 8704)]
    [InlineData(1, 0, 512)]
    [InlineData(1 << 16, 0, 512)]
    public void DataThatWasNotAskedForEndsTheConnection(uint wrongName, int offset, int bytes)
    {
        RigConnection io = _rig.Connect().Io;
        uint name = (uint)io.Ask(LongWrite(Namespace, 0, 8192)).Result;
        io.Send(Data(name + wrongName, offset, _data.AsSpan(0, bytes)));
        Assert.Contains("not asked for", io.Session.Complaint);
    }

    [Fact]
    public void TooManyCommandsEndTheConnection()
    {
        RigConnection io = _rig.Connect().Io;
        _rig.Disk.IsManual = true;
        while (!io.IsEnded)
        {
            io.Send(Read(Namespace, 0, 512));
        }

        Assert.Equal(NvmeProtocol.QueueDepth, _rig.Disk.InFlightCount);
    }

    [Fact]
    public void AHostMayBeIdleButMustNotStallInARequest()
    {
        RigConnection io = _rig.Connect().Io;
        _rig.Pass(600);
        io.SendData(io.Ask(LongWrite(Namespace, 0, 8192)), 0, _data.AsSpan(0, 512));
        _rig.Pass(31);
        Assert.Contains("stalled", io.Session.Complaint);
        Assert.Equal((0, _rig.Pool.CapacityBytes), (_rig.Disk.SubmitCount, _rig.Pool.FreeBytes));
    }

    // Every test ends with all memory returned.
    public void Dispose()
    {
        Task closed = _rig.Subsystem.CloseAsync();
        _rig.Pass(0.5);
        _rig.Disk.CompleteAll();
        Assert.Equal((true, _rig.Pool.CapacityBytes), (closed.IsCompleted, _rig.Pool.FreeBytes));
        _rig.Dispose();
    }
}
