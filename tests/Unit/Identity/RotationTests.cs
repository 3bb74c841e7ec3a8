using System.Net;
using System.Security.Cryptography;
using Microsoft.Extensions.Logging.Abstractions;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Peers;
using Xunit;

namespace Ublk.Tests.Unit.Identity;

/// <summary>Keys are rotated while nodes are away, and while commands are interrupted.</summary>
[Trait("Kind", "Integration")]
public sealed class RotationTests
{
    // The node knows none of the keys that the others present.
    [Theory]
    [InlineData(2, 1)]
    [InlineData(3, 1)]
    [InlineData(2, 200)]
    [InlineData(3, 200)]
    public async Task ANodeComesBackThoughAllOthersHaveOtherKeys(int which, int days)
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(4);
        CalendarNode away = cluster.Nodes[which];
        await away.StopAsync();
        for (int round = 0; round < 2; round++)
        {
            await RotateAllAsync(cluster);
        }

        await cluster.PassAsync(TimeSpan.FromDays(days));
        await away.StartAsync();
        await cluster.SettleAsync();
        _ = await away.Operations.Nodes.CordonAsync("a", isCordoned: true, CancellationToken.None);
    }

    [Fact]
    public async Task ACertificateForAKeyThatAnotherRotationHasDisplacedIsRefused()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(2);
        CalendarNode first = cluster.Nodes[0], other = cluster.Nodes[1];
        NodeRecord record = first.Runtime.Metadata.State.Node(2)!;
        Task<PeerRenewResponse> RenewAsync(string? issued) =>
            first.Runtime.Rpcs.AskAsync(record, NodeRpcs.Renew, new(issued), CancellationToken.None);
        string request = (await RenewAsync(null)).Request!;
        string[] keys = [record.Keys[0], ClusterAuthority.HashOfRequest(request)];
        _ = await first.Runtime.Metadata.ExecuteAsync(new ChangeNode(2, record.Version) { Keys = keys });
        string certificate = await first.Runtime.Certifier.CertifyAsync(
            new PeerCertifyRequest(2, request), CancellationToken.None);
        _ = await RenewAsync(null);

        string file = Path.Combine(other.Data, "node.pem"), before = await File.ReadAllTextAsync(file);
        CommandException refused = await Assert.ThrowsAsync<CommandException>(() => RenewAsync(certificate));
        Assert.Equal((before, ""), (await File.ReadAllTextAsync(file), other.Runtime.Directory.FormerKeys));
        Assert.Equal(ExitCode.Busy, refused.Code);
    }

    [Fact]
    public async Task OverlappingRotationsLeaveAKeyThatTheClusterAccepts()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(2);
        CalendarNode first = cluster.Nodes[0], other = cluster.Nodes[1];
        await Task.WhenAll(Enumerable.Range(0, 3).Select(async _ =>
        {
            for (int round = 0; round < 20; round++)
            {
                Exception? lost = await Record.ExceptionAsync(
                    () => first.Operations.Nodes.RotateAsync("b", CancellationToken.None));
                Assert.True(lost is null or CommandException or MetadataException, $"{lost}");
            }
        }));
        Assert.Contains(
            other.Runtime.Credentials.Key, first.Runtime.Metadata.State.Node(2)!.Keys,
            StringComparer.Ordinal);
        await other.StopAsync();
        await other.StartAsync();
        _ = await first.Operations.Nodes.RotateAsync("b", CancellationToken.None);
        await cluster.AllAnswerAsync();
    }

    // The first rotation is interrupted when the node already presents the new key and the cluster still
    // accepts the old one; the second before the node has a certificate.
    [Fact]
    public async Task RotationsThatWereCutOffAreRepeated()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(2);
        CalendarNode first = cluster.Nodes[0], other = cluster.Nodes[1];
        NodeRecord record = first.Runtime.Metadata.State.Node(2)!;
        Task<PeerRenewResponse> RenewAsync(string? issued) =>
            first.Runtime.Rpcs.AskAsync(record, NodeRpcs.Renew, new(issued), CancellationToken.None);
        string request = (await RenewAsync(null)).Request!;
        string[] keys = [record.Keys[0], ClusterAuthority.HashOfRequest(request)];
        _ = await first.Runtime.Metadata.ExecuteAsync(new ChangeNode(2, record.Version) { Keys = keys });
        string certificate = await first.Runtime.Certifier.CertifyAsync(
            new PeerCertifyRequest(2, request), CancellationToken.None);
        _ = await RenewAsync(certificate);

        other.Clock.Offset = TimeSpan.FromDays(-30);
        _ = await Assert.ThrowsAsync<CommandException>(
            () => first.Operations.Nodes.RotateAsync("b", CancellationToken.None));
        other.Clock.Offset = TimeSpan.Zero;
        await cluster.AllAnswerAsync();

        // A node reports which peer it refuses, and why.
        using var peers = new PeerClients(other.Runtime.Credentials, other.Runtime.Addresses);
        first.Clock.Offset = TimeSpan.FromDays(-100);
        other.Clock.Offset = TimeSpan.FromDays(100);
        CommandException refused = await Assert.ThrowsAsync<CommandException>(
            () => CalendarCluster.ReportAsync(peers.To(first.Address), "a"));
        Assert.Contains("by the clock of this node", refused.Message, StringComparison.Ordinal);
        first.Clock.Offset = other.Clock.Offset = TimeSpan.Zero;

        _ = await first.Operations.Nodes.RotateAsync("b", CancellationToken.None);
        await cluster.AllAnswerAsync();
        Assert.DoesNotContain(
            Assert.Single(first.Runtime.Metadata.State.Node(2)!.Keys), keys, StringComparer.Ordinal);
    }

    // The second server stands for a node that has not yet read of the rotation.
    [Fact]
    public async Task ANewKeyIsAcceptedBeforeItsRotationIsKnownAndTheOldOneIsRefusedAfterwards()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(2);
        CalendarNode rotated = cluster.Nodes[0];
        RunningNode other = cluster.Nodes[1].Runtime;
        ClusterState before = await other.Metadata.ReadAsync(CancellationToken.None);
        string behind = cluster.NewNode().Address;
        await using PeerServer server = await PeerServer.StartAsync(
            (IPEndPoint)NodePorts.Http(behind),
            new PeerServices
            {
                Credentials = new NodeCredentials(other.Directory, () => before, cluster.Clock),
                Metadata = other.Metadata,
                Addresses = other.Addresses,
                Rpcs = cluster.Nodes[1].Rpcs,
                Control = other.Control,
                Join = null!,
                Logs = NullLoggerFactory.Instance,
                Log = NullLogger.Instance,
            });
        using var former = new PeerHttp(
            cluster.Nodes[1].Address, rotated.Runtime.Credentials.Tls.Certificate(), _ => default);

        _ = await rotated.Operations.Nodes.RotateAsync(rotated.Name, CancellationToken.None);
        _ = await CalendarCluster.ReportAsync(rotated.Runtime.Peers.To(behind), "b");

        _ = await other.Metadata.ReadAsync(CancellationToken.None);
        CommandException refused = await Assert.ThrowsAsync<CommandException>(
            () => CalendarCluster.ReportAsync(former, "b"));
        Assert.Contains("or was revoked", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void OnlyAKeyThatIsKnownIntroducesAnother()
    {
        using var known = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using var stranger = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        string next = Metadata.ClusterWorld.Hash("next");
        string said = KeyHandover.Sign(known, next);
        KeyHandover handover = Assert.Single(KeyHandover.ReadAll($"text\n{said}\ntext", 10));
        Assert.Equal(next, handover.To);
        Assert.NotEqual(
            handover.From, Assert.Single(KeyHandover.ReadAll(KeyHandover.Sign(stranger, next), 10)).From,
            StringComparer.Ordinal);

        // Modified data, a certificate request, and oversized data.
        string[] lines = said.Split('\n'), others = KeyHandover.Sign(stranger, next).Split('\n');
        lines[^2] = others[^2];
        Assert.Empty(KeyHandover.ReadAll(string.Join('\n', lines), 10));
        Assert.Empty(KeyHandover.ReadAll(NodeCredentials.MakeKey(default).Request, 10));
        Assert.Equal(3, KeyHandover.ReadAll(string.Concat(Enumerable.Repeat(said + "\n", 9)), 3).Count);
    }

    private static async Task RotateAllAsync(CalendarCluster cluster)
    {
        CalendarNode[] there = [.. cluster.Nodes.Where(node => node.IsAtWork)];
        foreach (CalendarNode node in there)
        {
            _ = await there[0].Operations.Nodes.RotateAsync(node.Name, CancellationToken.None);
        }
    }
}
