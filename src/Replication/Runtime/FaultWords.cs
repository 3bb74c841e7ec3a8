namespace Ublk.Replication.Runtime;

/// <summary>Names a full disk, which a writer cannot tell from a faulty one by its answers.</summary>
public static class FaultWords
{
    private const string Full = "its disk is full";

    /// <summary>Puts the cause before the text of a problem, once.</summary>
    /// <param name="fault">What the replica's own node knows.</param>
    /// <param name="problem">What failed.</param>
    public static string Explain(this ReplicaFault fault, string problem) =>
        fault != ReplicaFault.NoSpace || problem.Contains(Full, StringComparison.Ordinal)
            ? problem : $"{Full}; {problem}";
}
