using Ublk.Cli;
using Ublk.Cli.Apply;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;
using Ublk.Testing;
using Ublk.Tests.Unit.Admin;
using Xunit;

namespace Ublk.Tests.Unit.Apply;

/// <summary>
/// What is planned for a cluster of a, b, c and d, with 100 GiB free on each. Its volume web has 10 GiB on
/// a, b and c, and is a block device on a.
/// </summary>
public sealed class ApplyPlannerTests
{
    private static readonly VolumeView s_web = Samples.Volume() with
    {
        Failover = FailoverPolicy.Manual,
        Replicas = [Replica(1, "a"), Replica(2, "b"), Replica(3, "c")],
        Attachment = Samples.Volume().Attachment! with { Nbd = null, Requested = new() { Ublk = true } },
    };

    private static readonly ClusterView s_cluster = Samples.Cluster() with
    {
        Nodes = Nodes(100L << 30, "a", "b", "c", "d"), Volumes = [s_web], Jobs = [],
    };

    [Theory]
    [InlineData("name: web", "")]
    [InlineData("name: web, size: 10G, nodes: [c, a, b], quorum: 2, attachment: {node: a, ublk: true}", "")]
    [InlineData("name: old, state: absent", "")]
    [InlineData("name: new, size: 1G, attachment: {node: d}",
        "create it with 1 GiB and 3 replicas | attach it to d for a block device")]
    [InlineData("name: web, size: 11G, ack: applied, failover: auto",
        "change ack from durable to applied (at the next attach), failover from manual to auto | " +
        "grow it from 10 GiB to 11 GiB")]
    [InlineData("name: web, quorum: 3", "change quorum from 2 to 3")]
    [InlineData("name: web, replicas: 4", "add a replica on d; writes then wait for 3 of 4")]
    [InlineData("name: web, replicas: 4, quorum: 2", "add a replica on d; writes then wait for 2 of 4")]
    [InlineData("name: web, replicas: 1, attachment: {node: c}",
        "remove its replica on b; writes then wait for 2 of 2 | " +
        "remove its replica on a; writes then wait for 1 of 1 | move it from a to c")]
    [InlineData("name: web, nodes: [a, d]",
        "move its replica on c to d | remove its replica on b; writes then wait for 2 of 2")]
    [InlineData("name: web, attachment: absent", "detach it from a")]
    [InlineData("name: web, attachment: {node: b, ublk: true}", "move it from a to b")]
    [InlineData("name: web, attachment: {node: a, vhost-user: /s}",
        "detach it, and attach it to a again for vhost-user at /s")]
    [InlineData("name: web, attachment: {node: a, nbd: true}", "detach it, and attach it to a again for NBD")]
    [InlineData(
        "name: web, attachment: {node: b, nbd: /s}", "detach it from a, and attach it to b for NBD at /s")]
    [InlineData("name: web, state: absent, attachment: absent",
        "detach it from a | delete it, with all of its data (10 GiB)")]
    public void StepsLeadToWhatIsWanted(string volume, string steps) =>
        Assert.Equal(steps, Steps(volume, s_cluster));

    [Theory]
    [InlineData("name: web, class: nvem", "no disk has the class nvem")]
    [InlineData("name: web, nodes: [b, c, d], local: follow", "a replica follows it to node a")]
    [InlineData("name: new, size: 1G, nodes: [a], local: follow, attachment: {node: d}", "follows it")]
    [InlineData("name: web, size: 9G", "it has 10 GiB and cannot shrink; write 'size: 10G'")]
    [InlineData("name: web, size: 10737418752", "use whole blocks of 4096 bytes")]
    [InlineData("name: web, size: 111G", "node a has 100 GiB free; free some space")]
    [InlineData("name: web, block-size: 512", "block-size is 4096, not 512, and cannot be changed")]
    [InlineData("name: web, replicas: 5", "5 replicas need as many nodes, and the cluster has 4")]
    [InlineData("name: web, nodes: [a, b, x]", "there is no node x; use a, b, c, d")]
    [InlineData("name: web, quorum: 4", "a write quorum of 4 is out of range")]
    [InlineData("name: web, attachment: {node: x}", "there is no node x")]
    [InlineData("name: web, failover: auto, attachment: {node: x}", "there is no node x")]
    [InlineData("name: web, state: absent", "it is attached to node a; detach it first")]
    [InlineData("name: new", "it does not exist; to create it, add 'size'")]
    [InlineData("name: new, size: 1G, quorum: 4", "a write quorum of 4 is out of range")]
    [InlineData("name: new, size: 101G", "cannot be placed")]
    [InlineData("name: one, size: 60G}, {name: two, size: 60G", "volume two: 3 replicas of 60 GiB cannot")]
    public void ImpossibleChangesAreRefused(string volume, string problem) =>
        Assert.Contains(problem, Problems(volume, s_cluster));

    [Theory]
    [InlineData("name: web, attachment: {node: b}", "qublk volume attach web --node b --takeover")]
    [InlineData("name: web, attachment: absent", "qublk volume detach web --force")]
    [InlineData("name: new, size: 1G, nodes: [a]", "node a does not answer")]
    [InlineData("name: web, nodes: [a, b]", "its replica on c cannot go while the one on a is not in sync")]
    [InlineData("name: web, state: absent", "node a has a replica, and does not answer")]
    [InlineData("name: web, quorum: 3", "writes would wait for 3 replicas, and 2 answer")]
    public void ASilentNodeIsNeverOverruled(string volume, string problem)
    {
        Assert.Contains(problem, Problems(volume, WithoutA()));
        Assert.True(Plan(volume, WithoutA()).IsInDoubt);
        Assert.False(Plan(volume, s_cluster).IsInDoubt);
    }

    [Fact]
    public void ANewClassNeedsSpaceForAReplica()
    {
        const string Volume = "name: web, class: nvme";
        ClusterView Having(long bytes) =>
            WithDisk("d", disk => disk with { Class = "nvme", FreeBytes = bytes });
        Assert.Contains("cannot be placed", Problems(Volume, Having(1L << 30)));
        Assert.Equal("change class from any to nvme", Steps(Volume, Having(20L << 30)));
    }

    [Fact]
    public void ADeadDiskCountsAsASilentNode()
    {
        ClusterView cluster =
            WithDisk("c", disk => disk with { State = DiskState.Missing, Problem = "gone", FreeBytes = 0 });
        Assert.Equal("grow it from 10 GiB to 11 GiB", Steps("name: web, size: 11G", cluster));
        Assert.Contains("it would stand still", Problems("name: web, quorum: 3", cluster));
    }

    [Fact]
    public void ANodeIsNamedOnceDuringAMoveBetweenItsDisks() => Assert.Contains(
        " on a, b, c;", AdminTables.Summary(s_web with { Replicas = [.. s_web.Replicas, Replica(4, "a")] }));

    [Fact]
    public void AnUnavailableReplicaGoesFirst() =>
        Assert.StartsWith("remove its replica on a;", Steps("name: web, replicas: 2", WithoutA()));

    [Fact]
    public void AQuorumThatIsNoMajorityIsNotGuessed() => Assert.Contains(
        "add 'quorum'", Problems("name: web, replicas: 4", With(s_web with { WriteQuorum = 3 })));

    [Fact]
    public void AnExclusionIsNoDifference()
    {
        ClusterView cluster = With(s_web with
        {
            Degrade = DegradePolicy.Auto, WriteQuorum = 1, WantedQuorum = 2,
            Replicas = [Replica(1, "a"), Replica(2, "b") with { Decides = false, IsExcluded = true }],
        });
        Assert.Equal("", Steps("name: web, nodes: [a, b], quorum: 2, degrade: auto", cluster));
        Assert.Equal("change degrade from auto to never", Steps("name: web, degrade: never", cluster));

        // A view leaves the default out.
        Assert.Equal("", Steps("name: web, degrade: never", s_cluster));
    }

    [Fact]
    public void AVolumeStaysWhereAFailoverHasPutIt()
    {
        const string Volume = "name: web, attachment: {node: a, nbd: 'a.example:10809', insecure: true}";
        ClusterView cluster = With(s_web with
        {
            Failover = FailoverPolicy.Auto,
            Attachment =
                s_web.Attachment! with { Node = "b", Device = null, Nbd = "nbd://b.example:10809/web" },
        });
        ApplyPlan plan = Plan(Volume, cluster);
        Assert.True(plan.IsEmpty);
        Assert.StartsWith("web stays on b", Assert.Single(plan.Notes));
        Assert.Equal(StepKind.Move, Assert.Single(Plan(Volume, cluster, mayMove: true).Steps).Kind);
    }

    [Theory]
    [InlineData("nbd+unix:///web?socket=/run/qublk/volumes/web.nbd", "true", true)]
    [InlineData("nbd+unix:///web?socket=/a%20b", "'/a b'", true)]
    [InlineData("nbd+unix:///web?socket=/a", "true", false)]
    [InlineData("nbd://a.example:7/web", "'0.0.0.0:7'", true)]
    [InlineData("nbd://a.example:7/web", "'0.0.0.0:8'", false)]
    [InlineData("nbd://127.0.0.1:7/web", "'0.0.0.0:7'", false)]
    [InlineData("nbd://[::1]:7/web", "'[::1]:0'", true)]
    [InlineData("nbds://a.example:7/web", "'a.example:7'", false)]
    [InlineData("nbds://a.example:7/web", "'a.example:7', tls-cert: /a, tls-key: /b, tls-ca: /c", true)]
    public void AnExportIsKnownByItsUri(string uri, string nbd, bool isSame)
    {
        ClusterView cluster = With(s_web with { Attachment = s_web.Attachment! with { Nbd = uri } });
        string choice = nbd.Contains("tls-cert", StringComparison.Ordinal) ? "" : ", insecure: true";
        string attachment = $"{{node: a, ublk: true, nbd: {nbd}{choice}}}";
        Assert.Equal(isSame, Plan($"name: web, attachment: {attachment}", cluster).IsEmpty);
    }

    [Theory]
    [InlineData("nbd+unix:///web?socket=/run/qublk/volumes/web.nbd", "")]
    [InlineData("nbd+unix:///web?socket=/a%20b", "/a b")]
    [InlineData("nbd://a.example:7/web", "0.0.0.0:7")]
    [InlineData("nbd://[::1]:7/web", "[::1]:0")]
    public void AnExportedFileChangesNothing(string uri, string nbd)
    {
        ClusterView cluster = With(s_web with
        {
            Attachment = s_web.Attachment! with { Nbd = uri, Requested = new() { Ublk = true, Nbd = nbd } },
        });
        foreach (bool isJson in (bool[])[false, true])
        {
            VolumeFile exported = VolumeFile.Parse("f", VolumeExport.Of(cluster.Volumes, isJson));
            Assert.Equal(s_web.SizeBytes, Assert.Single(exported.Volumes).SizeBytes);
            Assert.True(ApplyPlanner.Plan(exported.Volumes, cluster, mayMove: true).IsEmpty);
        }
    }

    [Theory]
    [InlineData("0.0.0.0:7", "/c", true)]
    [InlineData("0.0.0.0:7", "/other", false)]
    [InlineData("a.example:7", "/c", false)]
    public void AnotherAuthorityOrANarrowerAddressIsAChange(string nbd, string authority, bool isSame)
    {
        var open = new AttachRequest { Ublk = true, Nbd = "0.0.0.0:7", TlsCert = "/a", TlsKey = "/b" };
        ClusterView cluster = With(s_web with
        {
            Attachment = s_web.Attachment! with
            {
                Nbd = "nbds://a.example:7/web", Requested = open with { TlsCa = "/c" },
            },
        });
        string keys = $"node: a, ublk: true, nbd: '{nbd}', tls-cert: /a, tls-key: /b, tls-ca: {authority}";
        Assert.Equal(isSame, Plan($"name: web, attachment: {{{keys}}}", cluster).IsEmpty);
    }

    [Fact]
    public void ALiveMigrationIsNotDisturbed()
    {
        ClusterView cluster = With(s_web with
        {
            Sharing = new SharingView(Samples.Later, new SharerView("a", true), new SharerView("b", false)),
        });
        Assert.Equal("", Steps("name: web, attachment: {node: b, nbd: true}", cluster));
        Assert.Contains("it is shared", Problems("name: web, attachment: absent", cluster));
    }

    [Fact]
    public void AChangeUnderWayIsNotBegunAgain()
    {
        ClusterView cluster = s_cluster with
        {
            Jobs =
            [
                Samples.Job(stage: JobStage.Running) with
                {
                    Title = "new replica of volume web", Kind = "replica-change", Volumes = ["web"],
                },
            ],
        };
        Assert.StartsWith(
            "wait for job 4 (new replica of volume web)", Steps("name: web, replicas: 4", cluster));
        Assert.Single(Plan("name: web, replicas: 4", cluster).Steps);
        Assert.Equal("", Steps("name: web, replicas: 3", cluster));
        Assert.Equal(
            "wait until it is created",
            Steps("name: web", With(s_web with { Standing = VolumeStanding.Creating })));
    }

    [Fact]
    public void AnAttachmentWhoseFrontendsDoNotRunIsStillTheUsers()
    {
        var tls = new AttachRequest { Nbd = "0.0.0.0:7", TlsCert = "/c", TlsKey = "/k", TlsCa = "/a" };
        Assert.Contains("detach it first", Problems("name: web, state: absent", Idle(tls)));
        Assert.Equal("detach it from a", Steps("name: web, attachment: absent", Idle(tls)));
        VolumeFile exported = VolumeFile.Parse("f", VolumeExport.Of(Idle(tls).Volumes, isJson: false));
        Assert.Equal(tls with { Node = "a" }, Assert.Single(exported.Volumes).Attachment);
    }

    [Fact]
    public void ALaterPlanPairsTheReplicasAsTheFirstDid()
    {
        const string Volume = "name: web, nodes: [d, e]";
        ClusterView cluster = With(s_web with { Attachment = null }) with
        {
            Nodes = [.. Nodes(100L << 30, "a", "b", "c", "d", "e")
                .Select(node => node with { Domain = node.Name is "a" or "d" ? "rack" : node.Name })],
        };
        IReadOnlyList<ApplyStep> shown = Plan(Volume, cluster).Steps;
        Assert.Equal("move its replica on c to d", shown[0].Text);
        ApplyPlan later = Plan(Volume, cluster with
        {
            Volumes = [cluster.Volumes[0] with { Replicas = [.. s_web.Replicas.Take(2), Replica(4, "d")] }],
        });
        Assert.Equal([false, true, true], shown.Select(step => step.DueIn(later) is not null));
    }

    [Fact]
    public void AReplicaGoesToTheNodeThatWasShown()
    {
        const string Volume = "name: web, replicas: 4";
        NodeView[] nodes = Nodes(100L << 30, "a", "b", "c", "d", "e");
        ClusterView cluster = s_cluster with { Nodes = nodes };
        Assert.Contains("on e;", Steps($"{Volume}}}, {{name: new, size: 50G, nodes: [d]", cluster));

        ApplyStep shown = Assert.Single(Plan(Volume, cluster).Steps);
        ApplyPlan later = Plan(
            Volume, cluster with { Nodes = [.. nodes[..4], nodes[4] with { FreeBytes = 900L << 30 }] });
        Assert.Equal(("e", "d"), (later.Steps[0].Replica.Node, shown.DueIn(later)!.Replica.Node));
    }

    [Fact]
    public void TheAttachmentOfAJobIsNotTheUsers()
    {
        ClusterView cluster = Idle(new AttachRequest());
        Assert.Equal("", Steps("name: web, attachment: absent", cluster));
        Assert.Equal("attach it to a for a block device", Steps("name: web, attachment: {node: a}", cluster));
    }

    [Fact]
    public void ConsentToADeletionDoesNotCoverANewVolumeOfThatName()
    {
        ApplyStep Deletion(string id) =>
            Plan("name: web, state: absent", With(s_web with { Id = id, Attachment = null })).Steps[0];
        Assert.True(Deletion("1").Covers(Deletion("1")));
        Assert.False(Deletion("1").Covers(Deletion("2")));
    }

    [Fact]
    public void TheExampleOfTheManualDoesWhatItSays()
    {
        ApplyPlan plan = ApplyPlanner.Plan(
            VolumeFile.Parse("f", AutomationPage.Example("yaml")).Volumes,
            s_cluster with
            {
                Nodes = Nodes(2L << 40, "alpha", "beta", "gamma"),
                Volumes = [s_web, s_web with { Name = "scratch", Attachment = null }],
            },
            mayMove: false);
        Assert.Empty(plan.Problems);
        Assert.Equal(
            AutomationPage.Example("text").TrimEnd().Split('\n').Select(line => line[2..]),
            plan.Steps.Select(step => step.ToString()), StringComparer.Ordinal);
    }

    private static ReplicaView Replica(uint id, string node) =>
        new() { Id = id, Node = node, Decides = true, Stage = ReplicaStage.InSync };

    private static NodeView[] Nodes(long freeBytes, params string[] names) =>
    [
        .. names.Select(
            (name, at) => Samples.Node((uint)at + 1, name) with { FreeBytes = freeBytes, PromisedBytes = 0 }),
    ];

    private static ClusterView With(VolumeView volume) => s_cluster with { Volumes = [volume] };

    private static ClusterView WithDisk(string name, Func<DiskView, DiskView> change) => s_cluster with
    {
        Nodes = [.. s_cluster.Nodes.Select(
            node => node.Name == name ? node with { Disks = [change(node.AllDisks()[0])] } : node)],
    };

    private static ClusterView Idle(AttachRequest requested) =>
        With(s_web with { Attachment = s_web.Attachment! with { Device = null, Requested = requested } });

    private static ClusterView WithoutA() => With(s_web with
    {
        Replicas = [s_web.Replicas[0] with { Stage = null }, .. s_web.Replicas.Skip(1)],
        Attachment = s_web.Attachment! with { Stage = null, Device = null },
    }) with
    {
        Nodes = [s_cluster.Nodes[0] with { IsReachable = false }, .. s_cluster.Nodes.Skip(1)],
    };

    private static ApplyPlan Plan(string volume, ClusterView cluster, bool mayMove = false) =>
        ApplyPlanner.Plan(VolumeFile.Parse("f", $"volumes: [{{{volume}}}]").Volumes, cluster, mayMove);

    private static string Steps(string volume, ClusterView cluster)
    {
        ApplyPlan plan = Plan(volume, cluster);
        Assert.Empty(plan.Problems);
        return string.Join(" | ", plan.Steps.Select(step => step.Text));
    }

    private static string Problems(string volume, ClusterView cluster) =>
        string.Join('\n', Plan(volume, cluster).Problems.Select(problem => problem.Text));
}
