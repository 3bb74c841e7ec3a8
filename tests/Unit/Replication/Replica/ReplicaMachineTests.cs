using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Testing;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Replica;

/// <summary>One replica, message by message.</summary>
public sealed class ReplicaMachineTests : IDisposable
{
    private const long Size = 64L << 20;

    private readonly ReplicaBench _bench = new(Size);

    public void Dispose() => _bench.Dispose();

    [Fact]
    public void NothingIsAllocatedForWritesFlushesAndHeartbeats()
    {
        _bench.Start();
        Play(2000); // Warm: queues and lists have their size.
        Assert.Equal(0, Allocation.Steady(() => Play(2000)));
        Assert.True(_bench.AppliedCount >= 4000);
        Assert.Empty(_bench.Complaints);
    }

    // One append for a cold area, not one for each write.
    [Fact]
    public void HotWritesNeedNoMetadata()
    {
        _bench.Start();
        _bench.Write(0);
        int before = _bench.RecordCount;
        for (int i = 0; i < 200; i++)
        {
            _bench.Write(ReplicaBench.BlockBytes * (i % 256));
        }

        Assert.Equal(before, _bench.RecordCount);
        Assert.Equal(201, _bench.AppliedCount);
    }

    [Fact]
    public void AWriteBeforeTheEpochHasStartedEndsTheSession()
    {
        _bench.Write(0);
        Assert.Single(_bench.Complaints);
        Assert.Equal(0ul, _bench.Machine.Applied);
    }

    [Fact]
    public void OverlappingOperationsWaitForOneAnother()
    {
        _bench.Start();
        _bench.Write(0);
        _bench.IsHeld = true;
        _bench.Write(4096);
        _bench.Write(4096);
        _bench.EndOne();
        Assert.Equal(2, _bench.AppliedCount); // The second is only asked for now.
        _bench.EndOne();
        Assert.Equal(3, _bench.AppliedCount);
    }

    // Half a million separate places are more than there are claims, and in runs more than the ring holds.
    [Theory]
    [InlineData(4000)]
    [InlineData(4200)]
    [InlineData(500_000)]
    public void AReplicaWithManyScatteredMissingRegionsStarts(int places)
    {
        using var bench = new ReplicaBench(1L << 40);
        _ = bench.AskForClaim();
        int records = bench.RecordCount;
        SendRuns(places, run => bench.Send(new ClaimEntries
        {
            Epoch = new Epoch(1), List = ClaimList.Missing,
            Missing = new MessageList<MissingRun>(
                [.. run.Select(place => new MissingRun(2 * place, 1, default, default))]),
        }));
        bench.StartAt(5);
        Assert.Empty(bench.Complaints);
        Assert.Equal(1, bench.StartedCount);
        Assert.Equal(places, bench.Machine.State.Missing.Count);
        Assert.False(bench.Machine.HasFailed);
        Assert.InRange(bench.RecordCount - records, 1, 200);
    }

    // It has fallen behind in another place each time, and caught up nowhere.
    [Fact]
    public void AReplicaWithTooManyMissingClaimsIsVoided()
    {
        const int Times = StoreFormat.MaxMissingClaims - 1;
        OpenedReplica opened = ReplicaBench.New(20L << 30);
        for (int time = 0; time < Times; time++)
        {
            Assert.True(opened.State.Missing.TryAdd(time, 1, new HistoryPoint(1, (ulong)time + 1)));
        }

        using var bench = new ReplicaBench(opened);
        _ = bench.AskForClaim();
        bench.Send(new ClaimEntries
        {
            Epoch = new Epoch(1), List = ClaimList.Missing,
            Missing = new MessageList<MissingRun>([new MissingRun(Times + 10, 3, default, default)]),
        });
        bench.StartAt(5);
        Assert.Empty(bench.Complaints);
        Assert.Equal(1, bench.StartedCount);
        MetadataState state = bench.Machine.State;
        Assert.Equal(Times + 3, state.Missing.Count);
        Assert.True(state.Missing.TryGetClaim(Times + 11, out HistoryPoint claim));
        Assert.Equal(default, claim);
        Assert.Equal(ReplicaCondition.Voided, state.Condition);
        Assert.False(bench.Machine.HasFailed);
    }

    [Fact]
    public void AStartWaitsForRoomInTheRing()
    {
        const long Large = 20L << 30;
        const int Regions = (int)(Large >> 20), FreeRecords = 130;
        OpenedReplica opened = ReplicaBench.New(Large);
        opened = opened with
        {
            Position = new LogPosition((ulong)(opened.Superblock.RingRecords - FreeRecords), 0, 1, 0),
        };
        using var bench = new ReplicaBench(opened, holdsRing: true);
        bench.EndRecord(); // The opening; a checkpoint is in progress.
        bench.EndRecord();
        _ = bench.AskForClaim();
        SendRuns(Regions / 2, run => bench.Send(new Versions
        {
            Epoch = new Epoch(1), Page = 2 * run[0] / MessageLimits.RegionsPerVersionPage,
            Runs = new MessageList<VersionRun>(
                [.. run.Select(place => new VersionRun(2 * place, 1, new Sequence(4)))]),
        }));
        bench.StartAt(5);
        Assert.Equal(0, bench.StartedCount);
        bench.IsRingHeld = false;
        bench.Run();
        Assert.Empty(bench.Complaints);
        Assert.Equal(1, bench.StartedCount);
        Assert.False(bench.Machine.HasFailed);
    }

    private static void SendRuns(int places, Action<int[]> send)
    {
        foreach (int[] run in Enumerable.Range(0, places).Chunk(MessageLimits.RegionsPerVersionPage / 2))
        {
            send(run);
        }
    }

    [Fact]
    public void AFailedWriteMakesItsRegionMissingAndVoidsTheReplica()
    {
        _bench.Start();
        _bench.Write(0);
        _bench.IsHeld = true;
        _bench.Write(4096);
        _bench.EndOne(-Errno.EIO);
        _bench.Run();
        Assert.Equal(
            ["Applied IoError", "Failed: an operation could not be applied to the image"], _bench.Complaints);
        Assert.True(_bench.Machine.State.Missing.Contains(0));
        Assert.False(_bench.Machine.IsCurrent(0, 4096));
        Assert.True(_bench.Machine.IsCurrent(1 << 20, 4096));
    }

    [Fact]
    public void ASyncWritesNoRecordAndAFlushRecordsWhatItAskedFor()
    {
        _bench.Start();
        _bench.Write(0);
        _bench.Write(4096);
        (int records, long sent) = (_bench.RecordCount, _bench.SentCount);
        _bench.Send(new Sync(new Epoch(1), new Sequence(2)));
        Assert.Equal((records, sent + 1), (_bench.RecordCount, _bench.SentCount));
        Assert.Equal(0ul, _bench.Machine.Durable);

        _bench.Send(new Flush(new Epoch(1), new Sequence(1), default));
        Assert.Equal((1, 1ul), (_bench.FlushedCount, _bench.Machine.Durable));
    }

    [Fact]
    public void AFailedSyncIsNeverTriedAgain()
    {
        _bench.Start();
        _bench.Write(0);
        _bench.IsHeld = true;
        _bench.Flush();
        _bench.EndOne(-Errno.EIO);
        _bench.Run();
        Assert.True(_bench.Machine.HasFailed);
        Assert.Equal(0, _bench.FlushedCount);
        Assert.Equal(0ul, _bench.Machine.Durable);
        Assert.False(_bench.Machine.IsCurrent(0, 4096));
    }

    [Fact]
    public void AnOperationOutOfOrderOrOutsideEndsTheSession()
    {
        _bench.Start();
        _bench.Write(Size);
        Assert.Contains("ProtocolError", Assert.Single(_bench.Complaints), StringComparison.Ordinal);
    }

    [Fact]
    public void ALowerEpochIsRefusedAfterAPromise()
    {
        _bench.Start();
        var writer = new Writer(new NodeId(2), 9);
        _bench.Send(new Promise(new Epoch(0), writer, new ConfigurationNumber(1), 0));
        Assert.Contains("another writer", Assert.Single(_bench.Complaints), StringComparison.Ordinal);
        Assert.Equal(1ul, _bench.Machine.Promise.Epoch);
    }

    // The image is slow; the replica fell behind meanwhile, and rejoins that many operations later.
    [Fact]
    public void AnOperationWhoseSlotIsStillOccupiedIsRefused()
    {
        _bench.Start();
        _bench.Write(0);
        _bench.IsHeld = true;
        _bench.Write(ReplicaBench.BlockBytes);
        ulong places = (ulong)new ReplicaOptions { Volume = default, BlockBytes = 512 }.MaxOperations;
        _bench.StartAt(places + 1);
        _bench.Write(0);
        Assert.Contains("occupies the slot", Assert.Single(_bench.Complaints), StringComparison.Ordinal);
    }

    // Growing an image cannot be undone, so the ring's capacity is checked first.
    [Fact]
    public void AVolumeForWhichTheDiskHasNoRoomStaysAsItIs()
    {
        _bench.Start();
        ReplicaMember[] members = [new ReplicaMember(new ReplicaId(1), new Incarnation(100))];
        _bench.Send(new Configure
        {
            Epoch = new Epoch(1),
            Number = new ConfigurationNumber(2),
            Stage = ConfigurationKind.New,
            SizeBytes = 64L << 40,
            NewWriteQuorum = 1,
            NewReplicas = new MessageList<ReplicaMember>(members),
        });
        _bench.Machine.OnImageGrown(-Errno.ENOSPC, live: null!, now: 0);
        Assert.Equal("Configured NoSpace", Assert.Single(_bench.Complaints));
        Assert.Equal(Size, _bench.Machine.State.SizeBytes);
        Assert.Null(_bench.Machine.State.Configuration);
    }

    // A comparison waits for one operation of the disk, unless memory is scarce.
    [Theory]
    [InlineData(1 << 20, 1)]
    [InlineData((1 << 20) - 1, 2)]
    [InlineData(128 << 10, 8)]
    public void ARegionIsReadForItsDigestsInAsFewPiecesAsThereIsRoomFor(int answerBytes, int pieces)
    {
        _bench.Start();
        _bench.AnswerBytes = answerBytes;
        _bench.IsHeld = true;
        long before = _bench.SentCount;
        _bench.Send(new DigestsRequest(
            new Epoch(1), new RequestId(1), 1 << 20, 1 << 20, 4096, Sequence.None));
        for (int piece = 0; piece < pieces; piece++)
        {
            Assert.Equal((1, before), (_bench.HeldCount, _bench.SentCount));
            _bench.EndOne();
        }

        Assert.Equal((0, before + 1), (_bench.HeldCount, _bench.SentCount));
    }

    [Fact]
    public void AllBlocksThatAreWantedAreReadAtOnce()
    {
        _bench.Start();
        _bench.IsHeld = true;
        long before = _bench.SentCount;
        byte[] wanted = new byte[32];
        wanted[0] = 0b0110_0001;
        wanted[31] = 0b1000_0000;
        _bench.Ask(new CopyRequest(new Epoch(1), new RequestId(1), 0, 1 << 20), wanted);
        Assert.Equal(3, _bench.HeldCount);
        _bench.EndOne();
        _bench.EndOne();
        _bench.EndOne();
        Assert.Equal((0, before + 3), (_bench.HeldCount, _bench.SentCount));
    }

    private void Play(int writes)
    {
        for (int i = 0; i < writes; i++)
        {
            _bench.Now += 1_000_000;
            _bench.Write(ReplicaBench.BlockBytes * (i * 37L % 4096));
            if (i % 16 == 0)
            {
                _bench.Flush();
                _bench.Heartbeat();
                _bench.Machine.OnTick(_bench.Now);
                _bench.Run();
            }
        }
    }
}
