namespace Ublk.ControlPlane.Contracts;

/// <summary>Declares every kind of event that this release emits.</summary>
internal static class EventKinds
{
    // Each declaration below adds itself, so this field must come first.
    private static readonly Dictionary<string, EventKind> s_byName = new(StringComparer.Ordinal);

    // I/O has stopped, data may be wrong, or the cluster cannot help itself.
    public static readonly EventKind
        DeviceEnded = Critical("device-ended"),
        DiskFull = Critical("disk-full"),
        DrillFailed = Critical("drill-failed"),
        DrillStuck = Critical("drill-stuck"),
        FailoverWaits = Critical("failover-waits"),
        HostFenced = Critical("host-fenced"),
        HostSilent = Critical("host-silent"),
        LossAccepted = Critical("loss-accepted"),
        MetadataCommandsLost = Critical("metadata-commands-lost"),
        MetadataNoLeader = Critical("metadata-no-leader"),
        QuorumLost = Critical("quorum-lost"),
        ReplicasDiffer = Critical("replicas-differ"),
        ResumeFailed = Critical("resume-failed"),
        ScrubNotRepaired = Critical("scrub-not-repaired"),
        SecondMachine = Critical("second-machine"),
        SnapshotLost = Critical("snapshot-lost");

    // Less safe than configured, or something that was asked for has failed.
    public static readonly EventKind
        AuditDropped = Warning("audit-dropped"),
        AuthorityNotRenewed = Warning("authority-not-renewed"),
        BackupFailed = Warning("backup-failed"),
        BackupMoved = Warning("backup-moved"),
        BackupOverdue = Warning("backup-overdue"),
        BackupStranded = Warning("backup-stranded"),
        BackupWarning = Warning("backup-warning"),
        BlockRepaired = Warning("block-repaired"),
        CertificateNotRenewed = Warning("certificate-not-renewed"),
        ChecksumsLost = Warning("checksums-lost"),
        ControlFailed = Warning("control-failed"),
        DaemonDied = Warning("daemon-died"),
        DetachNotRecorded = Warning("detach-not-recorded"),
        DiskNearlyFull = Warning("disk-nearly-full"),
        DiskUnwritable = Warning("disk-unwritable"),
        DrillInconclusive = Warning("drill-inconclusive"),
        Excluded = Warning("excluded"),
        Failover = Warning("failover"),
        HookFailed = Warning("hook-failed"),
        JobFailed = Warning("job-failed"),
        LinkBroken = Warning("link-broken"),
        Lost = Warning("lost"),
        MetadataDiskSlow = Warning("metadata-disk-slow"),
        MetadataLogFailed = Warning("metadata-log-failed"),
        MetadataResigned = Warning("metadata-resigned"),
        NodeDuplicated = Warning("node-duplicated"),
        NodeLags = Warning("node-lags"),
        NodeSilent = Warning("node-silent"),
        NotifyFailed = Warning("notify-failed"),
        NotifySkipped = Warning("notify-skipped"),
        Outdated = Warning("outdated"),
        Rebuild = Warning("rebuild"),
        RebuildWaits = Warning("rebuild-waits"),
        Released = Warning("released"),
        RemoteAccessExpires = Warning("remote-access-expires"),
        ReplicaDamaged = Warning("replica-damaged"),
        ReplicaFailed = Warning("replica-failed"),
        ReplicaOutOfSync = Warning("replica-out-of-sync"),
        ScrubRepaired = Warning("scrub-repaired"),
        ServiceFailed = Warning("service-failed"),
        ServiceNotMoved = Warning("service-not-moved"),
        SnapshotDamaged = Warning("snapshot-damaged"),
        SnapshotDropped = Warning("snapshot-dropped"),
        SnapshotMissed = Warning("snapshot-missed"),
        SnapshotNotCopied = Warning("snapshot-not-copied"),
        SnapshotUnreadable = Warning("snapshot-unreadable"),
        SnapshotUnsynced = Warning("snapshot-unsynced"),
        StandbyDiverged = Warning("standby-diverged"),
        StandbyFailed = Warning("standby-failed"),
        StandbyPromoted = Warning("standby-promoted"),
        TrialFailed = Warning("trial-failed"),
        VolumeDemoted = Warning("volume-demoted"),
        VolumeLeft = Warning("volume-left");

    public static readonly EventKind
        Attached = Note("attached"),
        AuthorityRotated = Note("authority-rotated"),
        BackupDone = Note("backup-done"),
        Configured = Note("configured"),
        DaemonStarted = Note("daemon-started"),
        DaemonStopped = Note("daemon-stopped"),
        Detached = Note("detached"),
        DiskAdded = Note("disk-added"),
        DiskRemoved = Note("disk-removed"),
        DrillAborted = Note("drill-aborted"),
        DrillArmed = Note("drill-armed"),
        DrillArming = Note("drill-arming"),
        DrillBaseline = Note("drill-baseline"),
        DrillBegun = Note("drill-begun"),
        DrillEnded = Note("drill-ended"),
        DrillInSync = Note("drill-in-sync"),
        DrillProven = Note("drill-proven"),
        DrillRefused = Note("drill-refused"),
        DrillStarted = Note("drill-started"),
        DrillUndone = Note("drill-undone"),
        DrillVerdict = Note("drill-verdict"),
        Hook = Note("hook"),
        JobBegan = Note("job-began"),
        JobDone = Note("job-done"),
        KeyRotated = Note("key-rotated"),
        LocalAgain = Note("local-again"),
        NodeBegun = Note("node-begun"),
        NodeMoved = Note("node-moved"),
        NodeRemoved = Note("node-removed"),
        NotifyTest = Note("notify-test"),
        OrphanRemoved = Note("orphan-removed"),
        RemoteCall = Note("remote-call"),
        RemoteRefused = Note("remote-refused"),
        Request = Note("request"),
        RequestFailed = Note("request-failed"),
        Resumed = Note("resumed"),
        ScrubDifference = Note("scrub-difference"),
        Scrubbed = Note("scrubbed"),
        ServiceMoved = Note("service-moved"),
        ServiceStopped = Note("service-stopped"),
        Shared = Note("shared"),
        SnapshotAbandoned = Note("snapshot-abandoned"),
        SnapshotAdopted = Note("snapshot-adopted"),
        SnapshotCopied = Note("snapshot-copied"),
        SnapshotCreated = Note("snapshot-created"),
        SnapshotDeleted = Note("snapshot-deleted"),
        StandbyCreated = Note("standby-created"),
        TrialPassed = Note("trial-passed"),
        Unshared = Note("unshared"),
        VolumeCreated = Note("volume-created"),
        VolumeDeleted = Note("volume-deleted"),
        VolumeMoved = Note("volume-moved"),
        VolumeRenamed = Note("volume-renamed");

    // Notes that end a trouble.
    public static readonly EventKind
        AuthorityRenewed = Note("authority-renewed", ends: AuthorityNotRenewed),
        BackupCurrent = Note("backup-current", ends: BackupOverdue),
        BackupRescheduled = Note("backup-rescheduled", ends: BackupStranded),
        BackupResumed = Note("backup-resumed", ends: BackupFailed),
        CertificateRenewed = Note("certificate-renewed", ends: CertificateNotRenewed),
        DiskHasRoom = Note("disk-has-room", ends: DiskNearlyFull),
        DiskNotFull = Note("disk-not-full", ends: DiskFull),
        DiskWritable = Note("disk-writable", ends: DiskUnwritable),
        HostBack = Note("host-back", ends: HostSilent),
        LinkRestored = Note("link-restored", ends: LinkBroken),
        MetadataDiskFast = Note("metadata-disk-fast", ends: MetadataDiskSlow),
        MetadataHasLeader = Note("metadata-has-leader", ends: MetadataNoLeader),
        MetadataLogRecovered = Note("metadata-log-recovered", ends: MetadataLogFailed),
        NodeCaughtUp = Note("node-caught-up", ends: NodeLags),
        NodeHeard = Note("node-heard", ends: NodeSilent),
        NotifyResumed = Note("notify-resumed", ends: NotifyFailed),
        QuorumRestored = Note("quorum-restored", ends: QuorumLost),
        Regrouped = Note("regrouped", ends: Excluded),
        ReplicaInSync = Note("replica-in-sync", ends: ReplicaOutOfSync),
        ReplicaRecovered = Note("replica-recovered", ends: ReplicaFailed),
        ServiceRunning = Note("service-running", ends: ServiceFailed),
        SnapshotResumed = Note("snapshot-resumed", ends: SnapshotMissed),
        StandbyResumed = Note("standby-resumed", ends: StandbyFailed),
        TakenOver = Note("taken-over", ends: Failover),
        TrialRecovered = Note("trial-recovered", ends: TrialFailed);

    /// <summary>The kind of a <see cref="ControlNote"/> that is only shown, and is no event.</summary>
    public static readonly EventKind None = new("", EventSeverity.Note);

    public static IReadOnlyCollection<EventKind> All => s_byName.Values;

    /// <summary>
    /// The kind of a stored or received event. One that only a newer release knows is a warning, so that
    /// nobody misses it.
    /// </summary>
    public static EventKind Named(string name) =>
        name.Length == 0 ? None : s_byName.GetValueOrDefault(name) ?? new(name, EventSeverity.Warning);

    public static EventSeverity SeverityOf(string name) => Named(name).Severity;

    /// <summary>The kind of event that ends a trouble; null for none.</summary>
    public static EventKind? EndOf(EventKind trouble) => All.FirstOrDefault(kind => kind.Ends == trouble);

    private static EventKind Critical(string name) => Declare(new(name, EventSeverity.Critical));

    private static EventKind Warning(string name) => Declare(new(name, EventSeverity.Warning));

    private static EventKind Note(string name, EventKind? ends = null) =>
        Declare(new(name, EventSeverity.Note, ends));

    private static EventKind Declare(EventKind kind)
    {
        s_byName.Add(kind.Name, kind);
        return kind;
    }
}
