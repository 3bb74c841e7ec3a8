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
    public IReadOnlyList<ModelDisk> Disks { get; }

    /// <summary>Its stored copy of the metadata.</summary>
    public ClusterState Saved { get; set; } = ClusterState.Empty;

    public Daemon? Daemon { get; private set; }

    public bool IsCutOff { get; set; }

    /// <summary>Whether some of its requests and replies are lost or late.</summary>
    public bool IsLossy { get; set; }

    /// <summary>Whether it is gone for good.</summary>
    public bool IsLost { get; private set; }

    public bool IsRunning => Daemon is { Time.IsRunning: true };

    public bool IsUp => IsRunning && !IsCutOff;

    public bool IsMember => Cluster.State.Node(Id) is { IsMember: true };

    public bool Reaches(Host other) => other == this || (!IsCutOff && !other.IsCutOff);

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

    public void Lose()
    {
        IsLost = IsCutOff = true;
        Kill();
    }
}
