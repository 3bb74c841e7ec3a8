using System.Diagnostics;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Tests.Cluster.Judge;

/// <summary>
/// A volume, its model, and its one NBD client. The client follows the volume from node to node, and keeps
/// a connection for as long as the volume stays there, through all waits and errors.
/// </summary>
internal sealed class JudgedVolume(JudgedCluster cluster, string name, VolumeModel model, int seed)
{
    private const int Depth = 4, LookMs = 500, LooksForLastFlush = 12;

    private readonly Random _random = new(seed);
    private volatile bool _isStopping;
    private Task? _load;

    public string Name => name;

    public VolumeModel Model => model;

    /// <summary>Null while it is being created.</summary>
    public string? Id { get; set; }

    /// <summary>The smallest write quorum that it may have had since the last audit.</summary>
    public int Quorum { get; set; }

    /// <summary>The nodes that had a replica when they lost power or files, since the last audit.</summary>
    public Dictionary<TestNode, Harm> Harmed { get; } = [];

    /// <summary>Whether an image has rotted since the last clean scrub, perhaps where nobody reads.</summary>
    public bool MayHaveRot { get; set; }

    /// <summary>The snapshots that a command has confirmed.</summary>
    public List<JudgedSnapshot> Snapshots { get; } = [];

    /// <summary>The backups that a command has confirmed.</summary>
    public List<(string Name, VolumeModel Model)> Backups { get; } = [];

    public string Repository => cluster.Repository;

    /// <summary>How many faults and commands may each have taken a copy of them in this round.</summary>
    public int CopyLosses { get; set; }

    /// <summary>Whether the client uses the destination while the volume is shared.</summary>
    public bool IsMigrated { get; set; }

    /// <summary>Whether a repair leaves its schedule of scrubs.</summary>
    public bool KeepsScrubs { get; set; }

    /// <summary>Takes the duration of each request that has succeeded, on any thread.</summary>
    public Action<TimeSpan>? Timed { get; set; }

    public bool MayBeOn(TestNode node) => Id is null || ImagesOn(node).Length > 0;

    public void StartLoad()
    {
        if (!model.IsRollingBack)
        {
            _load ??= Task.Run(LoadAsync);
        }
    }

    /// <summary>Flushes if the volume answers, and disconnects.</summary>
    public async Task StopLoadAsync()
    {
        _isStopping = true;
        await (_load ?? Task.CompletedTask);
        (_load, _isStopping) = (null, false);
    }

    /// <summary>The paths of its images on some nodes, orphans too.</summary>
    public string[] ImagesOn(params IEnumerable<TestNode> nodes) =>
    [
        .. nodes.SelectMany(cluster.Disks.FoldersOf)
            .SelectMany(directory => Directory.GetFiles(directory, $"{Id}-*.img")),
    ];

    /// <summary>The bytes of all its images in the cluster.</summary>
    public byte[][] ReadImages() => [.. ImagesOn(cluster.Nodes).Select(Read)];

    /// <summary>The bytes of a replica's image.</summary>
    public byte[] Read(ReplicaView replica) => ImagesOn(cluster.Node(replica.Node))
        .Where(image => Path.GetFileName(image) == $"{Id}-{replica.Id}.img").Select(Read).FirstOrDefault([]);

    private static byte[] Read(string image)
    {
        try
        {
            return ImageFile.BytesOf(image);
        }
        catch (IOException) when (!File.Exists(image))
        {
            return [];
        }
    }

    private async Task<string?> HostAsync() =>
        (await cluster.TryLookAsync())?.Volumes.FirstOrDefault(one => one.Id == Id) is not { } view ? null
        : (IsMigrated ? view.Sharing?.Destination : view.Sharing?.Source)?.Node ?? view.Attachment?.Node;

    private async Task LoadAsync()
    {
        while (!_isStopping)
        {
            try
            {
                string? host = await HostAsync();
                if (cluster.Nodes.FirstOrDefault(node => node.Name == host) is { } node)
                {
                    using var late = new CancellationTokenSource(4 * LookMs);
                    using NbdClient client =
                        await NbdClient.ConnectAsync(node.SocketOf(name), name, late.Token);
                    await UseAsync(client, node.Name);
                }
            }
            catch (Exception failure) when (failure is IOException or OperationCanceledException)
            {
                // The next connection goes on.
            }

            await Task.Delay(LookMs / 5);
        }
    }

    private async Task UseAsync(NbdClient client, string host)
    {
        model.Connect();
        int blocks = (int)(client.SizeBytes / BlockRecord.Bytes);
        for (bool isLast = false; !isLast; await Task.Delay(cluster.LoadRest))
        {
            isLast = _isStopping;
            Task<uint[]> batch = Task.WhenAll(Enumerable.Range(0, Depth).Select(_ => _random.Next(blocks))
                .Distinct().Select(block => RequestAsync(client, block, isLast ? 0 : _random.Next(80))));
            for (int looks = 0; await Task.WhenAny(batch, Task.Delay(LookMs)) != batch;)
            {
                // A writer needs some seconds to reach a replica that has just returned.
                looks += _isStopping ? 1 : 0;
                bool isGivenUp = looks > (cluster.Away.IsEmpty ? LooksForLastFlush : 0);
                if (isGivenUp || (await HostAsync() ?? host) != host)
                {
                    client.Dispose();
                }
            }

            isLast |= (await batch).Any(error => error != 0) && await HostAsync() != host;
        }
    }

    // Flushes are rare, so that a power cut usually meets writes that are not flushed.
    private async Task<uint> RequestAsync(NbdClient client, int block, int kind)
    {
        (long offset, long start) = ((long)block * BlockRecord.Bytes, Stopwatch.GetTimestamp());
        Action? flushed = kind < 2 ? model.BeginFlush() : null;
        uint error;
        if (kind == 0)
        {
            error = await client.FlushAsync();
        }
        else if (kind < 40)
        {
            (ulong stamp, byte[] bytes) = model.Begin(block);
            if ((error = await client.WriteAsync(offset, bytes, isFua: kind == 1)) == 0)
            {
                model.Acknowledge(block, stamp);
            }
        }
        else
        {
            byte[] bytes = new byte[BlockRecord.Bytes];
            error = await client.ReadAsync(offset, bytes);
            cluster.Accuse($"A read of volume {name}", error == 0 ? model.CheckRead(block, bytes) : null);
        }

        if (error == 0)
        {
            flushed?.Invoke();
            Timed?.Invoke(Stopwatch.GetElapsedTime(start));
        }

        return error;
    }
}
