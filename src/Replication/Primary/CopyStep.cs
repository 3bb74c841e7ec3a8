namespace Ublk.Replication.Primary;

/// <summary>The steps of a copy.</summary>
internal enum CopyStep : byte
{
    /// <summary>Nothing is known of the region yet.</summary>
    None,
    /// <summary>Source and targets send their digests.</summary>
    Comparing,
    /// <summary>The source gets blocks from a witness, in place of those that it cannot vouch for.</summary>
    Outvoting,
    /// <summary>Targets get what they lack.</summary>
    Pushing,
    /// <summary>Targets get all of a region that is new to them, or all its changed blocks.</summary>
    PushingAll,
    /// <summary>What was pushed is read at the targets.</summary>
    ReadingBack,
    /// <summary>Targets get what they lack, and further repairs are needed.</summary>
    Mending,
}
