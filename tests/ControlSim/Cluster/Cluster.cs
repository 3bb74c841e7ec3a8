using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.State;

namespace Ublk.ControlSim;

/// <summary>The hosts of a cluster, and its log: what is committed, who votes, and who leads.</summary>
internal sealed class Cluster
{
    public const int RebuildMs = 12_000;

    // How long a leader that has resigned is no candidate.
    private const int RestMs = 6000;

    private static readonly string s_secret = new('5', 64);

    private bool _awaitsRepair;

    /// <param name="name">One letter, with which the names of its nodes begin.</param>
    public Cluster(World world, string name, int nodes, bool hasWitness = false, bool encrypts = false)
    {
        (World, Name, Encrypts) = (world, name, encrypts);
        world.Clusters.Add(this);
        SharesBlocks = world.Random.Pick<bool?>([true, true, false, null]);
        EpochsKept = world.Random.OneIn(5) ? 2 : int.MaxValue;
        for (int number = 1; number <= nodes; number++)
        {
            var host = new Host(this, $"{name}{number}");
            AdmitNode admit = AdmissionOf(host, hasWitness && number == 3);
            host.Id = Commit(
                number > 1 ? admit : new MakeCluster(HexIds.NextText(), new("-", "-"), admit.Node)).Number;
            if (number == 1)
            {
                _ = Commit(new AddToken(new TokenRecord("token", s_secret, long.MaxValue, 100)));
            }
        }

        Voters = [.. Hosts.Take(nodes < 3 ? 1 : 3)];
    }

    public World World { get; }

    public string Name { get; }

    public List<Host> Hosts { get; } = [];

    public Cluster Other => World.Clusters.Single(one => one != this);

    /// <summary>Whether its filesystems have reflinks; null if some have.</summary>
    public bool? SharesBlocks { get; }

    /// <summary>Whether most of its disks are encrypted.</summary>
    public bool Encrypts { get; }

    /// <summary>How many epochs a replica remembers. It cannot tell what has changed since others.</summary>
    public int EpochsKept { get; }

    /// <summary>Whether the last step of some copies of new snapshots fails.</summary>
    public bool HasFileErrors { get; set; }

    public SnapshotRoom SnapshotRoom { get; set; } = SnapshotRoom.Default;

    public TaskCompletionSource FirstCut { get; } = new();

    /// <summary>Every state that was committed.</summary>
    public List<ClusterState> States { get; } = [ClusterState.Empty];

    public ClusterState State => States[^1];

    public Signal Committed { get; } = new();

    public List<Host> Voters { get; }

    public Daemon? Leader { get; private set; }

    /// <summary>Whether some proposals end with an unknown outcome.</summary>
    public bool IsDoubtful { get; set; }

    /// <summary>Whether proposals take seconds, so that a later one may be committed first.</summary>
    public bool IsSlow { get; set; }

    public ModelKubernetes Kubernetes => field ??= new(this);

    /// <summary>By the volumes' IDs.</summary>
    public Dictionary<string, VolumeTruth> Truths { get; } = new(StringComparer.Ordinal);

    public IEnumerable<Daemon> Daemons =>
        Hosts.Where(host => host.Id != 0).Select(host => host.Daemon).OfType<Daemon>();

    public bool IsMajority(Func<Host, bool> counts) =>
        Voters.Count(counts) >= QuorumRule.MajorityOf(Voters.Count);

    public AdmitNode AdmissionOf(Host host, bool isWitness) => new(
        "token", s_secret, World.Time.GetUtcNow().ToUnixTimeMilliseconds(),
        new(host.Name, host.Address, "", $"{Hosts.IndexOf(host):x64}") { IsWitness = isWitness });

    public Host HostOf(uint node) => Hosts.Find(host => host.Id == node)!;

    public Host HostAt(string address) => Hosts.Find(host => host.Address == address)!;

    public ModelDisk DiskOf(ReplicaRecord replica) => HostOf(replica.Node).Disk(replica.Disk);

    /// <summary>Null if its files do not exist.</summary>
    public ModelReplica? Find(VolumeRecord volume, ReplicaRecord replica) =>
        DiskOf(replica).Find(new ReplicaName(volume.Id, replica.Id));

    /// <summary>Also those on disks that are lost.</summary>
    public IEnumerable<ModelImage> CopiesOf(SnapshotKey snapshot) => Hosts.SelectMany(host => host.Disks)
        .SelectMany(disk => disk.Images).Where(image => image.Kept?.Key == snapshot);

    public void Start()
    {
        Hosts.ForEach(host => host.Saved = State);
        Hosts.ForEach(host => host.Start());
        Elect();
    }

    /// <summary>
    /// Ends all daemons, and starts a voter with an older state as the only one, as 'metadata recover' does.
    /// </summary>
    /// <param name="isOnlyRestored">Whether the operator has restored its files, and left that out.</param>
    public void Recover(Host survivor, ClusterState old, bool isOnlyRestored = false)
    {
        ReturnTo(old, survivor);
        var skip = new SkipRevisions(old.Revision + SkipRevisions.Farthest);
        _ = Commit(isOnlyRestored ? skip : CommandLevels.At(State.Level, skip));
        StartAlone(survivor, isOnlyRestored ? [] : ClusterRecovery.StopsOf(State, seen: 0));
    }

    /// <summary>Ends all daemons, and starts the only voter, whose log has lost its last entries.</summary>
    public void FallBack(ClusterState old)
    {
        (Host voter, ulong seen) = (Voters.Single(), State.Revision);
        ReturnTo(old, voter);
        bool stops = new LogHistory((long)seen, Voters.Count).MayHaveForgotten((long)old.Revision, false);
        StartAlone(voter, stops ? ClusterRecovery.StopsOf(State, seen) : []);
    }

    public bool MayLead(Host host) => host.Votes && IsMajority(voter => voter.Votes && host.Reaches(voter));

    public bool IsLedBy(Daemon daemon) => daemon == Leader && MayLead(daemon.Host);

    /// <summary>The leader's host, or a voter that passes requests on to it; null for neither.</summary>
    public Host? WayToLeader(Host from) => Leader is { Time.IsDead: false } leader && IsLedBy(leader)
        ? Voters.Prepend(leader.Host)
            .FirstOrDefault(way => way.IsUp && from.Calls(way) && way.Calls(leader.Host))
        : null;

    public void Resign(Daemon daemon)
    {
        if (daemon == Leader)
        {
            (Leader, daemon.RestsUntilMs) = (null, World.NowMs + RestMs);
            World.Time.After(RestMs, Elect);
            daemon.Log.Refresh();
            Stir();
        }
    }

    /// <summary>Lets the voters and the writers notice, soon, that something has come or gone.</summary>
    public void Stir()
    {
        World.Time.After(World.Random.Next(300, 1500), Elect);
        foreach (Daemon daemon in Daemons)
        {
            daemon.Time.After(World.Random.Next(5, 1500), daemon.Volumes.Follow);
        }
    }

    public CommandAnswer Commit(ClusterCommand command)
    {
        ClusterState before = State;
        if (command.Level < ClusterRules.Level &&
            ClusterMachine.RefusalOfNamesake(before, command) is { } refusal)
        {
            return refusal;
        }

        (ClusterState after, CommandAnswer answer) = World.UsesJson
            ? ClusterMachine.Apply(before, command.Encode()) : ClusterMachine.Apply(before, command);
        World.Trace?.Invoke($"  log {Name}: {Traces.Brief(command.Encode())} {answer.Problem}");
        if (!ReferenceEquals(after, before))
        {
            States.Add(after);
            Replicate(before);
            Apply(command, answer);
            World.Checks.ForEach(check => check.OnCommit(this, before, command));
            Committed.Raise();
            foreach (Daemon daemon in Daemons.Where(one => !one.Host.IsCutOff))
            {
                int mostMs = daemon.Host.IsLossy ? 3000 : 100;
                daemon.Time.After(
                    daemon == Leader ? 0 : World.Random.Next(1, mostMs), () => daemon.Log.Learn(after));
            }
        }

        return answer;
    }

    private void ReturnTo(ClusterState old, Host survivor)
    {
        World.Trace?.Invoke($"  log {Name}: returns to revision {old.Revision} on {survivor.Name}");
        Hosts.ForEach(host => host.Kill());
        _ = Voters.RemoveAll(voter => voter != survivor);
        Hosts.ForEach(host => host.LogRevision = null);
        States.Add(old);
    }

    private void StartAlone(Host voter, IEnumerable<ClusterCommand> stops)
    {
        foreach (ClusterCommand stop in stops)
        {
            _ = Commit(CommandLevels.At(State.Level, stop));
        }

        Hosts.ForEach(host => host.Saved = State);
        voter.Start();
        Elect();
    }

    // A voter that hears the leader gets all that it lacks. The leader gives a new log to one that reports
    // the loss of its own, if both others vote.
    private void Replicate(ClusterState had)
    {
        if (Leader is not { } leader || !IsLedBy(leader))
        {
            return;
        }

        foreach (Host voter in Voters)
        {
            if (voter is { HasLostLog: true, IsUp: true } && leader.Host.Reaches(voter) &&
                leader.Control.LogFaultOf(voter.Id) is { IsLost: true } &&
                Voters.TrueForAll(other => other == voter || other.Votes))
            {
                voter.HasLostLog = false;
            }

            if (voter.Votes && leader.Host.Reaches(voter))
            {
                voter.LogRevision = null;
            }
            else if (!ReferenceEquals(had, State))
            {
                voter.LogRevision ??= had.Revision;
            }
        }
    }

    private void Apply(ClusterCommand command, CommandAnswer answer)
    {
        switch (command)
        {
            case CreateVolume create:
                Truths[create.Id] = new VolumeTruth { IsOpen = create.Original is not null };
                break;
            case AcceptLoss loss:
                Truths[State.Volume(loss.Volume)!.Id].IsOpen = true;
                break;
            case AdmitNode or ReplaceNode:
                HostAt(State.Nodes[^1].Address).Id = answer.Number;
                if (State.Nodes[^1].Predecessor is { } lost)
                {
                    HostOf(answer.Number).Inherit(HostOf(lost));
                }

                break;
            case ChangeNode { Standing: NodeStanding.Removed } removal:
                World.Time.After(100, () => Retire(HostOf(removal.Node)));
                break;
        }
    }

    // Its operator switches a removed host off once another has its vote.
    private void Retire(Host host)
    {
        Elect();
        if (Voters.Contains(host))
        {
            World.Time.After(2000, () => Retire(host));
            return;
        }

        host.Lose();
        Stir();
    }

    private void Elect()
    {
        Host[] spare =
            Voters.Exists(MayLead) ? [.. Hosts.Except(Voters).Where(host => host.IsUp && host.IsMember)] : [];
        if (Voters.Count == 1 && spare is [var second, var third, ..])
        {
            Voters.AddRange([second, third]);
        }
        else if (Voters.FindIndex(voter => voter.IsLost || !voter.IsMember) is >= 0 and int gone &&
            spare is [var next, ..])
        {
            Voters[gone] = next;
        }

        if (Leader is null || Leader.Time.IsDead || !IsLedBy(Leader) || !Voters.Contains(Leader.Host))
        {
            Daemon[] candidates = [.. Voters.Where(MayLead).Select(voter => voter.Daemon!)
                .Where(daemon => daemon.RestsUntilMs <= World.NowMs)];
            Leader = candidates is [] ? null : World.Random.Pick(candidates);
            World.Trace?.Invoke($"  log {Name}: the leader is {Leader?.Host.Name ?? "nobody"}");
        }

        // Raft elects the longest log of a majority, so one voter that takes part must have all commits.
        if (Leader is not null && !Voters.Exists(voter => voter is { Votes: true, LogRevision: null }))
        {
            World.Fail("commits are lost", $"{Leader.Host.Name} leads, and no voter beside it has them all");
        }

        Replicate(State);
        if (Voters.Exists(voter => voter.HasLostLog) && !_awaitsRepair)
        {
            _awaitsRepair = true;
            World.Time.After(VoterWatch.LostLogMs, () =>
            {
                _awaitsRepair = false;
                Elect();
            });
        }

        foreach (Host other in Hosts.Except(Voters))
        {
            (other.LogRevision, other.HasLostLog) = (null, false);
        }

        foreach (Daemon daemon in Daemons)
        {
            daemon.VotesSinceMs = Voters.Contains(daemon.Host) ? daemon.VotesSinceMs ?? World.NowMs : null;
            daemon.Time.After(1, daemon.Log.Refresh);
        }
    }
}
