using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Whether a disk works.</summary>
/// <remarks>openapi.json explains each word.</remarks>
internal enum DiskState
{
    /// <summary>Nothing is known to be wrong.</summary>
    Ok,
    /// <summary>It has no space or no inode left for a new file.</summary>
    Full,
    /// <summary>It refuses to be written.</summary>
    ReadOnly,
    /// <summary>It returns errors, or does not answer.</summary>
    Failing,
    /// <summary>It is not mounted.</summary>
    Missing,
}

/// <summary>What is wrong with the file that holds a disk. The disk still works.</summary>
/// <param name="File">The path of that file.</param>
/// <param name="IsDeleted">
/// True if it was deleted or replaced, so that the disk ends with its mount. Otherwise its loop device takes
/// discards, or has no direct I/O.
/// </param>
internal sealed record DiskFileFault(string File, bool IsDeleted);

/// <summary>A filesystem on which a node stores replicas.</summary>
internal sealed record DiskView
{
    /// <summary>The name of its node.</summary>
    public required string Node { get; init; }

    /// <summary>Its name within the node; "data" is the node's data directory.</summary>
    public required string Name { get; init; }

    /// <summary>Where it is mounted; null if that is unknown.</summary>
    public string? Path { get; init; }

    /// <summary>The kind of disk, which a volume may ask for; null for none.</summary>
    public string? Class { get; init; }

    /// <summary>Whether it gets no new replicas, and those that it has are to move.</summary>
    public bool IsDraining { get; init; }

    /// <summary>True for a disk of a replaced node that was not added again yet; otherwise absent.</summary>
    public bool? AwaitsAdoption { get; init; }

    /// <summary>Whether it works; null while its node does not answer.</summary>
    public DiskState? State { get; init; }

    /// <summary>What is wrong with it; null if nothing is known to be.</summary>
    public string? Problem { get; init; }

    /// <summary>Absent unless it lies in a file, and something is wrong with that.</summary>
    public DiskFileFault? FileFault { get; init; }

    /// <summary>Whether dm-crypt encrypts it; absent if that is unknown.</summary>
    public bool? IsEncrypted { get; init; }

    /// <summary>Its free bytes; 0 if they are unknown.</summary>
    public long FreeBytes { get; init; }

    /// <summary>Its size; 0 if that is unknown.</summary>
    public long TotalBytes { get; init; }

    /// <summary>The free bytes that are promised to no replica; absent for none.</summary>
    public long? KeptFreeBytes { get; init; }

    /// <summary>Bytes that its replicas may still allocate.</summary>
    public long PromisedBytes { get; init; }

    /// <summary>What to do on its node to get reflinks; null unless it is known to have none.</summary>
    public string? ReflinkAdvice { get; init; }

    /// <summary>Number of replicas on it, according to the metadata.</summary>
    public int Replicas { get; init; }

    /// <summary>Results of its check when it was added.</summary>
    public string? Findings { get; init; }

    /// <summary>Whether its node reports that its files cannot be read.</summary>
    public bool IsDead() => State is DiskState.Missing or DiskState.Failing;

    /// <summary>Names it in a sentence.</summary>
    public string Title() =>
        Name == DiskRecord.FirstName ? $"the disk of node {Node}" : $"disk {Name} of node {Node}";
}

/// <summary>A request to add a disk to the asked node, or to change one that it has.</summary>
internal sealed record DiskRequest
{
    /// <summary>The absolute path of a directory on a filesystem of its own.</summary>
    public required string Path { get; init; }

    /// <summary>Its name; null for the last part of the path.</summary>
    public string? Name { get; init; }

    /// <summary>Its class; empty for none; null leaves it as it is.</summary>
    public string? Class { get; init; }

    /// <summary>Whether only to check that the cluster would take it, without a look at the path.</summary>
    public bool IsDryRun { get; init; }

    public static DiskRequest Checked(DiskRequest request)
    {
        RequestRules.Refuse("path", request.Path is ['/', ..] && !request.Path.Any(char.IsControl) ? null
            : $"'{request.Path}' is not an absolute path");
        RequestRules.Refuse("class", request.Class == "" ? null : DiskRecord.ProblemOfClass(request.Class));
        return request with
        {
            Path = System.IO.Path.TrimEndingDirectorySeparator(System.IO.Path.GetFullPath(request.Path)),
            Name = request.Name is null ? null : RequestRules.Name("disk", request.Name),
        };
    }
}
