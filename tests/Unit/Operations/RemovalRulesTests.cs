using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Replicas;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Operations;

/// <summary>When the files of a replica that is no longer listed may go.</summary>
public sealed class RemovalRulesTests
{
    [Theory]
    [InlineData("Retired", "", null)]
    [InlineData("Retired", "degraded", null)]
    [InlineData("Retired", "another", "an earlier replica 3")]
    [InlineData("Retired", "unreadable", null)]
    [InlineData("Retired", "unreadable degraded", "not healthy")]
    [InlineData("Retired", "given-up", "loss was accepted")]
    [InlineData("Retired", "lossy", null)]
    [InlineData("Retired", "deleting another degraded", null)]
    [InlineData("Retired", "unknown", "was deleted")]
    [InlineData("Leftover", "", null)]
    [InlineData("Leftover", "degraded", "not healthy")]
    [InlineData("Leftover", "lossy", "loss was accepted")]
    [InlineData("Leftover", "forgotten", "has forgotten it")]
    [InlineData("Leftover", "recovered", "recovered metadata")]
    [InlineData("Forced", "unknown degraded", null)]
    public void ReplicaFilesAreKeptWhenInDoubt(string cause, string facts, string? reason)
    {
        bool Is(string fact) => facts.Split(' ').Contains(fact, StringComparer.Ordinal);
        IReadOnlyList<uint>? givenUp = null;
        if (Is("given-up"))
        {
            givenUp = [3];
        }
        else if (Is("lossy"))
        {
            givenUp = [2];
        }

        VolumeRecord? volume = Is("unknown") ? null : ClusterWorld.WithVolume().V with
        {
            LastReplica = Is("forgotten") ? 2u : 3u,
            GivenUp = givenUp,
            Standing = Is("deleting") ? VolumeStanding.Deleting : VolumeStanding.Ready,
        };
        var order = new PeerRemovalRequest("", 3, Enum.Parse<RemovalCause>(cause)) { Incarnation = "own" };
        string incarnation = Is("another") ? "other" : "own";
        var files = new ReplicaFilesFound(Is("unreadable") ? null : incarnation)
        {
            WereForgotten = Is("recovered"),
        };
        string? kept = RemovalRules.ReasonToKeep(order, volume, files, isWhole: !Is("degraded"));
        Assert.True(reason is null ? kept is null : kept?.Contains(reason) == true, kept);
        Assert.Equal(
            Is("unreadable") || (cause == "Leftover" && facts is "" or "degraded"),
            RemovalRules.DependsOnHealth(order, volume, files));
    }
}
