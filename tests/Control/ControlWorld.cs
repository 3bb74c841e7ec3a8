using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;

namespace Ublk.Tests.Control;

/// <summary>
/// A cluster for controllers, simulated in time steps: nodes die, freeze and return, links are cut, and the
/// real metadata machine runs behind a log whose leader changes. A former leader believes for a while that it
/// still leads, and its proposals may still be applied late. The seed determines everything.
/// </summary>
internal sealed class ControlWorld
{
    private const int VoterCount = 3;
    private const long BeliefMs = 1000;

    private readonly HashSet<(uint, uint)> _cuts = [];
    private readonly List<(long AtMs, ControlNode By, ControlAction? For, ClusterCommand Command)> _log = [];
    private readonly Dictionary<(string, uint), long> _inSyncAtMs = [];

    // A proposal waits for a leader however long that takes, so it is judged by the time when it was due.
    private readonly Dictionary<ClusterCommand, Dictionary<uint, NodeFacts>> _factsWhenDue = [];

    private ControlNode? _former;
    private long _ledUntilMs;
    private long _headlessMs;

    public ControlWorld(Random random, bool hasWitness)
    {
        Random = random;
        int count = random.Next(3, 7);
        Options = new ControlOptions();
        Nodes = [.. Enumerable.Range(1, count).Select(id => new ControlNode(
            (uint)id, Options, random.Next(-1000, 1000)) { HasDevices = random.Next(4) > 0 })];
        Truth = ClusterWorld.Of(count, hasWitness ? "c" : "").State;
        Judge = new ControlJudge(this);
        Nodes.ForEach(node => node.Start(0));
        for (int i = 0; i < 3; i++)
        {
            AddVolume($"v{i}", NextPolicy(), hasWitness);
        }

        Nodes.ForEach(node => node.View = Truth);
        Leader = Nodes[0];
    }

    public Random Random { get; }

    public ControlOptions Options { get; }

    public List<ControlNode> Nodes { get; }

    public ControlJudge Judge { get; }

    public long NowMs { get; private set; }

    /// <summary>What is committed.</summary>
    public ClusterState Truth { get; private set; }

    /// <summary>The leader; null if there is none.</summary>
    public ControlNode? Leader { get; private set; }

    public static uint[] Voters { get; } = [.. Enumerable.Range(1, VoterCount).Select(id => (uint)id)];

    public ControlNode Node(uint id) => Nodes[(int)id - 1];

    public FailoverPolicy NextPolicy() => Random.Next(4) switch
    {
        0 => FailoverPolicy.Manual, 1 => FailoverPolicy.Release, _ => FailoverPolicy.Auto,
    };

    public void Cut(uint one, uint other) => _cuts.Add((Math.Min(one, other), Math.Max(one, other)));

    public void HealLinks() => _cuts.Clear();

    /// <summary>Whether two nodes can reach each other now.</summary>
    public bool AreJoined(ControlNode one, ControlNode other) => one == other ||
        (one.IsAwake(NowMs) && other.IsAwake(NowMs) &&
        !_cuts.Contains((Math.Min(one.Id, other.Id), Math.Max(one.Id, other.Id))));

    /// <summary>Whether a node reaches a majority of the metadata nodes.</summary>
    public bool HearsMajority(ControlNode node) => node.IsAwake(NowMs) &&
        Voters.Count(voter => Node(voter).IsAwake(NowMs) && AreJoined(node, Node(voter))) > VoterCount / 2;

    /// <summary>Whether a replica has all that its volume holds.</summary>
    public bool IsInSync(VolumeRecord volume, ReplicaRecord replica) =>
        NowMs >= _inSyncAtMs.GetValueOrDefault((volume.Name, replica.Id), long.MaxValue);

    /// <summary>Advances time by a step, and runs everything that is due.</summary>
    public void Step(int ms)
    {
        NowMs += ms;
        foreach (ControlNode node in Nodes.Where(node => !node.IsUp && NowMs >= node.ReturnsMs).ToArray())
        {
            Return(node);
        }

        Elect();
        Judge.Look();
        Resync();
        Regrouping.Go(this);
        Commit();
        Schedule();
        foreach (ControlNode node in Nodes.Where(node => node.IsAwake(NowMs)))
        {
            if (HearsMajority(node) && (node == Leader || Random.Next(3) > 0))
            {
                node.View = Truth;
            }

            node.Read(NowMs, Random);
            if (NowMs - node.BeatMs >= ControlOptions.PeriodMs)
            {
                Beat(node);
            }

            Decide(node);
        }
    }

    /// <summary>A node proposes a metadata command, which is applied when possible.</summary>
    public void Propose(ControlNode by, ClusterCommand command, ControlAction? action = null) =>
        _log.Add((NowMs + Random.Next(5, Random.Next(20) == 0 ? 2500 : 150), by, action, command));

    /// <summary>Applies a command at once, for an operator or a job.</summary>
    public CommandAnswer Apply(ClusterCommand command)
    {
        ClusterState before = Truth;
        (Truth, CommandAnswer answer) = ClusterMachine.Apply(before, command);

        // If an operator has just chosen the same node, the command only gives that node new epochs.
        if (answer.Status == CommandStatus.Done && command is AttachVolume { Reason: not null } moved &&
            moved.Node != before.Volume(moved.Volume)!.Attachment?.Node)
        {
            Judge.Moved(before, moved, _factsWhenDue[command]);
        }

        if (answer.Status == CommandStatus.Done && command is ReleaseVolume released)
        {
            Judge.Released(before, released, _factsWhenDue[command]);
        }

        return answer;
    }

    /// <summary>The metadata loses the last command, as if restored from a backup.</summary>
    public void Forget(ClusterState before) => (Truth, _) = ClusterMachine.Apply(
        before, new SkipRevisions(Truth.Revision + 1));

    private void AddVolume(string name, FailoverPolicy failover, bool degrades)
    {
        uint[] places = [.. Truth.Nodes.Where(node => !node.IsWitness).Select(node => node.Id)];
        Random.Shuffle(places);
        int count = Math.Min(degrades ? Random.Next(2, 4) : 3, places.Length);
        Apply(ClusterWorld.Volume(name, places[..count]) with
        {
            Id = ClusterWorld.Id((uint)name[1]), Failover = failover,
            Degrade = degrades ? DegradePolicy.Auto : DegradePolicy.Never,
        });
        Apply(new ChangeVolume(name, Truth.Volume(name)!.Version) { Standing = VolumeStanding.Ready });
        foreach (ReplicaRecord replica in Truth.Volume(name)!.Replicas)
        {
            _inSyncAtMs[(name, replica.Id)] = 0;
        }

        ControlNode host = Node(places[0]);
        Apply(new AttachVolume(name, host.Id, host.Nonce, 0, 0) { IsDevice = host.HasDevices, Nbd = "" });
    }

    // A returning daemon resumes its volumes, and records that in the metadata.
    private void Return(ControlNode node)
    {
        node.Start(NowMs);
        Tell(node, new Heartbeat
        {
            Node = node.Id, Nonce = 0, HasDevices = false, IsPausing = true, Heard = [], Volumes = [],
        });
        foreach (VolumeRecord volume in node.View.Volumes.Where(one => one.Attachment?.Node == node.Id))
        {
            Propose(node, new AttachVolume(volume.Name, node.Id, node.Nonce, volume.Epoch, 0)
            {
                TakesOver = true, IsDevice = volume.Attachment!.IsDevice, Nbd = volume.Attachment.Nbd,
            });
        }
    }

    // A scheduler attaches a released volume again, sometimes at once.
    private void Schedule()
    {
        foreach (VolumeRecord volume in Truth.Volumes.Where(one => one.Attachment is null))
        {
            if (Leader is not null && Random.Next(4) == 0 && Nodes.Find(
                node => HearsMajority(node) && Truth.Node(node.Id)!.TakesData) is { } to)
            {
                Apply(new AttachVolume(volume.Name, to.Id, to.Nonce, volume.Epoch, 0)
                {
                    IsDevice = to.HasDevices, Nbd = "",
                });
            }
        }
    }

    private void Elect()
    {
        if (Leader is { } leader && HearsMajority(leader))
        {
            _headlessMs = NowMs + Random.Next(1000, 1800);
            return;
        }

        if (Leader is not null)
        {
            (_former, _ledUntilMs, Leader) = (Leader, NowMs + BeliefMs, null);
        }

        if (NowMs >= _headlessMs)
        {
            Leader = Voters.Select(Node).FirstOrDefault(HearsMajority);
        }
    }

    private void Commit()
    {
        foreach (var due in _log.Where(entry => entry.AtMs <= NowMs && entry.For is not null))
        {
            _factsWhenDue.TryAdd(due.Command, Judge.FactsNow());
        }

        foreach ((long atMs, ControlNode by, ControlAction? action, ClusterCommand command) entry in
            _log.Where(entry => entry.AtMs <= NowMs && (Leader is not null || entry.For is null)).ToArray())
        {
            _log.Remove(entry);

            // A former leader's proposal may or may not be applied; it never gets a reply.
            bool isHeard = entry.action is null || entry.by == Leader;
            CommandAnswer? answer = isHeard || Random.Next(2) == 0 ? Apply(entry.command) : null;
            if (entry.action is { } action && entry.by.IsUp)
            {
                entry.by.Controller.End(action, isHeard ? answer?.Problem : "who leads has changed", NowMs);
            }
        }
    }

    private void Beat(ControlNode node)
    {
        var beat = new Heartbeat
        {
            Node = node.Id, Nonce = node.Nonce, HasDevices = node.HasDevices, IsPausing = false,
            Heard = node.Controller.HeardAt(NowMs),
            Volumes = [.. node.View.Volumes.Where(volume => volume.Attachment?.Node == node.Id).Select(
                volume => new HeldVolume(volume.Name, NowMs - node.BeganMs > 300, [.. volume.Replicas
                    .Where(replica => IsInSync(volume, replica)).Select(replica => replica.Place)]))],
        };
        node.BeatMs = NowMs;
        node.Controller.Hear(beat, NowMs);
        Tell(node, beat);
    }

    private void Tell(ControlNode node, Heartbeat beat)
    {
        foreach (ControlNode voter in Voters.Select(Node).Where(voter => voter != node))
        {
            bool isCut = _cuts.Contains((Math.Min(node.Id, voter.Id), Math.Max(node.Id, voter.Id)));
            if (!isCut)
            {
                voter.Receive(beat);
            }
        }
    }

    private void Decide(ControlNode node)
    {
        bool leads = node == Leader || (node == _former && NowMs < _ledUntilMs);
        ControlPlan plan = node.Controller.Decide(new ControlMoment(
            node.View, Voters, leads, NowMs, NowMs + 1_000_000 + node.SkewMs));
        foreach (ControlAction action in plan.Actions)
        {
            switch (action)
            {
                case TakeOverAction attach:
                    Propose(node, attach.Command, action);
                    break;
                case ReleaseAction release:
                    Propose(node, release.Command, action);
                    break;
            }
        }
    }

    // An absent replica misses writes, and catches up some time after it returns.
    private void Resync()
    {
        foreach (VolumeRecord volume in Truth.Volumes.Where(volume => volume.Attachment is not null))
        {
            ControlNode host = Node(volume.Attachment!.Node);
            foreach (ReplicaRecord replica in volume.Replicas.Where(_ => host.IsAwake(NowMs)))
            {
                (string, uint) key = (volume.Name, replica.Id);
                if (!AreJoined(host, Node(replica.Node)))
                {
                    _inSyncAtMs[key] = long.MaxValue;
                }
                else if (_inSyncAtMs.GetValueOrDefault(key, long.MaxValue) == long.MaxValue)
                {
                    _inSyncAtMs[key] = NowMs + Random.Next(500, 20_000);
                }
            }
        }
    }
}
