using Ublk.Replication;
using Ublk.Tests.Simulation.Cluster;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.World;
using Xunit;

namespace Ublk.Tests.Simulation.Tests;

/// <summary>
/// The counterexamples behind the rules of the protocol, step by step (docs/internals/replication.md, section
/// 8). Each must hold; and where a rule is broken on purpose, its schedule must see it.
/// </summary>
public sealed partial class ScheduleTests : IDisposable
{
    private const int RegionBlocks = 256;
    private const int LargeRegions = 96;
    private const int One = RegionBlocks + 10;
    private const int Two = 2 * RegionBlocks + 10;
    private const int Three = 3 * RegionBlocks + 10;

    // The default is three replicas on three hosts; some schedules need other options.
    private static readonly SimulationOptions s_usual =
        new() { Seed = 0, Workload = new WorkloadOptions { Operations = 0 } };

    private static readonly SimulationOptions s_smallWindow = s_usual with { WindowOperations = 16 };
    private static readonly SimulationOptions s_large = s_usual with { VolumeBytes = LargeRegions << 20 };
    private static readonly SimulationOptions s_staysHot = s_usual with { KeptPeriods = 10_000 };
    private static readonly SimulationOptions s_spareHost = s_usual with { Nodes = 4 };
    private static readonly SimulationOptions s_impatient = s_usual with { RequestLimitMs = 500 };
    private static readonly SimulationOptions s_smallBlocks = s_usual with { BlockBytes = 512 };

    private static readonly SimulationOptions s_two =
        s_usual with { Replicas = 2, WriteQuorum = 2, Nodes = 2 };

    private static readonly SimulationOptions s_twoAndHost = s_two with { WriteQuorum = 1, Nodes = 3 };

    private static readonly SimulationOptions s_eitherOfTwo = s_two with { WriteQuorum = 1 };

    private static readonly SimulationOptions s_four =
        s_usual with { Replicas = 4, WriteQuorum = 3, Nodes = 4 };

    private static readonly SimulationOptions s_five =
        s_usual with { Replicas = 5, WriteQuorum = 3, Nodes = 6 };

    private static readonly Schedule[] s_schedules =
    [
        new("rule 1", AVoidedReplicaIsNotEnough),
        new("rule 1", AReplicaThatForgetsAWriteIsVoided),
        new("rule 1", AWriteOnWOtherReplicasMayBeForgotten),
        new("rule 1", AFollowerKeepsWhatWasOutOfOrder),
        new("rule 1", ALateReplicaThatForgetsIsVoided),
        new("rule 1", ALateReplicaMayForgetAWriteOnWOthers),
        new("rule 1", TwoOutagesAreNotOne),
        new("rule 1", ACrashWhileOpeningKeepsTheVoiding),
        new("section 4", AHungLocalDiskIsLeftBehind),
        new("section 4", AReadLeavesAPeerThatHangs) { World = s_spareHost },
        new("section 4", AReadLeavesAPeersHungDisk) { World = s_spareHost },
        new("section 3", ADiscardedSampleIsNoEmptiedImage),
        new("rule 1", AViewIsDurableBeforeItCounts),
        new("rule 1", AResyncedReplicaMayNotCountYet),
        new("rule 2", AnEpochThatNobodySawDoesNotWin),
        new("rule 2", GhostsAreOverwritten),
        new("rule 2", ADivergedReplicaMissesAllLaterWrites),
        new("rule 3", AnEpochBeginsBehindAGap),
        new("rule 3", NumbersOfTwoHistoriesMeet),
        new("rule 4", AReconcileIsCutByALossOfPower),
        new("rule 4", AReconcileIsCutByACrash),
        new("rule 5", AMissingRegionCountsForNoQuorum),
        new("rule 5", WritesAppliedBeforeAJoinDoNotCount) { World = s_smallWindow },
        new("rule 6", AReconciledRegionGetsANewVersion),
        new("rule 6", ACopyDropsAFormerEpochsVersion),
        new("rule 7", AnEpochHasOneWriter),
        new("rule 8", APromiseIsKeptWhileItsAnswerWaits),
        new("rule 8", ARefusalNamesWhatIsPromised),
        new("rule 9", NothingIsWrittenBeforeTheStart),
        new("rule 9", AnOldWritersPacketsChangeNothing),
        new("rule 12", AWriteWaitsForARead),
        new("rule 13", APeerShowsAllThatIsAcknowledged) { World = s_spareHost },
        new("rule 14", AFailedSyncIsNoSync),
        new("rule 14", AFailureIsKnownAtOnce),
        new("rule 14", ALateWriteErrorRevokesASoundReport),
        new("section 3", WithoutItsRingAReplicaHasItsImage) { World = s_usual with { WriteQuorum = 3 } },
        new("rule 14", AFailedReplicaDoesNotCount) { World = s_twoAndHost },
        new("rule 15", AFailedWriteIsMissing),
        new("rule 15", AWriteFailsDuringAFlush) { World = s_twoAndHost },
        new("rule 16", AFailedRequestMayStillHappen) { World = s_impatient },
        new("rule 16", AHeldRequestHasNoNumber) { World = s_impatient },
        new("rule 17", AWriteIsTornBetweenBlocks) { World = s_smallBlocks },
        new("rule 18", TheOldSetHoldsUntilTheNewOneDoes) { World = s_spareHost },
        new("rule 18", AChangeCountsWhenTheOldSetHasRecordedIt) { World = s_spareHost },
        new("rule 18", AnOldSetDecidesNothing) { World = s_spareHost },
        new("rule 18", APeerInThePlaceOfTheLocalReplicaIsRead) { World = s_spareHost },
        new("rule 18", AReplicaThatMissedAGrowthGrowsToo),
        new("rule 18", AnEarlyGrownReplicaMissesRegionsPastTheEnd),
        new("rule 18", AReplacementJoinsTheQuorumAtOnce) { World = s_spareHost },
        new("rule 19", ACopyDoesNotOverwriteANewerWrite),
        new("section 7", ARepairDoesNotUndoAWrite),
        new("section 7", AScrubContinuesWithoutALostReplica),
        new("rule 19", ASourceHasWhatItsTargetIsNotSent),
        new("rule 19", APieceWaitsForWhatIsAppliedAgain) { World = s_usual with { RewriteStreak = 0 } },
        new("rule 19", ACopyIsSyncedBeforeItCounts),
        new("rule 26", AHoleIsNotRead),
        new("rule 26", StaleDataUnderAHoleIsRemoved),
        new("rule 26", AWriteMeetsAnOfferedHole),
        new("rule 26", AScrubFindsDataInAHole),
        new("section 7", FreshHolesAreFoundLater)
        {
            World = s_usual with { VolumeBytes = FreshRegions << 20 },
        },
        new("rule 26", AHoleBecomesWholeBetweenSessions) { World = s_spareHost },
        new("section 7", ANewRegionBecomesWholeBetweenSessions) { World = s_spareHost },
        new("rule 26", ADiscardOnTooFewDisksNeedsIntents)
        {
            World = s_usual with { Replicas = 5, WriteQuorum = 3, Nodes = 5 },
        },
        new("rule 20", AResentWriteCountsAsInFlight)
        {
            World = s_usual with { WriteQuorum = 3, RewriteStreak = 0 },
        },
        new("rule 20", AVoidedReplicasAcksAreWithdrawn),
        new("rule 20", AResentWriteIsNotAppliedTwice),
        new("rule 21", AnIdleVolumeIsNotVoided),
        new("rule 22", OneOfTwoDoesNotServe) { World = s_two },
        new("rule 22", NeitherHalfOfFourServes) { World = s_four },
        new("rule 23", AWriteWaitsForItsRegionOnly),
        new("rule 23", CopiesForAWritePrecedeThoseForAFlush) { World = s_large },
        new("rule 23", AFlushNeedsWhatItCovers),
        new("rule 23", AnAckInAMissingRegionDoesNotCount),
        new("rule 23", ALaggingReplicaCannotListAllChanges) { World = s_five },
        new("rule 24", AFlushSyncedEverywhereNeedsNoRecord),
        new("rule 24", TwoSyncsOfThreeAreNotEnough),
        new("rule 24", ALateSyncIsNotWaitedFor),
        new("rule 24", ALateFlushWaitsForNoSlowSync),
        new("rule 24", ALearnerMakesFlushesRecorded) { World = s_spareHost },
        new("rule 24", TheFirstFlushIsRecorded),
        new("rule 25", AHostIsToldOfLostWrites) { World = s_spareHost },
        new("rule 25", AHostThatHasFlushedGoesOn) { World = s_spareHost },
        new("rule 25", TheHostsOwnReplicaHasEveryWrite),
        new("section 3", ALostClaimIsNotTheHighest),
        new("section 4", DataOnOnlyOneReplicaIsNotRead),
        new("section 4", AStaleCopyIsNotRead),
        new("section 4", ALocalCopyCatchesUpBeforeItIsRead) { World = s_five },
        new("section 4", FullDisksWaitForRoom),
        new("section 4", FullDisksAreRead),
        new("section 4", AReplicaWithAFullDiskIsNotWaitedFor),
        new("section 5", TheFirstReadWaitsForNoHeartbeat) { World = s_usual with { LeaseMs = 10_000 } },
        new("section 5", AFrozenWriterReadsNothing),
        new("section 5", ADeadCandidateWasGrantedNothing),
        new("section 5", AStaleSessionsRequestEndsNoGrant) { World = s_usual with { LeaseMs = 100 } },
        new("section 6", ClaimsCountPerRegion),
        new("section 6", ReconcileIsCutShort),
        new("section 6", ASlowDiskIsWaitedFor),
        new("section 6", AStuckDiskIsNotWaitedFor),
        new("section 6", AWriteAppliedOutOfOrderIsNotLost),
        new("section 6", ALaggingReplicaDoesNotDelayAnAttach),
        new("section 6", AHostDiesWhileOneLags),
        new("section 6", DataOnlyOnTheLeaderIsNotRead),
        new("section 6", DataThatWasReadIsOnWReplicas),
        new("section 6", ALeaderOfADivergedHistoryHasNewVersions),
        new("section 7", ClaimsRecoverARegionMissingEverywhere),
        new("section 6", AFlushNeedsWhatTheLeaderHas),
        new("section 6", AGhostKeepsItsIntent),
        new("rule 27", AJoinSparesWhatCouldBeCold) { World = s_staysHot },
        new("rule 27", AnOutageIsComparedWhileServed) { World = s_staysHot },
        new("rule 27", FollowersOutliveAVoidedLeader) { World = s_staysHot },
        new("rule 27", ASecondOutageNeedsNoMoreReplicas) { World = s_staysHot },
        new("rule 29", AFailedFilesystemTakesTheLivePage),
        new("rule 30", AnOrderlyRebootLosesNothing),
        new("rule 30", AnOrderlyRebootKeepsVersions),
        new("rule 30", AnOpeningEndsTheExactClose),
        new("rule 31", ACopyIsNoSourceOfWhatOthersHave),
        new("rule 31", ACopyIsNoSourceBesideASoundQuorum),
        new("rule 31", TwoCopiesWaitForTheOriginal),
        new("rule 31", ACopyThatJoinsIsCompared),
        new("rule 1", ARejoinedFollowerSharesNoOutage) { World = s_staysHot },
        new("section 6", ADroppedWriteLeavesNoVersion),
        new("section 7", ALateReplicaWithNoSourceForcesANewEpoch),
        new("section 7", ACopyWaitsForThePiecesOfAFailedOne)
        {
            World = s_spareHost with { RewriteStreak = 0 },
        },
        new("section 7", ALostDiskIsReplaced),
        new("S12", AResyncCopiesWhatChanged),
        new("section 7", ACopyYieldsToTheHost),
        new("section 7", RewrittenRegionsAreNotCompared) { World = s_large },
        new("section 7", AResyncComparesUndeliveredWrites),
        new("section 7", AResyncComparesWritesLostWithPower),
        new("section 7", AShortAbsenceCostsLittle),
        new("section 7", ACopyYieldsOnTheNetwork) { World = s_large },
        new("rule 32", ManyChangesMakeARegionWhole),
        new("rule 32", ACrashFallsBackToRegions),
        new("rule 32", SavedChangesServeOnce),
        new("rule 33", ChangesOutlastRebootsAndWriters) { World = s_staysHot },
        new("rule 33", AGhostBlockIsCopiedToo),
        new("section 4", AShortAbsenceNeedsNoResync) { World = s_usual with { KeepsForAbsent = true } },
        new("section 7", WritesDuringAJoinAreMarkedMissing) { World = s_five },
        new("section 7", ACorruptSourceIsNotCopied),
        new("section 7", ABlockWithNoIntactCopyFailsReads) { World = s_eitherOfTwo },
        new("section 7", ALostBlockStaysLostAfterARestart) { World = s_eitherOfTwo },
        new("section 7", AReturningReplicaRestoresALostBlock),
        new("rule 15", ACorruptPendingWriteIsResentByTheWriter),
        new("rule 14", CachedBlocksOfAFailedReplicaAreRewritten),
        new("section 7", ATransientReadErrorLosesNoBlock),
        .. ChecksumSchedules(),
        .. SnapshotSchedules(),
        .. WitnessSchedules(),
    ];

    private readonly WorldPools _pools = new();

    public static TheoryData<string> Names => [.. s_schedules.Select(schedule => schedule.Name)];

    public void Dispose() => _pools.Dispose();

    [Theory]
    [MemberData(nameof(Names))]
    public void TheScheduleHolds(string name)
    {
        for (ulong seed = 1; seed <= 5; seed++)
        {
            Play(seed, Find(name));
        }
    }

    [Fact]
    public void EveryRuleOfTheClusterHasASchedule()
    {
        const int LastRule = 25;
        int[] ofTheStore = [10, 11]; // Locks and records: unit tests.
        IEnumerable<string> rules = Enumerable.Range(1, LastRule).Except(ofTheStore).Select(n => $"rule {n}");
        Assert.All(rules, rule => Assert.Contains(s_schedules, schedule => schedule.Rule == rule));
    }

    [Fact]
    public void TheDocumentsNameThemWhereTheyBelong()
    {
        string text = File.ReadAllText(Path.Combine(AppContext.BaseDirectory, "replication.md"));
        Assert.All(s_schedules, schedule =>
        {
            // A rule is a numbered paragraph; the next one begins with its number.
            string[] rule = schedule.Rule.Split(' ');
            bool isRule = rule[0] == "rule";
            int begin = isRule ? text.IndexOf($"\n{rule[1]}. **", StringComparison.Ordinal) : 0;
            int end = isRule ? text.IndexOf(". **", begin + 8, StringComparison.Ordinal) : -1;
            string place = text[begin..(end < 0 ? text.Length : end)];
            Assert.Contains(schedule.Name, place, StringComparison.Ordinal);
        });
    }

    [Theory]
    [InlineData(nameof(ACutIsWhereItWasAskedFor), nameof(Mistake.CutWithoutPause))]
    [InlineData(nameof(ACutCoversWhatAKilledReplicaBegan), nameof(Mistake.CutBelowImage))]
    [InlineData(nameof(ACutIsConfirmedOnlyWhenDurable), nameof(Mistake.SnapshotNotDurable))]
    [InlineData(nameof(AWriterWithoutALeaseNamesNoPosition), nameof(Mistake.PositionWithoutLease))]
    [InlineData(nameof(AResyncGoesThroughTheOverlay), nameof(Mistake.OverlayAfterWrite))]
    [InlineData(nameof(ADiscardIsSavedFirst), nameof(Mistake.DiscardNotSaved))]
    [InlineData(nameof(AReaderMeetsAWrite), nameof(Mistake.ReaderSeesWrite))]
    [InlineData(nameof(AMarkSurvivesAWriterChange), nameof(Mistake.MarkWithoutFirst))]
    [InlineData(nameof(AMarkSurvivesAWriterChange), nameof(Mistake.VersionsOfTheRing))]
    [InlineData(nameof(AGroupIsHeldTogether), nameof(Mistake.HoldIgnored))]
    [InlineData(nameof(AGhostVersionHidesNoWrite), nameof(Mistake.GhostHidesWrite))]
    [InlineData(nameof(TwoOfThreeAtOnceStop), nameof(Mistake.TooFewSurvivors))]
    [InlineData(nameof(AVoidedReplicaIsNotAlone), nameof(Mistake.SurvivorNotWhole))]
    [InlineData(nameof(AHalfCopiedReplicaIsNotAlone), nameof(Mistake.SurvivorNotWhole))]
    [InlineData(nameof(SurvivorsThatDifferWait), nameof(Mistake.SurvivorsDiffer))]
    [InlineData(nameof(AnExclusionWhoseAnswerIsLost), nameof(Mistake.ServedWhileProposed))]
    [InlineData(nameof(BothWantToBeAlone), nameof(Mistake.ExcludedByFormerWriter))]
    [InlineData(nameof(TheSurvivorGoesOnAlone), nameof(Mistake.ExclusionNotRecorded))]
    [InlineData(nameof(OldDataSurvivesALoneReplicasReboot), nameof(Mistake.SurvivorsNotFlushed))]
    [InlineData(nameof(ClaimsCountPerRegion), nameof(Mistake.ClaimPerReplica))]
    [InlineData(nameof(AVoidedReplicaIsNotEnough), nameof(Mistake.VoidForgotten))]
    [InlineData(nameof(AVoidedReplicaIsNotEnough), nameof(Mistake.NotVoided))]
    [InlineData(nameof(AVoidedReplicaIsNotEnough), nameof(Mistake.VoidedClaimsCount))]
    [InlineData(nameof(AVoidedReplicaIsNotEnough), nameof(Mistake.PageOfAnotherBoot))]
    [InlineData(nameof(AFailedFilesystemTakesTheLivePage), nameof(Mistake.PageOfAnotherMounting))]
    [InlineData(nameof(AnOrderlyRebootLosesNothing), nameof(Mistake.ClosedWithoutSync))]
    [InlineData(nameof(AnOrderlyRebootKeepsVersions), nameof(Mistake.ClosedWithoutVersions))]
    [InlineData(nameof(AnOpeningEndsTheExactClose), nameof(Mistake.CloseOutlivesOpening))]
    [InlineData(nameof(ACopyIsNoSourceOfWhatOthersHave), nameof(Mistake.CopyIsSource))]
    [InlineData(nameof(ACopyIsNoSourceBesideASoundQuorum), nameof(Mistake.CopyIsSource))]
    [InlineData(nameof(TwoCopiesWaitForTheOriginal), nameof(Mistake.CopiesShareAnOutage))]
    [InlineData(nameof(ACopyThatJoinsIsCompared), nameof(Mistake.CopyNotCompared))]
    [InlineData(nameof(ALostClaimIsNotTheHighest), nameof(Mistake.AppliedClaimedAfterPowerLoss))]
    [InlineData(nameof(AReplicaThatForgetsAWriteIsVoided), nameof(Mistake.JoinForgetsOutOfOrder))]
    [InlineData(nameof(ALateReplicaThatForgetsIsVoided), nameof(Mistake.JoinForgetsOutOfOrder))]
    [InlineData(nameof(AFollowerKeepsWhatWasOutOfOrder), nameof(Mistake.FollowerForgets))]
    [InlineData(nameof(ACrashWhileOpeningKeepsTheVoiding), nameof(Mistake.LivePageReadyAtOnce))]
    [InlineData(nameof(ADiscardedSampleIsNoEmptiedImage), nameof(Mistake.OldSampleTrusted))]
    [InlineData(nameof(TwoOutagesAreNotOne), nameof(Mistake.FormerVoidsCount))]
    [InlineData(nameof(AViewIsDurableBeforeItCounts), nameof(Mistake.ViewNotDurable))]
    [InlineData(nameof(AResyncedReplicaMayNotCountYet), nameof(Mistake.ViewOfThoseWhoCount))]
    [InlineData(nameof(AnEpochThatNobodySawDoesNotWin), nameof(Mistake.HigherNumberWins))]
    [InlineData(nameof(ADivergedReplicaMissesAllLaterWrites), nameof(Mistake.MissingFromApplied))]
    [InlineData(nameof(AnEpochBeginsBehindAGap), nameof(Mistake.NoGap))]
    [InlineData(nameof(AReconcileIsCutByALossOfPower), nameof(Mistake.CopyIntentsNotDurable))]
    [InlineData(nameof(AReconcileIsCutByACrash), nameof(Mistake.CopiedRegionTrusted))]
    [InlineData(nameof(AMissingRegionCountsForNoQuorum), nameof(Mistake.LearnerCounts))]
    [InlineData(nameof(AMissingRegionCountsForNoQuorum), nameof(Mistake.StaleAnswerCounts))]
    [InlineData(nameof(WritesAppliedBeforeAJoinDoNotCount), nameof(Mistake.AnswersBeforeStartCount))]
    [InlineData(nameof(AReconciledRegionGetsANewVersion), nameof(Mistake.ReconciledNotStamped))]
    [InlineData(nameof(FollowersOutliveAVoidedLeader), nameof(Mistake.FollowerStaysVoided))]
    [InlineData(nameof(ASecondOutageNeedsNoMoreReplicas), nameof(Mistake.SecondOutageWaits))]
    [InlineData(nameof(ARejoinedFollowerSharesNoOutage), nameof(Mistake.RejoinedVoidCounts))]
    [InlineData(nameof(GhostsAreOverwritten), nameof(Mistake.JoinWithoutIntents))]
    [InlineData(nameof(AWriteAppliedOutOfOrderIsNotLost), nameof(Mistake.OutOfOrderNotLaidOver))]
    [InlineData(nameof(AnEpochHasOneWriter), nameof(Mistake.EpochPromisedTwice))]
    [InlineData(nameof(APromiseIsKeptWhileItsAnswerWaits), nameof(Mistake.PromiseAnsweredBeforeDurable))]
    [InlineData(nameof(APromiseIsKeptWhileItsAnswerWaits), nameof(Mistake.GrantsNotWaitedFor))]
    [InlineData(nameof(APromiseIsKeptWhileItsAnswerWaits), nameof(Mistake.GrantsForgotten))]
    [InlineData(nameof(APromiseIsKeptWhileItsAnswerWaits), nameof(Mistake.LeaseNotRecorded))]
    [InlineData(nameof(APromiseIsKeptWhileItsAnswerWaits), nameof(Mistake.DriftIgnored))]
    [InlineData(nameof(ARefusalNamesWhatIsPromised), nameof(Mistake.LowerEpochPromised))]
    [InlineData(nameof(NothingIsWrittenBeforeTheStart), nameof(Mistake.WriteBeforeStart))]
    [InlineData(nameof(AnOldWritersPacketsChangeNothing), nameof(Mistake.OldWriterNotRefused))]
    [InlineData(nameof(AFrozenWriterReadsNothing), nameof(Mistake.LeaseNotChecked))]
    [InlineData(nameof(ADeadCandidateWasGrantedNothing), nameof(Mistake.GrantsOfOthersVoid))]
    [InlineData(nameof(AStaleSessionsRequestEndsNoGrant), nameof(Mistake.GrantEndsWhenAskedAgain))]
    [InlineData(nameof(AWriteWaitsForARead), nameof(Mistake.WriteUnderRead))]
    [InlineData(nameof(DataOnOnlyOneReplicaIsNotRead), nameof(Mistake.ReadBeforeQuorum))]
    [InlineData(nameof(APeerShowsAllThatIsAcknowledged), nameof(Mistake.PeerReadTooEarly))]
    [InlineData(nameof(AStaleCopyIsNotRead), nameof(Mistake.StaleLocalRead))]
    [InlineData(nameof(ALocalCopyCatchesUpBeforeItIsRead), nameof(Mistake.LocalReadTooEarly))]
    [InlineData(nameof(AFailedSyncIsNoSync), nameof(Mistake.SyncErrorIgnored))]
    [InlineData(nameof(ATransientReadErrorLosesNoBlock), nameof(Mistake.UnreadBlockLost))]
    [InlineData(nameof(AFailureIsKnownAtOnce), nameof(Mistake.FailureForgotten))]
    [InlineData(nameof(AFailedReplicaDoesNotCount), nameof(Mistake.FailedReplicaCounts))]
    [InlineData(nameof(AFailedWriteIsMissing), nameof(Mistake.WriteErrorIgnored))]
    [InlineData(nameof(AWriteFailsDuringAFlush), nameof(Mistake.FlushedBeyondBrokenClaim))]
    [InlineData(nameof(APieceWaitsForWhatIsAppliedAgain), nameof(Mistake.PieceBesideFormerWrite))]
    [InlineData(nameof(FullDisksWaitForRoom), nameof(Mistake.FullDiskFails))]
    [InlineData(nameof(AFailedRequestMayStillHappen), nameof(Mistake.FailedWriteNotWaitedFor))]
    [InlineData(nameof(AHeldRequestHasNoNumber), nameof(Mistake.HeldRequestsNumbered))]
    [InlineData(nameof(TheOldSetHoldsUntilTheNewOneDoes), nameof(Mistake.JointLeftUnsettled))]
    [InlineData(nameof(AChangeCountsWhenTheOldSetHasRecordedIt), nameof(Mistake.JointNotDurable))]
    [InlineData(nameof(AnOldSetDecidesNothing), nameof(Mistake.OldConfigurationPromised))]
    [InlineData(nameof(DataOnlyOnTheLeaderIsNotRead), nameof(Mistake.UnsettledShown))]
    [InlineData(nameof(ADroppedWriteLeavesNoVersion), nameof(Mistake.LeaderNotStamped))]
    [InlineData(nameof(ALeaderOfADivergedHistoryHasNewVersions), nameof(Mistake.PartedLeaderTrusted))]
    [InlineData(nameof(AFlushNeedsWhatTheLeaderHas), nameof(Mistake.LedNotTouched))]
    [InlineData(nameof(AFlushNeedsWhatItCovers), nameof(Mistake.FlushWithoutWhatIsTouched))]
    [InlineData(nameof(TwoSyncsOfThreeAreNotEnough), nameof(Mistake.SyncsOfAQuorumCount))]
    [InlineData(nameof(ALearnerMakesFlushesRecorded), nameof(Mistake.LearnerNeedNotSync))]
    [InlineData(nameof(AnAckInAMissingRegionDoesNotCount), nameof(Mistake.AnswersMakeWhole))]
    [InlineData(nameof(ALaggingReplicaCannotListAllChanges), nameof(Mistake.SourceKnowsAll))]
    [InlineData(nameof(ManyChangesMakeARegionWhole), nameof(Mistake.OldChangeForgotten))]
    [InlineData(nameof(ACrashFallsBackToRegions), nameof(Mistake.TableWithoutPast))]
    [InlineData(nameof(AResyncPassesItsChangesOn), nameof(Mistake.CopiedChangesNotNoted))]
    [InlineData(nameof(SavedChangesServeOnce), nameof(Mistake.StaleChangesTrusted))]
    [InlineData(nameof(AGhostBlockIsCopiedToo), nameof(Mistake.TargetsChangesIgnored))]
    [InlineData(nameof(ACopyYieldsOnTheNetwork), nameof(Mistake.CopyIgnoresNetwork))]
    [InlineData(nameof(AResentWriteCountsAsInFlight), nameof(Mistake.PushedOverOpen))]
    [InlineData(nameof(AResentWriteCountsAsInFlight), nameof(Mistake.FormerAppliedKept))]
    [InlineData(nameof(ACopyDoesNotOverwriteANewerWrite), nameof(Mistake.PieceOverNewer))]
    [InlineData(nameof(NumbersOfTwoHistoriesMeet), nameof(Mistake.PartedVersionsCompared))]
    [InlineData(nameof(ARepairDoesNotUndoAWrite), nameof(Mistake.RepairOverNewer))]
    [InlineData(nameof(ASourceHasWhatItsTargetIsNotSent), nameof(Mistake.DigestsOutOfOrder))]
    [InlineData(nameof(ACopyIsSyncedBeforeItCounts), nameof(Mistake.RegionLeavesBeforeSync))]
    [InlineData(nameof(StaleDataUnderAHoleIsRemoved), nameof(Mistake.HoleOfSourceTrusted))]
    [InlineData(nameof(AWriteMeetsAnOfferedHole), nameof(Mistake.HoleHidesWrite))]
    [InlineData(nameof(ADiscardOnTooFewDisksNeedsIntents), nameof(Mistake.HoleNotCommitted))]
    [InlineData(nameof(AScrubFindsDataInAHole), nameof(Mistake.ScrubTrustsOneHole))]
    [InlineData(nameof(AVoidedReplicasAcksAreWithdrawn), nameof(Mistake.FormerAnswersCount))]
    [InlineData(nameof(AResentWriteIsNotAppliedTwice), nameof(Mistake.AppliedTwice))]
    [InlineData(nameof(AnIdleVolumeIsNotVoided), nameof(Mistake.HeartbeatsWithoutCommit))]
    [InlineData(nameof(OneOfTwoDoesNotServe), nameof(Mistake.FewerStarts))]
    [InlineData(nameof(NeitherHalfOfFourServes), nameof(Mistake.FewerStarts))]
    [InlineData(nameof(ACorruptSourceIsNotCopied), nameof(Mistake.ChecksumsNotCompared))]
    [InlineData(nameof(ABlockWithNoIntactCopyFailsReads), nameof(Mistake.CorruptReplacedByAny))]
    [InlineData(nameof(ABlockWithNoIntactCopyFailsReads), nameof(Mistake.LostBlockShown))]
    [InlineData(nameof(WritesDuringAJoinAreMarkedMissing), nameof(Mistake.JoinWithoutOperations))]
    [InlineData(nameof(ACorruptPendingWriteIsResentByTheWriter), nameof(Mistake.UnacknowledgedNotSent))]
    [InlineData(nameof(ChecksumsOutliveTheProcess), nameof(Mistake.CachedChecksumsDropped))]
    [InlineData(nameof(ChecksumsAreSyncedBeforeTheyCount), nameof(Mistake.ChecksumsNotSynced))]
    [InlineData(nameof(AnOrderlyRebootSpreadsNoRot), nameof(Mistake.ClosedWithoutChecksums))]
    [InlineData(nameof(ACrashSpreadsNoRot), nameof(Mistake.HotChecksumsDoubted))]
    [InlineData(nameof(AStaleChecksumUndoesNoWrite), nameof(Mistake.HotChecksumsTrusted))]
    [InlineData(nameof(AStaleChecksumUndoesNoWrite), nameof(Mistake.LowerClaimOutvotes))]
    [InlineData(nameof(ACloseKeepsChecksumsInDoubt), nameof(Mistake.StaleClosedAsExact))]
    [InlineData(nameof(ATieStaysUnknown), nameof(Mistake.ComparisonAdopts))]
    [InlineData(nameof(ARottenChecksumDestroysNothing), nameof(Mistake.RottenChecksumSpreads))]
    [InlineData(nameof(ALaggingRescuerUndoesNoWrite), nameof(Mistake.LaggingRescuerTrusted))]
    [InlineData(nameof(APowerCutSpreadsNoRot), nameof(Mistake.WitnessIgnored))]
    [InlineData(nameof(TheLeaderAfterAnOutageSpreadsNoRot), nameof(Mistake.LeaderNotOutvoted))]
    [InlineData(nameof(TheLeaderAfterAnOutageSpreadsNoRot), nameof(Mistake.LatePieceNotSynced))]
    [InlineData(nameof(RotIsRepairedWhenItIsRead), nameof(Mistake.HostReadNotVerified))]
    [InlineData(nameof(RotIsRepairedWhenItIsRead), nameof(Mistake.DamageNotTold))]
    [InlineData(nameof(ALostWriteIsNotReadWithoutACopy), nameof(Mistake.WriteKeepsMark))]
    public void TheScheduleSeesTheMistake(string name, string mistake)
    {
        Mistakes.Made = Enum.Parse<Mistake>(mistake);
        try
        {
            // Checksums hide some mistakes, so replicas that have none yet are tried too.
            Schedule usual = Find(name);
            Schedule early = usual with { World = usual.World with { UpgradesAtNs = long.MaxValue } };
            Assert.Contains(Enumerable.Range(1, 5), seed => IsSeen((ulong)seed, usual) ||
                (IsSeen((ulong)seed, early) && !FailsAnyway((ulong)seed, early)));
        }
        finally
        {
            Mistakes.Made = Mistake.None;
        }
    }

    // Here the mistake is in the world: a volume that promises more than its disks do.
    [Fact]
    public void ABlockThatDisksDoNotWriteAtOnceIsSeenTorn()
    {
        var tearing = new Schedule("rule 17", AWriteIsTornBetweenBlocks)
        {
            World = s_usual with { BlockBytes = 4096, AtomicBytes = 512 },
        };
        Assert.Contains(Enumerable.Range(1, 5), seed => IsSeen((ulong)seed, tearing));
    }

    private static Schedule Find(string name) => s_schedules.Single(schedule => schedule.Name == name);

    private void Play(ulong seed, Schedule schedule) =>
        ClusterHistory.Play(schedule.World with { Seed = seed }, _pools, schedule.Steps);

    private bool FailsAnyway(ulong seed, Schedule schedule)
    {
        (Mistake made, Mistakes.Made) = (Mistakes.Made, Mistake.None);
        bool fails = IsSeen(seed, schedule);
        Mistakes.Made = made;
        return fails;
    }

    private bool IsSeen(ulong seed, Schedule schedule)
    {
        try
        {
            Play(seed, schedule);
            return false;
        }
        catch (HistoryException seen)
        {
            return !seen.Message.StartsWith(ClusterHistory.Endless, StringComparison.Ordinal);
        }
    }

    // The counterexample that a rule prevents.
    private sealed record Schedule(string Rule, Action<ClusterHistory> Steps)
    {
        public SimulationOptions World { get; init; } = s_usual;

        public string Name => Steps.Method.Name;
    }
}
