using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.World;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>
/// Worlds with a witness: writers get their epochs and configurations from a log with three voters, and may
/// exclude replicas. Checks X1 to X3 of docs/internals/replication.md, section 12.
/// </content>
internal sealed partial class ClusterHistory
{
    private readonly List<(ulong Promised, ulong Number)> _exclusions = [];
    private Attachment[] _attachments = [];
    private SimulatedLog? _log;
    private (ulong Epoch, ulong Sequence) _acknowledged;

    /// <summary>The metadata of a world with a witness.</summary>
    public SimulatedLog Log => _log!;

    /// <summary>The node that only votes.</summary>
    public int Witness => _nodes.Length - 1;

    /// <summary>How many exclusions the log has accepted.</summary>
    public int Exclusions => _exclusions.Count;

    /// <summary>Replicas whose absence is planned.</summary>
    public ReplicaMask Leaving { get; set; }

    private void BeginLog()
    {
        SimulatedNode[] voters = [_nodes[0], _nodes[1], _nodes[Witness]];
        _log = new SimulatedLog(_world, _nodes, voters, new LogState(Newest.Configuration))
        {
            OnChange = OnLogChanges,
        };
        _attachments = new Attachment[Witness];
        foreach (SimulatedNode node in _nodes.AsSpan(0, Witness))
        {
            _attachments[node.Index] = new Attachment(node, _log)
            {
                Begin = (epoch, state, suspects) => BeginAttempt(node, epoch, state, suspects),
                End = Retire,
                OnExcluded = OnExcluded,
                Leaving = () => Leaving,
            };
            node.Watch(_attachments[node.Index]);
        }

        // A process is one writer in all its attempts.
        _world.IsDead = writer => _nodes[writer.Node.Value - 1] is var node &&
            (!node.IsRunning || (ulong)node.Process != writer.Nonce);
    }

    private void FollowLog() => _world.Clock.After(_world.TickNs, () =>
    {
        Log.Step();
        for (int node = 0; node < _attachments.Length; node++)
        {
            if (_nodes[node] is { IsRunning: true, IsFrozen: false })
            {
                _attachments[node].Step();
            }
        }

        FollowLog();
    });

    // The controller, or an operator, gives the volume to a node; the former host is not asked.
    private void TakeOver(int node)
    {
        if (node != Witness && _nodes[node] is { IsRunning: true, IsFrozen: false, Process: int process })
        {
            Log.Propose(node, state => state.AttachedTo(node, process), _ => { });
        }
    }

    // After the faults, the volume needs only a host; it does the rest by itself.
    private void WatchHolder() => _world.Clock.After(_options.OutageNs, () =>
    {
        _world.Network.HealAll();
        RestartDead();
        int holder = Log.State.Holder;
        if (holder < 0 || _attachments[holder].IsEnded || !_nodes[holder].IsRunning)
        {
            TakeOver(_random.Below(Witness));
        }

        WatchHolder();
    });

    private PrimaryHost? BeginAttempt(SimulatedNode node, ulong epoch, LogState state, Suspects suspects)
    {
        if (_hostOn[node.Index] is { Machine: null })
        {
            return null;
        }

        // An excluded replica is a learner, also on the writer's own node.
        VolumeRecord record = Newest with
        {
            Configuration = state.Configuration,
            Members = [.. _hosts.Select(host => (ReplicaMember?)host.Member)],
        };
        PrimaryOptions options = OptionsFor(node.Index, epoch, record, _hostOn[node.Index]);
        long outage = _options.OutageNs;
        _world.Note($"node {node.Index} wants epoch {epoch}");
        _primaries.Add(new PrimaryHost(_world, node, options with
        {
            Writer = options.Writer with { Nonce = (ulong)node.Process },
            Former = epoch % 2 == 0 ? (ulong)node.Process - 1 : 0,
            Degrading = _attachments[node.Index].DegradingOf(state),
            DegradeTimes = _options.DegradeTimes,
            Suspects = suspects,
            ClaimGraceNs = outage / 5,
            AnswerLimitNs = 10 * outage,
            CopyIntervalNs = _world.IsScripted || epoch % 4 == 0 ? options.CopyIntervalNs : 0,
            Serving = options.Serving with { IdleFlushInterval = _random.Between(outage / 50, outage) },
        }, _hosts, _hostOn[node.Index]));
        return _primaries[^1];
    }

    private void OnAttemptOver(PrimaryHost primary)
    {
        _attachments[primary.Node.Index].OnOver(primary);
        Retire(primary);
        if (primary.Machine.Stage == PrimaryStage.Ended && Log.State.Holder == primary.Node.Index)
        {
            Want(_random.Below(_options.OutageNs));
        }
    }

    private void OnLogChanges(LogState next)
    {
        _world.Note($"metadata: node {next.Holder} has the epochs from {next.Epoch}");
        if (next.Configuration != Newest.Configuration)
        {
            Record(next.Configuration, Newest.SizeBytes);
            AimAtChange((next.Configuration.Next ?? next.Configuration.Group).Members);
        }
    }

    // What the survivors had when they were checked must now outlast any loss of power (E6). What they
    // had lost before that is judged by the group that it was lost in.
    private void OnExcluded(ulong promised, VolumeConfiguration next)
    {
        if (_world.Watch.HighestServed >= promised)
        {
            throw new HistoryException(
                $"epoch {_world.Watch.HighestServed} was served after the check of survivors in {promised}");
        }

        // The judge would see a stale survivor among several only after a second exclusion.
        (ulong epoch, ulong sequence) = _acknowledged;
        if (Newest.Configuration.Group.Rule.RecoveryQuorum > 1 && _hosts.Find(host =>
            next.Members.Has(host.Place) && !host.Watch.Holds(epoch, sequence)) is { } stale)
        {
            throw new HistoryException($"survivor {stale.Place} lacks operation {sequence} of epoch {epoch}");
        }

        _exclusions.Add((promised, next.Number));
        _world.Checker.Recovered(Newest.Groups);
        _world.Checker.Flushed();
    }

    private void CheckConfiguration(PrimaryHost primary)
    {
        VolumeConfiguration served = primary.Machine.Configuration;
        ulong epoch = primary.Options.Epoch.Value;
        if (_exclusions.Exists(one => epoch >= one.Promised && served.Number < one.Number))
        {
            throw new HistoryException($"epoch {epoch} is served with replicas that the log has excluded");
        }

        foreach (ReplicaHost host in _hosts)
        {
            ReplicaConfiguration? known = host.Machine?.State.Configuration;
            bool isExclusion = _exclusions.Exists(one => one.Number == served.Number);
            if (isExclusion && served.Members.Has(host.Place) && host.Machine is not null &&
                (known?.Number ?? 0) < served.Number)
            {
                throw new HistoryException($"replica {host.Place} has not recorded the exclusion");
            }

            if (known is not null && !_records.Exists(record => IsSame(record.Configuration, known)))
            {
                throw new HistoryException(
                    $"configuration {known.Number} of replica {host.Place} is not that of the log");
            }
        }
    }

    private static bool IsSame(VolumeConfiguration logged, ReplicaConfiguration known)
    {
        ReplicaMask members = default;
        foreach (ReplicaMember member in known.Members)
        {
            members = members.With((int)member.Replica.Value - 1);
        }

        ReplicaGroup group = logged.Next ?? logged.Group;
        return logged.Number == known.Number && group.Members == members &&
            group.Rule.WriteQuorum == known.WriteQuorum;
    }
}
