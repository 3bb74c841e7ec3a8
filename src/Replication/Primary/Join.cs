using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>The progress of a replica that connected while the volume serves.</summary>
internal enum JoinStage : byte
{
    /// <summary>It is asked for its promise.</summary>
    Claiming,
    /// <summary>It is told the configuration.</summary>
    Configuring,
    /// <summary>It waits for a source.</summary>
    Waiting,
    /// <summary>Its missing regions are being determined.</summary>
    Comparing,
    /// <summary>It records the epoch's start, and what it misses.</summary>
    Starting,
    /// <summary>It follows the stream while its missing regions are copied.</summary>
    Copying,
}

/// <summary>A replica that is joining the stream and catching up.</summary>
internal sealed class Join(JoinStage stage)
{
    /// <summary>The current stage.</summary>
    public JoinStage Stage { get; set; } = stage;

    /// <summary>The claim received so far, while it is asked for its promise.</summary>
    public ReplicaClaim? Claim { get; set; }

    /// <summary>Its state when the session opened, if it had already promised to this writer.</summary>
    public Standing? Standing { get; init; }

    /// <summary>Last number that it and the volume have in common.</summary>
    public ulong Common { get; set; }

    /// <summary>Whether it failed to bring data to stable media.</summary>
    public bool HasFailed { get; set; }

    /// <summary>The replica that it is compared with.</summary>
    public int Source { get; set; } = -1;

    /// <summary>Pages of versions that were compared.</summary>
    public int Pages { get; set; }

    /// <summary>Regions that it misses, as far as is known.</summary>
    public GrainMap? Missing { get; set; }

    /// <summary>Those regions as sent to the replica, which adds its earlier claims itself.</summary>
    public MissingRun[] MissingRuns =>
        [.. Missing!.EachRun().Select(run => new MissingRun(run.First, run.Count, default, default))];

    /// <summary>The missing regions that it has reported; null before its report.</summary>
    public CopyBacklog? Backlog { get; set; }

    /// <summary>The search for holes among them; null before its report.</summary>
    public HoleSurvey? Survey { get; set; }

    /// <summary>What comparing its regions has shown; null before the first copy.</summary>
    public RewriteStreak? Rewrites { get; set; }

    /// <summary>Whether its list of missing regions is complete.</summary>
    public bool IsListed { get; set; }

    /// <summary>
    /// Missing regions past the end of the volume: the replica has already grown, under a configuration that
    /// is not in force yet.
    /// </summary>
    public List<MissingRun> BehindEnd { get; } = [];

    /// <summary>Whether nothing is missing any more.</summary>
    public bool IsWhole => IsListed && BehindEnd.Count == 0 && Backlog!.Missing.Count == 0;

    /// <summary>Regions that a source could not read; another one is asked next.</summary>
    public Dictionary<int, int> Unreadable { get; } = [];

    /// <summary>Regions that it has yet to confirm as whole, by request ID.</summary>
    public Dictionary<uint, int> Closing { get; } = [];

    /// <summary>Adds a part of its list of missing regions.</summary>
    /// <param name="regions">Regions of the volume.</param>
    public void AddMissing(scoped in ClaimEntries entries, int regions)
    {
        Backlog ??= new CopyBacklog(new GrainMap(regions));
        foreach (MissingRun run in entries.Missing)
        {
            Miss(run, regions);
        }

        IsListed = !entries.HasMore;
    }

    /// <summary>The volume may have grown.</summary>
    /// <param name="regions">Its regions now.</param>
    public void Grow(int regions)
    {
        Missing?.Grow(regions);
        Backlog?.Grow(regions);
        MissingRun[] behind = [.. BehindEnd];
        BehindEnd.Clear();
        foreach (MissingRun run in behind)
        {
            Miss(run, regions);
        }
    }

    private void Miss(MissingRun run, int regions)
    {
        Backlog!.Missing.AddWithin(run.FirstRegion, run.Count);
        Backlog.New.AddWithin(run.FirstRegion, run.OldEpoch.Value == 0 ? run.Count : 0);
        long behind = Math.Min(run.Count, run.FirstRegion + run.Count - regions);
        if (behind > 0)
        {
            BehindEnd.Add(run with { FirstRegion = run.FirstRegion + run.Count - behind, Count = behind });
        }
    }

    /// <summary>
    /// Marks the regions of a version page as missing that the source misses too: the source does not know
    /// their current versions.
    /// </summary>
    public void Miss(GrainMap source, int page)
    {
        int end = Math.Min(source.Grains, (page + 1) * MessageLimits.RegionsPerVersionPage);
        for (int region = source.NextIn(page * MessageLimits.RegionsPerVersionPage); region < end;
            region = source.NextIn(region + 1))
        {
            Missing!.AddWithin(region, 1);
        }
    }

    /// <summary>Marks the regions that an operation touches as missing.</summary>
    public void Miss(in WindowOperation operation)
    {
        (int first, int last) = StoreFormat.RegionsOf(operation.OffsetBytes, operation.LengthBytes);
        Missing!.Add(first, last - first + 1);
    }

    /// <summary>
    /// Marks as missing the operations that the source may not have received when it reports its versions:
    /// the source's session may have been reopened.
    /// </summary>
    public void Miss(WriteWindow window, ulong applied)
    {
        for (ulong sequence = Math.Max(window.Base, applied + 1); sequence < window.Next; sequence++)
        {
            Miss(window[sequence]);
        }
    }
}

/// <summary>A replica's state in this epoch.</summary>
/// <param name="Applied">A.</param>
/// <param name="Durable">D.</param>
/// <param name="IsReconciled">Whether it shares this epoch's history and is sound.</param>
/// <param name="IsCurrent">Whether nothing is missing.</param>
internal sealed record Standing(ulong Applied, ulong Durable, bool IsReconciled, bool IsCurrent);
