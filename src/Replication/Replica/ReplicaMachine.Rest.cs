namespace Ublk.Replication.Replica;

/// <content>What a driver must know to leave an idle replica alone.</content>
public sealed partial class ReplicaMachine
{
    /// <summary>Whether work is in flight, or waits for a grant to expire or for room.</summary>
    internal bool NeedsTicks =>
        !IsIdle || _promises.IsAsked || _context.IsFailed || _isDead || _cuts.IsDraining ||
        Checksums.NeedsTicks;

    /// <summary>Whether it has intents, which ticks clear once their writes are safe.</summary>
    internal bool HasIntents => _intents.HotRegions > 0;
}
