using System.Text.Json.Serialization;

namespace Ublk.ControlPlane.Metadata;

/// <summary>A filesystem on which a node stores replicas.</summary>
/// <param name="Name">Unique within its node.</param>
/// <param name="Path">Where it is mounted; null for the first disk, which is the data directory.</param>
internal sealed record DiskRecord(string Name, string? Path)
{
    public const string FirstName = "data";

    public const int MaxOfNode = 64;

    /// <summary>What a node has until its disks are changed.</summary>
    public static IReadOnlyList<DiskRecord> Usual { get; } = [new(FirstName, null)];

    /// <summary>The kind of disk, which a volume may ask for; null for none.</summary>
    public string? Class { get; init; }

    /// <summary>Whether it gets no new replicas, and those that it has are to move.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsDraining { get; init; }

    /// <summary>Whether it was inherited from a replaced node, and not added since.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool AwaitsAdoption { get; init; }

    /// <summary>Results of its check when it was added.</summary>
    public string? Findings { get; init; }

    /// <summary>A disk's name as a replica stores it: null for the first.</summary>
    public static string? ToStore(string? name) => name == FirstName ? null : name;

    /// <summary>Whether a disk's class is the one that a volume wants; null wants any.</summary>
    public static bool Suits(string? diskClass, string? wanted) => wanted is null || diskClass == wanted;

    public static string? ProblemOfClass(string? name)
    {
        if (name is null)
        {
            return null;
        }

        if (name is "any" or "none")
        {
            return $"'{name}' cannot be the name of a class";
        }

        return ClusterRules.ProblemOfName(name);
    }
}

/// <summary>Replaces a node's disks.</summary>
/// <param name="Version">The expected version of the node's record.</param>
internal sealed record SetDisks(uint Node, ulong Version, IReadOnlyList<DiskRecord> Disks) : ClusterCommand
{
    /// <summary>The disk that was found at a new path, and keeps its replicas; null for none.</summary>
    public string? Moved { get; init; }
}
