using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi;
using Ublk.Csi.Controllers;
using Ublk.Csi.Kubernetes;
using Xunit;

namespace Ublk.Tests.Unit.Csi;

/// <summary>
/// The pod db on node a, which is silent, and from which its volume v was released a moment ago.
/// </summary>
public sealed class FailoverPlanTests
{
    private static readonly DateTimeOffset s_released = DateTimeOffset.UnixEpoch.AddDays(1);

    private readonly List<Pod> _pods = [PodOn("a")];
    private readonly List<KubeNode> _hosts = [Host("a"), Host("b")];
    private readonly List<VolumeView> _volumes = [VolumeOf("v") with { Released = new("a", s_released) }];
    private readonly HashSet<string> _dead = [];
    private readonly List<PersistentVolume> _former = [];
    private NodeView _other = NodeOf("b", true);
    private bool _isReachable;
    private string? _leader = "b";

    [Fact]
    public void ASilentNodeIsTaintedAndLosesItsPod() => Assert.Equal(["taint a", "force db"], Plan());

    [Fact]
    public void ThePodGoesAlsoIfItsSuccessorHasTheVolumeAlready()
    {
        _volumes[0] = On("b", _volumes[0]);
        _pods.Add(PodOn("b", "next"));
        Assert.Equal(["taint a", "force db"], Plan());
    }

    [Fact]
    public void NothingHappensBeforeTheRelease()
    {
        _volumes[0] = On("a", VolumeOf("v"));
        Assert.Empty(Plan());
    }

    [Fact]
    public void AControllerThatIsCutOffDoesNothing()
    {
        _leader = null;
        Assert.Empty(Plan());
    }

    [Fact]
    public void AReturnedNodeLosesItsTaintAndItsOldPodButNotANewOne()
    {
        _isReachable = true;
        _hosts[0] = Host("a", FailoverPlan.Taint);
        Pod next = PodOn("a", "next");
        _pods.Add(next with { Metadata = next.Metadata with { CreationTimestamp = s_released } });
        Assert.Equal(["untaint a", "delete db"], Plan());
    }

    [Theory]
    [InlineData("annotation")]
    [InlineData("no controller")]
    [InlineData("belongs to its node")]
    [InlineData("another driver")]
    [InlineData("still has volume w")]
    public void SomePodsAreLeftAlone(string obstacle)
    {
        Pod pod = _pods[0];
        _volumes.Add(On("a", VolumeOf("w")));
        _pods[0] = obstacle switch
        {
            "annotation" => pod with
            {
                Metadata = pod.Metadata with
                {
                    Annotations = new(StringComparer.Ordinal) { ["qublk.csi/failover"] = "false" },
                },
            },
            "no controller" => pod with { Metadata = pod.Metadata with { OwnerReferences = null } },
            "belongs to its node" =>
                pod with { Metadata = pod.Metadata with { OwnerReferences = [new(Kind: "DaemonSet")] } },
            _ => pod with
            {
                Spec = new("a",
                    [.. pod.Spec.Volumes!, new("more", new(obstacle == "another driver" ? "foreign" : "w"))]),
            },
        };
        Assert.Contains(obstacle, Assert.Single(Plan()), StringComparison.Ordinal);

        // So their volume is not released in the first place.
        _volumes[0] = On("a", VolumeOf("v")) with { Failover = FailoverPolicy.Release };
        Assert.Equal(["pin v"], Plan());
        _volumes[0] = Pinned();
        Assert.Empty(Plan());
        _ = _dead.Add("a");
        Assert.Contains(obstacle.TrimEnd('w'), Assert.Single(Plan()), StringComparison.Ordinal);
        _pods[0] = _pods[0] with { Spec = _pods[0].Spec with { NodeName = "b" } };
        Assert.Equal(["unpin v"], Plan());
    }

    [Fact]
    public void APodWithoutAnOwnerDoesNotPinTheVolumeOfOneThatCanMove()
    {
        Pod shell = PodOn("a", "shell");
        _pods.Add(shell with { Metadata = shell.Metadata with { OwnerReferences = null } });
        _volumes[0] = Pinned();
        Assert.Equal(["unpin v"], Plan());
    }

    [Fact]
    public void APodThatANeighbourHoldsBackKeepsItsOtherVolumesToo()
    {
        Pod neighbour = PodOn("a", "neighbour");
        Dictionary<string, string> optOut = new(StringComparer.Ordinal) { ["qublk.csi/failover"] = "false" };
        _pods[0] = _pods[0] with { Spec = new("a", [new("data", new("v")), new("more", new("w"))]) };
        _pods.Add(neighbour with { Metadata = neighbour.Metadata with { Annotations = optOut } });
        _volumes[0] = Pinned();
        _volumes.Add(On("a", VolumeOf("w")) with { Failover = FailoverPolicy.Release });
        Assert.Equal(["pin w"], Plan());

        _volumes[1] = Pinned() with { Name = "w" };
        _pods.RemoveAt(1);
        Assert.Equal(["unpin v", "unpin w"], Plan());
    }

    [Theory]
    [InlineData(false, false, true, false, "unlabel b")]
    [InlineData(true, true, true, false, "unlabel b")]
    [InlineData(true, true, true, true, null)]
    [InlineData(false, false, false, false, null)]
    [InlineData(true, false, false, false, "label b")]
    public void OnlyANodeThatCanAttachAttractsPods(
        bool hasDevices, bool isCordoned, bool isLabelled, bool isUnschedulable, string? expected)
    {
        _pods.Clear();
        _other = _other with
        {
            HasDevices = hasDevices, Standing = isCordoned ? NodeStanding.Cordoned : NodeStanding.Active,
        };
        _hosts[1] = Host("b") with { Spec = new([], isUnschedulable) };
        if (!isLabelled)
        {
            _ = _hosts[1].Metadata.Labels!.Remove(DriverNames.AttachableKey);
        }

        Assert.Equal(expected, Plan().SingleOrDefault());
    }

    [Theory]
    [InlineData("out-of-service", true, "force v")]
    [InlineData("wanted elsewhere", true, "detach v")]
    [InlineData("wanted elsewhere", false, null)]
    [InlineData("wanted by nobody", true, null)]
    public void AVolumeLeavesANodeThatHasNoUseForIt(string change, bool isReachable, string? expected)
    {
        (_volumes[0], _isReachable) = (On("a", VolumeOf("v")), isReachable);
        _pods.Clear();
        _pods.AddRange(change == "wanted elsewhere" ? [PodOn("b")] : []);
        _hosts[0] = change == "out-of-service" ? Host("a", FailoverPlan.OutOfService) : Host("a");
        Assert.Equal(expected, Plan().SingleOrDefault());
    }

    [Theory]
    [InlineData(true, true, "force v")]
    [InlineData(false, true, null)]
    [InlineData(true, false, null)]
    public void AHostThatIsNoNodeLosesAVolumeOnlyIfItIsDeadAndAPodWaits(
        bool isDead, bool isWanted, string? expected)
    {
        (_volumes[0], _hosts[0]) = (On("a", VolumeOf("v")), Host("c"));
        _pods.Clear();
        _pods.AddRange(isWanted ? [PodOn("b")] : []);
        _dead.UnionWith(isDead ? ["a"] : []);
        Assert.Equal(expected, Plan().SingleOrDefault());
    }

    [Theory]
    [InlineData("a", null)]
    [InlineData("b", "detach v")]
    [InlineData(null, null)]
    public void ARescuedVolumeFollowsOnlyItsNewClaim(string? podNode, string? expected)
    {
        (_volumes[0], _isReachable) = (On("a", VolumeOf("v")), true);
        _former.Add(Released("v", claim: "gone", "Delete"));
        _pods.Clear();
        _pods.AddRange(podNode is null ? [] : [PodOn(podNode)]);
        Assert.Equal(expected, Plan().SingleOrDefault());
    }

    [Theory]
    [InlineData("b", "Retain", null)]
    [InlineData("a", "Delete", "detach old")]
    public void ALaterClaimOfTheSameNameDoesNotUseTheVolume(string podNode, string policy, string? expected)
    {
        (_volumes[0], _pods[0], _isReachable) = (On("a", VolumeOf("old")), PodOn(podNode), true);
        _former.Add(Released("old", claim: "v", policy));
        Assert.Equal(expected, Plan().SingleOrDefault());
    }

    [Fact]
    public void ASharerThatIsOutOfServiceLeavesTheVolumeToTheOther()
    {
        _volumes[0] = On("b", VolumeOf("v")) with
        {
            Sharing = new(s_released, new("b", IsWriter: true), new("a", IsWriter: false)),
        };
        (_pods[0], _hosts[0]) = (PodOn("b"), Host("a", FailoverPlan.OutOfService));
        Assert.Equal(["unshare v a"], Plan());
    }

    [Fact]
    public void APodThatWasScheduledToADeadNodeIsReplaced()
    {
        (_volumes[0], _pods[0]) = (VolumeOf("v"), _pods[0] with { Status = new("Pending", null) });
        Assert.Empty(Plan());
        _ = _dead.Add("a");
        Assert.Equal(["taint a", "force db"], Plan());
    }

    internal static NodeView NodeOf(string name, bool isReachable) => new()
    {
        Id = 1, Name = name, Address = "", Domain = "", Standing = NodeStanding.Active,
        IsReachable = isReachable, IsVoter = true, IsLeader = false, Replicas = 0, Attachments = 0,
    };

    internal static ClusterView ClusterOf(NodeView[] nodes) =>
        new() { Version = "", Nodes = nodes, Volumes = [], Jobs = [] };

    private static VolumeView VolumeOf(string name) =>
        Admin.Samples.Volume() with { Name = name, Attachment = null, Failover = FailoverPolicy.Manual };

    private static VolumeView Pinned() => On("a", VolumeOf("v")) with
    {
        Labels = new Dictionary<string, string>(StringComparer.Ordinal) { ["qublk.csi/pinned"] = "true" },
    };

    private static VolumeView On(string node, VolumeView volume) => volume with
    {
        Attachment = new() { Node = node, Epoch = 1, Stage = null, Requested = new() { Ublk = true } },
    };

    private static PersistentVolume Released(string handle, string claim, string policy) => new(
        new("former",
            Annotations: new(StringComparer.Ordinal) { [ClaimTranslation.ProvisionedBy] = "qublk.csi" }),
        new(new(), new(DriverNames.Driver, handle), new(claim, "space", Uid: "former"), policy),
        new("Released", null));

    private static KubeNode Host(string name, string taint = "other") => new(
        new(name, Labels: new(StringComparer.Ordinal)
        {
            [DriverNames.NodeKey] = name, [DriverNames.AttachableKey] = "true",
        }),
        new([new(taint, "NoSchedule")]),
        new(null, [new("Ready", "True")]));

    private static Pod PodOn(string node, string name = "db") => new(
        new(name, "space", name, CreationTimestamp: s_released.AddHours(-1),
            OwnerReferences: [new(Kind: "StatefulSet")]),
        new(node, [new("data", new("v"))]), new("Running", null));

    private static Dictionary<string, T> ByKey<T>(IEnumerable<T> all) where T : KubeObject =>
        all.ToDictionary(one => one.Key, StringComparer.Ordinal);

    private string[] Plan()
    {
        string[] names = ["v", "w", "foreign"];
        var plan = new FailoverPlan(
            new KubeState(
                ByKey(_hosts), ByKey(_pods),
                ByKey(names.Select(name =>
                    new Claim(new(name, "space"),
                        new([], new(null, null), null, name, null, null, null, null), null))),
                ByKey(names.Select(name => new PersistentVolume(
                    new(name), new(new(), new(name == "foreign" ? "other" : DriverNames.Driver, name),
                        new(name, "space"), null),
                    null)).Concat(_former))),
            ClusterOf([NodeOf("a", _isReachable), _other]) with
            {
                Leader = _leader, Volumes = _volumes,
            },
            _dead);
        return
        [
            .. plan.ToTaint.Select(node => $"taint {node.Name}"),
            .. plan.ToUntaint.Select(node => $"untaint {node.Name}"),
            .. plan.Pins.Select(pin => $"{(pin.IsSet ? "pin" : "unpin")} {pin.Volume}"),
            .. plan.Relabellings.Select(
                one => $"{(one.Obstacle is null ? "label" : "unlabel")} {one.Host.Name}"),
            .. plan.Evictions.Select(
                one => one.Obstacle ?? $"{(one.IsForced ? "force" : "delete")} {one.Pod.Name}"),
            .. plan.Detachments.Select(one => one.IsShared ? $"unshare {one.Volume} {one.Node}"
                : $"{(one.IsForced ? "force" : "detach")} {one.Volume}"),
        ];
    }
}
