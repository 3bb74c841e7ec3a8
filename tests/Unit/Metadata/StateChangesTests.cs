using System.Collections.Concurrent;
using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Xunit;
using static Ublk.Tests.Unit.Metadata.ClusterWorld;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>What a node that does not vote receives and saves.</summary>
public sealed class StateChangesTests
{
    private readonly ClusterWorld _world = Of(3);

    [Fact]
    public void OnlyChangedRecordsTravel()
    {
        ClusterState before = WithVolumes(300), copy = Read(Sent(null)).State!;
        Assert.InRange(Sent(before).Length, 1, 150);
        MakeReady("v10");
        MakeReady("v90");
        _world.Done(new RenameVolume("v10", _world.Version("v10"), "z"));

        ViewReply reply = Read(Sent(before));
        IEnumerable<string> sent = reply.Changes!.Volumes!.Added.Values.Select(one => one.Name);
        Assert.Equal(["v90", "z"], sent, StringComparer.Ordinal);
        ClusterState after = reply.ToView(copy)!.State;
        Assert.Equal(JsonOf(_world.State.WithoutSecrets()), JsonOf(after));
        Assert.Same(copy.Nodes, after.Nodes);
        Assert.All(after.Volumes, volume => Assert.Same(volume, after.Volume(volume.Name)));
        Assert.Null(after.Volume("v10"));
    }

    [Fact]
    public void ChangesHaveNoSecrets()
    {
        ClusterState before = _world.State;
        _world.Done(new AddToken(new TokenRecord("u", Hash("new"), 1000, 1)));
        _world.Done(new ReplaceAuthority(Authority.CertificatePem, new("public", "private")));
        Assert.Contains("public", Sent(before));
        Assert.DoesNotContain("private", Sent(before));
        Assert.DoesNotContain(Hash("new"), Sent(before));
    }

    [Fact]
    public void ARepeatedRevisionGetsNoChanges()
    {
        ClusterState lost = ClusterMachine.Apply(_world.State, Volume("lost", 1)).State;
        ClusterState kept = WithVolumes(1);
        var newest = new NewestState(kept);
        _world.Done(new SkipRevisions(lost.Revision));
        _ = newest.Offer(_world.State, isWhole: true);
        Assert.Equal(lost.Revision, kept.Revision);
        Assert.Same(kept, newest.Find(StateMark.Of(kept.WithoutSecrets())));
        Assert.Null(newest.Find(StateMark.Of(lost)));
        Assert.Null(Read(Sent(kept)).ToView(lost));
    }

    [Fact]
    [Trait("Kind", "Integration")]
    public async Task ANodeFollowsByChangesAndAsksForEverythingIfTheyDoNotFit()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(2);
        TestNode follower = cluster.Nodes[1];
        var replies = new ConcurrentQueue<ViewReply>();
        follower.OnReply = reply =>
        {
            replies.Enqueue(reply);
            return reply;
        };
        _ = await follower.DoneAsync(Volume("v", 1));
        Assert.Contains(replies, reply => reply is { State: null, Changes.Volumes.Added.Count: 1 });

        // As if the volumes were a member that its program does not know.
        follower.OnReply = reply => reply.Changes is not { } changes ? reply
            : reply with { Changes = changes with { Volumes = null } };
        _ = await follower.DoneAsync(Volume("w", 1));
        Assert.Equal(JsonOf(cluster.First.Metadata.State.WithoutSecrets()), JsonOf(follower.Metadata.State));
    }

    [Fact]
    public void OnlyChangesOfOtherNodesVolumesAreSavedLate()
    {
        ClusterState saved = WithVolumes(300);
        bool MayLag(string node, int seconds) =>
            SavedCopy.MayLag(saved, _world.State, Candidate(node).Address, TimeSpan.FromSeconds(seconds));

        MakeReady("v1");
        Assert.Equal((false, true, false), (MayLag("a", 1), MayLag("b", 2), MayLag("b", 3)));
        _world.Done(new AttachVolume("v1", 2, 20, 0, 0));
        Assert.Equal((false, true), (MayLag("b", 1), MayLag("c", 1)));
        _world.Done(new ChangeNode(1, _world.State.Nodes[0].Version) { Keys = [Hash("next")] });
        Assert.False(MayLag("c", 1));
    }

    private static string JsonOf(ClusterState state) =>
        JsonSerializer.Serialize(state, MetadataJson.Default.ClusterState);

    private static ViewReply Read(string json) =>
        JsonSerializer.Deserialize(json, PeerJson.Default.ViewReply)!;

    private string Sent(ClusterState? known) => JsonSerializer.Serialize(
        ViewReply.Of(new MetadataView(_world.State, [], null), known), PeerJson.Default.ViewReply);

    private void MakeReady(string volume) =>
        _world.Done(new ChangeVolume(volume, _world.Version(volume)) { Standing = VolumeStanding.Ready });

    private ClusterState WithVolumes(uint count)
    {
        for (uint number = 1; number <= count; number++)
        {
            _world.Done(Volume($"v{number}", 1) with { Id = Id(number) });
        }

        return _world.State;
    }
}
