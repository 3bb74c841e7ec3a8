namespace Ublk.Replication;

/// <summary>
/// Mistakes that a test can plant in the state machines, to prove that the simulator detects them. Each
/// breaks the rule or section of docs/internals/replication.md that it names.
/// </summary>
internal enum Mistake
{
    /// <summary>None: everything is done as it should be.</summary>
    None,
    /// <summary>Reads are not verified against their checksums. Breaks section 7.</summary>
    ChecksumsNotCompared,
    /// <summary>
    /// In place of a corrupt block any other copy is taken, whatever was written there. Breaks section 7.
    /// </summary>
    CorruptReplacedByAny,
    /// <summary>A block with no intact copy stays readable. Breaks section 7.</summary>
    LostBlockShown,
    /// <summary>A change that gives way to a newer one is forgotten. Breaks rule 32.</summary>
    OldChangeForgotten,
    /// <summary>A new table of changes ignores the versions of its regions. Breaks rule 32.</summary>
    TableWithoutPast,
    /// <summary>The record of changes does not note what a copy has brought. Breaks rule 32.</summary>
    CopiedChangesNotNoted,
    /// <summary>Saved changes are used although the replica was opened since. Breaks rule 32.</summary>
    StaleChangesTrusted,
    /// <summary>Only the source's changes are copied. Breaks rule 33.</summary>
    TargetsChangesIgnored,
    /// <summary>A resync goes on at full speed while it delays commits. Breaks section 7.</summary>
    CopyIgnoresNetwork,
    /// <summary>A write is answered when the local replica has it. Breaks section 4.4.</summary>
    AcknowledgeBeforeQuorum,
    /// <summary>
    /// The local image is read while its replica, which was away, has not applied all that was acknowledged
    /// meanwhile. Breaks section 4.5.
    /// </summary>
    LocalReadTooEarly,
    /// <summary>
    /// An operation that fails on a full disk makes its region missing. Breaks section 4.9.
    /// </summary>
    FullDiskFails,
    /// <summary>A flush is answered before any replica has synced. Breaks section 4.6.</summary>
    FlushAnsweredAtOnce,
    /// <summary>A flush is answered when W replicas have synced, with no record. Breaks rule 24.</summary>
    SyncsOfAQuorumCount,
    /// <summary>A flush is answered with no record although there is a learner. Breaks rule 24.</summary>
    LearnerNeedNotSync,
    /// <summary>A FUA write is answered without a flush. Breaks section 4.6.</summary>
    ForceUnitAccessIgnored,
    /// <summary>
    /// A replica's replies from an earlier session count, whatever state it reports now. Breaks rule 20.
    /// </summary>
    FormerAnswersCount,
    /// <summary>A write is issued to a range that is being read. Breaks rule 12.</summary>
    WriteUnderRead,
    /// <summary>A read shows what only one replica may have. Breaks section 4.5.</summary>
    ReadBeforeQuorum,
    /// <summary>Reads are served without a lease. Breaks section 5.</summary>
    LeaseIgnored,
    /// <summary>The lease is not checked again when a read ends. Breaks section 4.5.</summary>
    LeaseNotChecked,
    /// <summary>
    /// The lease counts from the grant's arrival, not from the heartbeat's sending. Breaks section 5.
    /// </summary>
    LeaseFromReceipt,
    /// <summary>
    /// A read does not wait for an operation that was reported to the host as failed. Breaks rule 16.
    /// </summary>
    FailedWriteNotWaitedFor,
    /// <summary>
    /// Held requests get a number while fewer than W replicas are reachable. Breaks rule 16.
    /// </summary>
    HeldRequestsNumbered,
    /// <summary>
    /// A joining replica gets operations without a quorum only by a copy from another. Breaks rule 15.
    /// </summary>
    UnacknowledgedNotSent,
    /// <summary>
    /// What a replica applied before it rejoined counts, although it may miss the range now. Breaks
    /// rule 5.
    /// </summary>
    AnswersBeforeStartCount,
    /// <summary>
    /// Replies of a failed replica count before it is in sync again, although a restart of its process loses
    /// those writes. Breaks rule 14.
    /// </summary>
    FailedReplicaCounts,
    /// <summary>Replies of a lagging replica count although it misses the region. Breaks rule 23.</summary>
    AnswersMakeWhole,
    /// <summary>
    /// A flush is answered although a replica that it needs misses what was written before it. Breaks rule
    /// 23.
    /// </summary>
    FlushWithoutWhatIsTouched,
    /// <summary>
    /// A lagging replica supplies the versions for a joining one, although it has none for its own missing
    /// regions. Breaks rule 23.
    /// </summary>
    SourceKnowsAll,
    /// <summary>A replica that joins counts before it has what it misses. Breaks rule 5.</summary>
    LearnerCounts,
    /// <summary>An operation on a missing region counts as applied. Breaks rule 5.</summary>
    StaleAnswerCounts,
    /// <summary>D is appended although nothing was synced. Breaks section 3.</summary>
    DurableBeforeSync,
    /// <summary>D is set to A at the end of the sync, not at its start. Breaks section 4.6.</summary>
    DurableOfTheEnd,
    /// <summary>A failed sync is treated as successful. Breaks rule 14.</summary>
    SyncErrorIgnored,
    /// <summary>
    /// A block that a replica failed to read is marked lost there, though it may be intact. Breaks section 7.
    /// </summary>
    UnreadBlockLost,
    /// <summary>
    /// A replica that is killed before its failure is durable has forgotten it. Breaks rule 14.
    /// </summary>
    FailureForgotten,
    /// <summary>A failed write is answered like a good one. Breaks rule 15.</summary>
    WriteErrorIgnored,
    /// <summary>A write is issued before its intents are durable. Breaks rule 4.</summary>
    IntentsNotDurable,
    /// <summary>A reconcile writes before the target's intents are durable. Breaks rule 4.</summary>
    CopyIntentsNotDurable,
    /// <summary>
    /// The version of a region is trusted although its reconcile was interrupted. Breaks rule 4.
    /// </summary>
    CopiedRegionTrusted,
    /// <summary>Intents are cleared at D, although C is lower. Breaks I-rule.</summary>
    IntentsClearedWithoutCommit,
    /// <summary>Intents are cleared at C, although D is lower. Breaks I-rule.</summary>
    IntentsClearedWithoutSync,
    /// <summary>An accepted operation does not stamp the version of its region. Breaks section 3.</summary>
    VersionNotStamped,
    /// <summary>Operations are applied before the epoch's start is durable. Breaks rule 9.</summary>
    WriteBeforeStart,
    /// <summary>Overlapping operations are issued at once. Breaks section 4.3.</summary>
    RangesNotOrdered,
    /// <summary>
    /// An operation that is applied already is applied again when it is sent again. Breaks rule 20.
    /// </summary>
    AppliedTwice,
    /// <summary>
    /// The session and the operations of an older epoch's writer are taken. Breaks rule 8, S4.
    /// </summary>
    OldWriterNotRefused,
    /// <summary>C is not taken from heartbeats. Breaks rule 21.</summary>
    HeartbeatsWithoutCommit,
    /// <summary>A promise is answered before it is durable. Breaks section 5.</summary>
    PromiseAnsweredBeforeDurable,
    /// <summary>A lower epoch than the promised one is promised. Breaks section 5.</summary>
    LowerEpochPromised,
    /// <summary>One epoch is promised to two writers. Breaks section 5.</summary>
    EpochPromisedTwice,
    /// <summary>
    /// A promise is given to a writer that knows an older configuration. Breaks rule 18.
    /// </summary>
    OldConfigurationPromised,
    /// <summary>A claim is sent while a grant to another writer is valid. Breaks section 5.</summary>
    GrantsNotWaitedFor,
    /// <summary>A restarted replica does not wait for the grants that it forgot. Breaks section 5.</summary>
    GrantsForgotten,
    /// <summary>
    /// A restarted replica assumes that its grants went to the dead writer that it promised, although that
    /// writer may never have started. Breaks section 5.
    /// </summary>
    GrantsOfOthersVoid,
    /// <summary>
    /// A writer that knows of a dead writer ends all grants, also those to others. Breaks section 5.
    /// </summary>
    FormerNotCompared,
    /// <summary>
    /// A writer that asks again after losing a session ends its own grant, but still relies on it. Breaks
    /// section 5.
    /// </summary>
    GrantEndsWhenAskedAgain,
    /// <summary>
    /// A lease is granted without recording its length, which a restart must wait for. Breaks rule 8.
    /// </summary>
    LeaseNotRecorded,
    /// <summary>
    /// A replica waits for a grant without the margin for drifting clocks. Breaks section 5.
    /// </summary>
    DriftIgnored,
    /// <summary>A claim is sent while accepted operations are in flight. Breaks section 6.2.</summary>
    ClaimBeforeDrained,
    /// <summary>A replica claims A for its missing regions too. Breaks section 6.3.</summary>
    ClaimPerReplica,
    /// <summary>After a loss of power a replica claims A instead of D. Breaks section 3.</summary>
    AppliedClaimedAfterPowerLoss,
    /// <summary>The live page of another boot is trusted. Breaks section 3.</summary>
    PageOfAnotherBoot,
    /// <summary>A replica that lost its memory with intents pending is not voided. Breaks rule 1.</summary>
    NotVoided,
    /// <summary>A restart makes a replica's loss of memory invisible. Breaks rule 1.</summary>
    VoidForgotten,
    /// <summary>Recovery counts the claims of voided replicas. Breaks rule 1.</summary>
    VoidedClaimsCount,
    /// <summary>
    /// The view rises only when a replica leaves that counted, although one that is whole may not count yet.
    /// Breaks rule 1.
    /// </summary>
    ViewOfThoseWhoCount,
    /// <summary>
    /// A replica that had lost its memory before others went on without it counts as of this outage. Breaks
    /// rule 1.
    /// </summary>
    FormerVoidsCount,
    /// <summary>What is applied in a view is answered before the view is durable. Breaks rule 1.</summary>
    ViewNotDurable,
    /// <summary>
    /// The old set is left although only it holds something that was acknowledged. Breaks rule 18.
    /// </summary>
    JointLeftUnsettled,
    /// <summary>A joint configuration counts although too few have recorded it. Breaks rule 18.</summary>
    JointNotDurable,
    /// <summary>
    /// Reads return data that only the leading replica has, although another may have more. Breaks section
    /// 6.5.
    /// </summary>
    UnsettledShown,
    /// <summary>
    /// Data that may be durable only on the leading replica counts as durable on W. Breaks section 6.5.
    /// </summary>
    LedNotTouched,
    /// <summary>
    /// The leading replica keeps the version of a dropped operation as that of its content. Breaks section
    /// 6.5.
    /// </summary>
    LeaderNotStamped,
    /// <summary>
    /// The leading replica keeps its versions, although its history has diverged from the volume's. Breaks
    /// section 6.
    /// </summary>
    PartedLeaderTrusted,
    /// <summary>
    /// A replica is left for a resync although it alone may hold an acknowledged write. Breaks section 6.4.
    /// </summary>
    NeededReplicaLeft,
    /// <summary>Recovery goes on with W claims where R are needed. Breaks section 6.2.</summary>
    FewerPromises,
    /// <summary>An epoch's first number follows the last one seen. Breaks rule 3.</summary>
    NoGap,
    /// <summary>Claims of different histories are compared by their numbers alone. Breaks rule 2.</summary>
    HigherNumberWins,
    /// <summary>What a replica applied above its A is not laid over the source. Breaks section 6.4.</summary>
    OutOfOrderNotLaidOver,
    /// <summary>Regions with intents are not reconciled. Breaks section 6.4.</summary>
    UncertainWithoutIntents,
    /// <summary>Regions with different versions are not reconciled. Breaks section 6.4.</summary>
    UncertainWithoutVersions,
    /// <summary>Missing regions are not reconciled. Breaks section 6.4.</summary>
    UncertainWithoutMissing,
    /// <summary>What was reconciled keeps its old version. Breaks rule 6.</summary>
    ReconciledNotStamped,
    /// <summary>The epoch's start is sent before the copies have ended. Breaks section 6.5.</summary>
    StartBeforeCopied,
    /// <summary>Serving begins with one start record. Breaks section 6.5.</summary>
    FewerStarts,
    /// <summary>The start of an epoch is answered before its record is durable. Breaks section 6.5.</summary>
    StartAnsweredBeforeDurable,
    /// <summary>An epoch starts without the copies being on stable media. Breaks section 6.5.</summary>
    StartWithoutSync,
    /// <summary>Regions with intents are not marked missing on a joining replica. Breaks rule 2.</summary>
    JoinWithoutIntents,
    /// <summary>A hot region whose version is known counts as cold, even above D. Breaks rule 27.</summary>
    UnsyncedIntentsSpared,
    /// <summary>A voided leader's follower misses only its own hot regions. Breaks rule 27.</summary>
    OutageNotCompared,
    /// <summary>A voided leader's follower stays voided. Breaks rule 27.</summary>
    FollowerStaysVoided,
    /// <summary>A follower that misses regions never shares an outage. Breaks rule 27.</summary>
    SecondOutageWaits,
    /// <summary>A follower that has rejoined after a power loss shares the next. Breaks rule 1.</summary>
    RejoinedVoidCounts,
    /// <summary>
    /// What a joining replica misses is computed from its A, not from the common point. Breaks rule 2.
    /// </summary>
    MissingFromApplied,
    /// <summary>
    /// Operations since the comparison are not missing to a joining replica. Breaks section 7.
    /// </summary>
    JoinWithoutOperations,

    /// <summary>A replica is sent its whole backlog at its first answer.</summary>
    BacklogSentAtOnce,

    /// <summary>Only operations wait in a backlog; other messages overtake them.</summary>
    BacklogOvertaken,

    /// <summary>What waited for a session is sent in a later one.</summary>
    BacklogOutlivesSession,

    /// <summary>A relayed payload is taken to have arrived, because a later one has.</summary>
    DroppedPayloadNotSent,
    /// <summary>
    /// All of a region is pushed although its source has not applied what its target has. Breaks section 7.
    /// </summary>
    PushedOverOpen,
    /// <summary>A replica that joins stays sound, and forgets what it applied out of order.</summary>
    JoinForgetsOutOfOrder,
    /// <summary>A follower of a led start is not reconciled where it has applied out of order.</summary>
    FollowerForgets,
    /// <summary>A flush is answered beyond what the region of a failed write claims.</summary>
    FlushedBeyondBrokenClaim,
    /// <summary>A piece is written while an earlier operation on its range is in flight.</summary>
    PieceBesideFormerWrite,
    /// <summary>A replica that joins is taken to have applied what it had before it left.</summary>
    FormerAppliedKept,
    /// <summary>A piece of a resync is laid over operations that came since. Breaks section 7.</summary>
    PieceOverNewer,
    /// <summary>A region is no longer missing before its copy is on stable media. Breaks rule 19.</summary>
    RegionLeavesBeforeSync,
    /// <summary>The local image is read where it is missing. Breaks section 4.5.</summary>
    StaleLocalRead,
    /// <summary>A peer answers a read before it has applied what was acknowledged. Breaks rule 13.</summary>
    PeerReadTooEarly,
    /// <summary>
    /// Equal versions of replicas whose histories have parted count as equal content. Breaks rule 2.
    /// </summary>
    PartedVersionsCompared,
    /// <summary>
    /// Digests of a position of the stream do not wait for what comes before it. Breaks section 7.
    /// </summary>
    DigestsOutOfOrder,
    /// <summary>
    /// A difference is repaired from a replica that no other agrees with. Breaks section 7.
    /// </summary>
    RepairedFromAnybody,
    /// <summary>A repair is written over what the host has written since. Breaks section 7.</summary>
    RepairOverNewer,
    /// <summary>A hole of the source is taken for one of the target. Breaks rule 26.</summary>
    HoleOfSourceTrusted,
    /// <summary>A hole is whole without a sync. Breaks rule 26.</summary>
    HoleNotSynced,
    /// <summary>A discard above C is whole without intents. Breaks rule 26.</summary>
    HoleNotCommitted,
    /// <summary>A region that is written during the search is still a hole. Breaks rule 26.</summary>
    HoleHidesWrite,
    /// <summary>A scrub skips what is a hole on the last replica to reply. Breaks rule 26.</summary>
    ScrubTrustsOneHole,
    /// <summary>A host goes on although acknowledged writes are lost. Breaks rule 25.</summary>
    LossNotTold,
    /// <summary>A recovery loses a remote host's writes before that is fenced. Breaks rule 25.</summary>
    LossBeforeFence,
    /// <summary>Any file with the image's name is taken for the image. Breaks the image's stamp.</summary>
    ImageNotChecked,
    /// <summary>A sample counts although its region has changed. Breaks the image's stamp.</summary>
    OldSampleTrusted,
    /// <summary>The live page outlives a failure of its filesystem. Breaks rule 29.</summary>
    PageOfAnotherMounting,
    /// <summary>A close is recorded as exact although nothing was synced. Breaks rule 30.</summary>
    ClosedWithoutSync,
    /// <summary>A close does not record the versions of hot regions. Breaks rule 30.</summary>
    ClosedWithoutVersions,
    /// <summary>The record of a close still counts after the next opening. Breaks rule 30.</summary>
    CloseOutlivesOpening,
    /// <summary>A copy with the highest claim is the source of all regions. Breaks rule 31.</summary>
    CopyIsSource,
    /// <summary>Only the hot regions of a copy are compared. Breaks rule 31.</summary>
    CopyNotCompared,
    /// <summary>Copies count as the victims of one power cut. Breaks rule 31.</summary>
    CopiesShareAnOutage,
    /// <summary>Writes after a cut reach the image before it is reached. Breaks section 11.</summary>
    CutWithoutPause,
    /// <summary>A cut lies before writes that may be in the image already. Breaks section 11.</summary>
    CutBelowImage,
    /// <summary>A replica that misses regions is cut. Breaks section 11.</summary>
    CutOfStaleReplica,
    /// <summary>A cut is a snapshot when its writes are only acknowledged. Breaks section 11.</summary>
    SnapshotNotDurable,
    /// <summary>A writer without a lease names the position of a snapshot. Breaks section 11.</summary>
    PositionWithoutLease,
    /// <summary>A change does not wait until its old bytes are saved. Breaks section 11.</summary>
    OverlayAfterWrite,
    /// <summary>A discard passes the overlay. Breaks section 11.</summary>
    DiscardNotSaved,
    /// <summary>A reader trusts the image if nothing was saved when it began. Breaks section 11.</summary>
    ReaderSeesWrite,
    /// <summary>A mark is known by its epoch alone. Breaks section 11.</summary>
    MarkWithoutFirst,
    /// <summary>A cut takes the versions that are recorded, not the live ones. Breaks section 11.</summary>
    VersionsOfTheRing,
    /// <summary>A held writer gives out sequences. Breaks section 11.</summary>
    HoldIgnored,
    /// <summary>
    /// A copy replaces a version of an abandoned history by that of its source. Breaks section 11.
    /// </summary>
    GhostHidesWrite,
    /// <summary>A new live page is trusted before the ring records the voiding. Breaks rule 1.</summary>
    LivePageReadyAtOnce,
    /// <summary>Any one replica may go on alone. Breaks E1.</summary>
    TooFewSurvivors,
    /// <summary>A replica goes on alone although it is voided or misses regions. Breaks E2.</summary>
    SurvivorNotWhole,
    /// <summary>Survivors that differ count as whole. Breaks E2.</summary>
    SurvivorsDiffer,
    /// <summary>A writer serves again while the log may still accept its exclusion. Breaks E3.</summary>
    ServedWhileProposed,
    /// <summary>The log accepts the exclusion of a writer that has lost the volume. Breaks E4.</summary>
    ExcludedByFormerWriter,
    /// <summary>The survivors are not told of the exclusion before they serve. Breaks E5.</summary>
    ExclusionNotRecorded,
    /// <summary>An exclusion is proposed before the survivors are flushed. Breaks E6.</summary>
    SurvivorsNotFlushed,
    /// <summary>The log goes on writing to its old ring after the longer one has got the state.</summary>
    RingMovedWhileWritten,
    /// <summary>The live page keeps the record number of the old ring.</summary>
    OldRecordNumberKept,
    /// <summary>A region becomes cold before its checksums are durable. Breaks rule 34.</summary>
    ChecksumsNotSynced,
    /// <summary>The next process ignores the cached checksums. Breaks rule 34.</summary>
    CachedChecksumsDropped,
    /// <summary>The checksums of writes that a kill has interrupted are trusted. Breaks rule 34.</summary>
    InterruptedWritesTrusted,
    /// <summary>A close in order does not sync the checksums. Breaks rule 34.</summary>
    ClosedWithoutChecksums,
    /// <summary>A restart of the process makes all hot checksums stale. Breaks rule 34.</summary>
    HotChecksumsDoubted,
    /// <summary>Hot checksums are trusted after a power loss. Breaks rule 35.</summary>
    HotChecksumsTrusted,
    /// <summary>A close in order ends the doubt about stale checksums. Breaks rule 35.</summary>
    StaleClosedAsExact,
    /// <summary>Data that is older than the checksum file is taken for corrupt. Breaks rule 35.</summary>
    OldDataTakenForCorrupt,
    /// <summary>A comparison makes a checksum known without an agreement. Breaks rule 35.</summary>
    ComparisonAdopts,
    /// <summary>An agreement counts for a block that was written since. Breaks rule 35.</summary>
    AgreementOutlivesWrite,
    /// <summary>An unverified block of the source always wins. Breaks rule 36.</summary>
    WitnessIgnored,
    /// <summary>Only bytes that match the source's checksum rescue a block. Breaks rule 36.</summary>
    RottenChecksumSpreads,
    /// <summary>A replica that may lack the last write rescues a block. Breaks rule 36.</summary>
    LaggingRescuerTrusted,
    /// <summary>A replica with a lower claim may outvote the source. Breaks rule 36.</summary>
    LowerClaimOutvotes,
    /// <summary>The leader after an outage is never outvoted. Breaks rule 36.</summary>
    LeaderNotOutvoted,
    /// <summary>The leader answers a piece before it is synced. Breaks rule 36.</summary>
    LatePieceNotSynced,
    /// <summary>A direct read of the local image is not verified. Breaks rule 37.</summary>
    HostReadNotVerified,
    /// <summary>A block stays verified when it is written. Breaks rule 37.</summary>
    WriteKeepsMark,
    /// <summary>A replica does not ask for a repair. Breaks rule 38.</summary>
    DamageNotTold,
}

/// <summary>Selects the mistake that the edited sources make.</summary>
internal static class Mistakes
{
    /// <summary>The mistake that code on this thread makes.</summary>
    [field: ThreadStatic]
    public static Mistake Made { get; set; }

    /// <summary>Whether a mistake is the selected one.</summary>
    public static bool Make(Mistake mistake) => Made == mistake;
}
