using System.Text.Json;
using Grpc.Core;
using Ublk.Common;
using Ublk.Csi.Controllers;
using Ublk.Csi.Kubernetes;
using Xunit;

namespace Ublk.Tests.Unit.Csi;

/// <summary>What the fields of a claim and its class mean, and which claim a volume names.</summary>
public sealed class ClaimTests
{
    private static readonly Claim s_claim = Read(KubeKind.Claims, """
        {'metadata': {'name': 'db', 'namespace': 'shop', 'uid': '1',
                      'annotations': {'volume.beta.kubernetes.io/storage-class': 'old'}},
         'spec': {'accessModes': ['ReadWriteOnce'], 'resources': {}}}
        """);

    [Fact]
    public void TheOldAnnotationNamesTheClass() => Assert.Equal("old", ClaimTranslation.ClassOf(s_claim));

    [Fact]
    public void AClassWithASecretButNoEncryptionWorksWithAWarning()
    {
        const string Secret = "'csi.storage.k8s.io/node-stage-secret-name': 'key', " +
            "'csi.storage.k8s.io/node-stage-secret-namespace': 'shop'";
        ClaimTranslation silent = With($"'parameters': {{{Secret}}}");
        Assert.Equal(("pvc-1", true), (silent.ToRequest(null, null).Name, silent.HasUnusedSecret));
        Assert.False(With($"'parameters': {{{Secret}, 'encryption': 'none'}}").HasUnusedSecret);
    }

    [Fact]
    public void AReplicaGoesToAnAllowedNode()
    {
        ClaimTranslation claim = With(
            "'allowedTopologies': [{'matchLabelExpressions': [{'key': 'zone', 'values': ['b', 'x']}]}]");
        Dictionary<string, KubeNode> nodes = "abc".Select(name => Read(KubeKind.Nodes, $$"""
            {'metadata': {'name': '{{name}}', 'labels': {'zone': '{{name}}', 'qublk.csi/node': '{{name}}'} } }
            """)).ToDictionary(node => node.Name, StringComparer.Ordinal);
        Assert.Equal("b", claim.PreferredAmong(nodes));
        _ = nodes.Remove("b");
        _ = Assert.Throws<RpcException>(() => claim.PreferredAmong(nodes));
    }

    [Fact]
    public void AVolumeKeepsItsClaimUntilOnlyAnotherIsBound()
    {
        Dictionary<string, string>? labels = ClaimLabeler.ChangeOf(null, [Owner("shop", "Bound")]);
        Assert.Equal("shop/db", ClaimLabels.ClaimOf(labels));
        Assert.Null(ClaimLabeler.ChangeOf(labels, [Owner("lab", "Bound"), Owner("shop", "Bound")]));
        Assert.Null(ClaimLabeler.ChangeOf(labels, [Owner("lab", "Available"), Owner("shop", "Released")]));
        labels = ClaimLabeler.ChangeOf(labels, [Owner("shop", "Released"), Owner("lab", "Bound")]);
        Assert.Equal("lab/db", ClaimLabels.ClaimOf(labels));

        static PersistentVolume Owner(string space, string phase) => Read(KubeKind.Volumes, $$"""
            {'metadata': {}, 'status': {'phase': '{{phase}}'},
             'spec': {'claimRef': {'namespace': '{{space}}', 'name': 'db'}, 'csi': {} } }
            """);
    }

    private static ClaimTranslation With(string members) =>
        new(s_claim, Read(KubeKind.Classes, $"{{'metadata': {{'name': 'old'}}, {members}}}"));

    private static T Read<T>(KubeKind<T> kind, string json) where T : KubeObject =>
        JsonSerializer.Deserialize(json.Replace('\'', '"'), kind.Type)!;
}
