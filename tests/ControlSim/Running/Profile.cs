namespace Ublk.ControlSim;

/// <summary>A kind of history. Each seed uses only some of its verbs and faults.</summary>
internal sealed record Profile(string Name, Verb[] Verbs)
{
    public static Profile[] All { get; } =
    [
        new("replicas", [.. VolumeVerbs.Replicas, .. VolumeVerbs.Attachments]),
        new("nodes", [.. VolumeVerbs.Replicas, .. NodeVerbs.All]),
        new("moves", VolumeVerbs.Moves) { Faults = Fault.Mostly("kill", "pull disk"), IsStormy = true },
        new("damage", [.. VolumeVerbs.Replicas, .. VolumeVerbs.Attachments, .. NodeVerbs.All])
        {
            PrepareAsync = VolumeVerbs.FindDamageAsync, Faults = Fault.Mostly("rot"),
        },
        new("volumes",
            [.. VolumeVerbs.Volumes, .. VolumeVerbs.Replicas, .. VolumeVerbs.Attachments, .. NodeVerbs.All]),
        new("snapshots", [.. SnapshotVerbs.All, .. SnapshotVerbs.All, .. VolumeVerbs.Attachments])
        {
            PrepareAsync = SnapshotVerbs.PrepareAsync, Faults = DataFaults.All, Subject = "Snapshots",
        },
        new("copies",
            [.. SnapshotVerbs.All, .. VolumeVerbs.Volumes, .. VolumeVerbs.Replicas, .. NodeVerbs.All])
        {
            PrepareAsync = SnapshotVerbs.PrepareAsync, Faults = DataFaults.All, Subject = "Snapshots",
        },
        new("schedules", [.. ScheduleVerbs.All, .. SnapshotVerbs.All])
        {
            OwnVerbs = BackupVerbs.All, PrepareAsync = ScheduleVerbs.PrepareAsync, Faults = DataFaults.All,
            Subject = "Snapshots",
        },
        new("standbys",
            [.. StandbyVerbs.All, .. StandbyVerbs.All, .. SnapshotVerbs.All, .. VolumeVerbs.Volumes])
        {
            PrepareAsync = StandbyVerbs.PrepareAsync, Faults = DataFaults.All, Subject = "Standbys",
            Clusters = 2,
        },
        new("nvme",
        [
            .. NvmeVerbs.All, .. NvmeVerbs.All, .. VolumeVerbs.Attachments, .. VolumeVerbs.Attachments,
            .. VolumeVerbs.Volumes, .. NodeVerbs.All,
        ])
        {
            PrepareAsync = NvmeVerbs.PrepareAsync, Faults = NvmeVerbs.Faults, Subject = "Nvme",
        },
        new("failovers", [.. VolumeVerbs.Attachments, .. FailoverVerbs.All])
        {
            OwnVerbs = FailoverVerbs.All, PrepareAsync = FailoverVerbs.PrepareAsync,
            Faults = FailoverVerbs.Faults, Subject = "Failovers", WitnessOneIn = 3,
        },
        new("drains", [.. VolumeVerbs.Replicas, .. VolumeVerbs.Attachments, .. SnapshotVerbs.All])
        {
            OwnVerbs = DrainVerbs.All, PrepareAsync = SnapshotVerbs.PrepareAsync, Subject = "Drains",
            Faults = [Fault.Link, Fault.FailedLog, Fault.FailedLog],
        },
        new("recovery", [.. VolumeVerbs.Replicas, .. VolumeVerbs.Attachments, .. SnapshotVerbs.All])
        {
            OwnVerbs = RecoveryVerbs.All, PrepareAsync = SnapshotVerbs.PrepareAsync, Subject = "Recovery",
        },
        new("links", [.. VolumeVerbs.Replicas, .. VolumeVerbs.Attachments, .. DrainVerbs.All])
        {
            OwnVerbs = LinkVerbs.All, Subject = "Links", LeastNodes = 4,
        },
        new("services",
            [.. VolumeVerbs.Attachments, .. VolumeVerbs.Volumes, .. NodeVerbs.All, .. ServiceVerbs.All])
        {
            OwnVerbs = ServiceVerbs.All, PrepareAsync = ServiceVerbs.CreateAsync,
            Faults = ServiceVerbs.Faults, Subject = "Services", WitnessOneIn = 3,
        },
        new("laggards", [.. VolumeVerbs.Attachments, .. VolumeVerbs.Replicas])
        {
            PrepareAsync = FailoverVerbs.PrepareAsync, EndAsync = SafetyTrial.RunAsync, Subject = "Laggards",
            Faults = [.. Enumerable.Repeat(SilentFaults.All, 6).SelectMany(faults => faults)], LeastNodes = 4,
        },
        new("encryption", [.. VolumeVerbs.Replicas, .. NodeVerbs.All, .. EncryptionCheck.Verbs])
        {
            OwnVerbs = [.. VolumeVerbs.Moves, .. EncryptionCheck.Verbs], Subject = "Encryption",
            LeastNodes = 4, Encrypts = true,
        },
        new("only-voter", [.. VolumeVerbs.Replicas, .. VolumeVerbs.Attachments, .. SnapshotVerbs.All])
        {
            OwnVerbs = RecoveryVerbs.OfOnlyVoter, PrepareAsync = SnapshotVerbs.PrepareAsync,
            Subject = "OnlyVoter", LeastNodes = 2, MostNodes = 2,
        },
    ];

    /// <summary>The mistakes in the edits of this name are searched for in its histories.</summary>
    public string Subject { get; init; } = "Replicas";

    /// <summary>Whether some of its histories end with <see cref="RecoveryCheck.ForgetMuchAsync"/>.</summary>
    public bool MayForget => Subject is "Snapshots" or "Standbys";

    /// <summary>The verbs that it is about. Each of its histories has some of them.</summary>
    public Verb[] OwnVerbs { get; init; } = [];

    public int Clusters { get; init; } = 1;

    public int LeastNodes { get; init; } = 3;

    public int MostNodes { get; init; } = 5;

    /// <inheritdoc cref="Cluster.Encrypts"/>
    public bool Encrypts { get; init; }

    /// <summary>One in so many of its clusters has a witness.</summary>
    public int WitnessOneIn { get; init; } = 8;

    /// <summary>Whether it has few commands, and long faults that come in pairs.</summary>
    public bool IsStormy { get; init; }

    /// <summary>Those that it has beside the usual ones.</summary>
    public Fault[] Faults { get; init; } = [];

    /// <summary>Runs without faults, once the first cluster has its volumes.</summary>
    public Func<Step, Task> PrepareAsync { get; init; } = _ => Task.CompletedTask;

    /// <summary>Runs when all is settled and checked.</summary>
    public Func<Step, Task> EndAsync { get; init; } = _ => Task.CompletedTask;
}
