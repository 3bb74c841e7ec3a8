using System.Text;
using System.Text.Json.Nodes;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi.Daemons;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Membership;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Csi;

public sealed class MembershipTests
{
    [Theory]
    [InlineData("gpu", "yes", "NoSchedule", true)]
    [InlineData("gpu", "no", "NoSchedule", false)]
    [InlineData("gpu", "yes", "NoExecute", false)]
    [InlineData("spot", "any", "NoExecute", true)]
    [InlineData("other", null, "PreferNoSchedule", true)]
    [InlineData("node.kubernetes.io/unschedulable", null, "NoSchedule", true)]
    [InlineData("node-role.kubernetes.io/control-plane", null, "NoSchedule", false)]
    public void ATaintKeepsTheDaemonFromANewNode(string key, string? value, string effect, bool isAdmitted)
    {
        var selection =
            new NodeSelection([], [new("gpu", null, "yes", "NoSchedule"), new("spot", "Exists", null, null)]);
        Assert.Equal(isAdmitted, selection.Admits(new(new("a"), new([new(key, effect, value)]), null)));
    }

    [Theory]
    [InlineData("ours", "11 b c", null, true)]
    [InlineData("ours", "11 a b c", null, false)]
    [InlineData("ours", "9 b c", null, false)]
    [InlineData("ours", "11 b c", "b", false)]
    [InlineData("ours", "", null, false)]
    [InlineData("other", "11 b c", null, false)]
    public void OnlyANewerListOfItsOwnClusterShowsANodeItsRemoval(
        string cluster, string members, string? leader, bool isRemoved)
    {
        ClusterView own = FailoverPlanTests.ClusterOf([FailoverPlanTests.NodeOf("a", isReachable: true)]) with
        {
            Cluster = "ours", Node = "a", Revision = 10, Leader = leader,
        };
        var secret = new Secret(new("secret"), new(StringComparer.Ordinal)
        {
            ["cluster"] = Encoding.UTF8.GetBytes(cluster), ["members"] = Encoding.UTF8.GetBytes(members),
        });
        Assert.Equal(isRemoved, ClusterFormation.IsRemoved(own, secret));

        // A node that has no metadata yet cannot tell whether the list is older than its join.
        Assert.False(ClusterFormation.IsRemoved(own with { Nodes = [], Revision = 0 }, secret));
    }

    [Fact]
    public void TheAnnotationsForAutoscalersComeAndGoExceptAnOperatorsOwn()
    {
        const string Own = "karpenter.sh/do-not-disrupt";
        var annotations = new Dictionary<string, string>(StringComparer.Ordinal) { [Own] = "true" };
        var host = new KubeNode(new("a", Annotations: annotations), null, null);
        Patch(isNeeded: true);
        Assert.Equal("true", host.Annotation("cluster-autoscaler.kubernetes.io/scale-down-disabled"));
        Assert.Empty(AutoscalerGuard.ChangesOf(host, isNeeded: true));
        Patch(isNeeded: false);
        Assert.Equal(Own, Assert.Single(annotations.Keys));
        Assert.Empty(AutoscalerGuard.ChangesOf(host, isNeeded: false));

        void Patch(bool isNeeded)
        {
            foreach ((string key, JsonNode? value) in AutoscalerGuard.ChangesOf(host, isNeeded))
            {
                _ = annotations.Remove(key);
                if (value is not null)
                {
                    annotations[key] = value.GetValue<string>();
                }
            }
        }
    }

    [Theory]
    [InlineData("720h", "24h", true, "a=b", "no terminationGracePeriod")]
    [InlineData("720h", "24h", true, "qublk.csi/store-anyway=true", null)]
    [InlineData("720h", null, true, "a=b", null)]
    [InlineData("720h", null, false, "a=b", "drainGuard=true")]
    [InlineData("Never", "24h", false, "karpenter.sh/capacity-type=on-demand", null)]
    [InlineData("Never", null, true, "karpenter.sh/capacity-type=spot", "spot instance")]
    [InlineData(null, null, true, "cloud.google.com/gke-spot=true", "qublk.csi/store-anyway=true")]
    [InlineData(null, null, false, "a=b", null)]
    public void ANodeIsARiskIfNothingHoldsItsDeletionBack(
        string? life, string? grace, bool isGuarded, string label, string? advice)
    {
        Dictionary<string, string> labels =
            new(StringComparer.Ordinal) { [label.Split('=')[0]] = label.Split('=')[1] };
        string? risk =
            NodeLifetime.RiskOf(new(new("a", Labels: labels), null, null), new(life, grace), isGuarded);
        Assert.Equal(advice is null, risk is null);
        Assert.Contains(advice ?? "", risk ?? "", StringComparison.Ordinal);
    }

    [Fact]
    public void ARemovedNodeSetsItsFilesAsideOnceAlsoInItsDiskFile()
    {
        using TempDirectory first = new(), second = new();
        (string data, string pool) = (first.Root, second.Root);
        PodFiles.MarkRemoved(data);
        foreach (string text in (string[])["old", "new"])
        {
            File.WriteAllText($"{data}/file", text);
            File.WriteAllText($"{pool}/file", text);
            PodFiles.SetAsideIfRemoved(data, pool, DateTimeOffset.UnixEpoch);
        }

        foreach (string disk in (string[])[data, pool])
        {
            Assert.Equal("old", File.ReadAllText($"{disk}/removed/19700101-000000/file"));
            Assert.Equal("new", File.ReadAllText($"{disk}/file"));
        }
    }

    [Theory]
    [InlineData(100, 170)]
    [InlineData(10, 0)]
    public void TheSpaceThatIsKeptFreeIsNotOffered(long freeBytes, long leftBytes)
    {
        NodeView node = FailoverPlanTests.NodeOf("a", isReachable: true) with
        {
            Disks = [new() { Node = "a", Name = "data", FreeBytes = freeBytes, KeptFreeBytes = 15 }],
        };
        NodeCapacity disk = Assert.Single(node.Rooms());
        Assert.Equal(leftBytes, disk.LeftBytes(overcommit: 2));
        Assert.Contains("'keep-free'", disk.ProblemOf(leftBytes + 1, overcommit: 2));
    }
}
