using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.Network;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation.Cluster;

/// <summary>
/// A history of a replicated volume: its host works while hosts, disks and the network fail. Then the faults
/// stop and it must converge: every request answered, every replica in sync, all images identical, and no
/// read that violates a guarantee.
/// </summary>
internal sealed partial class ClusterHistory
{
    /// <summary>The message prefix for a history that does not converge.</summary>
    public const string Endless = "it does not come to an end";

    private const long EndLimitNs = 600 * LatencyModel.Second;

    private readonly ClusterWorld _world;
    private readonly SimulationOptions _options;
    private readonly SimulationRandom _random;
    private readonly SimulatedNode[] _nodes;
    private readonly List<ReplicaHost> _hosts = [];
    private readonly ReplicaHost?[] _hostOn;
    private readonly List<PrimaryHost> _primaries = [];
    private readonly Dictionary<int, ulong> _lastNonces = [];
    private readonly HostClient _client;
    private PrimaryHost? _writer;
    private ReplicaMask _inSync;
    private ulong _epoch;
    private ulong _nonce;
    private int _wanted;
    private bool _isCalm;
    private bool _isSettled = true;

    private ClusterHistory(ClusterWorld world)
    {
        _world = world;
        _options = world.Options;
        _random = world.Random.Fork();
        int spare = _options.WeightOf(FaultKind.ChangeMembers) > 0 ? 1 : 0;
        _nodes = new SimulatedNode[_options.Nodes + spare];
        _hostOn = new ReplicaHost?[_nodes.Length];
        for (int i = 0; i < _nodes.Length; i++)
        {
            _nodes[i] = new SimulatedNode(i, world.Clock, _random.Fork());
            _nodes[i].Clock.DriftPerMillion =
                _random.Between(-_options.MaxDriftPerMillion, _options.MaxDriftPerMillion);
        }

        for (int i = 0; i < _options.Replicas; i++)
        {
            AddHost(i, i);
        }

        var rule = new QuorumRule(_options.Replicas, _options.WriteQuorum);
        var everybody = new ReplicaGroup(ReplicaMask.First(_options.Replicas), rule);
        Record(new VolumeConfiguration(1, everybody), _options.VolumeBytes);
        world.Network = new SimulatedNetwork(_nodes, world.Clock, world.Memory, _random.Fork())
        {
            Faults = _options.Network,
        };
        SetLatencies(_options.Link, variants: 5);
        world.OnStageChanged = OnStageChanged;
        world.OnPrimaryEvent = OnPrimaryEvent;
        world.OnConfigurationChanged = OnConfigurationChanged;
        world.IsDead = writer => !_primaries.Exists(one => one.Options.Writer == writer);
        world.Watch = new ClusterWatch(world, _hosts, _records, _primaries);
        _client = new HostClient(world);
        if (_options.Kind == HistoryKind.Witness)
        {
            BeginLog();
        }
    }

    /// <summary>Runs a history in a given world.</summary>
    /// <exception cref="HistoryException">A guarantee was violated.</exception>
    public static SimulatedHistory Run(SimulationOptions options, WorldPools pools)
    {
        pools.Reset();
        var world = new ClusterWorld(options, pools);
        try
        {
            var history = new ClusterHistory(world);
            history.Run();
            return new SimulatedHistory(
                pools.Clock.Fingerprint, history._secondLosses > 0, history.Snapshots.Count,
                history.Exclusions, history._world.Batches, history.ImagesRefused, history.LossesTold,
                history._hosts.Sum(host => host.Ring.MovesCutOff), history._world.Backlogs)
            {
                HolesSkipped = history._world.HolesSkipped,
                RelayedWrites = history._world.RelayedWrites,
                UnverifiedRot = history._world.UnverifiedRot,
                ExactReboots = history.ExactReboots,
                SparingJoins = history._hosts.Sum(host => host.Watch.SparingJoins),
                StartsAfterOutage = history._hosts.Sum(host => host.Watch.StartsAfterOutage),
            };
        }
        catch (Exception failure)
        {
            throw new HistoryException($"{failure.Message}\n{world.Story()}", failure);
        }
    }

    private void Run()
    {
        foreach (ReplicaHost host in _hosts)
        {
            host.Open();
        }

        Want(0);
        if (_log is not null)
        {
            FollowLog();
            RunWithWitness();
            return;
        }

        if (_options.Kind == HistoryKind.SecondLoss)
        {
            Control();
            RunSecondLoss();
            return;
        }

        if (_options.Kind == HistoryKind.Snapshots)
        {
            PlanSnapshot();
        }

        PlanFault();
        Control();
        RunUntil(() => _client.IsDone, _options.FaultsLimitNs, mustCome: false);
        Finish();
    }

    private bool IsWhole => _writer?.Machine.Volume is { Stage: VolumeStage.Serving } volume &&
        volume.Replicas.Counting.HasAll(_writer.Machine.Configuration.Members);

    private bool IsQuiet => IsWhole && _writer!.Machine.Volume!.Window.Count == 0 && IsAsItSeems;

    // A replica that just lost power counts until its writer notices.
    private bool IsAsItSeems => _hosts.TrueForAll(
        host => !_writer!.Machine.Configuration.Members.Has(host.Place) ||
            host.Machine?.Applied >= _writer.Machine.Volume!.Acknowledged);

    // Links differ in latency, so that replicas are not all at the same point.
    private void SetLatencies(LatencyModel link, int variants)
    {
        for (int from = 0; from < _nodes.Length; from++)
        {
            for (int to = 0; to < _nodes.Length; to++)
            {
                LatencyModel way = link with { UsualNs = link.UsualNs << _random.Below(variants) };
                _world.Network.SetLatency(from, to, way);
            }
        }
    }

    private void RunUntil(Func<bool> isOver, long limitNs, bool mustCome)
    {
        long end = _world.Clock.Now + limitNs;
        while (!isOver())
        {
            // Futile retries change only the time, which only a script may observe.
            if (!_world.IsScripted && _client.IsHeldUp)
            {
                _world.Clock.PassRetries(end);
            }

            if (_world.Clock.Now > end || !_world.Clock.Step())
            {
                if (mustCome)
                {
                    throw new HistoryException($"{Endless}: {Describe()}");
                }

                return;
            }
        }
    }

    // Takes an epoch from the cluster's metadata, which may have forgotten that it issued it.
    private void Want(long delay)
    {
        if (_world.IsScripted && !_isCalm)
        {
            return; // Only the script starts writers.
        }

        int wish = ++_wanted;
        _world.Clock.After(delay, () =>
        {
            if (wish == _wanted && _log is not null)
            {
                TakeOver(_random.Below(Witness));
            }
            else if (wish == _wanted)
            {
                StartWriter(_random.Below(_nodes.Length), ++_epoch);
            }
        });
    }

    private void StartWriter(int index, ulong epoch, VolumeRecord? known = null)
    {
        SimulatedNode node = _nodes[index];
        ReplicaHost? local = _hostOn[index];
        if (!node.IsRunning || local is { Machine: null })
        {
            Want(_random.Below(_options.OutageNs));
            return;
        }

        foreach (PrimaryHost other in _primaries.FindAll(one => one.Node == node))
        {
            Retire(other);
        }

        // Some writers know that their predecessor, or its process, has ended.
        ulong former = epoch % 2 == 0 ? _lastNonces.GetValueOrDefault(index) : 0;
        _lastNonces[index] = ++_nonce;
        _world.Note($"node {index} wants epoch {epoch}");
        VolumeRecord record = known ?? RecordForAttachment();
        bool isMember = local is not null && record.Configuration.Members.Has(local.Place);
        local = isMember ? local : null;
        _primaries.Add(new PrimaryHost(
            _world, node, OptionsFor(index, epoch, record, local) with { Former = former }, _hosts, local));
        Hurry(wish: _wanted);
    }

    // Stops waiting for a candidate that does not get the volume in time.
    private void Hurry(int wish) => _world.Clock.After(20 * LatencyModel.Second, () =>
    {
        if (wish == _wanted && _writer is null && !IsReconciling)
        {
            Want(0);
        }
    });

    private void Retire(PrimaryHost primary)
    {
        primary.Close();
        _client.Forget(primary);
        _ = _primaries.Remove(primary);
        _retired.Add(primary);
        if (_writer == primary)
        {
            _writer = null;
            _client.Use(null);
        }
    }

    private void OnStageChanged(PrimaryHost primary)
    {
        if (primary.IsOver)
        {
            return;
        }

        switch (primary.Machine.Stage)
        {
            case PrimaryStage.Serving:
                _world.Watch.Serves(primary);
                if (_log is not null)
                {
                    CheckConfiguration(primary);
                    if (_writer?.Options.Epoch > primary.Options.Epoch)
                    {
                        break; // It has heard of its start late. The host stays with the newer writer.
                    }
                }

                if (primary.Machine.SizeBytes < (long)_world.Checker.Blocks * _options.BlockBytes)
                {
                    Retire(primary); // The next one has grown the volume before this one heard of its start.
                    break;
                }

                primary.Stream?.Begin(
                    primary.Options.Epoch.Value, primary.Machine.SizeBytes, _hosts,
                    primary.Machine.Volume!.IsUndecided);
                _writer = primary;
                _inSync = default;
                _isSettled = false;
                JudgeRecovery(primary);
                OnConfigurationChanged(primary);
                _client.Use(primary);
                OnPrimaryEvent(primary);
                break;
            case PrimaryStage.Failed or PrimaryStage.Ended when _log is not null:
                OnAttemptOver(primary);
                break;
            case PrimaryStage.Failed or PrimaryStage.Ended:
                bool wasWriter = _writer == primary;
                _isHostFenced |= !primary.Machine.Kept.Includes(primary.Options.MustKeep);
                _epoch = Math.Max(_epoch, primary.Machine.HigherEpoch.Value);
                Retire(primary);
                if (wasWriter || _writer is null)
                {
                    Want(_random.Below(_options.OutageNs));
                }

                break;
            default:
                break;
        }
    }

    private void OnConfigurationChanged(PrimaryHost primary)
    {
        if (primary == _writer && !primary.IsOver)
        {
            _world.Checker.Grow((int)(primary.Machine.SizeBytes / _options.BlockBytes));
        }
    }

    private void OnPrimaryEvent(PrimaryHost primary)
    {
        _world.Watch.Happens(primary);
        if (primary != _writer || primary.Machine.Volume is not { } volume)
        {
            return;
        }

        for (int place = 0; place < _hosts.Count; place++)
        {
            bool counts = volume.Replicas.Counting.Has(place);
            if (counts && !_inSync.Has(place) && !primary.HasLivePeer(place))
            {
                _world.Checker.CountedWhileDead(place);
            }
            else if (counts && !_inSync.Has(place))
            {
                _world.Checker.InSync(place);
            }
            else if (!counts)
            {
                _world.Checker.Noted(place);
            }
        }

        if (primary.Options.Epoch.Value >= _acknowledged.Epoch)
        {
            _acknowledged = (primary.Options.Epoch.Value, volume.Acknowledged);
        }

        _inSync = volume.Replicas.Counting;
        _isSettled |= volume.Replicas.HasWriteQuorum && (_inSync & _destroyed).IsEmpty;
    }

    private string Describe()
    {
        VolumeMachine? volume = _writer?.Machine.Volume;
        IEnumerable<string> replicas = _hosts.Select((host, i) => host.Machine is { } machine
            ? $"replica {i}: A {machine.Applied}, D {machine.Durable}, C {machine.Committed}, promise " +
                $"{machine.Promise.Epoch}, history {machine.State.History.Last}, missing " +
                $"{machine.State.Missing.Count}, intents {machine.State.Intents.Count}, " +
                $"{machine.State.Condition}, idle {machine.IsIdle}"
            : $"replica {i}: down");
        return $"writer {_writer?.Options.Epoch} on {_writer?.Node.Index}, stage {volume?.Stage}, " +
            $"counting {volume?.Replicas.Counting}, in stream {volume?.Replicas.InStream}, window " +
            $"{volume?.Window.Base} to {volume?.Window.Next}, {_client.OpenCount} open, " +
            $"{_primaries.Count} writers ({string.Join(", ", _primaries.Select(p => p.Machine.Stage))})\n" +
            string.Join("\n", replicas);
    }
}
