using Ublk.Uring;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Runtime;

/// <summary>Settings of a volume whose replicas are all in this process.</summary>
public sealed record LocalVolumeOptions
{
    /// <summary>Paths of the images, one per replica: 1 to 7.</summary>
    public required IReadOnlyList<string> Images { get; init; }

    /// <summary>W, 1 to the number of images; 0 for a majority.</summary>
    public int WriteQuorum { get; init; }

    /// <summary>Whether images bypass the page cache.</summary>
    public DirectMode Direct { get; init; }

    /// <summary>The directory for live pages, on a memory filesystem.</summary>
    public required string LiveDirectory { get; init; }

    /// <summary>Whether to open a volume that is, as a whole, older than this boot remembers.</summary>
    public bool AcceptsRollback { get; init; }

    /// <summary>Identifies this process as a writer.</summary>
    public required Writer Writer { get; init; }

    /// <summary>Maximum concurrent host requests.</summary>
    public int MaxRequests { get; init; } = 256;

    /// <summary>The interval of the timer that checks timeouts.</summary>
    public TimeSpan Tick { get; init; } = TimeSpan.FromMilliseconds(50);

    /// <summary>Longest time an orderly stop takes to finish what the host has asked for.</summary>
    public TimeSpan StopLimit { get; init; } = TimeSpan.FromSeconds(20);
}
