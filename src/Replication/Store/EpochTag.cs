namespace Ublk.Replication.Store;

/// <summary>
/// What a replica notes of an epoch so that marks can name their history (docs/internals/replication.md,
/// section 11). No rule of the replication reads it. It is 0 if an older program has recorded the epoch.
/// </summary>
/// <param name="Bits">Its stored form: <see cref="Writer"/>, and <see cref="FollowsAbsence"/> on top.</param>
internal readonly record struct EpochTag(uint Bits)
{
    private const uint AbsenceBit = 1u << 31;

    /// <summary>
    /// 31 bits of its writer's random nonce. Disks that were put back to an earlier state repeat the number
    /// and the first sequence of an epoch, but not the process that wrote in it.
    /// </summary>
    public uint Writer => Bits & ~AbsenceBit;

    /// <summary>Whether the replica was not in the epoch before this one.</summary>
    public bool FollowsAbsence => (Bits & AbsenceBit) != 0;

    public static EpochTag Of(ulong nonce, bool followsAbsence) =>
        new((uint)nonce & ~AbsenceBit | (followsAbsence ? AbsenceBit : 0));
}
