using Ublk.Tests.Simulation.Network;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation;

/// <summary>Something that happens to the nodes, from time to time.</summary>
internal enum FaultKind
{
    /// <summary>A process is killed, and started again.</summary>
    KillProcess,
    /// <summary>A host loses power, and comes back.</summary>
    LosePower,
    /// <summary>All hosts lose power at once.</summary>
    LosePowerEverywhere,
    /// <summary>All processes are killed at once.</summary>
    KillEverywhere,
    /// <summary>A process is frozen for a while.</summary>
    Freeze,
    /// <summary>The link from one host to another is cut, in one direction, for a while.</summary>
    Cut,
    /// <summary>A host is cut off from all others for a while.</summary>
    Isolate,
    /// <summary>A session is reset.</summary>
    ResetSession,
    /// <summary>A disk is lost and replaced.</summary>
    ReplaceDisk,
    /// <summary>Another node wants to be the writer.</summary>
    SwitchWriter,
    /// <summary>Two nodes want to be the writer at once, maybe with the same epoch.</summary>
    TwoCandidates,
    /// <summary>The cluster metadata forgets its last command.</summary>
    ForgetCommand,
    /// <summary>The set of replicas is changed.</summary>
    ChangeMembers,
    /// <summary>The volume is made larger.</summary>
    Grow,
    /// <summary>The replicas are compared. Not a fault, but any difference would be a bug.</summary>
    Scrub,
    /// <summary>
    /// A host misses the last writes. Then one that has them loses its memory, another is unreachable, and a
    /// node tries to attach the volume with the remaining replicas.
    /// </summary>
    Corner,
    /// <summary>
    /// Bits flip on one replica's disk, or one of its next writes is dropped or misdirected.
    /// </summary>
    Rot,
}

/// <summary>
/// The world of a history, drawn entirely from its seed. Each fault is on or off, with a random frequency
/// (swarm testing: a fault that would hide another is absent in half of the histories).
/// </summary>
internal sealed partial record SimulationOptions
{
    private static readonly int s_kinds = Enum.GetValues<FaultKind>().Length;

    private int[] _weights = new int[s_kinds];

    /// <summary>The seed.</summary>
    public required ulong Seed { get; init; }

    /// <summary>What its faults are aimed at.</summary>
    public HistoryKind Kind { get; init; }

    /// <summary>When the faults end, if they keep the host from finishing its work.</summary>
    public long FaultsLimitNs { get; init; } = 60 * LatencyModel.Second;

    /// <summary>N.</summary>
    public int Replicas { get; init; } = 3;

    /// <summary>W.</summary>
    public int WriteQuorum { get; init; } = 2;

    /// <summary>Hosts: those of the replicas, and maybe one without.</summary>
    public int Nodes { get; init; } = 3;

    /// <summary>Logical block in bytes.</summary>
    public int BlockBytes { get; init; } = 4096;

    /// <summary>What a disk writes as a whole or not at all, in bytes; 0: a logical block.</summary>
    public int AtomicBytes { get; init; }

    /// <summary>Longest time that a request waits in milliseconds; 0 for ever.</summary>
    public int RequestLimitMs { get; init; }

    /// <summary>Size of the volume in bytes, whole regions.</summary>
    public long VolumeBytes { get; init; } = 4 << 20;

    /// <summary>Every write is acknowledged only when it is durable.</summary>
    public bool AcknowledgesDurable { get; init; }

    /// <summary>Whether the window keeps what an absent replica misses.</summary>
    public bool KeepsForAbsent { get; init; }

    /// <summary>How long the host waits for a silent replica that fills the window, in ms.</summary>
    public int SilenceLimitMs { get; init; }

    /// <summary>
    /// How long writes may wait before they are sent to a spare replica. Only odd seeds above a million have
    /// batches, so that the seeds that once found bugs keep their histories.
    /// </summary>
    public int BatchDelayMs => Seed > 1_000_000 && Seed % 2 == 1 ? (int)(Seed % 40) : 0;

    /// <summary>Whether a lost disk is only a lost image. Like batches, only above a million.</summary>
    public bool LosesImages => Seed > 1_000_000 && Seed % 3 != 0;

    /// <summary>
    /// Whether the host often empties regions, and new replicas miss all regions. Also only above a million.
    /// </summary>
    public bool IsThin => Seed > 1_000_000 && Seed % 11 < 4;

    /// <summary>Whether the host must be fenced before a recovery loses its writes, as over NVMe.</summary>
    public bool HasRemoteHost => Seed > 1_000_000 && Seed % 13 < 3 && Kind == HistoryKind.Mixed;

    /// <summary>
    /// Whether a power cut may be a reboot in order or a failed filesystem instead, and files are copied
    /// between two processes. No seed that once found a bug is among these.
    /// </summary>
    public bool HasRemounts => Seed > 2_000_000 && Seed % 17 is >= 6 and <= 11;

    /// <summary>
    /// The bytes a second at which all links count as full, so that the writer relays; null if none does. No
    /// seed that once found a bug is among these.
    /// </summary>
    public long? FullLinkRate => Seed > 3_000_000 && Seed % 19 is 2 or 3 or 7 or 13 or 17 &&
        Kind == HistoryKind.Mixed ? 1L << 14 << (int)(Seed % 14) : null;

    /// <summary>Operations of the write window.</summary>
    public int WindowOperations { get; init; } = 256;

    /// <summary>Bytes of the write window.</summary>
    public long WindowBytes { get; init; } = 4 << 20;

    /// <summary>Bytes by which the window may grow.</summary>
    public long BacklogBytes { get; init; }

    /// <summary>Whether a replica often lacks memory for a long reply, and sometimes for any.</summary>
    public bool IsMemoryScarce { get; init; }

    /// <summary>Records of the metadata ring.</summary>
    public int RingRecords { get; init; } = 256;

    /// <summary>Lease in milliseconds.</summary>
    public int LeaseMs { get; init; } = 2000;

    /// <summary>Clocks differ by at most so many millionths.</summary>
    public int MaxDriftPerMillion { get; init; } = 200;

    /// <summary>The host.</summary>
    public WorkloadOptions Workload { get; init; } = new();

    /// <summary>What may go wrong with a disk.</summary>
    public ImageFaults Image { get; init; } = ImageFaults.None;

    /// <summary>Before this time replicas keep no checksums, as in release 0.5.</summary>
    public long UpgradesAtNs { get; init; }

    /// <summary>
    /// Whether the host reads blocks that were verified before without a copy, as ublk does.
    /// </summary>
    public bool ReadsWithoutCopy { get; init; }

    /// <summary>Pages of checksums that a replica has in memory.</summary>
    public int ChecksumPages { get; init; } = 4;

    /// <summary>How often a write of metadata fails, in a thousand.</summary>
    public int MetadataErrorPermille { get; init; }

    /// <summary>How fast disks are.</summary>
    public LatencyModel Disk { get; init; } = LatencyModel.Disk;

    /// <summary>How fast syncs are.</summary>
    public LatencyModel Sync { get; init; } = LatencyModel.Disk;

    /// <summary>One replica's disk that is slower; −1 for none.</summary>
    public int SlowReplica { get; init; } = -1;

    /// <summary>How fast the network is.</summary>
    public LatencyModel Link { get; init; } = LatencyModel.Network;

    /// <summary>How the network behaves.</summary>
    public NetworkFaults Network { get; init; } = NetworkFaults.None;

    /// <summary>Longest time between two faults in nanoseconds.</summary>
    public long MaxFaultPauseNs { get; init; } = LatencyModel.Second;

    /// <summary>Failed parts return, and a lost writer is replaced, within five times this.</summary>
    public long OutageNs { get; init; } = LatencyModel.Second;

    /// <summary>Time between two background copies; 0 leaves it to each writer.</summary>
    public long CopyIntervalNs { get; init; }

    /// <summary>Rewritten regions in a row after which few are compared; 0: few ever are.</summary>
    public int RewriteStreak { get; init; } = 4;

    /// <summary>Regions that a replica marks at once for a scattered writer.</summary>
    public int AreaRegions { get; init; } = 1;

    /// <summary>Ticks for which a busy replica keeps intents that it could clear.</summary>
    public int KeptPeriods { get; init; }

    /// <summary>Whether any fault happens to nodes.</summary>
    public bool HasFaults => Array.Exists(_weights, weight => weight > 0);

    /// <summary>The faults that happen to nodes, for a message.</summary>
    public string Faults => string.Join(", ", Enum.GetValues<FaultKind>()
        .Where(kind => WeightOf(kind) > 0).Select(kind => $"{kind} {WeightOf(kind)}"));

    /// <summary>How often a fault happens, compared to the others.</summary>
    public int WeightOf(FaultKind kind) => _weights[(int)kind];

    /// <summary>The same with some faults only.</summary>
    /// <param name="kinds">The faults to keep; those that are off stay off.</param>
    public SimulationOptions WithOnly(params FaultKind[] kinds)
    {
        int[] weights = new int[s_kinds];
        foreach (FaultKind kind in kinds)
        {
            weights[(int)kind] = _weights[(int)kind];
        }

        return this with { _weights = weights };
    }

    /// <summary>The fault that happens next.</summary>
    public FaultKind NextFault(SimulationRandom random)
    {
        int sum = 0;
        foreach (int weight in _weights)
        {
            sum += weight;
        }

        int choice = random.Below(sum);
        int kind = 0;
        while ((choice -= _weights[kind]) >= 0)
        {
            kind++;
        }

        return (FaultKind)kind;
    }

    /// <summary>The world of a seed.</summary>
    public static SimulationOptions Draw(HistoryKind kind, ulong seed) => kind switch
    {
        HistoryKind.SecondLoss => Draw(seed).ForSecondLoss(),
        HistoryKind.Witness => Draw(seed).WithWitness(),
        HistoryKind.Rot => Draw(seed, hasRot: true).ForRot(),
        HistoryKind.Growth => Draw(seed).ForGrowth(),
        HistoryKind.Snapshots =>
            Draw(seed).WithOnly(Enum.GetValues<FaultKind>()[..(int)FaultKind.Rot]) with { Kind = kind },
        _ => Draw(seed),
    };

    /// <summary>The world of a seed's mixed history.</summary>
    public static SimulationOptions Draw(ulong seed, bool hasRot = false)
    {
        var random = new SimulationRandom(seed);
        int replicas = random.Chance(500) ? 3 : random.Between(1, 7);
        bool isMajority = random.Chance(600);
        int quorum = isMajority ? replicas / 2 + 1 : random.Between(1, replicas);
        int[] weights = new int[s_kinds];
        for (int kind = 0; kind < (int)FaultKind.Rot; kind++)
        {
            weights[kind] = random.Chance(400) ? 1 << random.Below(5) : 0;
        }

        var checksums = new SimulationRandom(~seed);
        weights[(int)FaultKind.Rot] =
            (checksums.Chance(300) || hasRot) && replicas > 1 ? 1 << checksums.Below(5) : 0;

        long pause = (20 * LatencyModel.Millisecond) << random.Below(8);
        WorkloadOptions workload = Stretched(WorkloadOptions.Draw(random), pause, random);
        return new SimulationOptions
        {
            Seed = seed,
            Replicas = replicas,
            WriteQuorum = quorum,
            Nodes = replicas == 1 || random.Chance(200) ? replicas + 1 : replicas,
            BlockBytes = random.Chance(500) ? 512 : 4096,
            VolumeBytes = (long)random.Between(2, 8) << 20,
            AcknowledgesDurable = random.Chance(100),
            KeepsForAbsent = seed % 2 == 0,
            SilenceLimitMs = seed % 4 < 2 ? 0 : 200,
            WindowOperations = 16 << random.Below(5),
            WindowBytes = 256L << 10 << random.Below(6),
            RewriteStreak = seed % 7 is 1 or 4 ? 0 : 4,
            AreaRegions = seed % 5 < 2 ? 4 : 1,
            KeptPeriods = (int)(seed % 3 * (seed % 97)),
            IsMemoryScarce = seed % 8 is 1 or 6,
            UpgradesAtNs = checksums.Chance(200) ? 1 + checksums.Below(8 * pause) : 0,
            ReadsWithoutCopy = checksums.Chance(500),
            ChecksumPages = checksums.Between(1, 4),
            RingRecords = 256,
            LeaseMs = random.Chance(500) ? 2000 : random.Between(100, 4000),
            MaxDriftPerMillion = random.Chance(300) ? random.Between(1000, 7000) : random.Below(500),
            Workload = workload,
            Image = DrawImage(random),
            MetadataErrorPermille = Rarely(random, 2),
            Disk = DrawLatency(random, LatencyModel.Disk),
            Sync = DrawLatency(random, LatencyModel.Disk),
            SlowReplica = random.Chance(300) ? random.Below(replicas) : -1,
            Link = DrawLatency(random, LatencyModel.Network),
            Network = new NetworkFaults
            {
                ResetPerHundredThousand = Rarely(random, 500),
                LatestNewsNs = LatencyModel.Microsecond << random.Below(22),
                TimeoutNs = (LatencyModel.Second / 4) << random.Below(6),
            },
            MaxFaultPauseNs = pause,
            _weights = weights,
        }.WithBacklogs();
    }

    // Like batches, only above a million. A short window and patience make backlogs common.
    private SimulationOptions WithBacklogs() => Seed <= 1_000_000 || Seed % 5 > 2 ? this : this with
    {
        BacklogBytes = 32L << 10 << (int)(Seed % 7),
        WindowOperations = 4 << (int)(Seed % 5),
        SilenceLimitMs = 200 + (int)(Seed % 11) * 300,
    };

    // Short histories in which rot meets every kind of restart, and regions stay hot for it.
    private SimulationOptions ForRot()
    {
        var random = new SimulationRandom(Seed).Fork();
        int[] weights = [.. _weights];
        weights[(int)FaultKind.Rot] = Replicas > 1 ? Math.Max(4, weights.Sum() / 2) : 0;
        int operations = random.Between(20, 60), depth = Math.Min(Workload.QueueDepth, random.Between(2, 12));
        long pause = random.Between(10, 80) * LatencyModel.Millisecond;
        return this with
        {
            Kind = HistoryKind.Rot,
            FaultsLimitNs = 40 * pause,
            VolumeBytes = (long)random.Between(2, 5) << 20,
            LeaseMs = random.Between(100, 300),
            OutageNs = 2 * pause,
            MaxFaultPauseNs = pause,
            UpgradesAtNs = Math.Min(UpgradesAtNs, 4 * pause),
            KeptPeriods = random.Chance(700) ? 100 : KeptPeriods,
            Network = Network with
            {
                LatestNewsNs = Math.Min(Network.LatestNewsNs, pause), TimeoutNs = 4 * pause,
            },
            Workload = Workload with
            {
                Operations = operations,
                QueueDepth = depth,
                MaxBytes = Math.Min(Workload.MaxBytes, 64 << 10),
                MaxPauseNs = random.Between(5, 20) * pause * depth / operations,
            },
            _weights = weights,
        };
    }

    // The same disks, network and habits of the host, with a replica to spare. Outages and leases are short:
    // waiting costs the simulator as much as working.
    private SimulationOptions ForSecondLoss()
    {
        var random = new SimulationRandom(Seed).Fork();
        int replicas = random.Chance(800) ? 3 : random.Between(4, 5);
        long outage = random.Between(40, 160) * LatencyModel.Millisecond;
        int operations = random.Between(20, 50), depth = Math.Min(Workload.QueueDepth, random.Between(2, 12));
        return this with
        {
            Kind = HistoryKind.SecondLoss,
            Replicas = replicas,
            WriteQuorum = random.Chance(800) ? replicas / 2 + 1 : random.Between(1, replicas - 1),
            Nodes = replicas + (random.Chance(200) ? 1 : 0),
            VolumeBytes = (long)random.Between(2, 4) << 20,
            LeaseMs = random.Between(100, 300),
            OutageNs = outage,
            CopyIntervalNs = outage << random.Below(3),
            MaxFaultPauseNs = outage << random.Below(3),
            KeepsForAbsent = random.Chance(100),
            UpgradesAtNs = Math.Min(UpgradesAtNs, 8 * outage),
            Network = Network with
            {
                LatestNewsNs = Math.Min(Network.LatestNewsNs, outage), TimeoutNs = outage << random.Below(2),
            },
            Workload = Workload with
            {
                Operations = operations,
                QueueDepth = depth,
                MaxBytes = Math.Min(Workload.MaxBytes, 32 << 10),
                MaxPauseNs = random.Between(2, 16) * outage * depth / operations,
            },
            _weights = [.. _weights[..(int)FaultKind.Rot], 0],
        };
    }

    // A host that is done before the first fault has seen nothing: mostly it works while there are faults.
    private static WorkloadOptions Stretched(WorkloadOptions workload, long pause, SimulationRandom random)
    {
        long faults = random.Between(5, 40);
        long stretched = pause * faults * workload.QueueDepth / workload.Operations;
        return random.Chance(800)
            ? workload with { MaxPauseNs = Math.Max(workload.MaxPauseNs, stretched) } : workload;
    }

    private static ImageFaults DrawImage(SimulationRandom random) => new()
    {
        ReadErrorPermille = Rarely(random, 10),
        WriteErrorPermille = Rarely(random, 5),
        NoSpacePermille = Rarely(random, 5),
        SyncErrorPermille = Rarely(random, 5),
        ReadsRace = random.Chance(500),
    };

    private static LatencyModel DrawLatency(SimulationRandom random, LatencyModel usual) => usual with
    {
        UsualNs = usual.UsualNs << random.Below(6),
        SlowPermille = Rarely(random, 30),
        SlowestNs = (20 * LatencyModel.Millisecond) << random.Below(9),
    };

    private static int Rarely(SimulationRandom random, int most) =>
        random.Chance(300) ? random.Between(1, most) : 0;
}
