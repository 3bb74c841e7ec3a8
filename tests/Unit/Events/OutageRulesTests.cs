using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Monitoring.Notify;
using Ublk.Tests.Unit.Monitoring;
using Xunit;

namespace Ublk.Tests.Unit.Events;

/// <summary>What a receiver hears of the events that follow from a silent node.</summary>
public sealed class OutageRulesTests
{
    private static readonly ClusterState s_state = new LargeCluster(
        30, 5, hasTrouble: false, (volume, _) => volume with { Failover = FailoverPolicy.Manual })
        .Snapshot().State;

    private static readonly NodeRecord s_host = s_state.Node(s_state.Volumes[0].Attachment!.Node)!;
    private static readonly NodeRecord s_dead = s_state.Node(s_state.Volumes[0].Replicas[1].Node)!;
    private static readonly string[] s_volumes = VolumesOn(s_host), s_stopped = VolumesOn(s_dead);

    private Outages _outages = new(s_state, [s_dead]);
    private OutageRules _rules = new(s_host.Name, EventSeverity.Warning);

    [Theory]
    [InlineData(EventSeverity.Warning)]
    [InlineData(EventSeverity.Critical)]
    internal void ADeadHostIsOneCriticalNoticeAndItsReturnAnother(EventSeverity least)
    {
        _rules = new(s_host.Name, least);
        Notice silent = Judge(EventKinds.NodeSilent, s_dead.Name)!;
        Assert.Equal("critical", silent.Severity);
        Assert.Matches($@"^\[critical\] .* run 'qublk node takeover {s_dead.Name}'$", silent.Text);
        Assert.Empty(Heard(EventKinds.HostSilent, s_stopped));
        Assert.Empty(Heard(EventKinds.ReplicaOutOfSync, s_volumes));

        _outages = new(s_state, []);
        Assert.NotNull(Judge(EventKinds.NodeHeard, s_dead.Name));
        Assert.Empty(Heard(EventKinds.HostBack, s_stopped));
        Assert.Empty(Heard(EventKinds.ReplicaInSync, s_volumes));
    }

    [Fact]
    public void AHostThatReturnsTellsOnceOfItsLostVolumes() =>
        Assert.Equal([s_volumes[0]], Heard(EventKinds.Lost, s_volumes));

    [Fact]
    public void AReceiverOfNotesGetsEveryEvent()
    {
        _rules = new(s_host.Name, EventSeverity.Note);
        Assert.Equal("warning", Judge(EventKinds.NodeSilent, s_dead.Name)!.Severity);
        Assert.Equal(s_stopped, Heard(EventKinds.HostSilent, s_stopped));
        Assert.Equal(s_volumes, Heard(EventKinds.ReplicaOutOfSync, s_volumes));
    }

    [Fact]
    public void FurtherHarmIsToldOnceWithItsEnd()
    {
        Assert.Equal([s_volumes[0]], Heard(EventKinds.QuorumLost, s_volumes), StringComparer.Ordinal);
        Assert.Equal([s_volumes[0]], Heard(EventKinds.QuorumRestored, s_volumes), StringComparer.Ordinal);
    }

    [Fact]
    public void TroublesWithAnotherCauseAreTold()
    {
        Assert.Empty(Heard(EventKinds.ReplicaOutOfSync, s_volumes));
        Assert.Equal(s_volumes, Heard(EventKinds.ReplicaOutOfSync, s_volumes));
        Assert.Equal(s_volumes, Heard(EventKinds.ReplicaInSync, s_volumes));
        Assert.Equal(s_volumes, Heard(EventKinds.Failover, s_volumes));
        Assert.Equal(s_volumes, Heard(EventKinds.ReplicaDamaged, s_volumes));
        _outages = new(s_state, []);
        Assert.Equal(s_volumes, Heard(EventKinds.QuorumLost, s_volumes));
    }

    [Fact]
    public void ATroubleThatOutlastsTheSilenceIsToldLate()
    {
        Assert.Empty(Heard(EventKinds.ReplicaOutOfSync, s_volumes));
        DateTimeOffset back = LargeCluster.Now.AddHours(1);
        Assert.Empty(_rules.Outlasting(_outages, back));
        _outages = new(s_state, []);
        Assert.Empty(_rules.Outlasting(_outages, back.AddMinutes(4)));
        Assert.Empty(Heard(EventKinds.ReplicaInSync, s_volumes[1..]));
        Assert.Equal(
            s_volumes[0], Assert.Single(_rules.Outlasting(_outages, back + OutageRules.Recovery)).Subject);
        Assert.False(_rules.IsWatching);
        Assert.NotNull(Judge(EventKinds.ReplicaInSync, s_volumes[0]));
    }

    private static string[] VolumesOn(NodeRecord node)
    {
        string[] names = [.. s_state.Volumes
            .Where(one => one.Attachment?.Node == node.Id && one.Replicas.Any(at => at.Node == s_dead.Id))
            .Select(one => one.Name)];
        return names.Length > 1 ? names : throw new InvalidOperationException($"{node.Name} has too few");
    }

    private string[] Heard(EventKind kind, string[] subjects) =>
        [.. subjects.Where(subject => Judge(kind, subject) is not null)];

    private Notice? Judge(EventKind kind, string subject) => _rules.Judge(
        Notice.Of("c", new AuditRecord
        {
            Seq = 1, PreviousSha256 = "", At = LargeCluster.Now, BoottimeNs = 0, BootId = "", Node = "a",
            DaemonNonce = 1, Kind = kind.Name, Subject = subject, Text = "it has happened",
        }),
        _rules.NeedsOutages(kind) ? _outages : null, LargeCluster.Now);
}
