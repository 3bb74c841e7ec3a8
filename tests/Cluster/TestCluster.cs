using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>
/// Some daemons on this host, at loopback addresses that no other cluster of this run has. Their logs are
/// shown when the test that has it fails; all is killed and removed at its end.
/// </summary>
internal sealed class TestCluster : IAsyncDisposable
{
    private static readonly string[] s_names = ["alpha", "beta", "gamma", "delta", "epsilon"];
    private static readonly Lock s_lock = new();
    private static readonly HashSet<TestCluster> s_running = [];
    private static int s_count;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-cluster-");
    private readonly TestNetwork? _network;
    private readonly List<TestDisk> _added = [];

    static TestCluster() => AppDomain.CurrentDomain.ProcessExit += (_, _) =>
    {
        // An aborted test has not stopped its daemons.
        lock (s_lock)
        {
            foreach (TestNode node in s_running.SelectMany(cluster => cluster.Nodes)
                .Where(one => one.IsRunning))
            {
                Signals.Send(node.ProcessId, Signals.Kill);
            }
        }
    };

    private TestCluster(int nodes, bool isApart, string? network = null, int site = 0)
    {
        // 127.64.0.0 to 127.191.255.0: one such network for each of 256 clusters in a row.
        network ??= $"127.{64 + Environment.ProcessId % 128}.{Interlocked.Increment(ref s_count) % 256}";
        _network = isApart ? new TestNetwork(nodes, site) : null;
        Nodes =
        [
            .. Enumerable.Range(0, nodes).Select(i => new TestNode(
                s_names[i], _network?.AddressOf(i) ?? $"{network}.{i + 1}",
                Path.Combine(_directory.FullName, s_names[i]), _network?.SpaceOf(i).Name)),
        ];
        Disks = [.. Nodes.Select(node => new TestDisk(node.Data))];
        VolatileDisks =
        [
            .. Nodes.Select(node => new VolatileDisk(
                node.Data, Path.Combine(_directory.FullName, $"{node.Name}-disk"))),
        ];
        lock (s_lock)
        {
            s_running.Add(this);
        }
    }

    public IReadOnlyList<TestNode> Nodes { get; }

    public TestNode Alpha => Nodes[0];

    public TestNode Beta => Nodes[1];

    public TestNode Gamma => Nodes[2];

    /// <summary>The node that only votes, if there is one.</summary>
    public TestNode Witness => Nodes.First(node => node.IsWitness);

    /// <summary>The nodes' disks, if each has its own.</summary>
    public IReadOnlyList<TestDisk> Disks { get; }

    /// <summary>Disks that lose unflushed data, if each node has one.</summary>
    public IReadOnlyList<VolatileDisk> VolatileDisks { get; }

    /// <summary>The links between the nodes; null if they share the host's loopback interface.</summary>
    public TestNetwork Network => _network!;

    /// <summary>Starts daemons that belong to no cluster.</summary>
    /// <param name="nodes">How many.</param>
    /// <param name="set">Configures each node.</param>
    public static async Task<TestCluster> PrepareAsync(int nodes, Action<TestNode>? set = null)
    {
        var cluster = new TestCluster(nodes, isApart: false);
        cluster.Nodes.ToList().ForEach(node => set?.Invoke(node));
        await cluster.GuardAsync(() => Task.WhenAll(cluster.Nodes.Select(node => node.StartAsync())));
        return cluster;
    }

    /// <summary>Starts daemons, and makes all of them but the last few nodes of one cluster.</summary>
    /// <param name="nodes">How many.</param>
    /// <param name="strangers">How many of them belong to no cluster.</param>
    /// <param name="isApart">Whether each runs in a network namespace of its own.</param>
    /// <param name="diskMebibytes">Size of a disk for each; 0 for a directory of the host.</param>
    /// <param name="isVolatile">Whether the disks lose what was not flushed, when power is cut.</param>
    /// <param name="set">Configures each node.</param>
    /// <param name="filesystem">The kind of those disks; null for tmpfs.</param>
    public static async Task<TestCluster> StartAsync(
        int nodes = 3, int strangers = 0, bool isApart = false, int diskMebibytes = 0,
        bool isVolatile = false, Action<TestNode>? set = null, string? filesystem = null)
    {
        var cluster = new TestCluster(nodes, isApart);
        cluster.Nodes.ToList().ForEach(node => set?.Invoke(node));
        await cluster.GuardAsync(async () =>
        {
            for (int i = 0; i < nodes && diskMebibytes > 0; i++)
            {
                if (isVolatile)
                {
                    await cluster.VolatileDisks[i].FormatAsync(diskMebibytes);
                }
                else if (filesystem is not null)
                {
                    await cluster.Disks[i].MountAsync(filesystem, diskMebibytes);
                }
                else
                {
                    await cluster.Disks[i].MountAsync(diskMebibytes);
                }
            }

            await Task.WhenAll(cluster.Nodes.Select(node => node.StartAsync()));
            await cluster.JoinAsync(nodes - strangers);
        });
        return cluster;
    }

    /// <summary>Starts a cluster in a network that can be joined to another site's.</summary>
    /// <param name="prepareAsync">Sets up the nodes and their disks.</param>
    public static async Task<TestCluster> StartSiteAsync(
        int site, Func<TestCluster, Task> prepareAsync, int nodes = 3)
    {
        var cluster = new TestCluster(nodes, isApart: true, site: site);
        await cluster.GuardAsync(async () =>
        {
            await prepareAsync(cluster);
            await Task.WhenAll(cluster.Nodes.Select(node => node.StartAsync()));
            await cluster.JoinAsync(nodes);
        });
        return cluster;
    }

    /// <summary>Starts a cluster whose last node is a witness: by default alpha, beta and gamma.</summary>
    /// <param name="dataNodes">How many nodes store replicas.</param>
    /// <param name="isApart">Whether each runs in a network namespace of its own.</param>
    /// <param name="set">Configures each node.</param>
    public static Task<TestCluster> StartWithWitnessAsync(
        int dataNodes = 2, bool isApart = false, Action<TestNode>? set = null) => StartAsync(
        dataNodes + 1, isApart: isApart, set: node =>
        {
            node.IsWitness = node.Name == s_names[dataNodes];
            set?.Invoke(node);
        });

    /// <summary>Starts three nodes that were a cluster before.</summary>
    /// <param name="network">The first three numbers of their addresses.</param>
    /// <param name="layAsync">Fills the given directory with a subdirectory named after each node.</param>
    public static async Task<TestCluster> ReopenAsync(string network, Func<string, Task> layAsync)
    {
        var cluster = new TestCluster(3, isApart: false, network);
        cluster.Nodes.ToList().ForEach(node => node.Settings["nvme"] = "on");
        await cluster.GuardAsync(async () =>
        {
            await layAsync(cluster._directory.FullName);
            await Task.WhenAll(cluster.Nodes.Select(node => node.StartAsync()));
        });
        return cluster;
    }

    /// <summary>Makes the first few of them nodes of one cluster.</summary>
    public async Task JoinAsync(int count)
    {
        string? token = null;
        foreach (TestNode node in Nodes.Take(count))
        {
            string[] how = ["init"];
            if (token is not null)
            {
                how = node.IsWitness ? ["join", token, "--witness"] : ["join", token];
            }

            await node.DoAsync(["node", .. how, "--address", node.Address, "--name", node.Name]);
            token ??= await TokenAsync("--uses", $"{count}");
        }

        await UntilVotersAsync(Alpha, count);
    }

    /// <summary>Waits until three nodes keep the metadata, or one in a smaller cluster.</summary>
    /// <param name="count">How many nodes there are.</param>
    public static Task UntilVotersAsync(TestNode node, int count) => UntilAsync(
        node, status => status.GetProperty("nodes").EnumerateArray().Count(
            one => one.GetProperty("isVoter").GetBoolean()) == (count >= 3 ? 3 : 1), "its voters");

    /// <summary>
    /// Cuts a node's power: the daemon dies, its disk loses unflushed data, and state that is kept in memory
    /// until the next boot is removed.
    /// </summary>
    /// <param name="node">Its index; it has a volatile disk.</param>
    public async Task CutPowerAsync(int node)
    {
        await Nodes[node].KillAsync();
        await VolatileDisks[node].CutPowerAsync();
        Directory.Delete(Nodes[node].Run, recursive: true);
    }

    /// <summary>
    /// A node has power again, and its daemon is started. Its replicas must have been in use, so that they
    /// may have lost something.
    /// </summary>
    /// <param name="node">Its index.</param>
    public async Task PowerOnAsync(int node)
    {
        await VolatileDisks[node].PowerOnAsync();
        foreach (string image in Directory.EnumerateFiles(
            Path.Combine(Nodes[node].Data, "replicas"), "*.img"))
        {
            Outcome found = await Nodes[node].DoAsync("replica", "inspect", image, "--json");
            Assert.True(found.Json.GetProperty("willBeVoided").GetBoolean(), found.Output);
        }

        await Nodes[node].StartAsync();
    }

    /// <summary>A place for one more disk of a node, with nothing mounted yet.</summary>
    public TestDisk MountPoint(TestNode node, string name)
    {
        _added.Add(new TestDisk(Directory.GetParent(node.Data)!.CreateSubdirectory(name).FullName));
        return _added[^1];
    }

    /// <summary>Gives a node one more disk, of 256 MiB.</summary>
    public async Task<TestDisk> AddDiskAsync(TestNode node, string name, params string[] options)
    {
        TestDisk disk = MountPoint(node, name);
        await disk.MountExt4Async(512);
        await node.DoAsync(["disk", "add", disk.Mount, .. options]);
        return disk;
    }

    /// <summary>A new join token.</summary>
    /// <param name="options">Options of the command.</param>
    public async Task<string> TokenAsync(params string[] options) =>
        (await Alpha.DoAsync(["token", "create", "--json", .. options])).Json.GetProperty("token")
            .GetString()!;

    /// <summary>Waits until a node sees the cluster in a certain way.</summary>
    /// <param name="isSo">Tests the output of 'status --json'.</param>
    /// <param name="what">What is waited for.</param>
    public static async Task UntilAsync(TestNode node, Func<JsonElement, bool> isSo, string what)
    {
        JsonElement? last = null;
        await Wait.UntilAsync(
            async () => (last = await node.TryStatusAsync()) is { } status && isSo(status),
            () => $"not so at {node.Name}: {what}; it says {last?.ToString() ?? "nothing"}");
    }

    /// <summary>Waits until a node names a leader of the metadata, and returns that leader.</summary>
    /// <param name="asked">Null for alpha.</param>
    public async Task<TestNode> LeaderAsync(TestNode? asked = null)
    {
        string? name = null;
        await UntilAsync(
            asked ?? Alpha, status => (name = status.Member("leader")?.GetString()) is not null, "is led");
        return Nodes.Single(node => node.Name == name);
    }

    /// <summary>Waits until the metadata takes a change from a node.</summary>
    public static Task UntilChangedAsync(TestNode node) => Wait.UntilAsync(
        async () => (await node.AskAsync("token", "create")).Code == 0, () => "the metadata takes no change");

    /// <summary>Waits until another node says that this one does not answer.</summary>
    public Task UntilMissedAsync(TestNode away) => UntilAsync(
        Nodes.First(node => node != away), status => status.GetProperty("nodes").EnumerateArray().Any(node =>
            node.GetProperty("name").GetString() == away.Name &&
            !node.GetProperty("isReachable").GetBoolean()),
        $"it misses {away.Name}");

    /// <summary>Waits until a node sees a volume in a certain way.</summary>
    public static Task UntilVolumeAsync(
        TestNode node, string volume, Func<JsonElement, bool> isSo, string what) => UntilAsync(
            node, status => status.GetProperty("volumes").EnumerateArray().Any(
                one => one.GetProperty("name").GetString() == volume && isSo(one)),
            $"volume {volume} {what}");

    /// <summary>Keeps the fourth node from reading the metadata. One change ends its pending query.</summary>
    public async Task BlockDeltasQuestionsAsync()
    {
        Network.BlockQuestions(3, isBlocked: true);
        await Alpha.DoAsync("node", "set", "alpha", "--domain", "rack");
    }

    /// <summary>Waits until all replicas of an attached volume are in sync.</summary>
    public static Task UntilInSyncAsync(TestNode node, string volume) => UntilVolumeAsync(
        node, volume, one => !LacksExport(one) && one.GetProperty("replicas").EnumerateArray().All(
            replica => replica.GetProperty("stage").GetString() == "in-sync"), "has all replicas in sync");

    /// <summary>Waits until a node says that a volume is attached to some node, and served there.</summary>
    public static Task UntilServedAsync(TestNode asked, string volume, TestNode holder) => UntilVolumeAsync(
        asked, volume, one => !LacksExport(one) && one.Member("attachment") is { } there &&
            there.GetProperty("node").GetString() == holder.Name &&
            there.GetProperty("stage").GetString() == "serving", $"is served by {holder.Name}");

    /// <summary>Waits until the cluster has given a volume to another node, which serves it.</summary>
    public async Task<TestNode> NextHostAsync(string volume, TestNode former)
    {
        string? name = null;
        await UntilVolumeAsync(
            Nodes.First(node => node != former), volume,
            one => one.Member("attachment") is { } there &&
                there.GetProperty("stage").GetString() == "serving" &&
                (name = there.GetProperty("node").GetString()) != former.Name,
            $"is served by another node than {former.Name}");
        return Nodes.First(node => node.Name == name);
    }

    /// <summary>Names of the nodes that have a replica of a volume.</summary>
    /// <param name="volume">The volume, from 'status --json'.</param>
    public static string[] HoldersOf(JsonElement volume) =>
    [
        .. volume.GetProperty("replicas").EnumerateArray()
            .Select(replica => replica.GetProperty("node").GetString()!),
    ];

    /// <summary>The images of a volume, wherever they are.</summary>
    public IReadOnlyList<string> ImagesOf(JsonElement volume) =>
    [
        .. volume.GetProperty("replicas").EnumerateArray().Select(replica => Path.Combine(
            Nodes.First(node => node.Name == replica.GetProperty("node").GetString())
                .FolderOf(replica.Member("disk")?.GetString()),
            $"{volume.GetProperty("id").GetString()}-{replica.GetProperty("id").GetUInt32()}.img")),
    ];

    /// <summary>
    /// Waits until all replicas of an idle volume are identical, then detaches it and compares them again.
    /// </summary>
    /// <param name="volume">The volume, attached.</param>
    public async Task DetachAndCompareAsync(TestNode node, string volume)
    {
        await UntilInSyncAsync(node, volume);
        JsonElement view = (await node.VolumeAsync(volume))!.Value;
        IReadOnlyList<string> images = ImagesOf(view);
        await node.DoAsync("volume", "detach", volume);
        string? difference = null;
        await Wait.UntilAsync(
            async () => (difference = await Task.Run(() => images.Skip(1).Select(
                image => ImageFile.DifferenceOf(images[0], image)).FirstOrDefault(one => one is not null)))
                is null,
            () => $"the images of volume {volume} differ: {difference}");
    }

    /// <summary>Runs an action, and shows the logs if it fails.</summary>
    public async Task GuardAsync(Func<Task> work)
    {
        try
        {
            await work();
        }
        catch (Exception failure)
        {
            string logs = string.Join("\n", Nodes.Select(node =>
                $"--- {node.Name} ({(node.IsRunning ? "runs" : "has ended")})\n{Tail(node.ReadLog())}"));
            await DisposeAsync();
            throw new InvalidOperationException($"{failure.Message}\n{logs}", failure);
        }
    }

    public async ValueTask DisposeAsync()
    {
        lock (s_lock)
        {
            if (!s_running.Remove(this))
            {
                return;
            }
        }

        // A daemon that waits for a frozen disk cannot be killed.
        await Task.WhenAll(_added.Select(disk => disk.ThawAsync()));
        foreach (TestNode node in Nodes)
        {
            await node.DisposeAsync();
        }

        foreach (IAsyncDisposable disk in (IAsyncDisposable[])[.. _added, .. Disks, .. VolatileDisks])
        {
            await disk.DisposeAsync();
        }

        _network?.Dispose();
        if (Environment.GetEnvironmentVariable("QUBLK_KEEP") is null)
        {
            _directory.Delete(recursive: true);
        }
    }

    private static string Tail(string log)
    {
        const int Shown = 6000;
        return log.Length <= Shown ? log : "..." + log[^Shown..];
    }

    // The frontends start a moment after the replicas are in sync.
    private static bool LacksExport(JsonElement volume) => volume.Member("attachment") is { } there &&
        there.Member("requested")?.Member("nbd") is not null && there.Member("nbd") is null;
}
