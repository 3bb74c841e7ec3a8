using System.Net.Sockets;
using Ublk.Testing;
using Ublk.Testing.VhostUser;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Unit.VhostUser;

/// <summary>A guest or a front-end that breaks the rules stops its own disk, and nothing else.</summary>
public sealed class HostileGuestTests : VhostUserRig
{
    private const int Next = TestRing.Next, Writable = TestRing.Write, Indirect = TestRing.Indirect;

    [Theory]
    [InlineData(Data, 16, Next, 0, "too long")]
    [InlineData(Data, 0, Next, 0, "too long")]
    [InlineData(Data, 16, Next, TestRing.Size, "leaves its table")]
    [InlineData(Data, 15, Indirect, 0, "leaves its table")]
    [InlineData(TestRing.Descriptors, 16, Indirect, 0, "has another one")]
    [InlineData(-16, 16, Next, 1, "outside its memory")]
    [InlineData(TestFrontend.MemoryBytes - 1, 2, Writable, 0, "outside its memory")]
    [InlineData(Data, -1, Writable, 0, "outside its memory")]
    [InlineData(Data, 16, Writable | Next, 1, "follows a writable")]
    [InlineData(Data, 16, 0, 0, "space for its status")]
    [InlineData(Data, 16, Writable, 0, "lacks its header")]
    public async Task ABadDescriptorStopsItsQueueUntilAReset(
        long address, int length, int flags, int next, string words)
    {
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, Limits));
        Ring.Describe(0, address, length, flags, next);
        Ring.Describe(1, Data, 16, 0);
        Ring.Offer(0);
        await StoppedAsync(words);
        Assert.Equal((0, 0, true), (disk.SubmitCount, Ring.AnswerCount, Guest.IsFenceWhole));
        Assert.Equal(Ok, Guest.Rings[1].Request(Flush, 0));

        Ring.Reset();
        Ring.Prepare(0, Flush, 0);
        Ring.Start();
        Assert.Equal((0, Ok), Ring.Take());
    }

    [Theory]
    [InlineData(TestRing.Size, 1)]
    [InlineData(0, TestRing.Size + 1)]
    public async Task AnIndexBeyondTheRingStopsItsQueue(ushort head, ushort end)
    {
        _ = Serve(new ModelTarget(DiskBytes, Limits));
        (Ring.Word(TestRing.Available + 4), Ring.Word(TestRing.Available + 2)) = (head, end);
        Ring.Kick();
        await StoppedAsync("beyond its size");
    }

    [Theory]
    [InlineData(3u, "not valid")]
    [InlineData(2048u, "does not fit")]
    public async Task ARingOfABadSizeLeavesTheOthersRunning(uint size, string words)
    {
        _ = Serve(new ModelTarget(DiskBytes, Limits));
        Ring.Reset();
        Ring.Start(size);
        await StoppedAsync(words);
        Guest.Send(25, [.. TestFrontend.Words(32 | 1ul << 32), 0, 0, 0, 0, 1]);
        Assert.Equal(1ul, BitConverter.ToUInt64(Guest.Receive()));
        Assert.Equal(Ok, Guest.Rings[1].Request(Flush, 0));
    }

    [Fact]
    public async Task AReadIntoALostRegionIsNotAnsweredFromAnother()
    {
        _ = await ServeImageAsync("/var/tmp");
        using FileHandle module = Guest.Plug();
        Assert.Equal(0, module.Truncate(0));
        Ring.Prepare(0, In, 0, (TestFrontend.MemoryBytes, 4096));
        Ring.Offer(0);
        await StoppedAsync("memory has gone");
        Assert.Equal(0, await Loop.InvokeAsync(() => Ring.AnswerCount));
    }

    [Fact]
    public async Task ARequestGoesOnWhenItsMemoryComes()
    {
        _ = Serve(new ModelTarget(DiskBytes, Limits));
        Ring.Prepare(0, In, 0, (TestFrontend.MemoryBytes, 4096));
        Ring.Offer(0);
        await StoppedAsync("outside its memory");
        Guest.Plug().Dispose();
        Assert.Equal((0, Ok), Ring.Take());
    }

    [Fact]
    public async Task ADescriptorThatChangesLaterChangesNothing()
    {
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, Limits) { IsManual = true });
        disk.Bytes.AsSpan().Fill(7);
        Ring.Prepare(0, In, 0, (Data, 512));
        Ring.Offer(0);
        await UntilHeldAsync(disk, 1);
        Ring.Prepare(0, In, 0, (TestFrontend.MemoryBytes, 4096));
        await Loop.InvokeAsync(() => disk.CompleteAll());
        Assert.Equal(((0, Ok), true), (Ring.Take(), Guest.IsFenceWhole));
        Assert.Equal(512, Guest.Memory[Data..].Count((byte)7));
    }

    // The rings stay, and the data is beyond the file's end. No zeros may be written in its place.
    [Theory]
    [InlineData(Out, 512)]
    [InlineData(Out, 1 << 20)]
    [InlineData(In, 1 << 20)]
    public async Task AFileThatShrinksStopsTheDisk(uint type, int length)
    {
        string image = await ServeImageAsync("/var/tmp");
        Assert.Equal(0, Guest.File.Truncate(TestFrontend.FileOffset + Data));
        Ring.Prepare(0, type, 0, (Data, length));
        Ring.Offer(0);
        await Wait.UntilAsync(() => !Warnings.IsEmpty, "the disk goes on");
        Assert.Contains("is stopped", Assert.Single(Warnings), StringComparison.Ordinal);
        byte[] stored = await File.ReadAllBytesAsync(image, TestContext.Current.CancellationToken);
        Assert.True(Noise(DiskBytes).AsSpan().SequenceEqual(stored));
        AnotherGuestIsServed();
    }

    [Theory]
    [InlineData(99, new ulong[0], false, "not supported")]
    [InlineData(2, new ulong[0], false, "too short")]
    [InlineData(8, new[] { 8ul << 32 }, false, "while that runs")]
    [InlineData(8, new[] { 256ul }, false, "more than 256 queues")]
    [InlineData(12, new[] { 0ul }, true, "no eventfd")]
    [InlineData(37, new[] { 0ul, 0ul, 4096ul, 0ul, 0ul }, false, "lacks a file")]
    [InlineData(37, new[] { 0ul, 0ul, ulong.MaxValue, 0ul, 4096ul }, true, "beyond the end")]
    [InlineData(38, new[] { 0ul, 0ul, 4096ul, 0ul, 0ul }, false, "has not added")]
    [InlineData(32, new[] { 0ul, 0ul, 1ul }, true, "while a queue runs")]
    [InlineData(6, new[] { 8ul, 1ul }, true, "not aligned")]
    public void ABadMessageEndsItsConnection(uint request, ulong[] payload, bool hasFile, string words)
    {
        _ = Serve(new ModelTarget(DiskBytes, Limits));
        _ = Assert.Throws<EndOfStreamException>(
            () => Guest.Tell(request, TestFrontend.Words(payload), hasFile ? [Guest.File] : []));
        Assert.Contains(words, Assert.Single(Warnings), StringComparison.Ordinal);
        AnotherGuestIsServed();
    }

    [Fact]
    public void ASecondClientIsRefusedAndAnotherProtocolToo()
    {
        _ = Serve(new ModelTarget(DiskBytes, Limits));
        using var second = new TestFrontend();
        _ = second.Connect(SocketPath);
        _ = Assert.Throws<EndOfStreamException>(second.Start);
        Assert.Equal(Ok, Ring.Request(Flush, 0));

        Socket other = Guest.Connect(SocketPath);
        _ = other.Send("GET / HTTP/1.1\r\n"u8);
        _ = Assert.Throws<EndOfStreamException>(() => Guest.Receive());
        Assert.Contains("does not speak vhost-user", string.Join('\n', Warnings), StringComparison.Ordinal);
    }

    private async Task StoppedAsync(string words)
    {
        await Wait.UntilAsync(() => !Warnings.IsEmpty, "the queue goes on");
        Assert.Contains(words, Assert.Single(Warnings), StringComparison.Ordinal);
        Assert.True(Ring.HasFailed);
    }

    private void AnotherGuestIsServed()
    {
        Guest.Connect(SocketPath).Dispose();
        using var other = new TestFrontend();
        _ = other.Connect(SocketPath);
        other.Start();
        Assert.Equal(Ok, other.Rings[0].Request(In, 0, (Data, 4096)));
    }
}
