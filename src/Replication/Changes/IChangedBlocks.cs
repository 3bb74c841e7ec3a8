namespace Ublk.Replication.Changes;

/// <summary>A record of changed blocks, in memory or in its file.</summary>
internal interface IChangedBlocks
{
    /// <summary>The blocks of a region that may have changed after a position.</summary>
    /// <param name="version">The region's version.</param>
    BlockSet Since(ulong position, int region, ulong version);
}
