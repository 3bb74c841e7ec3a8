using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>
/// Three nodes, each on a filesystem of its own, and the volume db, whose bytes at each snapshot are known.
/// </summary>
internal sealed class SnapshotCluster(TestCluster cluster, string kind)
{
    public const int Mebibytes = 24;

    private const int DiskMebibytes = 1200;

    private int _seed;

    public TestNode Alpha => cluster.Alpha;

    public IReadOnlyList<TestNode> Nodes => cluster.Nodes;

    public IReadOnlyList<TestDisk> Disks => cluster.Disks;

    /// <summary>What db holds now.</summary>
    public byte[] Present { get; set; } = new byte[Mebibytes * Mebibyte];

    /// <summary>What each snapshot holds, by its name.</summary>
    public Dictionary<string, byte[]> Taken { get; } = new(StringComparer.Ordinal);

    public static async Task RunAsync(
        string kind, Func<SnapshotCluster, Task> test, bool hasChecksums = false)
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.PrepareAsync(
            3, node => node.Settings["snapshot_room"] = "60%");
        await cluster.GuardAsync(async () =>
        {
            var own = new SnapshotCluster(cluster, kind);
            await Task.WhenAll(cluster.Nodes.Select(own.WipeAsync));
            await cluster.JoinAsync(3);
            await cluster.Alpha.ServeAsync(
                new VolumeRequest
                {
                    Name = "db", SizeBytes = own.Present.Length, HasChecksums = hasChecksums,
                });
            (await cluster.Alpha.FillAsync("db", Mebibytes - 8, seed: 0)).CopyTo(own.Present, 0);
            await test(own);
        });
    }

    /// <summary>The path of the image of a node's copy; null if it has none.</summary>
    public static string? ImageOf(TestNode node, string name) => node.SnapshotFiles()
        .Where(file => file.EndsWith(".json", StringComparison.Ordinal) && File.Exists(file) &&
            File.ReadAllText(file).Contains($"\"name\":\"{name}\"", StringComparison.Ordinal))
        .Select(file => Path.ChangeExtension(file, "img")).SingleOrDefault();

    /// <summary>Writes a few blocks and zeroes a few, then takes a snapshot.</summary>
    public async Task<SnapshotView> ChangeAndTakeAsync(string name, TestNode? host = null)
    {
        await ChangeAsync(host);
        SnapshotView taken = (await (host ?? Alpha).TakeAsync(Of("db", name)))[0];
        Taken[name] = [.. Present];
        return taken;
    }

    public async Task ChangeAsync(TestNode? host = null)
    {
        var random = new Random(++_seed);
        using NbdClient client = await NbdClient.ConnectAsync((host ?? Alpha).SocketOf("db"), "db", default);
        for (int count = 0; count < 6; count++)
        {
            int offset = random.Next((Present.Length / 4096) - 16) * 4096;
            Memory<byte> bytes = Present.AsMemory(offset, random.Next(1, 17) * 4096);
            bytes.Span.Clear();
            random.NextBytes(count == 0 ? [] : bytes.Span);
            Assert.Equal(0u, await client.WriteAsync(offset, bytes, isFua: true).WaitAsync(Wait.Limit));
        }
    }

    /// <summary>
    /// Waits until each node has a copy of each snapshot and nothing else, and compares the files.
    /// </summary>
    public async Task AllCopiesAreRightAsync()
    {
        using AdminClient client = Alpha.Client();
        string seen = "";
        await Wait.UntilAsync(
            async () => (await client.CallAsync(SnapshotApi.VolumeSnapshots.For("db"), default))
                .Snapshots is var all &&
                (seen = string.Join(' ', all.Select(one => $"{one.Name}:{one.Copies!.Count}"))) is not null &&
                all.Count == Taken.Count &&
                all.All(one => one.Copies!.Count(copy => copy.OwnBytes is not null) == 3) &&
                Nodes.All(node => node.SnapshotCount() == Taken.Count),
            () => $"the copies are {seen}, and the files " +
                $"{string.Join(' ', Nodes.Select(one => one.SnapshotCount()))}");
        foreach ((string name, byte[] bytes) in Taken)
        {
            foreach (TestNode node in Nodes)
            {
                AreSame(bytes, await File.ReadAllBytesAsync(ImageOf(node, name)!));
                AreSame(bytes, await node.BytesAsync($"db@{name}"));
            }
        }
    }

    /// <summary>A node loses its disk, and joins again in its own place.</summary>
    public async Task ReplaceAsync(TestNode lost)
    {
        TestNode other = Nodes.First(node => node != lost);
        string token = (await other.DoAsync("token", "create", "--json")).Json.GetProperty("token")
            .GetString()!;
        await WipeAsync(lost);
        await Wait.UntilAsync(
            async () => (await lost.AskAsync("node", "join", token, "--replaces", lost.Name)).Code == 0,
            () => $"{lost.Name} does not replace itself");
        await TestCluster.UntilAsync(
            other, status => status.GetProperty("nodes").GetArrayLength() == 3, "the old node is removed");
        await TestCluster.UntilVotersAsync(other, 3);
    }

    private async Task WipeAsync(TestNode node)
    {
        TestDisk disk = cluster.Disks[Nodes.ToList().IndexOf(node)];
        await node.KillAsync();
        await disk.DisposeAsync();
        Directory.Delete(node.Run, recursive: true);
        await disk.MountAsync(kind, DiskMebibytes);
        await node.StartAsync();
    }
}
