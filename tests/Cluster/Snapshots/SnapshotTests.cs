using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>Snapshots in a cluster where nothing fails.</summary>
public sealed class SnapshotTests
{
    [Fact]
    public async Task ASnapshotIsOneMomentOfItsVolumes()
    {
        using var hook = new ScriptedHook();
        await using TestCluster cluster = await TestCluster.StartAsync(set: node =>
        {
            if (node.Name == "alpha")
            {
                node.Settings["hook"] = hook.Program;
            }
        });
        await cluster.GuardAsync(async () =>
        {
            await UnderLoadAsync(cluster, hook);
            await InAGroupAsync(cluster);
            await DetachedAsync(cluster);
            await KeptAsync(cluster);
            await RottenAsync(cluster);
        });
    }

    private static async Task RottenAsync(TestCluster cluster)
    {
        TestNode alpha = cluster.Alpha, beta = cluster.Beta;
        await alpha.ServeAsync(new VolumeRequest { Name = "rot", SizeBytes = Mebibyte, HasChecksums = true });
        _ = await alpha.FillAsync("rot", 1, seed: 1);
        string[] before = beta.SnapshotFiles();
        await alpha.DoAsync("snapshot", "create", "rot", "--name", "s", "--node", "beta", "--copies", "1");
        await using (FileStream image = File.OpenWrite(beta.SnapshotFiles().Single(
            file => file.EndsWith(".img", StringComparison.Ordinal) && Array.IndexOf(before, file) < 0)))
        {
            await image.WriteAsync("rot"u8.ToArray());
        }

        (await alpha.AskAsync("volume", "create", "clone", "--from", "rot@s"))
            .Refused(1, "the snapshot is damaged");
        Assert.Null(await alpha.VolumeAsync("clone"));
    }

    private static async Task UnderLoadAsync(TestCluster cluster, ScriptedHook hook)
    {
        TestNode alpha = cluster.Alpha;
        using AdminClient client = alpha.Client();
        await alpha.ServeAsync(ChainLoad.Volume("db"));
        await using var load = new ChainLoad((alpha, "db"));
        SnapshotView first = (await load.TakeAndCheckAsync(alpha, Of("db", "one")))[0];
        Assert.NotEqual("alpha", first.Node, StringComparer.Ordinal);
        Assert.Equal((SnapshotConsistency.Crash, ""), (first.Consistency, hook.Calls));
        await alpha.TakeAsync(Of("db", "one")).IsRefusedAsync(ExitCode.Busy, "db@one exists already");

        SnapshotView frozen =
            (await load.TakeAndCheckAsync(cluster.Beta, Of("db") with { Freeze = true }))[0];
        Assert.NotEqual("alpha", frozen.Node, StringComparer.Ordinal);
        Assert.Equal(SnapshotConsistency.Frozen, frozen.Consistency);
        Assert.Equal("freeze db, thaw db", hook.Calls);
        hook.Forget();
        hook.At("freeze", "echo not mounted; exit 3");
        await alpha.TakeAsync(Of("db") with { Freeze = true })
            .IsRefusedAsync(ExitCode.Failure, "was not frozen", "exit code 3; its output is in");
        Assert.Equal("freeze db, thaw db", hook.Calls);

        long[] before = load.Counts;
        await using SnapshotReading cut = await client.OpenAsync(new ReadingRequest { Volume = "db" });
        long[] after = load.Counts;
        await load.GoOnAsync();
        load.Check([await cut.BytesAsync()], before, after);
        await client.ReadAsync(cut.View.Id, ChainLoad.VolumeBytes, new byte[4096], default)
            .IsRefusedAsync(ExitCode.Usage, "within");

        await using SnapshotReading kept = await client.OpenAsync(SnapshotRules.Source($"db@{frozen.Name}"));
        await client.CallAsync(SnapshotApi.DeleteSnapshot.For("db", frozen.Name), default);
        Assert.Contains("was deleted", (await Assert.ThrowsAsync<IOException>(kept.BytesAsync)).Message);
        Assert.Equal(["db@one"], await alpha.NamesAsync());
        await Wait.UntilAsync(
            () => Task.FromResult(cluster.Nodes.All(node => node.SnapshotCount() == 1)),
            () => "the copies differ");
    }

    // One volume needs all its replicas for each write, and the other has another host.
    private static async Task InAGroupAsync(TestCluster cluster)
    {
        await cluster.Alpha.ServeAsync(ChainLoad.Volume("data") with { WriteQuorum = 3 });
        await cluster.Beta.ServeAsync(ChainLoad.Volume("log") with { HasChecksums = true });
        await using var load = new ChainLoad((cluster.Alpha, "data"), (cluster.Beta, "log"));
        for (int round = 0; round < 3; round++)
        {
            IReadOnlyList<SnapshotView> taken = await load.TakeAndCheckAsync(cluster.Gamma, Of("data,log"));
            Assert.All(taken, one => Assert.Equal(["data", "log"], one.Group));
        }

        // One volume's refusal leaves no snapshot of the other.
        await cluster.Gamma.TakeAsync(Of("data,log", "cold") with { Freeze = true })
            .IsRefusedAsync(ExitCode.Failure, "log has no hook");
        Assert.DoesNotContain("data@cold", await cluster.Gamma.NamesAsync(), StringComparer.Ordinal);
    }

    private static async Task DetachedAsync(TestCluster cluster)
    {
        TestNode alpha = cluster.Alpha;
        using AdminClient client = alpha.Client();
        var volume = new VolumeRequest { Name = "cold", SizeBytes = 4 * Mebibyte, Nodes = ["alpha"] };
        await alpha.ServeAsync(volume);
        byte[] written = await alpha.FillAsync("cold", 4, seed: 1);
        SnapshotView first = (await alpha.TakeAsync(Of("cold", "one")))[0];
        (await alpha.FillAsync("cold", 1, seed: 2)).CopyTo(written, 0);
        _ = await client.CallAsync(VolumeApi.DetachVolume.For("cold"), new DetachRequest(), default);

        await using (SnapshotReading cut = await client.OpenAsync(new ReadingRequest { Volume = "cold" }))
        {
            Assert.Null((await client.CallAsync(VolumeApi.Volume.For("cold"), default)).Attachment);
            Task<IReadOnlyList<SnapshotView>> racing =
                cluster.Beta.TakeAsync(Of("cold", "two") with { Local = true });
            while (!racing.IsCompleted &&
                (await client.CallAsync(VolumeApi.Volume.For("cold"), default)).Attachment is null)
            {
                // The operator's attach is to meet the snapshot's.
            }

            _ = await client.CallAsync(
                VolumeApi.AttachVolume.For("cold"), new AttachRequest { Nbd = "" }, default);
            _ = await racing;
            _ = await alpha.FillAsync("cold", 4, seed: 3);
            AreSame(written, await cut.BytesAsync());
            AreSame(written, await alpha.BytesAsync("cold@two"));
            Assert.Equal(
                [new ByteRange(0, Mebibyte)],
                await cut.ChangedAsync(SnapshotRules.Mark(first.Mark), default));
        }

        _ = await client.CallAsync(VolumeApi.DetachVolume.For("cold"), new DetachRequest(), default);
        await client.CallAsync(VolumeApi.DeleteVolume.For("cold"), default);
        _ = await client.CallAsync(VolumeApi.CreateVolume, volume, default);
        Assert.Empty((await client.CallAsync(SnapshotApi.VolumeSnapshots.For("cold"), default)).Snapshots);
        Assert.Empty(
            Directory.GetFileSystemEntries(Path.Combine(alpha.Data, "replicas"), $"{first.Mark[..32]}*"));
    }

    // The only copy leaves with its replica, but not before another replica has one.
    private static async Task KeptAsync(TestCluster cluster)
    {
        TestNode alpha = cluster.Alpha;
        SnapshotView single = (await alpha.TakeAsync(Of("db", "single") with { Copies = 1 }))[0];
        byte[] bytes = await alpha.BytesAsync("db@single");
        await alpha.DoAsync("volume", "remove-replica", "db", $"{single.Copies![0].Replica}", "--yes");
        Assert.Empty(Directory.GetFileSystemEntries(
            cluster.Nodes.Single(node => node.Name == single.Node).FolderOf(null), $"{single.Mark[..32]}*"));
        AreSame(bytes, await alpha.BytesAsync("db@single"));
    }
}
