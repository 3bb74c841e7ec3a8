using System.Collections.Concurrent;
using System.Globalization;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Pacing;

namespace Ublk.Node.Disks;

/// <summary>The disks that the metadata lists for this node. Any thread.</summary>
internal sealed class NodeDisks(
    NodeDirectory directory, Func<ClusterState> state, bool isPaced, TimeProvider time)
{
    /// <summary>Begins the name of the folder that an added disk has for its replicas.</summary>
    public const string FolderPrefix = "qublk-";

    private readonly ConcurrentDictionary<string, NodeDisk> _known = new(StringComparer.Ordinal);

    // By the disks' names, because a writer keeps its own when the disk moves to another path.
    private readonly ConcurrentDictionary<string, Contention> _contentions = new(StringComparer.Ordinal);
    private readonly Contention _network = Contention.OfNetwork(isPaced);

    /// <summary>The setting 'keep-free' in bytes, for a filesystem of a given size.</summary>
    public required Func<long, long> KeptFreeOfData { get; init; }

    /// <summary>Gets the name of a disk that a check finds failing or missing.</summary>
    public Action<string>? OnUnreadable { get; set; }

    public IReadOnlyList<NodeDisk> All =>
        [.. (state().Node(directory.Identity!.Node)?.Disks ?? DiskRecord.Usual).Select(Of)];

    /// <summary>The data directory, also if it was removed from the disks.</summary>
    public NodeDisk First => Of(DiskRecord.Usual[0]);

    private string ClusterPrefix => $"{FolderPrefix}{directory.Identity!.Cluster[..8]}-";

    /// <summary>Null if the node has no such disk.</summary>
    public NodeDisk? Find(string name) => All.FirstOrDefault(disk => disk.Name == name);

    /// <summary>
    /// The folder of a disk's replicas. Its name is the disk's marker, and only 'disk add' makes it. So
    /// nothing can be written to an empty mount point, or to another disk that is mounted there.
    /// </summary>
    public string FolderOf(DiskRecord disk) => disk.Path is null ? directory.ReplicasPath
        : Path.Combine(disk.Path, $"{ClusterPrefix}{directory.Identity!.Node}-{disk.Name}");

    /// <summary>The folders of this cluster in a directory, which need not exist. Blocks.</summary>
    public IEnumerable<DiskFolder> FoldersIn(string path)
    {
        string[] folders = Directory.Exists(path) ? Directory.GetDirectories(path, ClusterPrefix + "*") : [];
        foreach (string folder in folders)
        {
            if (Path.GetFileName(folder)[ClusterPrefix.Length..].Split('-', 2) is [var number, var disk] &&
                uint.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out uint node))
            {
                yield return new(folder, node, disk, Directory.EnumerateFiles(folder, "*.img").Any());
            }
        }
    }

    private NodeDisk Of(DiskRecord disk) => _known.GetOrAdd(FolderOf(disk), folder => new NodeDisk(
        disk.Name, folder, disk.Path is null,
        _contentions.GetOrAdd(disk.Name, _ => new(isPaced) { Network = _network }), time)
    {
        KeptFreeOf = disk.Path is null ? KeptFreeOfData : _ => 0,
        OnUnreadable = () => OnUnreadable?.Invoke(disk.Name),
    });
}
