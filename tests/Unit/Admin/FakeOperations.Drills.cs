using Ublk.Node.Audit;
using Ublk.Node.Contracts;
using Ublk.Node.Daemon;

namespace Ublk.Tests.Unit.Admin;

/// <content>Drills and audit logs.</content>
internal sealed partial class FakeOperations : IDrillOperations
{
    private static readonly DrillsView s_drills = new([], [], []);

    private static readonly DrillView s_drill = new()
    {
        Id = "20260101-000000-abcd", Scenario = "fence", Level = 1, Coordinator = "a", Stage =
            DrillStage.Active,
        Affected = [], Prechecks = [],
    };

    /// <summary>All that a server needs. Without a node, the audit log writes nothing.</summary>
    public AdminServices Services => new(this, this, this, this, this, this, this,
        new AuditLog("/nonexistent", new AuditLimits(), TimeProvider.System));

    public Task<AuditPage> AuditAsync(
        string node, AuditRequest request, CancellationToken cancellationToken) =>
            DoAsync($"audit {node}", new AuditPage([], HasMore: false, AuditChain.Start), cancellationToken);

    public Task<WhatIfView> PlanAsync(string? without, CancellationToken cancellationToken) =>
        DoAsync($"what if {without}", new WhatIfView(IsSafe: true, []), cancellationToken);

    public Task<DrillView> StartAsync(
        DrillRequest request, Caller caller, CancellationToken cancellationToken) =>
        DoAsync($"drill {request.Scenario} {(request.IsDryRun ? "dry" : request.Confirm)}",
            s_drill with { Level = 3, Node = request.Node }, cancellationToken);

    public Task<DrillsView> ListAsync(CancellationToken cancellationToken) =>
        DoAsync("drills", s_drills, cancellationToken);

    public Task<DrillView> ViewAsync(string drill) => Task.FromResult(s_drill);

    public Task<DrillView> ProbeAsync(string drill, ProbeResult result) =>
        DoAsync("probe", s_drill, CancellationToken.None);

    public Task<FilePart> ReadAsync(
        string drill, string file, ulong offset, CancellationToken cancellationToken) =>
            DoAsync($"read {file}", new FilePart(""), cancellationToken);

    public Task<DrillsView> StopAsync(DrillStop request, CancellationToken cancellationToken) =>
        DoAsync("stop drill", s_drills, cancellationToken);

    public Task<DrillsView> AllowAsync(CancellationToken cancellationToken) =>
        DoAsync("allow drills", s_drills, cancellationToken);

    public Task<DrillsView> CleanAsync(CancellationToken cancellationToken) =>
        DoAsync("clean drills", s_drills, cancellationToken);
}
