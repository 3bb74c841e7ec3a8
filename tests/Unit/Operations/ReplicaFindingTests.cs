using Ublk.ControlPlane.Explain;
using Ublk.Replication.Store;
using Ublk.Tests.Unit.Replication.Peers;
using Xunit;

namespace Ublk.Tests.Unit.Operations;

/// <summary>Findings about replicas, produced by real replicas.</summary>
[Trait("Kind", "Integration")]
public sealed class ReplicaFindingTests
{
    [Fact]
    public void AnAbsentReplicaIsReportedUntilItHasResynced()
    {
        using RealVolume volume = new RealVolume().Attached();
        PeerNode away = volume.Peers.Nodes[2];
        away.Stop();
        ClusterVolumeTests.Work(volume.Peers, 300);
        volume.UntilTold(FindingCode.ReplicaClosed);
        away.Restart();
        volume.UntilTold(FindingCode.ReplicaBehind, FindingCode.ReplicaResyncing);
        _ = volume.CodesUntil(() => volume.Codes().Contains(FindingCode.Healthy));
    }

    // The next one is lost while the first one still misses most of what was written.
    [Theory]
    [InlineData(false, FindingCode.ServedWhileCopying)]
    [InlineData(true, FindingCode.OneCompleteReplica)]
    public void ASecondLossDuringAResyncIsReported(bool isDiskLost, string code)
    {
        using RealVolume volume = new RealVolume(sizeBytes: 128 << 20).Attached();
        volume.Peers.UntilInSync();
        PeerNode away = volume.Peers.Nodes[2];
        away.Stop();
        ClusterVolumeTests.Work(volume.Peers, 400);
        away.Restart();
        volume.Peers.Until(() => volume.View().Replicas[2] is { MissingRegions: > 40 } &&
            volume.View().NextLoss == "goes-on-slower");
        Assert.Contains("MiB missing", volume.View().Outlook);
        if (isDiskLost)
        {
            Tamper(volume, 1, File.Delete);
        }
        else
        {
            volume.Peers.Nodes[1].Stop();
        }

        volume.UntilTold(code);
        volume.Peers.Until(() => volume.View().Health == "degraded");
        Assert.True(volume.Peers.TryWrite());
        volume.Peers.Settle();
        volume.Peers.Until(() => volume.View().Replicas[2].MissingRegions == 0);
    }

    [Fact]
    public void TwoVoidedReplicasWarnOfLostUnflushedWrites()
    {
        using RealVolume volume = new RealVolume().Attached();
        CutPower(volume, 1, 2);
        _ = volume.Detached(isLeft: true); // Or its writer would bring them up to date.
        volume.Peers.Nodes[1].Restart();
        volume.Peers.Nodes[2].Restart();
        volume.Peers.Until(() => volume.Peers.Nodes.All(node => node.Served.IsOpen));

        // Both may have acknowledged a write that the third one never had.
        volume.UntilTold(FindingCode.ReplicaMemoryLost, FindingCode.DetachedDegraded);
        string told = string.Join(' ', volume.Explain().Select(finding => finding.Text));
        Assert.Contains("acknowledged writes that were not flushed may be lost", told);
        Assert.DoesNotContain("with every acknowledged write", told);
    }

    [Fact]
    public void AWriterWithTooFewSoundClaimsIsReported()
    {
        using RealVolume volume = new RealVolume().Attached();
        CutPower(volume, 1, 2);
        volume.Peers.Nodes[2].Restart();
        volume.Begin();
        volume.UntilTold(FindingCode.ClaimingMemoryLost);
    }

    [Theory]
    [InlineData("", FindingCode.ReplicaDiskFailed)]
    [InlineData("/dev/full", FindingCode.ReplicaNoSpace)]
    public void ADiskRefusesWrites(string with, string code)
    {
        using RealVolume volume = new RealVolume().Attached();
        volume.Peers.UntilInSync();
        volume.Peers.Nodes[2].BreakDisk(with);
        Assert.True(volume.Peers.TryWrite());
        volume.UntilTold(code);
    }

    [Fact]
    public void FilesAreNotWhatTheyWere()
    {
        using RealVolume volume = new RealVolume().Attached();
        volume.Peers.UntilInSync();
        Tamper(volume, 1, File.Delete);
        volume.UntilTold(FindingCode.ReplicaFileMissing);
        byte[] other = [];
        Tamper(volume, 2, metadata =>
        {
            other = File.ReadAllBytes(metadata);
            File.WriteAllBytes(metadata, new byte[other.Length]);
        });
        volume.UntilTold(FindingCode.ReplicaStoreDamaged);
        Tamper(volume, 1, metadata => File.WriteAllBytes(metadata, other));
        volume.UntilTold(FindingCode.ReplicaWrong);
    }

    [Fact]
    public void ANewerWriterSaysWhatIsNotKnownHere()
    {
        using RealVolume volume = new RealVolume().Attached();
        volume.Peers.UntilInSync();
        volume.Says = (node, answer) => node != 1 ? answer : answer
            .Replace("0.1.0", "0.2.0", StringComparison.Ordinal)
            .Replace("2,\"stage\":\"in-sync\"", "2,\"stage\":\"new\"", StringComparison.Ordinal);
        volume.UntilTold(FindingCode.VersionsDiffer, FindingCode.ReplicaUnknown);
    }

    // The nodes and the writer lose power after unflushed writes.
    private static void CutPower(RealVolume volume, params int[] places)
    {
        ClusterVolumeTests.Work(volume.Peers, 100);
        volume.Peers.Until(() => volume.Peers.TryWrite() && Array.TrueForAll(places, place =>
            volume.Peers.Nodes[place].Served.Replica.Driver!.Machine.State.Intents.Count > 0));
        volume.Peers.Settle();
        foreach (int place in places)
        {
            volume.Peers.Nodes[place].RemoveReplica(); // A stop alone would close it in order.
            volume.Peers.Nodes[place].Stop();
            volume.Peers.Nodes[place].LoseMemory();
        }

        volume.Peers.Run(volume.Peers.Volume.StopAsync());
    }

    // While its node is down.
    private static void Tamper(RealVolume volume, int place, Action<string> change)
    {
        PeerNode node = volume.Peers.Nodes[place];
        node.Stop();
        change(ReplicaFormat.MetadataPath(node.Image));
        node.Restart();
    }
}
