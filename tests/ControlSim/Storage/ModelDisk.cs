using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;

namespace Ublk.ControlSim;

/// <summary>4 KiB on one disk. Files that share it have the same object, and a hole has none.</summary>
internal sealed class Block(long stamp)
{
    public const int Bytes = 4096;

    /// <summary>No volume has more blocks.</summary>
    public const int Most = 8;

    /// <summary>Names the write that it came from.</summary>
    public long Stamp => stamp;

    public bool IsRotten { get; set; }

    /// <summary>The volume whose scrub has recorded its rot. A clone may share the block.</summary>
    public string? FoundBy { get; set; }

    public Block Copy() => new(stamp) { IsRotten = IsRotten };
}

internal sealed class ModelDisk(Host host, string name)
{
    public const long TotalBytes = 1L << 30;

    /// <summary>How long a node takes to call a hung disk failing.</summary>
    public const int HangMs = 10_000;

    // Every report counts the blocks, so this is not made anew each time.
    private static readonly HashSet<Block?> s_counted = [];

    public Host Host { get; set; } = host;

    public string Name => name;

    public List<ModelReplica> Replicas { get; } = [];

    /// <summary>The saved cuts and the copies of snapshots.</summary>
    public List<ModelImage> Images { get; } = [];

    public bool SharesBlocks { get; set; } = host.Cluster.SharesBlocks ?? host.Cluster.World.Random.OneIn(2);

    public bool IsEncrypted { get; } = host.Cluster.Encrypts && !host.Cluster.World.Random.OneIn(3);

    /// <summary>What other programs have stored on it.</summary>
    public long ForeignBytes
    {
        get;
        set
        {
            (field, FilledAtMs) = (value, Host.Cluster.World.NowMs);
            Host.Daemon?.Store.Watch(this);
        }
    }

    public long FilledAtMs { get; private set; }

    /// <summary>Where it is mounted.</summary>
    public string Path { get; set; } = $"/{name}";

    /// <summary>The node after which its folder is named; null until it changes its host or path.</summary>
    public uint? FolderNode { get; set; }

    /// <summary>Whether its node looks for its folder in vain until an operator adds it.</summary>
    public bool IsMisplaced => FolderNode is not null &&
        Host.Cluster.State.Node(Host.Id)?.Disk(name) is { } listed &&
        (FolderNode != Host.Id || listed.Path != Path);

    public bool IsMounted { get; set; } = true;

    public bool IsPulled => !IsMounted || IsMisplaced;

    /// <summary>Whether it is intact in a host that is lost.</summary>
    public bool OutlivesHost { get; set; }

    public long? HungSinceMs { get; set; }

    /// <summary>Whether it is gone for good.</summary>
    public bool IsLost { get => field || Host.IsLost; set; }

    public bool Works => !IsPulled && !IsLost && HungSinceMs is null;

    public long FreeBytes => Math.Max(0, TotalBytes - ForeignBytes - UsedBytes);

    public long UsedBytes
    {
        get
        {
            s_counted.Clear();
            Replicas.ForEach(replica => Array.ForEach(replica.Blocks, block => s_counted.Add(block)));
            Images.ForEach(image => Array.ForEach(image.Blocks, block => s_counted.Add(block)));
            _ = s_counted.Remove(null);
            return Block.Bytes * s_counted.Count;
        }
    }

    private IEnumerable<Block> Blocks =>
        Replicas.SelectMany(one => one.Blocks).Concat(Images.SelectMany(one => one.Blocks)).OfType<Block>();

    /// <summary>What its node knows of it.</summary>
    public DiskState State => this switch
    {
        { IsPulled: true } or { IsLost: true } => DiskState.Missing,
        _ when Host.Cluster.World.NowMs - HungSinceMs > HangMs => DiskState.Failing,
        _ when IsFull => DiskState.Full,
        _ => DiskState.Ok,
    };

    public bool IsFull => ForeignBytes > 0 && FreeBytes < Block.Bytes;

    public bool IsReadable => State is DiskState.Ok or DiskState.Full;

    public string? Problem => State == DiskState.Ok ? null : $"/{name} is {State}";

    /// <summary>Whether only one file has a block, so that it can be overwritten in place.</summary>
    public bool IsOwned(Block? block) => Blocks.Count(one => one == block) == 1;

    /// <summary>Its replicas are opened after a fault of their files, and may have lost writes.</summary>
    public void Reopen()
    {
        Replicas.ForEach(replica => replica.IsInDoubt = true);
        Host.Daemon?.Storage.Reopenings += Replicas.Count;
    }

    public ModelReplica? Find(ReplicaName replica) => Replicas.Find(one => one.Name == replica);

    public override string ToString() => $"{Host.Name}/{name}";
}

/// <summary>The files of a replica. A volume is one region, so a replica is whole or of no use.</summary>
internal sealed class ModelReplica(ModelDisk disk, PeerReplicaRequest request)
{
    public ModelDisk Disk => disk;

    public ReplicaName Name => request.Name;

    public string Incarnation => request.Incarnation;

    public string Image { get; } = $"/{disk.Name}/{request.Name.Volume}-{request.Name.Replica}.img";

    public long SizeBytes { get; set; } = request.SizeBytes;

    public Block?[] Blocks { get; } = new Block?[Block.Most];

    /// <summary>The position of each block's last write.</summary>
    public StreamPoint[] Written { get; } = new StreamPoint[Block.Most];

    public StreamPoint Position { get; set; }

    /// <summary>Those in which it was served.</summary>
    public SortedSet<ulong> Epochs { get; } = [];

    public ulong Promised { get; set; }

    public ulong Configuration { get; set; }

    /// <summary>False while it knows that it lacks something.</summary>
    public bool IsWhole { get; set; } = request.IsFirst;

    /// <summary>Whether it has been opened after a fault, and no writer has compared it since.</summary>
    public bool IsInDoubt { get; set; }

    /// <summary>Whether a write has failed for lack of space, and there is still none.</summary>
    public bool IsStarved { get => field = field && disk.IsFull; set; }

    public bool IsOpen => disk.Works && !IsStarved;

    /// <summary>The daemon in which a read has failed its checksum.</summary>
    public Daemon? DamageSeenBy { get; set; }

    public string? Damage => DamageSeenBy is { Time.IsDead: false } ? "a block fails its checksum" : null;

    public long? OrphanSinceMs { get; set; }

    public long AllocatedBytes => Block.Bytes * Blocks.Count(block => block is not null);

    /// <summary>Whether a block can be written. If not, the replica closes.</summary>
    public bool Admits(int block)
    {
        IsStarved |= disk.IsFull && !disk.IsOwned(Blocks[block]);
        return !IsStarved;
    }

    public void Put(int block, Block? data, StreamPoint at)
    {
        (Blocks[block], Written[block]) = (data, at);
        disk.Host.Daemon?.Store.Watch(disk);
    }

    public ReplicaStatus Status()
    {
        ReplicaFault fault = disk.State switch
        {
            DiskState.Missing => ReplicaFault.FileMissing,
            DiskState.Failing => ReplicaFault.DiskFailed,
            _ => IsStarved ? ReplicaFault.NoSpace : ReplicaFault.None,
        };
        if (fault != ReplicaFault.None)
        {
            return new()
            {
                Name = Name, Image = Image, IsOpen = false, Fault = fault, Problem = disk.Problem,
            };
        }

        return new ReplicaStatus
        {
            Name = Name, Image = Image, IsOpen = true, Damage = Damage, MissingRegions = IsWhole ? 0 : 1,
            Configuration = Configuration, Epoch = Position.Epoch, Applied = Position.Sequence,
            AllocatedBytes = AllocatedBytes, IsInDoubt = IsInDoubt ? true : null,
        };
    }

    public override string ToString() => $"replica {Name.Replica} on {disk}";
}
