using System.Collections.Immutable;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Peers;

/// <summary>What a node reports of the work that it does for the cluster. Any thread.</summary>
internal sealed class NodeWork
{
    private ImmutableList<AttachmentHold> _holds = [];

    public IReadOnlyList<JobProgressReport> Jobs { get; set; } = [];

    /// <summary>The job of its backup scheduler; null for none.</summary>
    public JobProgressReport? Backup { get; set; }

    public IReadOnlyList<ControlNote> Notes { get; set; } = [];

    /// <summary>Null for none.</summary>
    public IReadOnlyList<ServiceStatus>? Services { get; set; }

    public void Hold(AttachmentHold hold) => ImmutableInterlocked.Update(ref _holds, all => all.Add(hold));

    public void Release(AttachmentHold hold) =>
        ImmutableInterlocked.Update(ref _holds, all => all.Remove(hold));

    public NodeReport AddTo(NodeReport report) => report with
    {
        Jobs = Backup is { } backup ? [.. Jobs, backup] : Jobs, Holds = _holds,
        Control = [.. report.Control ?? [], .. Notes], Services = Services,
    };
}
