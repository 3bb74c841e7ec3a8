namespace Ublk.Tests.Cluster.Judge;

/// <summary>Each node's first disk, and the second that some get. A fault hits both.</summary>
/// <param name="mebibytes">The size of each.</param>
internal sealed class JudgedDisks(TestCluster daemons, int mebibytes = JudgedDisks.Mebibytes)
    : IAsyncDisposable
{
    public const int Mebibytes = 512; // A smaller ext4 has blocks of 1 KiB, and tears writes.

    private readonly Dictionary<TestNode, VolatileDisk> _second = [];

    public HashSet<TestNode> Full { get; } = [];

    public bool HasSecond => _second.Count > 0;

    /// <summary>Where a node's second disk is mounted.</summary>
    public static string SecondOf(TestNode node) => Path.Combine(Path.GetDirectoryName(node.Data)!, "second");

    /// <summary>The folders of a node's replicas.</summary>
    public IEnumerable<string> FoldersOf(TestNode node) =>
        (_second.ContainsKey(node) ? Directory.GetDirectories(SecondOf(node), "qublk-*") : [])
            .Append(node.FolderOf(null)).Where(Directory.Exists);

    public async Task MountSecondAsync(TestNode node)
    {
        if (!_second.ContainsKey(node))
        {
            _second[node] = new VolatileDisk(SecondOf(node), $"{SecondOf(node)}-disk")
            {
                Filesystem = Of(node)[0].Filesystem, HasCache = Of(node)[0].HasCache,
            };
            await _second[node].FormatAsync(mebibytes);
        }
    }

    /// <summary>The second disk goes away under the running daemon. The next one is empty.</summary>
    public async Task PullSecondAsync(TestNode node)
    {
        await _second[node].PullAsync();
        _ = _second.Remove(node);
    }

    /// <summary>What a reboot does once the daemon has stopped.</summary>
    public async Task RebootAsync(TestNode node)
    {
        Directory.Delete(node.Run, recursive: true);
        foreach (VolatileDisk disk in Of(node))
        {
            await disk.CutPowerAsync();
            await disk.PowerOnAsync();
        }
    }

    public Task FillAsync(TestNode node)
    {
        _ = Full.Add(node);
        return Task.WhenAll(Of(node).Select(disk => disk.FillAsync()));
    }

    public Task FreeAsync(TestNode node)
    {
        _ = Full.Remove(node);
        return Task.WhenAll(Of(node).Select(disk => disk.FreeAsync()));
    }

    /// <summary>The disks have power again at once, so that their images can be looked at.</summary>
    public async Task CutPowerAsync(TestNode node)
    {
        await PowerOffAsync(node);
        await Task.WhenAll(Of(node).Select(disk => disk.PowerOnAsync()));
    }

    /// <summary>The node is left with one empty disk.</summary>
    public async Task LoseAsync(TestNode node)
    {
        await PowerOffAsync(node);
        _ = _second.Remove(node);
        await Of(node)[0].FormatAsync(mebibytes);
    }

    public async ValueTask DisposeAsync()
    {
        foreach ((TestNode node, VolatileDisk disk) in _second)
        {
            if (node.IsRunning)
            {
                await node.KillAsync();
            }

            await disk.DisposeAsync();
        }
    }

    private async Task PowerOffAsync(TestNode node)
    {
        await daemons.CutPowerAsync(IndexOf(node));
        await Task.WhenAll(Of(node).Skip(1).Select(disk => disk.CutPowerAsync()));
    }

    private int IndexOf(TestNode node) => daemons.Nodes.ToList().IndexOf(node);

    private VolatileDisk[] Of(TestNode node) => _second.TryGetValue(node, out VolatileDisk? second)
        ? [daemons.VolatileDisks[IndexOf(node)], second] : [daemons.VolatileDisks[IndexOf(node)]];
}
