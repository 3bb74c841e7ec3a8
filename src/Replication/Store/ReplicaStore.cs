using Ublk.Replication.Changes;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Store;

/// <summary>A replica as it was found at its opening.</summary>
public sealed record OpenedReplica
{
    /// <summary>What was fixed at format.</summary>
    public required Superblock Superblock { get; init; }

    /// <summary>The durable state.</summary>
    public required MetadataState State { get; init; }

    /// <summary>The position at which the log continues.</summary>
    public required LogPosition Position { get; init; }

    /// <summary>Whether the live page can be trusted.</summary>
    public required LivePageTrust Trust { get; init; }

    /// <summary>What the replica may claim: A if the live page is trusted, otherwise D.</summary>
    public required HistoryPoint Applied { get; init; }

    /// <summary>Operations applied above it, ascending; empty unless the live page is trusted.</summary>
    public required IReadOnlyList<LiveOperation> OutOfOrder { get; init; }

    /// <summary>
    /// Memory was lost with intents pending, or the files are copies: the condition Voided must be durable
    /// before anything is answered.
    /// </summary>
    public required bool MustBeVoided { get; init; }

    /// <summary>
    /// A sync or a write had failed when the process ended: the condition Failed must be durable before
    /// anything is answered.
    /// </summary>
    public bool HasFailed { get; init; }

    /// <summary>Whether its files are copies of those that were opened last.</summary>
    public bool IsCopy { get; init; }

    /// <summary>Problems to report that do not prevent using the replica.</summary>
    public required IReadOnlyList<StoreFinding> Findings { get; init; }

    /// <summary>The entry for an empty checksum file that has replaced an unusable one; else null.</summary>
    public ChecksumsEntry? NewChecksums { get; init; }

    /// <summary>Whether it has a checksum file, or must have one.</summary>
    public bool KeepsChecksums =>
        (NewChecksums ?? State.Checksums) is not null || Superblock.Options.HasFlag(StoreOptions.Checksums);

    /// <summary>The ring's layout.</summary>
    public RingLayout Layout => Superblock.Layout;

    /// <summary>What some close has saved; it holds only if the ring has not moved on since.</summary>
    internal SavedChanges? Changes { get; init; }

    /// <summary>The page in a live file, if it can be trusted.</summary>
    internal LivePage<MappedLiveMemory>? Trusted(ReplicaLiveFile? live) =>
        Trust == LivePageTrust.Trusted ? live?.Page : null;

    /// <summary>
    /// The replica as a copy, whose metadata may vouch for writes that its image lacks (rule 31). That
    /// changes nothing for one that has no data, or no other replica to be compared with.
    /// </summary>
    internal OpenedReplica AsCopy()
    {
        bool isAlone = State.Configuration is { Members: [var only], OldMembers.IsEmpty: true } &&
            only.Incarnation == Superblock.Identity.Incarnation;
        return isAlone || State.History.Points.IsEmpty
            ? this : this with { IsCopy = true, MustBeVoided = true };
    }
}

/// <summary>Reads and validates replicas, on the caller's thread.</summary>
public static class ReplicaStore
{
    /// <summary>Reads a replica that is to be used.</summary>
    /// <param name="image">
    /// Path of the image. The caller holds the exclusive locks of image and metadata file, so no I/O of a
    /// killed process is still in flight.
    /// </param>
    /// <param name="imageBytes">Size of the image now.</param>
    /// <param name="expected">The required identity, ignoring the incarnation; null accepts any.</param>
    /// <exception cref="ReplicaStoreException">Gives the problem, its location and the remedy.</exception>
    public static OpenedReplica Load(
        string image, long imageBytes, BootEntry boot, ReplicaIdentity? expected)
    {
        using FileHandle file = StoreFiles.OpenMetadata(image, FileAccess.ReadWrite);

        // What is read must not be lost by a power cut after it was acted upon.
        int synced = file.Sync();
        if (synced < 0)
        {
            throw new ReplicaStoreException(ReplicaStoreError.Failed,
                $"cannot sync {ReplicaFormat.MetadataPath(image)}: {Errno.Describe(synced)}");
        }

        LongerRing.SyncName(image);
        LongerRing.Abandon(image);
        var findings = new List<StoreFinding>();
        Superblock superblock = StoreFiles.ReadSuperblock(image, file, findings);
        RefuseOther(image, superblock.Identity, expected);
        OpenedReplica opened = Read(image, file, superblock, boot, findings, readsAll: false);
        RefuseShortImage(image, imageBytes, opened.State.SizeBytes);
        return opened;
    }

    /// <summary>Reads a replica without changing it. It may be in use, and its last write torn.</summary>
    /// <exception cref="ReplicaStoreException">Gives the problem, its location and the remedy.</exception>
    public static OpenedReplica Inspect(string image, BootEntry boot)
    {
        using FileHandle file = StoreFiles.OpenMetadata(image, FileAccess.Read);
        var findings = new List<StoreFinding>();
        Superblock superblock = StoreFiles.ReadSuperblock(image, file, findings);
        OpenedReplica opened = Read(image, file, superblock, boot, findings, readsAll: true);
        if (File.Exists(image) && Uring.BlockImage.IsRegularFile(image))
        {
            using var stamped =
                new StampedImage(image, superblock.Identity.Incarnation, FileAccess.Read);
            using ReplicaLiveFile? live = ReplicaLiveFile.OpenExisting(image);
            new ImageGuard(stamped).Verify(opened.State, opened.Trusted(live));
        }

        return opened;
    }

    /// <summary>
    /// Makes sure that a loaded replica has a usable checksum file if it needs one. Checksums that are gone,
    /// or are of another time, become unknown.
    /// </summary>
    /// <param name="mayUpgrade">Whether release 0.5 need not be able to open it any more.</param>
    /// <exception cref="ReplicaStoreException">Gives the problem and the remedy.</exception>
    public static OpenedReplica WithChecksums(string image, OpenedReplica opened, bool mayUpgrade)
    {
        Incarnation incarnation = opened.Superblock.Identity.Incarnation;
        if (!opened.KeepsChecksums ||
            ChecksumFile.ProblemOf(image, incarnation, opened.State) is not { } problem)
        {
            return opened;
        }

        (ChecksumsEntry? former, long sizeBytes) = (opened.State.Checksums, opened.State.SizeBytes);
        return mayUpgrade || former is not null
            ? opened with { NewChecksums = ChecksumFile.Replace(image, incarnation, former, sizeBytes) }
            : throw ReplicaStoreException.NeedsFormat(ReplicaStoreError.Damaged,
                $"{problem}: {StoreFiles.Unusable}", StoreFiles.FormatAsReplacement(image));
    }

    /// <summary>Takes the image that is there now for the one that the metadata describes.</summary>
    /// <param name="image">Path of the image; the replica must not be in use.</param>
    /// <exception cref="ReplicaStoreException">The replica has another problem.</exception>
    /// <exception cref="Uring.BlockImageException">The image is missing or in use.</exception>
    public static void AcceptImage(string image)
    {
        using var locked = Uring.BlockImage.Open(image, readOnly: true, Uring.DirectMode.Off);
        OpenedReplica opened = Load(image, locked.SizeBytes, SystemBoot.Of(image), expected: null);
        using var stamped =
            new StampedImage(image, opened.Superblock.Identity.Incarnation, FileAccess.ReadWrite);
        using ReplicaLiveFile? live = ReplicaLiveFile.OpenExisting(image);
        var guard = new ImageGuard(stamped);
        guard.RefuseEmptied(opened.State, opened.Trusted(live));
        guard.Stamp();
    }

    /// <summary>Whether an image is another file than the one that was last opened or accepted.</summary>
    public static bool IsCopy(string image)
    {
        if (TryReadSuperblock(image) is not { } superblock)
        {
            return false;
        }

        using var stamped = new StampedImage(image, superblock.Identity.Incarnation, FileAccess.Read);
        return stamped.Load()?.IsCopyIn(stamped.Found) == true;
    }

    /// <summary>Makes the next opening treat a replica's files as copies.</summary>
    public static void MarkAsCopy(string image)
    {
        if (TryReadSuperblock(image) is not { } superblock)
        {
            return;
        }

        using var stamped = new StampedImage(image, superblock.Identity.Incarnation, FileAccess.ReadWrite);
        ImageStamp stamp = stamped.Load() ?? stamped.Found;
        stamped.Store(stamp with { Metadata = new(Inode: ulong.MaxValue, BirthNs: 0) }, isDurable: true);
    }

    /// <summary>The replica's superblock; null if it cannot be read.</summary>
    public static Superblock? TryReadSuperblock(string image)
    {
        try
        {
            using FileHandle file = StoreFiles.OpenMetadata(image, FileAccess.Read);
            return StoreFiles.ReadSuperblock(image, file, []);
        }
        catch (ReplicaStoreException)
        {
            return null;
        }
    }

    /// <summary>
    /// What a replica may claim, and whether it must be voided. After a process crash the live page is exact
    /// if it has the last history; if only the ring has that history, the claim is its floor. After anything
    /// else the claim is D. If intents are pending then, and the replica was not closed in order,
    /// acknowledged operations may be lost.
    /// </summary>
    /// <param name="trust">Whether the live page can be trusted.</param>
    /// <param name="live">The live page's content.</param>
    public static (LiveProgress Claim, bool MustBeVoided) ClaimOf(
        MetadataState state, LivePageTrust trust, LiveProgress live)
    {
        if (trust != LivePageTrust.Trusted)
        {
            bool isVoid = state.Intents.Count > 0 && !state.Boot.IsClosed;
            return (new LiveProgress(state.Durable, []), isVoid);
        }

        if (live.HasFailed || (state.Condition & ReplicaCondition.Failed) != ReplicaCondition.Sound)
        {
            return (new LiveProgress(state.Durable, [], HasFailed: true), false);
        }

        bool isOfHistory = live.Applied.Epoch == state.History.Last.Epoch;
        return (isOfHistory ? live : new LiveProgress(state.AppliedFloor, []), false);
    }

    /// <summary>Whether the ring must have the records and the epoch that a live page names.</summary>
    internal static bool KnowsRecords(LivePageTrust trust) =>
        trust is LivePageTrust.Trusted or LivePageTrust.OtherMounting;

    private static OpenedReplica Read(
        string image, FileHandle file, Superblock superblock, BootEntry boot, List<StoreFinding> findings,
        bool readsAll)
    {
        using ReplicaLiveFile? live = ReplicaLiveFile.OpenExisting(image);
        Incarnation incarnation = superblock.Identity.Incarnation;
        int regions = MetadataState.RegionsOf(superblock.SizeBytes);
        LivePageTrust trust = live?.Page.TrustOf(incarnation, boot, regions) ?? LivePageTrust.Absent;
        ulong liveRecord = KnowsRecords(trust) ? live!.Page.LastRecord : 0;
        RingLayout layout = superblock.Layout;
        using LongRingReader? pieces = layout.IsLong
            ? new LongRingReader(ReplicaFormat.MetadataPath(image), file, layout) : null;
        IMetadataReader reader = pieces is null ? new FileMetadataReader(file) : pieces;
        RecoveryResult recovery = layout.IsLong && !readsAll
            ? MetadataRecovery.Resume(reader, layout, superblock.SizeBytes, liveRecord)
            : MetadataRecovery.Run(reader, layout, superblock.SizeBytes, liveRecord);
        if (recovery.State is not { } state)
        {
            throw StoreFiles.Failure(image, recovery);
        }

        // The volume may have grown since its format.
        trust = live?.Page.TrustOf(incarnation, boot, state.Versions.Regions) ?? LivePageTrust.Absent;
        bool wasElsewhere = (state.Boot.Boot, state.Boot.Backing) != (boot.Boot, boot.Backing);
        if (KnowsRecords(trust) && wasElsewhere && state.Boot != default)
        {
            // The disk has been in another host since, whose writes this page does not know.
            trust = LivePageTrust.OtherBoot;
        }

        LiveProgress progress = live?.Page.Progress() ?? new LiveProgress(default, []);
        (LiveProgress claim, bool mustBeVoided) = ClaimOf(state, trust, progress);
        findings.AddRange(recovery.Findings);
        return new OpenedReplica
        {
            Superblock = superblock,
            State = state,
            Position = recovery.Position,
            Trust = trust,
            Applied = claim.Applied,
            OutOfOrder = claim.OutOfOrder,
            MustBeVoided = mustBeVoided,
            HasFailed = claim.HasFailed,
            Findings = findings,
        };
    }

    private static void RefuseOther(string image, ReplicaIdentity found, ReplicaIdentity? expected)
    {
        if (expected is { } wanted && found != wanted with { Incarnation = found.Incarnation })
        {
            throw new ReplicaStoreException(ReplicaStoreError.WrongReplica,
                $"{ReplicaFormat.MetadataPath(image)} is replica {found.Replica} of volume " +
                $"{found.Volume} in cluster {found.Cluster}, not replica {wanted.Replica} of volume " +
                $"{wanted.Volume} in cluster {wanted.Cluster}; specify the right image");
        }
    }

    internal static void RefuseShortImage(string image, long imageBytes, long sizeBytes)
    {
        if (imageBytes < sizeBytes)
        {
            throw ReplicaStoreException.NeedsFormat(ReplicaStoreError.WrongSize,
                $"{image} has {ByteSize.Exact(imageBytes)}, but the volume needs " +
                $"{ByteSize.Exact(sizeBytes)}: it was truncated", StoreFiles.Replace(image));
        }
    }
}
