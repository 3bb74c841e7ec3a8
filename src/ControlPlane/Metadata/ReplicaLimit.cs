namespace Ublk.ControlPlane.Metadata;

/// <summary>How many replicas a node takes.</summary>
internal static class ReplicaLimit
{
    // Each has a connection and several memory mappings, of which Linux allows 65,530 by default.
    private const int Most = 8000;

    // Six files, and its writer's connection.
    private const int FilesOfReplica = 7;
    private const int OtherFiles = 256;

    /// <summary>The limit of a process that may open so many files.</summary>
    public static int For(long openFiles) =>
        (int)Math.Clamp((openFiles - OtherFiles) / FilesOfReplica, 1, Most);

    /// <summary>Why a node that has reached its limit takes no more, as said of the node.</summary>
    public static string RefusalAt(int limit) => $"has {limit} replicas, the most that " + (limit == Most
        ? "a node takes" : "its limit on open files allows (raise LimitNOFILE of its service)");
}
