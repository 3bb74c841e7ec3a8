namespace Ublk.Node.Contracts;

/// <summary>What an operator can do with drills. It fails like <see cref="IClusterOperations"/>.</summary>
internal interface IDrillOperations
{
    /// <summary>Reads a node's audit log.</summary>
    Task<AuditPage> AuditAsync(string node, AuditRequest request, CancellationToken cancellationToken);

    /// <summary>What would happen if one node died now; null asks about each node.</summary>
    Task<WhatIfView> PlanAsync(string? without, CancellationToken cancellationToken);

    /// <summary>Starts a drill that this node coordinates, unless a precheck refuses it.</summary>
    Task<DrillView> StartAsync(DrillRequest request, Caller caller, CancellationToken cancellationToken);

    Task<DrillsView> ListAsync(CancellationToken cancellationToken);

    /// <summary>A drill that this node coordinates, or did.</summary>
    Task<DrillView> ViewAsync(string drill);

    /// <summary>Passes the result of an operator's program to a drill that this node coordinates.</summary>
    Task<DrillView> ProbeAsync(string drill, ProbeResult result);

    /// <summary>Reads a file of a report, on whichever node it is.</summary>
    Task<FilePart> ReadAsync(string drill, string file, ulong offset, CancellationToken cancellationToken);

    Task<DrillsView> StopAsync(DrillStop request, CancellationToken cancellationToken);

    Task<DrillsView> AllowAsync(CancellationToken cancellationToken);

    /// <summary>Deletes the drill volume that an earlier drill has left.</summary>
    Task<DrillsView> CleanAsync(CancellationToken cancellationToken);
}
