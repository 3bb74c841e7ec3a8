namespace Ublk.Node.Drills.History;

/// <summary>What the judge found in a history.</summary>
/// <param name="Violations">Proven errors.</param>
/// <param name="Blocks">Blocks with a request.</param>
/// <param name="UndecidedBlocks">Blocks that it could not judge, or that nobody read after a write.</param>
internal sealed record Judgement(IReadOnlyList<Violation> Violations, int Blocks, int UndecidedBlocks);

/// <summary>An error that a history proves.</summary>
/// <param name="Kind">lost-write, stale-read, un-read-value, unknown-value, torn-block or
/// two-writers.</param>
/// <param name="Block">Where.</param>
/// <param name="Text">A sentence with the requests that prove it.</param>
internal sealed record Violation(string Kind, int Block, string Text);

/// <summary>An error that the self-test planted in a copy of the history.</summary>
/// <param name="Kind">As in <see cref="Violation"/>.</param>
/// <param name="Block">Where; null if the history has no place where it could show.</param>
/// <param name="IsFound">Whether the judge named that block.</param>
internal sealed record PlantedError(string Kind, int? Block, bool IsFound);
