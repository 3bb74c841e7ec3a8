using Ublk.Frontend.Nvme;
using Ublk.Node.Drills.History;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Xunit;
using static Ublk.Tests.Unit.Nvme.Calls;
using static Ublk.Tests.Unit.Nvme.NvmeRig;

namespace Ublk.Tests.Unit.Nvme;

/// <summary>What a host is told of its path, and what becomes of its late writes.</summary>
public sealed class NvmePathTests : IDisposable
{
    private const ulong PathNotice = 0x0c0302, NamespaceNotice = 0x040002;

    private readonly NvmeRig _rig = new();

    [Fact]
    public void ANodeThatBecomesTheWriterTellsAHostThatAsksOnlyLater()
    {
        (RigConnection admin, RigConnection io) = _rig.Connect();
        Assert.False(IsOptimized(admin));
        Assert.Equal(NvmeStatus.PathInaccessible, io.Ask(WriteOf(1)).Status);
        _rig.Open();
        Assert.Equal(PathNotice, admin.Ask(RequestEvent).Result);
        Assert.Equal(NamespaceNotice, admin.Ask(RequestEvent).Result);
        Assert.True(IsOptimized(admin));
        Assert.Equal(NvmeStatus.Success, io.Ask(WriteOf(1)).Status);
    }

    [Fact]
    public void AReconnectWaitsForTheWritesOfTheOldConnection()
    {
        _rig.Open();
        _rig.Disk.IsManual = true;
        RigConnection old = _rig.Connect().Io;
        old.Send(WriteOf(1));
        Answer request = old.Ask(LongWrite(Namespace, 0, 512));
        (RigConnection admin, RigConnection io) = _rig.Connect();
        Assert.Equal(NvmeStatus.PathInaccessible, io.Ask(WriteOf(2)).Status);

        _rig.Disk.IsManual = false;
        _rig.Disk.CompleteAll();
        Assert.Equal(PathNotice, admin.Ask(RequestEvent).Result);
        Assert.Equal(NvmeStatus.Success, io.Ask(WriteOf(2)).Status);
        old.SendData(request, 0, new byte[512]);
        old.Send(WriteOf(1));
        Assert.Equal(2, _rig.Disk.Bytes[0]);
    }

    [Fact]
    public void HungReadsDelayAReconnectOnlyWhenTheyFillTheTarget()
    {
        using var pool = new PayloadPool(4 << 20, table: null);
        _rig.Subsystem.Open(new(_rig.Disk, pool, Namespace, () => true), 0);
        _rig.Disk.IsManual = true;
        for (int round = 0; round < 5; round++)
        {
            RigConnection io = _rig.Connect().Io;
            Enumerable.Repeat(Read(Namespace, 0, 512), 100).ToList().ForEach(io.Send);
        }

        Assert.Equal(300, _rig.Disk.InFlightCount);
    }

    [Fact]
    public void NoConnectionOutlivesTheWriter()
    {
        _rig.Open();
        (RigConnection admin, RigConnection io) = _rig.Connect();
        Assert.True(_rig.Subsystem.CloseAsync().IsCompleted);
        _rig.Open();
        io.Send(WriteOf(1));
        Assert.Equal((true, 0), (admin.IsEnded, _rig.Disk.SubmitCount));
    }

    [Fact]
    public void AHostThatIsStillConnectingGetsEveryAnswer()
    {
        _rig.Open();
        RigConnection admin = _rig.Dial().Initialize(), stray = _rig.Dial().Initialize();
        _ = admin.Ask(NvmeCall.Connect(Name, Host, null, 0));
        _rig.HasQuorum = false;
        _rig.Pass(1);
        Assert.True(_rig.Subsystem.CloseAsync().IsCompleted);
        Assert.Equal(NvmeStatus.Success, admin.Ask(Configure(1)).Status);
        Assert.Equal(NvmeStatus.ControllerBusy, stray.Ask(NvmeCall.Connect(Name, Host, 9, 0)).Status);
        Assert.Equal(NvmeStatus.AuthenticationRequired, stray.Ask(WriteOf(1)).Status);
    }

    [Fact]
    public void AWriterThatIsGoneGivesNoError()
    {
        _rig.Open();
        _rig.Disk.Status = BlockStatus.Gone;
        RigConnection io = _rig.Connect().Io;
        io.Send(WriteOf(1));
        Assert.True(io.IsEnded);
        Assert.Empty(io.Take());
    }

    [Fact]
    public void AWriterWithoutAQuorumSendsItsHostAway()
    {
        _rig.Open();
        RigConnection admin = _rig.Connect().Admin;
        _rig.HasQuorum = false;
        _rig.Pass(0.5);
        Assert.False(admin.IsEnded);
        _rig.Pass(0.5);
        Assert.True(admin.IsEnded);

        admin = _rig.Connect().Admin;
        _rig.Pass(3600);
        Assert.False(IsOptimized(admin));
        _rig.HasQuorum = true;
        Assert.True(IsOptimized(admin));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AnEndedNamespaceFailsRequestsUntilItsHostLeavesItAlone(bool writes)
    {
        (RigConnection admin, RigConnection io) = _rig.Connect();
        _rig.Export = _rig.Export! with { Namespace = Namespace + 1 };
        _rig.Pass(0.5);
        Assert.Equal(PathNotice, admin.Ask(RequestEvent).Result);
        IsListedAsEnded(admin);
        _rig.Open();
        Assert.Equal(
            NvmeStatus.InternalError, io.Ask(writes ? WriteOf(1) : Read(Namespace, 0, 512)).Status);
        _rig.Pass(11);
        Assert.Equal(writes ? Namespace : Namespace + 1, admin.Ask(Identify(2)).Data[0]);
        Assert.Equal(writes, _rig.Subsystem.Path!.IsFenced);
        Assert.Equal(NvmeStatus.InternalError, _rig.Connect().Io.Ask(WriteOf(1)).Status);
        Assert.Equal(0, _rig.Disk.SubmitCount);
    }

    [Theory]
    [InlineData(Namespace - 1)]
    [InlineData(Namespace + 1)]
    public void AHostThatReturnsAfterAFenceKeepsItsFailingNamespace(uint next)
    {
        _rig.Export = _rig.Export! with { Namespace = next, FencedNamespace = Namespace };
        _rig.Open();
        (RigConnection admin, RigConnection io) = _rig.Connect();
        _rig.Pass(60);
        Assert.Equal(NamespaceNotice, admin.Ask(RequestEvent).Result);
        IsListedAsEnded(admin);
        byte[] list = admin.Ask(Identify(2)).Data;
        Assert.Equal((Math.Min(next, Namespace), Math.Max(next, Namespace)), (list[0], list[4]));
        Assert.Equal(NvmeStatus.Success, admin.Ask(Identify(3, next)).Status);
        Assert.Equal(NvmeStatus.InternalError, io.Ask(Read(Namespace, 0, 512)).Status);
        _rig.Pass(0.5);
        Assert.True(_rig.Subsystem.Path!.IsFenced);

        _rig.Export = _rig.Export with { Namespace = 100, FencedNamespace = next };
        _rig.Pass(60);
        IsListedAsEnded(admin);
        Assert.Equal(0, _rig.Disk.SubmitCount);
    }

    [Fact]
    public void ASecondFenceListsTheNamespaceThatTheHostUses()
    {
        _rig.Export = _rig.Export! with { FencedNamespace = Namespace - 1 };
        (RigConnection admin, RigConnection io) = _rig.Connect();
        _rig.Export = _rig.Export with { Namespace = Namespace + 1, FencedNamespace = Namespace };
        _rig.Open();
        Assert.Equal(NvmeStatus.InternalError, io.Ask(WriteOf(1)).Status);
        _rig.Pass(60);
        IsListedAsEnded(admin);
    }

    [Fact]
    public void AGrowthIsAnnouncedForAMinute()
    {
        RigConnection admin = _rig.Connect().Admin;
        _rig.Export = _rig.Export! with { SizeBytes = 8 << 20 };
        admin.Send(RequestEvent);
        List<int> seconds = [];
        for (int second = 0; second < 300; second++)
        {
            _rig.Pass(1);
            if (admin.Take() is [{ Result: NamespaceNotice }])
            {
                seconds.Add(second);
                admin.Send(RequestEvent);
            }
        }

        Assert.Equal([0, 1, 3, 7, 15, 31, 63], seconds);
        Assert.Equal(16_384, BitConverter.ToInt64(admin.Ask(Identify(0, Namespace)).Data));
    }

    [Fact]
    public void ANodeThatMayHaveMissedAGrowthTellsNoSize()
    {
        RigConnection admin = _rig.Connect().Admin;
        _rig.IsCurrent = false;
        Assert.Equal(NvmeStatus.PathInaccessible, admin.Ask(Identify(0, Namespace)).Status);
    }

    [Fact]
    public void AShutdownEndsWithAFlush()
    {
        _rig.Open();
        _rig.Disk.IsManual = true;
        (RigConnection admin, RigConnection io) = _rig.Connect();
        io.Session.End(null);
        _ = admin.Ask(Configure(1 | 1 << 14));
        Assert.Equal((BlockOperation.Flush, 5ul), (_rig.Disk.Pending(0).Operation, admin.Ask(Status).Result));
        _rig.Disk.Complete();
        Assert.Equal(9ul, admin.Ask(Status).Result);
    }

    [Fact]
    public void AnotherMachineWithTheSameNameWaitsUntilTheFirstIsSilent()
    {
        NvmeStatus Intrude() =>
            _rig.Dial("192.0.2.2").Initialize().Ask(NvmeCall.Connect(Name, Host, null, 0)).Status;
        (RigConnection admin, RigConnection io) = _rig.Connect(keepAliveMs: 2000);
        for (int second = 0; second < 20; second++)
        {
            Assert.Equal(NvmeStatus.ControllerBusy, Intrude());
            Assert.Equal(NvmeStatus.Success, admin.Ask(KeepAlive).Status);
            _rig.Pass(1);
        }

        _rig.Pass(7);
        Assert.True(io.IsEnded);
        Assert.Equal(NvmeStatus.Success, Intrude());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AnotherAddressIsAnotherMachineOnlyIfTheFirstStaysAlive(bool staysAlive)
    {
        NvmeStatus Intrude() =>
            _rig.Dial("192.0.2.2").Initialize().Ask(NvmeCall.Connect(Name, Host, null, 0)).Status;
        _rig.Open();
        (RigConnection admin, _) = _rig.Connect(keepAliveMs: 2000);
        Assert.Equal(NvmeStatus.ControllerBusy, Intrude());
        _rig.Pass(staysAlive ? 3 : 1);
        _ = admin.Ask(KeepAlive);
        _rig.Pass(8);
        Assert.True(admin.IsEnded);
        Assert.Equal(staysAlive ? NvmeStatus.ControllerBusy : NvmeStatus.Success, Intrude());
        Assert.Equal(staysAlive ? "192.0.2.2" : null, _rig.Subsystem.TakeRefusedAddress());
    }

    [Fact]
    public void AHostMayChangeItsAddressAndThenItsIdentifierBeforeEitherIsRecorded()
    {
        RigConnection Visit(Guid id, string address)
        {
            _rig.Pass(10);
            RigConnection admin = _rig.Dial(address).Initialize(), io = _rig.Dial(address).Initialize();
            ulong controller = admin.Ask(WithHostId(NvmeCall.Connect(Name, Host, null, 2000), id)).Result;
            _ = admin.Ask(Configure(1));
            Answer answer = io.Ask(WithHostId(NvmeCall.Connect(Name, Host, (ushort)controller, 0), id));
            Assert.Equal(NvmeStatus.Success, answer.Status);
            return io;
        }

        _rig.Open();
        _ = Visit(Guid.Empty, "192.0.2.1");
        _ = Visit(Guid.Empty, "192.0.2.2");
        RigConnection last = Visit(Guid.AllBitsSet, "192.0.2.2");
        for (int left = 3; left > 0; left--)
        {
            IReadOnlyList<NvmeSighting> news = _rig.Subsystem.Sightings;
            Assert.Equal(left, news.Count);
            _rig.Export = _rig.Export! with { Machine = NvmeMachine.After(_rig.Export.Machine, news[0]) };
            _rig.Pass(0.5);
            Assert.False(last.IsEnded);
        }

        Assert.Empty(_rig.Subsystem.Sightings);
        _ = Visit(Guid.Empty, "192.0.2.3");
    }

    [Fact]
    public void MetadataThatHasForgottenTheHostsAddressIsToldAgain()
    {
        _rig.Open();
        _ = _rig.Connect();
        _rig.Pass(0.5);
        NvmeSighting seen = Assert.Single(_rig.Subsystem.Sightings);
        var older = new NvmeMachine([seen.Id], ["192.0.2.9"], []);
        _rig.Export = _rig.Export! with { Machine = NvmeMachine.After(older, seen) };
        _rig.Pass(0.5);
        Assert.Empty(_rig.Subsystem.Sightings);

        _rig.Export = _rig.Export with { Machine = older };
        _rig.Pass(0.5);
        Assert.Equal([seen], _rig.Subsystem.Sightings);
    }

    [Fact]
    public void AMachineThatWaitsAtAnotherNodeIsGoneBeforeThatServes()
    {
        (_, RigConnection io) = _rig.Connect();
        Assert.Empty(_rig.Subsystem.Sightings);
        _rig.Export = _rig.Export! with { Machine = new([Guid.AllBitsSet], ["192.0.2.2"], []) };
        _rig.Open();
        Assert.True(io.IsEnded);
    }

    [Fact]
    public void APersistentDiscoveryGetsItsKeepAlivesAnsweredAndSeesChanges()
    {
        RigConnection admin = _rig.Dial().Initialize();
        _ = admin.Ask(NvmeCall.Connect(NvmeProtocol.DiscoveryName, Host, null, 30_000));
        _rig.Entries = [.. Enumerable.Repeat(new NvmeDiscoveryEntry(Guid.Empty, 1, "2001:db8::1", 4420), 5)];
        for (int beat = 0; beat < 20; beat++)
        {
            _rig.Pass(15);
            Assert.Equal(NvmeStatus.Success, admin.Ask(KeepAlive).Status);
        }

        byte[] log = admin.Ask(Log(0x70, 8192)).Data;
        Assert.Equal((1, 5, 2), (log[0], log[8], log[1025]));
        Assert.Equal(log[1300..4300], admin.Ask(Log(0x70, 3000, offset: 1300)).Data);
    }

    [Fact]
    public void AChangedDiscoveryLogIsAnnouncedAndTheNoticeIsRepeatedAFewTimes()
    {
        RigConnection admin = _rig.Dial().Initialize();
        _ = admin.Ask(NvmeCall.Connect(NvmeProtocol.DiscoveryName, Host, null, 3_600_000));

        // Linux enables only the notices that the field OAES offers.
        Assert.Equal(0x80, admin.Ask(Identify(1)).Data[95]);
        _ = admin.Ask(EnableDiscoveryNotices);
        admin.Send(RequestEvent);
        Assert.Empty(SecondsOfNotices());
        _rig.Entries = [new(Guid.Empty, 1, "192.0.2.9", 4420, IsSilent: true)];
        Assert.Equal([0, 4, 20, 84], SecondsOfNotices());
        _rig.Entries = [_rig.Entries[0] with { IsSilent = false }];
        Assert.NotEmpty(SecondsOfNotices());

        List<int> SecondsOfNotices()
        {
            List<int> seconds = [];
            for (int second = 0; second < 600; second++)
            {
                _rig.Pass(1);
                if (admin.Take() is [var notice])
                {
                    // nvme-cli's udev rule matches this value.
                    Assert.Equal(0x70f002ul, notice.Result);
                    seconds.Add(second);
                    admin.Send(RequestEvent);
                }
            }

            return seconds;
        }
    }

    public void Dispose() => _rig.Dispose();

    private static NvmeCall WriteOf(byte value) => Write(Namespace, 0, [value, .. new byte[511]]);

    private static bool IsOptimized(RigConnection admin) => admin.Ask(Log(0x0c, 52)).Data[32] == 1;

    private static void IsListedAsEnded(RigConnection admin)
    {
        const int Optimized = 1, SecondGroup = 52;
        byte[] log = admin.Ask(Log(0x0c, 88)).Data;
        Assert.Equal((2, Optimized, Namespace), (log[8], log[SecondGroup + 16], log[SecondGroup + 32]));
        Assert.Equal(NvmeStatus.NamespaceNotReady, admin.Ask(Identify(3, Namespace)).Status);
    }
}
