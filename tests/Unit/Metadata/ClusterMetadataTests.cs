using System.Text.Json;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Unit.Metadata.ClusterWorld;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>Every node of a cluster gives the same answers.</summary>
[Trait("Kind", "Integration")]
public sealed class ClusterMetadataTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(5)]
    public async Task EveryNodeCarriesOutCommandsAndSeesTheirEffect(int nodes)
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(nodes);
        foreach (TestNode node in cluster.Nodes)
        {
            CommandAnswer answer = await node.DoneAsync(Volume($"v{node.Root[^1]}", 1));
            Assert.True(node.Metadata.State.Revision >= answer.Revision);
            Assert.NotNull(node.Metadata.State.Volume($"v{node.Root[^1]}"));
            answer = await node.Metadata.ExecuteAsync(new RevokeToken("nothing"));
            Assert.Equal(CommandStatus.NotFound, answer.Status);
        }

        // This node was not notified, but still sees everything.
        ClusterState read = await cluster.Nodes[^1].Metadata.ReadAsync();
        Assert.Equal(nodes, read.Volumes.Count);
        Assert.Equal(nodes, (await cluster.SettledAsync()).Nodes.Count);
        Assert.Equal(nodes < 3 ? 1 : 3, cluster.Nodes.Count(node => node.Metadata.IsVoter));
        Assert.Equal(nodes < 3 ? 1 : 3, cluster.Nodes.Count(node => Directory.Exists(node.LogPath)));
    }

    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    public async Task TheLossOfALeaderIsSurvived(int nodes)
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(nodes);
        TestNode leader = await cluster.LeaderAsync();
        await leader.DoneAsync(Volume("before", 1));
        await leader.StopAsync();
        foreach (TestNode node in cluster.Running)
        {
            await node.DoneAsync(Volume($"v{node.Root[^1]}", 1));
            Assert.NotNull((await node.Metadata.ReadAsync()).Volume("before"));
        }

        await leader.StartAsync();
        ClusterState state = await cluster.SettledAsync();
        Assert.Equal(nodes, state.Volumes.Count);
        Assert.Equal(nodes, (await leader.Metadata.ReadAsync()).Volumes.Count);
    }

    [Fact]
    public async Task ANodeKnowsWhatItKnewBeforeWhenNobodyAnswers()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(5);
        await cluster.First.DoneAsync(Volume("v", 1));
        ClusterState state = await cluster.SettledAsync();
        foreach (TestNode node in cluster.Running)
        {
            await node.StopAsync();
        }

        foreach (TestNode node in cluster.Nodes)
        {
            await node.StartAsync(limitSeconds: 1);
            Assert.Equal(state.Revision, node.Metadata.State.Revision);
            Assert.NotNull(node.Metadata.State.Volume("v"));
            Assert.Equal(3, node.Metadata.Voters.Count);
            MetadataException lost = await Assert.ThrowsAsync<MetadataException>(
                () => node.Metadata.ExecuteAsync(Volume("w", 1)));
            Assert.Equal(MetadataError.Unavailable, lost.Error);
            Assert.Contains(node.Metadata.Voters[0], lost.Message, StringComparison.Ordinal);
            _ = await Assert.ThrowsAsync<MetadataException>(() => node.Metadata.ReadAsync());
            await node.StopAsync();
        }
    }

    [Fact]
    public async Task ANonVoterGetsNoSecrets()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(2);
        TestNode follower = cluster.Nodes[1];
        _ = await cluster.SettledAsync();
        await follower.StopAsync();
        await follower.StartAsync();
        Assert.Equal("", follower.Metadata.State.Authority!.KeyPem);
        Assert.DoesNotContain(
            Hash("secret"), await File.ReadAllTextAsync(Path.Combine(follower.Root, "cluster.json")));
        ClusterMetadata keeps = cluster.First.Metadata;
        Assert.Equal("key", (await keeps.ViewAsync(0, TimeSpan.Zero, true)).State.Authority!.KeyPem);
        MetadataView told = await keeps.ViewAsync(0, TimeSpan.Zero, false);
        Assert.Equal("", told.State.Authority!.KeyPem);
        Assert.Equal((cluster.First.Address, cluster.First.Address), (told.Leader, told.Voters[0]));
    }

    [Fact]
    public async Task ALostReplyIsReportedAsAnUnknownOutcome()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(2);
        cluster.First.AnswersToLose = 1;
        MetadataException lost = await Assert.ThrowsAsync<MetadataException>(
            () => cluster.Nodes[1].Metadata.ExecuteAsync(Volume("v", 1)));
        Assert.Equal(MetadataError.OutcomeUnknown, lost.Error);
        Assert.NotNull((await cluster.Nodes[1].Metadata.ReadAsync()).Volume("v"));
    }

    [Fact]
    public async Task AnAttachAndADetachOutliveALostReply()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(2);
        TestNode node = cluster.Nodes[1];
        _ = await node.DoneAsync(Volume("v", 1));
        ulong version = node.Metadata.State.Volume("v")!.Version;
        _ = await node.DoneAsync(new ChangeVolume("v", version) { Standing = VolumeStanding.Ready });

        cluster.First.AnswersToLose = 1;
        CommandAnswer attached = await node.DoneAsync(new AttachVolume("v", 2, Nonce: 7, After: 0, Above: 0));
        Assert.Equal(attached.Epoch, node.Metadata.State.Volume("v")!.Attachment!.Epoch);

        cluster.First.AnswersToLose = 1;
        _ = await node.DoneAsync(new DetachVolume("v", attached.Epoch));
        Assert.Null(node.Metadata.State.Volume("v")!.Attachment);
    }

    [Fact]
    public async Task ANonLeaderRefusesAndNamesTheLeader()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(5);
        TestNode leader = await cluster.LeaderAsync();
        foreach (TestNode node in cluster.Nodes.Where(node => node != leader))
        {
            await Wait.UntilAsync(() => node.Metadata.Leader == leader.Address, "it is not known");
            MetadataException refused = await Assert.ThrowsAsync<MetadataException>(
                () => node.Metadata.ProposeHereAsync("{}"u8.ToArray()));
            Assert.Equal((MetadataError.NotLeader, leader.Address), (refused.Error, refused.Leader));
            refused = await Assert.ThrowsAsync<MetadataException>(() => node.Metadata.BarrierHereAsync());
            Assert.Equal(MetadataError.NotLeader, refused.Error);
        }

        CommandAnswer answer = await leader.Metadata.ProposeHereAsync(Array.Empty<byte>());
        Assert.Equal(CommandStatus.Invalid, answer.Status);
    }

    [Fact]
    public async Task ACommandWaitsForALeader()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(2);
        await cluster.First.StopAsync();
        Task<CommandAnswer> waiting = cluster.Nodes[1].DoneAsync(Volume("v", 1));
        await cluster.First.StartAsync();
        _ = await waiting;
        Assert.NotNull(cluster.Nodes[1].Metadata.State.Volume("v"));
    }

    [Fact]
    public async Task AnInterruptedVoterChangeIsCleanedUpAtStart()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(2);
        TestNode node = cluster.Nodes[1];
        await node.StopAsync();

        // An interrupted first start, and an interrupted removal.
        Directory.CreateDirectory(Path.Combine(node.LogPath, "log"));
        await File.WriteAllBytesAsync(Path.Combine(node.Root, "beginning"), []);
        Directory.CreateDirectory(Path.Combine(node.Root, "leaving", "log"));
        await node.StartAsync();
        Assert.Equal(["cluster.json"], Directory.EnumerateFileSystemEntries(node.Root)
            .Select(Path.GetFileName), StringComparer.Ordinal);
        await node.DoneAsync(Volume("v", 1));
        await node.StopAsync();

        // Otherwise an incomplete log counts as damaged, and stays until the leader calls it needless.
        Directory.CreateDirectory(Path.Combine(node.LogPath, "log"));
        node.IsCutOff = true;
        await node.StartAsync();
        Assert.True(Directory.Exists(node.LogPath));
        node.IsCutOff = false;
        await Wait.UntilAsync(() => !Directory.Exists(node.LogPath), "it has its log still");
        await node.StopAsync();
        await File.WriteAllTextAsync(Path.Combine(node.Root, "cluster.json"), "{");
        await node.StartAsync();
        await Wait.UntilAsync(() => new MetadataFiles(node.Root).ReadViewIfSound() is not null);
    }

    [Fact]
    public async Task ANonVoterFollowsAnotherVoterWhenOneIsCutOff()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(4);
        TestNode client = cluster.Nodes.First(node => !node.Metadata.IsVoter);
        TestNode leader = await cluster.LeaderAsync();
        foreach (TestNode voter in cluster.Nodes.Where(node => node.Metadata.IsVoter))
        {
            voter.IsCutOff = true;
            CommandAnswer answer = await leader.Metadata.ProposeHereAsync(JsonSerializer.SerializeToUtf8Bytes(
                Volume($"v{voter.Root[^1]}", 1), MetadataJson.Default.ClusterCommand));
            Assert.Equal(CommandStatus.Done, answer.Status);
            await Wait.UntilAsync(
                () => client.Metadata.State.Revision >= answer.Revision, "the client does not hear of it");
            voter.IsCutOff = false;
        }
    }

    [Fact]
    public async Task AnotherClustersStateIsNotTaken()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(2);
        var newest = new NewestState(await cluster.SettledAsync());
        ClusterState other = newest.State with { Cluster = Id(0xc2), Revision = 1000 };
        Assert.False(newest.Offer(other, isWhole: true));
        Assert.Equal(Id(0xc1), newest.State.Cluster);
        Assert.True(newest.Offer(newest.State with { Revision = 1 }, isWhole: true));
        Assert.NotEqual(1ul, newest.State.Revision);
    }
}
