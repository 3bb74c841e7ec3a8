using Ublk.Frontend.Targets;
using Ublk.Frontend.VhostUser;
using Ublk.Testing;
using Ublk.Testing.VhostUser;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;
using Xunit;

namespace Ublk.Tests.Unit.VhostUser;

/// <summary>The requests of a guest that keeps the rules.</summary>
public sealed class VirtioBlkTests : VhostUserRig
{
    // The second layout is not aligned, so a disk refuses to read into it.
    [Theory]
    [InlineData("/var/tmp", 4096)]
    [InlineData("/var/tmp", 1001)]
    [InlineData("/dev/shm", 1001)]
    public async Task LongScatteredRequestsMoveTheirBytes(string directory, int first)
    {
        const int Length = 5 << 19, Offset = 1 << 16, Middle = 1 << 20;
        string image = await ServeImageAsync(directory);
        (int Address, int Length)[] parts =
        [
            (Data + (4 << 20), first), (Data + 3 * first, Middle),
            (Data + (2 << 20), Length - Middle - first),
        ];
        byte[] Gathered() =>
            [.. parts.SelectMany(one => Guest.Memory.Slice(one.Address, one.Length).ToArray())];

        Assert.Equal(Ok, Ring.Request(In, Offset / 512, parts));
        byte[] wanted = Noise(DiskBytes);
        Assert.True(wanted.AsSpan(Offset, Length).SequenceEqual(Gathered()));

        Assert.Equal(Ok, Guest.Rings[1].Request(Out, 8, parts));
        Gathered().CopyTo(wanted, 4096);
        byte[] stored = await File.ReadAllBytesAsync(image, TestContext.Current.CancellationToken);
        Assert.True(wanted.AsSpan().SequenceEqual(stored));
        Assert.True(Guest.IsFenceWhole);
    }

    [Theory]
    [InlineData(Discard, 8u, 0u, Ok)]
    [InlineData(Zeroes, 8u, 0u, Ok)]
    [InlineData(Zeroes, 8u, 1u, Ok)]
    [InlineData(Discard, 8u, 1u, Unsupported)]
    [InlineData(Zeroes, 8u, 2u, Unsupported)]
    [InlineData(Zeroes, 0u, 0u, IoError)]
    [InlineData(Discard, 4096u, 0u, IoError)]
    [InlineData(99u, 8u, 0u, Unsupported)]
    public void ARangeBecomesZerosOrStays(uint type, uint sectors, uint flags, byte status)
    {
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, Limits));
        disk.Bytes.AsSpan().Fill(1);
        TestFrontend.Words(16, sectors | (ulong)flags << 32).CopyTo(Guest.Memory[Data..]);
        Assert.Equal(status, Ring.Request(type, 0, (Data, 16)));
        Assert.Equal(status == Ok ? (8192, 4096) : (-1, 0),
            (disk.Bytes.AsSpan().IndexOf((byte)0), disk.Bytes.AsSpan().Count((byte)0)));
        Assert.Equal((type, flags, status) == (Zeroes, 0, Ok), disk.Last.Flags == BlockRequestFlags.NoUnmap);
    }

    [Theory]
    [InlineData(DiskBytes / 512ul, 512)]
    [InlineData(1ul << 55, 512)]
    [InlineData(ulong.MaxValue, 1024)]
    [InlineData(0ul, 100)]
    [InlineData(0ul, 0)]
    public void ARequestOutsideTheBlocksFails(ulong sector, int length)
    {
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, Limits));
        Assert.Equal(IoError, Ring.Request(Out, sector, (Data, length)));
        Assert.Equal(IoError, Ring.Request(In, sector, (Data, length)));
        Assert.Equal(0, disk.SubmitCount);
    }

    // Mapped as a whole for each region, the file would not fit the address space.
    [Fact]
    public void ManyRegionsShareAHugeFile()
    {
        const int Regions = 200, Inside = 512;
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, Limits));
        using FileHandle file = PassedFiles.CreateMemory("slots", 1L << 40);
        for (int slot = 0; slot < Regions; slot++)
        {
            (int address, long offset) = (TestFrontend.MemoryBytes + slot * 4096, Inside + slot * (4L << 30));
            _ = file.WriteAt([(byte)slot], offset + 4095);
            ulong start = TestFrontend.GuestBase + (uint)address;
            Guest.Tell(37, TestFrontend.Words(0, start, 4096, 0, (ulong)offset), file);
            Assert.Equal((Ok, slot), (Ring.Request(Out, 0, (address, 4096)), disk.Bytes[4095]));
        }
    }

    [Fact]
    public void TheGuestLearnsWhatTheDiskIs()
    {
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, new BlockLimits { IsReadOnly = true }));
        Assert.Equal((DiskBytes, 1ul << 5), (Guest.AskSize(), Guest.Offered & (1 << 5 | TestFrontend.Flush)));
        Assert.Equal(Ok, Ring.Request(GetId, 0, (Data, 20)));
        Assert.True(Guest.Memory[Data..].StartsWith("disk\0"u8));
        Assert.Equal(IoError, Ring.Request(Out, 0, (Data, 512)));
        Assert.Equal(0, disk.SubmitCount);
    }

    [Theory]
    [InlineData(0ul, BlockRequestFlags.None)]
    [InlineData(TestFrontend.Flush, BlockRequestFlags.ForceUnitAccess)]
    public void AGuestThatCannotFlushGetsDurableWrites(ulong declined, BlockRequestFlags flags)
    {
        Guest.Declined |= declined;
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, Limits));
        Assert.Equal(Ok, Ring.Request(Out, 0, (Data, 512)));
        Assert.Equal(flags, disk.Last.Flags);
        Assert.Equal(Ok, Ring.Request(Flush, 0));
        Assert.Equal(BlockOperation.Flush, disk.Last.Operation);
    }

    [Theory]
    [InlineData(0ul)]
    [InlineData(TestFrontend.EventIndex)]
    public async Task AGuestIsInterruptedOnlyIfItWants(ulong declined)
    {
        Guest.Declined |= declined;
        _ = Serve(new ModelTarget(DiskBytes, Limits));
        async Task<long> InterruptsOfARequestAsync(ushort flags, ushort wantedAt)
        {
            long before = Ring.Interrupts;
            Ring.Word(TestRing.Available) = flags;
            Ring.Word(TestRing.Available + 4 + 2 * TestRing.Size) = wantedAt;
            Assert.Equal(Ok, Ring.Request(Flush, 0));
            return await Loop.InvokeAsync(() => Ring.Interrupts) - before;
        }

        Assert.Equal(1, await InterruptsOfARequestAsync(flags: 0, wantedAt: 0));
        Assert.Equal(0, await InterruptsOfARequestAsync(flags: 1, wantedAt: 2));
        Assert.Equal(1, await InterruptsOfARequestAsync(flags: 0, wantedAt: 2));
    }

    [Fact]
    public async Task AFullRingWaitsForSlotsAndMemoryAndLeavesTheOtherItsTurn()
    {
        ModelTarget disk = Serve(new ModelTarget(DiskBytes, Limits) { IsManual = true });
        for (int head = 0; head < TestRing.Size; head++)
        {
            Ring.Prepare(head, Out, 0, (Data, head < 200 ? 512 : 1 << 20));
            Ring.Offer(head);
        }

        await UntilHeldAsync(disk, VhostUserServer.TargetRequests);
        Guest.Rings[1].Prepare(0, Flush, 0);
        Guest.Rings[1].Offer(0);
        await Loop.InvokeAsync(() => Array.ForEach([0, 0], index => disk.Complete(index)));
        await Wait.UntilAsync(
            () => Loop.InvokeAsync(() => Enumerable.Range(0, disk.InFlightCount)
                .Any(index => disk.Pending(index).Operation == BlockOperation.Flush)),
            () => "the second queue has had no turn");
        await Loop.InvokeAsync(() =>
        {
            disk.IsManual = false;
            disk.CompleteAll();
        });
        Assert.Equal(
            Enumerable.Range(0, TestRing.Size).Select(head => (head, Ok)),
            Enumerable.Range(0, TestRing.Size).Select(_ => Ring.Take()).Order());
    }

    // Also more requests than the rings' indexes can count.
    [Fact]
    public async Task NoRequestAllocates()
    {
        const int Rounds = 100;
        _ = Serve(new MemoryTarget(DiskBytes, VhostUserServer.TargetRequests));
        long least = long.MaxValue;
        for (int attempt = 0; attempt < 3; attempt++)
        {
            long before = await Loop.InvokeAsync(GC.GetAllocatedBytesForCurrentThread);
            for (int request = 0; request < Rounds * TestRing.Size; request++)
            {
                int head = request % TestRing.Size;
                Ring.Prepare(head, (uint)head % 2, 0, (Data, 512));
                Ring.Offer(head);
                for (int left = head == TestRing.Size - 1 ? TestRing.Size : 0; left > 0; left--)
                {
                    Assert.Equal(Ok, Ring.Take().Status);
                }
            }

            least = Math.Min(least, await Loop.InvokeAsync(GC.GetAllocatedBytesForCurrentThread) - before);
        }

        // The measuring itself may take some; an object in each round would take 24 bytes.
        Assert.InRange(least, 0, 10 * Rounds);
    }
}
