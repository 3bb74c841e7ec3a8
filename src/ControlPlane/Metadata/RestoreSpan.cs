namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// The part of a volume's history in which a rollback, a clone or an import has written. A replica that
/// stopped within it holds a mixture.
/// </summary>
/// <param name="Epoch">The epoch of its last write.</param>
/// <param name="Sequence">The sequence of that write.</param>
/// <param name="Restore">What the volume's record had meanwhile, as it had the next.</param>
internal sealed record RestoreSpan(ulong Epoch, ulong Sequence, RestoreRecord? Restore, string? Filling)
{
    /// <summary>How many a volume remembers.</summary>
    public const int MostKept = 8;

    /// <summary>Whether a replica at a position may have some of these writes, and lack others.</summary>
    public bool IsUnfinishedAt(ulong epoch, ulong sequence, bool isResyncing) =>
        epoch >= (Restore?.FirstEpoch ?? 0) &&
        (epoch < Epoch || (epoch == Epoch && (sequence < Sequence || isResyncing)));
}

/// <summary>Remembers a span before its volume is declared complete.</summary>
/// <param name="Owner">The ID of that volume.</param>
internal sealed record RecordRestore(string Owner, RestoreSpan Span) : ClusterCommand;
