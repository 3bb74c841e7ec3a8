using System.Net.Sockets;
using Ublk.Testing;
using Ublk.Testing.VhostUser;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;
using Xunit;

namespace Ublk.Tests.Unit.VhostUser;

/// <summary>A guest that outlives its server, migrates, or whose disk grows.</summary>
public sealed class VhostUserHandoverTests : VhostUserRig
{
    [Fact]
    public async Task TheNextServerAnswersExactlyWhatWasLeft()
    {
        ModelTarget first = Serve(new ModelTarget(DiskBytes, Limits) { IsManual = true });
        for (byte head = 1; head <= 3; head++)
        {
            Write(head, sector: head, value: head);
        }

        await UntilHeldAsync(first, 3);
        await Server.BeginLeaveAsync();
        Write(4, sector: 4, value: 4);
        await Loop.InvokeAsync(() =>
        {
            first.Complete(1);
            first.CompleteAll(BlockStatus.Gone);
        });
        await StopAsync();
        Assert.Equal(((2, Ok), 0), (Ring.Take(), Ring.AnswerCount));

        ModelTarget second = Serve(new ModelTarget(DiskBytes, Limits));
        Assert.Equal([(1, Ok), (3, Ok), (4, Ok)], Enumerable.Range(0, 3).Select(_ => Ring.Take()));
        Assert.Equal(Ok, Ring.Request(Flush, 0));
        Assert.Equal(4, second.SubmitCount);
        Assert.Equal(
            [0, 1, 0, 3, 4], Enumerable.Range(0, 5).Select(sector => (int)second.Bytes[sector * 512]));
    }

    // The next release reads it.
    [Fact]
    public async Task TheRegionHasItsFormat()
    {
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, Limits) { IsManual = true }, generation: 7);
        TestRing second = Guest.Rings[1];
        second.Prepare(2, Flush, 0);
        second.Prepare(3, Flush, 0);
        second.Offer(2);
        second.Offer(3);
        await UntilHeldAsync(disk, 2);
        await Loop.InvokeAsync(() => disk.Complete());
        Assert.Equal((2, Ok), second.Take());
        byte[] found = new byte[4096];
        int length = await Loop.InvokeAsync(() => Guest.Inflight!.ReadAt(found, 0));
        await Loop.InvokeAsync(() => disk.CompleteAll());

        const int Second = 64 + 8 + 1024;
        byte[] wanted = [.. "QUBLKIF1"u8, 7, .. new byte[Second + 8 + 1024 - 9]];
        (wanted[Second], wanted[Second + 8 + 3]) = (1, 1);
        Assert.Equal(wanted, found[..length]);
    }

    // The server's last acts are played: it has published an answer, and has died before it noted that.
    [Fact]
    public async Task AnAnswerThatWasPublishedIsNotRepeated()
    {
        ModelTarget first = Serve(new ModelTarget(DiskBytes, Limits) { IsManual = true });
        Write(5, sector: 5, value: 5);
        Write(6, sector: 6, value: 6);
        await UntilHeldAsync(first, 2);
        await Server.BeginLeaveAsync();
        await Loop.InvokeAsync(() => first.CompleteAll(BlockStatus.Gone));
        await StopAsync();
        (Ring.Word(TestRing.Used + 4), Ring.Word(TestRing.Used + 2)) = (6, 1);
        Assert.Equal(6, Ring.Take().Head);

        ModelTarget second = Serve(new ModelTarget(DiskBytes, Limits));
        Assert.Equal((5, Ok), Ring.Take());
        Assert.Equal(Ok, Ring.Request(Flush, 0));
        Assert.Equal(2, second.SubmitCount);
    }

    [Fact]
    public async Task AGuestOfAnotherAttachmentGetsOnlyErrors()
    {
        _ = Serve(new ModelTarget(DiskBytes, Limits));
        await StopAsync();
        ModelTarget later = Serve(new ModelTarget(DiskBytes, Limits), generation: 2);
        Assert.Equal(
            (IoError, IoError), (Ring.Request(Out, 0, (Data, 512)), Ring.Request(In, 0, (Data, 512))));
        Assert.Equal(0, later.SubmitCount);
        Assert.Contains("restart the guest", Assert.Single(Warnings), StringComparison.Ordinal);
    }

    [Fact]
    public async Task ARingStopsOnlyWhenItsRequestsAreAnswered()
    {
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, Limits) { IsManual = true });
        Write(1, sector: 1, value: 1);
        await UntilHeldAsync(disk, 1);
        Task<(byte[], int)> stopped =
            Task.Run(() => (Guest.Ask(11, TestFrontend.Words(0)), Ring.AnswerCount));
        await Task.WhenAny(stopped, Task.Delay(100, TestContext.Current.CancellationToken));
        await Loop.InvokeAsync(() => disk.CompleteAll());
        (byte[] reply, int answers) = await stopped;
        Assert.Equal((1ul << 32, 1), (BitConverter.ToUInt64(reply), answers));

        Write(2, sector: 2, value: 2);
        _ = Guest.AskSize();
        Assert.Equal(1, await Loop.InvokeAsync(() => disk.SubmitCount));
    }

    [Fact]
    public async Task EveryPageThatIsWrittenIsLogged()
    {
        Guest.Declined = 0;
        _ = await ServeImageAsync("/var/tmp");

        // It waits for the log, which QEMU sends last when it reconnects during a migration.
        Ring.Prepare(0, In, 0, (Data + 512, 4096), (Data + 9 * 4096, 4096));
        Ring.Offer(0);
        using FileHandle log = PassedFiles.CreateMemory("log", 4096);
        Guest.Tell(6, TestFrontend.Words(4096, 0), log);
        Assert.Equal((0, Ok), Ring.Take());
        Assert.Equal(Ok, Ring.Request(Out, 0, (Data + 20 * 4096, 4096)));
        _ = Guest.Ask(11, TestFrontend.Words(0));

        byte[] bits = new byte[4096];
        _ = log.ReadAt(bits, 0);
        int[] written = [TestRing.Used, Ring.StatusOf(0), Data, Data + 4096, Data + 9 * 4096];
        Assert.Equal(
            written.Select(address => address / 4096),
            Enumerable.Range(0, 8 * bits.Length).Where(page => (bits[page / 8] >> page % 8 & 1) != 0)
                .Select(page => page - (int)(TestFrontend.GuestBase / 4096))
                .Where(page => page < Guest.Rings[1].StatusOf(0) / 4096 - 4 || page >= Data / 4096));
    }

    // QEMU refuses to migrate a guest to a node that lacks one of its features.
    [Fact]
    public void TheFeaturesAreThoseOfOlderReleases()
    {
        _ = Serve(new ModelTarget(DiskBytes, Limits));
        Assert.Equal(0x1_7400_7644ul, Guest.Offered);
    }

    [Fact]
    public void CloudHypervisorGetsItsConfigurationAndItsLog()
    {
        Guest.Declined = 0;
        _ = Serve(new ModelTarget(DiskBytes, Limits));
        byte[] config = Guest.Ask(24, [.. TestFrontend.Words(0x100 | 60ul << 32), .. new byte[64]]);
        Assert.Equal(
            (0x100, DiskBytes / 512), (BitConverter.ToInt32(config), BitConverter.ToInt64(config, 12)));

        // The page of the read is in the last byte of the log, which begins a word.
        const int Page = 1024, LogBytes = Page / 8 + 1;
        using FileHandle log = PassedFiles.CreateMemory("log", LogBytes);
        Guest.Send(6, TestFrontend.Words(LogBytes, 0), log);
        Assert.Equal(TestFrontend.Words(LogBytes, 0), Guest.Receive());
        Assert.Equal(Ok, Ring.Request(In, 0, (Page * 4096 - (int)TestFrontend.GuestBase, 512)));
        byte[] last = new byte[1];
        _ = log.ReadAt(last, LogBytes - 1);
        Assert.Equal(1, last[0]);
    }

    [Fact]
    public void ARingThatHasNotStartedKeepsItsBase()
    {
        _ = Serve(new ModelTarget(DiskBytes, Limits));
        Guest.Tell(10, TestFrontend.Words(2 | 77ul << 32));
        Assert.Equal(TestFrontend.Words(2 | 77ul << 32), Guest.Ask(11, TestFrontend.Words(2)));
    }

    [Fact]
    public async Task AnswersKeepTheirOrderDuringAMigration()
    {
        Guest.Declined = 0;
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, Limits) { IsManual = true });
        using FileHandle log = PassedFiles.CreateMemory("log", 4096);
        Guest.Tell(6, TestFrontend.Words(4096, 0), log);
        Write(1, sector: 1, value: 1);
        Write(2, sector: 2, value: 2);
        await UntilHeldAsync(disk, 2);
        await Loop.InvokeAsync(() => disk.Complete(1));
        _ = Guest.AskSize();
        await Loop.InvokeAsync(() => disk.Complete());
        Assert.Equal([(1, Ok), (2, Ok)], Enumerable.Range(0, 2).Select(_ => Ring.Take()));
    }

    [Fact]
    public async Task TheFrontendIsToldOfGrowth()
    {
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, Limits));
        using var listener = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        using var theirs = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        var address = new UnixDomainSocketEndPoint(SocketPath + "2");
        listener.Bind(address);
        listener.Listen();
        await theirs.ConnectAsync(address, TestContext.Current.CancellationToken);
        using Socket own = await listener.AcceptAsync(TestContext.Current.CancellationToken);
        var passed = new FileHandle((int)theirs.Handle);
        Assert.Equal(DiskBytes, Guest.AskSize());
        Guest.Tell(21, [], passed);
        passed.SetHandleAsInvalid();

        await Loop.InvokeAsync(() =>
        {
            disk.Grow(2 * DiskBytes);
            _ = disk.RefreshSize();
        });
        byte[] notice = new byte[12];
        _ = await own.ReceiveAsync(notice, TestContext.Current.CancellationToken);
        Assert.Equal([2, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0], notice);
        Assert.Equal(2 * DiskBytes, Guest.AskSize());
        Assert.Equal(Ok, Ring.Request(Out, DiskBytes / 512, (Data, 512)));
    }
}
