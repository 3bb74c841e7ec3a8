namespace Ublk.Replication.Runtime;

/// <summary>How far a replica is, as those see it who speak with it.</summary>
public enum ReplicaStage : byte
{
    /// <summary>Its files are not open: lost, held back, or about to be opened.</summary>
    Closed,
    /// <summary>Open, and not in the volume's stream of operations.</summary>
    Behind,
    /// <summary>In the stream, and being brought what it misses.</summary>
    Resyncing,
    /// <summary>Has everything that was acknowledged.</summary>
    InSync,
    /// <summary>Open, while nobody has the volume attached: what it misses shows when somebody has.</summary>
    Open,
}
