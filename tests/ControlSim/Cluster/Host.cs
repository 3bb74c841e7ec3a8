namespace Ublk.ControlSim;

/// <summary>A machine, with all that outlasts its daemon.</summary>
internal sealed class Host
{
    public Host(Cluster cluster, string name)
    {
        (Cluster, Name) = (cluster, name);
        Address = $"{cluster.Name}{cluster.Hosts.Count + 1}.example:7450";
        Disks = [new(this, DiskRecord.FirstName), new(this, "extra")];
        cluster.Hosts.Add(this);
    }

    public Cluster Cluster { get; }

    public string Name { get; }

    public string Address { get; }

    /// <summary>Its node's number; 0 before it has joined.</summary>
    public uint Id { get; set; }

    /// <summary>The command level that its program announces.</summary>
    public int Level { get; set; } = ClusterRules.Level;

    /// <summary>Both are mounted, whether or not the metadata lists them.</summary>
    public IReadOnlyList<ModelDisk> Disks { get; private set; }

    /// <summary>Its stored copy of the metadata.</summary>
    public ClusterState Saved { get; set; } = ClusterState.Empty;

    public Daemon? Daemon { get; private set; }

    public ModelServices Services => field ??= new(this);

    public bool IsCutOff { get; set; }

    /// <summary>The hosts to which its link is broken, in both directions.</summary>
    public List<Host> Unreached { get; } = [];

    /// <summary>Whether its log cannot be written. It then follows the others like any node.</summary>
    public bool HasFailedLog { get; set; }

    public Silence? Silence { get; set; }

    /// <summary>The revision at which <see cref="Silence"/> has stopped its log.</summary>
    public ulong SilentRevision { get; set; }

    public long SilentSinceMs { get; set; }

    /// <summary>The last commit in its log, if it is a voter; null if it has all.</summary>
    public ulong? LogRevision { get; set; }

    /// <summary>Whether its daemon has refused its log, so that it waits for a new one.</summary>
    public bool HasLostLog { get; set; }

    /// <summary>Whether it needs no repair to be a voter.</summary>
    public bool CanVoteAgain => this is { IsLost: false, IsMember: true, LogRevision: not 0 };

    /// <summary>Whether it has the ublk driver.</summary>
    public bool HasDevices { get; set; } = true;

    /// <summary>Whether no NVMe host can connect to it.</summary>
    public bool IsOutOfReach { get; set; }

    /// <summary>Whether some of its requests and replies are lost or late.</summary>
    public bool IsLossy { get; set; }

    /// <summary>Whether it is gone for good.</summary>
    public bool IsLost { get; private set; }

    public bool IsRunning => Daemon is { Time.IsRunning: true };

    public bool IsUp => IsRunning && !IsCutOff;

    /// <summary>Whether its vote counts, if it is a voter.</summary>
    public bool Votes => IsUp && !HasFailedLog && !HasLostLog && HasWorkingLog;

    public bool HasWorkingLog => Silence is null or ControlSim.Silence.ClosedPeerPort;

    public bool IsMember => Cluster.State.Node(Id) is { IsMember: true };

    public bool Reaches(Host other) => other == this ||
        !(IsCutOff || other.IsCutOff || Unreached.Contains(other) || other.Unreached.Contains(this));

    /// <summary>Whether its requests and heartbeats arrive at another host.</summary>
    public bool Calls(Host other) =>
        other == this || (Reaches(other) && other.Silence != ControlSim.Silence.ClosedPeerPort);

    public ModelDisk Disk(string name) => Disks[name == DiskRecord.FirstName ? 0 : 1];

    public void Start()
    {
        if (!IsLost && Daemon is null)
        {
            Daemon = new Daemon(this);
            if (Id != 0)
            {
                Daemon.Start();
            }
        }
    }

    public void Kill()
    {
        Daemon?.Die();
        Daemon = null;
    }

    /// <summary>Takes a lost host's second disk in place of its own.</summary>
    public void Inherit(Host lost)
    {
        (ModelDisk disk, ModelDisk blank) = (lost.Disks[1], Disks[1]);
        (Disks, lost.Disks) = ([Disks[0], disk], [lost.Disks[0], blank]);
        (disk.Host, blank.Host) = (this, lost);
        disk.FolderNode ??= lost.Id;
        disk.IsLost |= !disk.OutlivesHost;
        disk.OutlivesHost = false;
    }

    public void Lose()
    {
        IsLost = IsCutOff = true;
        Kill();
    }
}
