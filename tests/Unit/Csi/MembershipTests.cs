using System.Text;
using System.Text.Json;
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
    [InlineData("""{"expireAfter": "720h"}""", true)]
    [InlineData("""{"expireAfter": "Never"}""", false)]
    [InlineData("{}", false)]
    public void ANodeThatKarpenterWillExpireGetsAWarning(string spec, bool warns)
    {
        NodeClaim? claim = JsonSerializer.Deserialize(
            $$"""{"metadata": {"name": "a"}, "spec": {{spec}} }""", KubeKind.NodeClaims.Type);
        Assert.Equal(warns, AutoscalerGuard.WarningOf(claim) is not null);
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
