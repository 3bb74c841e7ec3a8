using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>The volume "db", shared by two nodes, and one client that may use either.</summary>
internal sealed class SharedVolume(BlockLoad load) : IAsyncDisposable
{
    /// <summary>On a busy host, a daemon's restart exceeds the default silence timeout.</summary>
    public const string LongSilence = "5m";

    private const int LoadBlocks = 256;

    private readonly List<int> _beside = [];
    private bool _isPaused;

    public BlockLoad Load => load;

    /// <summary>Attaches the volume, starts the client on the source, and shares the volume.</summary>
    public static async Task<SharedVolume> StartAsync(
        TestNode source, TestNode destination, params string[] options)
    {
        await source.DoAsync(["volume", "create", "db", "--size", "16M", .. options]);
        await source.DoAsync("volume", "attach", "db", "--nbd");
        var volume = new SharedVolume(await BlockLoad.StartAsync(source.SocketOf("db"), "db", LoadBlocks));
        await source.DoAsync("volume", "share", "db", destination.Name);
        return volume;
    }

    public static Task<NbdClient> ConnectAsync(TestNode node) =>
        NbdClient.ConnectAsync(node.SocketOf("db"), "db", TestContext.Current.CancellationToken);

    public static async Task<ulong> EpochAsync(TestNode asked) =>
        (await asked.GetAsync("volumes/db")).GetProperty("attachment").GetProperty("epoch").GetUInt64();

    /// <summary>Stops the client until it is moved.</summary>
    public async Task PauseClientAsync()
    {
        if (!_isPaused)
        {
            await load.PauseAsync();
        }

        _isPaused = true;
    }

    /// <summary>Like a guest: finishes its requests on one node, and continues on the other.</summary>
    public async Task MoveClientAsync(TestNode to)
    {
        await PauseClientAsync();
        load.Redirect(to.SocketOf("db"));
        load.Resume();
        _isPaused = false;
        await load.GoOnAsync(100);
    }

    /// <summary>Writes and reads back other blocks than the client's, which may run meanwhile.</summary>
    public async Task WriteBesideAsync(TestNode node, int firstBlock)
    {
        const int Blocks = 40;
        using NbdClient client = await ConnectAsync(node);
        foreach (int block in Enumerable.Range(firstBlock, Blocks))
        {
            Assert.Equal(0u, await client.WriteAsync(OffsetOf(block), BytesOf(block), isFua: false));
            _beside.Add(block);
            await CheckAsync(client, block);
            await Task.Delay(TimeSpan.FromMilliseconds(15)); // So that the blocks take several turns.
        }
    }

    /// <summary>Checks everything that was written, through the node that the client uses.</summary>
    public async Task FinishAsync(TestNode node)
    {
        await load.FinishAsync();
        using NbdClient client = await ConnectAsync(node);
        await Task.WhenAll(_beside.Select(block => CheckAsync(client, block)));
    }

    public ValueTask DisposeAsync() => load.DisposeAsync();

    private static long OffsetOf(int block) => (long)block * BlockRecord.Bytes;

    private static byte[] BytesOf(int block) => new BlockRecord(block).Fill(1);

    private static async Task CheckAsync(NbdClient client, int block)
    {
        byte[] read = new byte[BlockRecord.Bytes];
        Assert.Equal(0u, await client.ReadAsync(OffsetOf(block), read));
        Assert.Equal(BytesOf(block), read);
    }
}
