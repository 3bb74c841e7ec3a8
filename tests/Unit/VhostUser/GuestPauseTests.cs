using Ublk.Frontend.Targets;
using Ublk.Testing;
using Ublk.Testing.VhostUser;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Unit.VhostUser;

/// <summary>A guest that is paused or killed with requests in flight.</summary>
public sealed class GuestPauseTests : VhostUserRig
{
    private const uint GetVringBase = 11, SetVringEnable = 18;

    private readonly ModelTarget _disk = new(DiskBytes, Limits);

    [Theory]
    [InlineData(GetVringBase)]
    [InlineData(SetVringEnable)]
    public async Task APauseLiftsTheLimitsAndKeepsTheDebt(uint pause)
    {
        LimitedTarget limited = await HoldBackTwoOfThreeAsync();
        Guest.Tell(pause, TestFrontend.Words(0));
        Assert.Equal(2, Ring.AnswerCount);

        // A second pause does not get the guest any further.
        TestRing other = Guest.Rings[1];
        other.Prepare(0, Out, 0, (Data, 512));
        other.Offer(0);
        _ = Guest.AskSize();
        Guest.Tell(pause, TestFrontend.Words(0));
        Assert.Equal(3, _disk.SubmitCount);
        await Loop.InvokeAsync(limited.Dispose);
        Assert.Equal((0, Ok), other.Take());
    }

    [Fact]
    public async Task WhatALimitHoldsEndsWithTheGuestAndIsRepeatedIfItReturns()
    {
        LimitedTarget limited = await HoldBackTwoOfThreeAsync();
        Guest.Disconnect();
        await Wait.UntilAsync(() => !Server.IsInUse);
        Assert.Equal((1, 0), (_disk.SubmitCount, Ring.AnswerCount));

        await Loop.InvokeAsync(limited.Dispose);
        _ = Guest.Connect(SocketPath);
        Guest.Start();
        Assert.Equal([(2, Ok), (3, Ok)], Enumerable.Range(0, 2).Select(_ => Ring.Take()));
        Assert.Equal((2, 3), (_disk.Bytes[2 * 512], _disk.Bytes[3 * 512]));
    }

    // The third request waits for the pool.
    [Theory]
    [InlineData(In, false)]
    [InlineData(Out, true)]
    public async Task ADeadGuestsMemoryIsFreedAndTheNextWaitsForItsRequests(uint type, bool diesInPause)
    {
        Serve(_disk).IsManual = true;
        string name = Guid.NewGuid().ToString();
        bool IsMapped() => File.ReadAllText("/proc/self/maps").Contains(name, StringComparison.Ordinal);
        using FileHandle module = PassedFiles.CreateMemory(name, 4096);
        Guest.Tell(37, TestFrontend.Words(0, 1ul << 40, 4096, 1ul << 40, 0), module);
        Assert.True(IsMapped());
        for (int head = 0; head < 3; head++)
        {
            Ring.Prepare(head, type, 0, (Data, 4 << 20));
            Ring.Offer(head);
        }

        await UntilHeldAsync(_disk, 2);
        if (diesInPause)
        {
            Guest.Send(GetVringBase, TestFrontend.Words(0));
        }

        Guest.Disconnect();
        await Wait.UntilAsync(() => !Server.IsConnected);
        Assert.Equal((false, true), (IsMapped(), Server.IsInUse));

        using var next = new TestFrontend();
        next.Rings[0].Prepare(0, Flush, 0);
        next.Rings[0].Offer(0);
        _ = next.Connect(SocketPath);
        next.Start();
        Assert.Equal(2, _disk.SubmitCount);
        await Loop.InvokeAsync(() =>
        {
            _disk.IsManual = false;
            _disk.CompleteAll();
        });
        Assert.Equal((0, Ok), next.Rings[0].Take());
        Assert.Equal((3, 0), (_disk.SubmitCount, Ring.AnswerCount));
    }

    private async Task<LimitedTarget> HoldBackTwoOfThreeAsync()
    {
        var volume = new SwitchedTarget(Limits, DiskBytes);
        volume.Open(_disk);
        LimitedTarget limited = Serve(new LimitedTarget(volume, Loop));
        await Loop.InvokeAsync(() => limited.Set(0, bytesPerSecond: 1, TimeSpan.Zero));
        for (byte head = 1; head <= 3; head++)
        {
            Write(head, sector: head, value: head);
        }

        Assert.Equal((1, Ok), Ring.Take());
        await Wait.UntilAsync(() => limited.WaitingCount == 2);
        return limited;
    }
}
