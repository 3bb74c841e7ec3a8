namespace Ublk.ControlPlane.Metadata;

/// <summary>What a voter's saved state says of its log, which may have lost entries since.</summary>
/// <param name="AppliedIndex">The last entry that the log had applied.</param>
/// <param name="Voters">The number of voters.</param>
internal readonly record struct LogHistory(long AppliedIndex, int Voters)
{
    /// <summary>
    /// A log without this entry must not start, because it could elect a leader that lacks commits. No leader
    /// could repair an only voter, so that goes on with what it has.
    /// </summary>
    public long RequiredIndex => Voters > 1 ? AppliedIndex : 0;

    /// <summary>Whether a log that has started may lack commands.</summary>
    /// <param name="foundIndex">Its last entry at the start.</param>
    public bool MayHaveForgotten(long foundIndex, bool isCopy) => foundIndex < AppliedIndex || isCopy;
}
