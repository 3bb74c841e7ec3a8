using System.Globalization;
using System.Text;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.Network;
using Ublk.Tests.Simulation.World;
using Ublk.Uring;
using Ublk.Wire.Ids;

namespace Ublk.Tests.Simulation.Cluster;

/// <summary>What all parts of a simulated cluster share.</summary>
internal sealed class ClusterWorld
{
    private const int NotesKept = 400;

    // The first notes usually explain why a history does not converge.
    private readonly List<(long Time, string Text)> _firstNotes = [];
    private readonly Queue<(long Time, string Text)> _notes = new();
    private readonly SimulationRandom _scarcity;

    /// <summary>A world without hosts.</summary>
    /// <param name="options">What may happen in it.</param>
    public ClusterWorld(SimulationOptions options, WorldPools pools)
    {
        Options = options;
        Pools = pools;
        UpgradesAtNs = options.UpgradesAtNs;
        Random = new SimulationRandom(~options.Seed);
        _scarcity = new SimulationRandom(options.Seed);
        int blocks = (int)(options.VolumeBytes / options.BlockBytes);
        Checker = new HistoryChecker(blocks, options.BlockBytes, ReplicaMask.Places, options.WriteQuorum);
        MaxHotGrains = Random.Chance(300) ? 32 : 4096;
        TickNs = (long)Random.Between(2, 20) * LatencyModel.Millisecond;
        RetryNs = Random.Between(1, 50) * LatencyModel.Millisecond;
        if (options.Kind == HistoryKind.Witness)
        {
            TickNs = Math.Min(options.DegradeTimes.SilenceNs / 4, 50 * LatencyModel.Millisecond);
            RetryNs = Math.Min(RetryNs, options.DegradeTimes.ConnectNs);
        }
    }

    public SimulationOptions Options { get; }

    public WorldPools Pools { get; }

    public SimulationRandom Random { get; }

    public SimulationClock Clock => Pools.Clock;

    public SimulatedMemory Memory => Pools.Memory;

    public SimulatedNetwork Network { get; set; } = null!;

    public HistoryChecker Checker { get; }

    /// <summary>How often something that was not synced was lost.</summary>
    public int LostCount { get; private set; }

    public ClusterWatch Watch { get; set; } = null!;

    /// <summary>A disk is being silently corrupted, so replicas are expected to differ.</summary>
    public bool IsDecaying { get; set; }

    /// <summary>Whether a disk may have been silently corrupted.</summary>
    public bool HasRot => IsDecaying || Options.WeightOf(FaultKind.Rot) > 0;

    /// <summary>When replicas begin to get checksums; at the latest when the faults end.</summary>
    public long UpgradesAtNs { get; set; }

    /// <summary>Whether a schedule is played, in which no corruption is excused.</summary>
    public bool IsScripted { get; init; }

    /// <summary>
    /// How often a comparison had to tell a corrupt block without the help of its checksum.
    /// </summary>
    public int UnverifiedRot { get; set; }

    /// <summary>How many reads of the host were not verified, because their blocks had been.</summary>
    public int ZeroCopyReads { get; set; }

    /// <summary>Offsets of 4 KiB blocks that at some time had no intact copy.</summary>
    public HashSet<long> LostBlocks { get; } = [];

    /// <summary>How many batches the writers have begun for spare replicas.</summary>
    public int Batches { get; set; }

    /// <summary>How many missing regions have become whole without intents, as only holes do.</summary>
    public int HolesSkipped { get; set; }

    /// <inheritdoc cref="SimulatedHistory.Backlogs"/>
    public int Backlogs { get; set; }

    /// <summary>How many writes have reached a replica with a payload from its peer.</summary>
    public int RelayedWrites { get; set; }

    /// <summary>The node of each replica that there ever was.</summary>
    public Dictionary<ReplicaId, int> Homes { get; } = [];

    public VolumeId Volume { get; } = new(7);

    public int MaxHotGrains { get; init; }

    /// <summary>How replicas mark and clear intents, scaled to these small volumes.</summary>
    public IntentPolicyOptions Intents => new()
    {
        MaxHotGrains = MaxHotGrains,
        AreaRegions = Options.AreaRegions,
        ScatteredMarks = 1,
        PeriodNs = TickNs,
        KeptPeriods = Options.KeptPeriods,
    };

    public long TickNs { get; }

    public long RetryNs { get; }

    /// <summary>Whether a writer, or its process, has ended.</summary>
    public Func<Writer, bool> IsDead { get; set; } = _ => false;

    /// <summary>Called when a primary changes its stage.</summary>
    public Action<PrimaryHost> OnStageChanged { get; set; } = _ => { };

    /// <summary>Called for every event of a primary.</summary>
    public Action<PrimaryHost> OnPrimaryEvent { get; set; } = _ => { };

    /// <summary>Called when a configuration takes effect.</summary>
    public Action<PrimaryHost> OnConfigurationChanged { get; set; } = _ => { };

    /// <summary>Gives a replica memory for an answer; false when there is none now.</summary>
    /// <param name="lengthBytes">How much.</param>
    public bool TryRentAnswer(int lengthBytes, out IoBuffer buffer)
    {
        const int Long = 128 << 10;
        buffer = default;
        bool isRefused = Options.IsMemoryScarce && _scarcity.Chance(lengthBytes > Long ? 700 : 50);
        return !isRefused && Memory.TryRent(lengthBytes, out buffer);
    }

    /// <summary>A replica has lost what it had not synced.</summary>
    public void Lost(int place)
    {
        LostCount++;
        Checker.Lost(place);
    }

    /// <summary>Keeps a line for the failure report.</summary>
    public void Note(string text)
    {
        if (_firstNotes.Count < NotesKept)
        {
            _firstNotes.Add((Clock.Now, text));
            return;
        }

        if (_notes.Count == NotesKept)
        {
            _ = _notes.Dequeue();
        }

        _notes.Enqueue((Clock.Now, text));
    }

    /// <summary>What happened first, and last.</summary>
    public string Story()
    {
        var story = new StringBuilder();
        foreach ((long time, string text) in _firstNotes.Concat(_notes))
        {
            story.AppendLine(CultureInfo.InvariantCulture, $"{time / 1e6:F3} ms {text}");
        }

        return story.ToString();
    }
}
