namespace Ublk.Replication.Store;

/// <summary>What is wrong with the metadata of a replica. Anything but None means: quarantine it.</summary>
public enum MetadataDamage : byte
{
    /// <summary>Nothing.</summary>
    None,
    /// <summary>A later version of the program wrote it; nothing is damaged.</summary>
    Newer,
    /// <summary>The ring has no record at all.</summary>
    NoRecord,
    /// <summary>A record that is needed is damaged, and later ones are whole: a hole.</summary>
    Hole,
    /// <summary>A record does not follow the one before it.</summary>
    BrokenChain,
    /// <summary>A record is in the wrong slot: a misdirected write.</summary>
    Misplaced,
    /// <summary>More records at the end are damaged than one write could have torn.</summary>
    UnclearTail,
    /// <summary>The live page names a durable record that the ring does not have.</summary>
    LostRecord,
    /// <summary>The vault names a durable record that the ring does not have.</summary>
    VaultAhead,
    /// <summary>The vault cannot be read, so it is unknown whether the ring is complete.</summary>
    NoVault,
    /// <summary>An intact record has invalid content.</summary>
    ImpossibleEntry,
}

/// <summary>A problem found by recovery that needs no quarantine, but should be reported.</summary>
/// <param name="Text">A description of the problem and its location.</param>
/// <param name="OffsetBytes">Offset in the metadata file.</param>
public readonly record struct StoreFinding(string Text, long OffsetBytes);

/// <summary>The result of recovering a replica's metadata.</summary>
public sealed record RecoveryResult
{
    /// <summary>What is wrong; None when the state can be used.</summary>
    public required MetadataDamage Damage { get; init; }

    /// <summary>The state; null when anything is wrong.</summary>
    public MetadataState? State { get; init; }

    /// <summary>The position at which the log continues.</summary>
    public LogPosition Position { get; init; }

    /// <summary>A human-readable description of the damage and its location; empty without damage.</summary>
    public string Text { get; init; } = "";

    /// <summary>Number of the record that is damaged or missing; 0 if not applicable.</summary>
    public ulong Record { get; init; }

    /// <summary>Its offset in the metadata file.</summary>
    public long OffsetBytes { get; init; }

    /// <summary>Whether the last write was torn, which is normal after a crash.</summary>
    public bool HasTornTail { get; init; }

    /// <summary>Problems to report that do not prevent using the replica.</summary>
    public IReadOnlyList<StoreFinding> Findings { get; init; } = [];

    /// <summary>What the newest record of the vault says; null when it has none.</summary>
    public VaultContent? Vault { get; init; }
}
