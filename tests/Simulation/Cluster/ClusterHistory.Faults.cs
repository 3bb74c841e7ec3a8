using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Tests.Simulation.Network;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>Faults, and the external reactions to them.</content>
internal sealed partial class ClusterHistory
{
    private void PlanFault() => _world.Clock.After(_random.Below(_options.MaxFaultPauseNs), () =>
    {
        if (!_isCalm)
        {
            if (_options.HasFaults)
            {
                Disturb(_options.NextFault(_random));
            }

            RestartDead();
            PlanFault();
        }
    });

    private void Disturb(FaultKind kind)
    {
        bool isWriter = _writer is not null && _random.Chance(300);
        int node = isWriter ? _writer!.Node.Index : _random.Below(_nodes.Length);
        int other = _random.Below(_nodes.Length);
        if (_random.Chance(200))
        {
            Want(_random.Below(2 * _options.OutageNs)); // A node assumes that the writer is dead.
        }

        Disturb(kind, node, other);
    }

    private void Disturb(FaultKind kind, int node, int other)
    {
        _secondLosses += s_losses.Contains(kind) && IsSecondLoss(node) ? 1 : 0;
        _world.Note($"fault: {kind} {node} {other}");
        switch (kind)
        {
            case FaultKind.KillProcess:
                Stop(node, losesPower: false);
                break;
            case FaultKind.LosePower:
                CutPower(node, DrawFormOfPowerCut());
                break;
            case FaultKind.KillEverywhere:
                Array.ForEach(_nodes, one => Stop(one.Index, losesPower: false));
                break;
            case FaultKind.LosePowerEverywhere:
                PowerCut form = DrawFormOfPowerCut();
                Array.ForEach(_nodes, one => CutPower(one.Index, form));
                break;
            case FaultKind.Freeze:
                _nodes[node].Freeze();
                Later(_nodes[node].Thaw);
                break;
            case FaultKind.Cut:
                _world.Network.Cut(node, other);
                Later(() => _world.Network.Heal(node, other));
                break;
            case FaultKind.Isolate:
                Isolate(node);
                break;
            case FaultKind.ResetSession:
                _world.Network.ResetBetween(node, other);
                break;
            case FaultKind.SwitchWriter:
                _writer?.Release();
                Want(_random.Below(_options.OutageNs));
                break;
            case FaultKind.TwoCandidates:
                ulong epoch = ++_epoch;
                StartWriter(node, epoch);
                StartWriter(other, _random.Chance(500) ? epoch : ++_epoch);
                break;
            case FaultKind.ForgetCommand:
                _epoch = Math.Max(1, _epoch - 1);
                break;
            case FaultKind.Corner:
                Corner();
                break;
            case FaultKind.ChangeMembers:
                ChangeMembers();
                break;
            case FaultKind.ReplaceDisk:
                ReplaceDisk(node);
                break;
            case FaultKind.Grow:
                Grow();
                break;
            case FaultKind.Scrub when _writer?.Machine.Volume is { Stage: VolumeStage.Serving }:
                _writer.Scrub();
                break;
            case FaultKind.Rot:
                Rot();
                break;
            default:
                break;
        }
    }

    private void Corner()
    {
        int[] hosts = [.. Enumerable.Range(0, _nodes.Length).OrderBy(_ => _random.NextBits())];
        int late = hosts[0], hit = hosts[1 % hosts.Length], away = hosts[2 % hosts.Length];
        Isolate(late);
        _world.Clock.After(_random.Below(_options.OutageNs / 2), () =>
        {
            if (_isCalm)
            {
                return;
            }

            Join(late);
            Stop(hit, losesPower: _random.Chance(700));
            Isolate(away);
            Want(_random.Below(_options.OutageNs));
        });
    }

    private void Join(int node)
    {
        for (int other = 0; other < _nodes.Length; other++)
        {
            _world.Network.Heal(node, other);
            _world.Network.Heal(other, node);
        }
    }

    private void Isolate(int node)
    {
        for (int other = 0; other < _nodes.Length; other++)
        {
            _world.Network.Cut(node, other);
            _world.Network.Cut(other, node);
        }

        Later(() => Join(node));
    }

    private void Later(Action mend) => _world.Clock.After(_random.Below(5 * _options.OutageNs), mend);

    private void Stop(int index, bool losesPower, bool losesNothing = false)
    {
        SimulatedNode node = _nodes[index];
        if (!node.IsRunning && !losesPower || !node.IsPowered)
        {
            return;
        }

        if (losesPower)
        {
            node.LosePower();
            if (_hostOn[index] is { } host && !losesNothing)
            {
                _world.Lost(host.Place);
            }
        }
        else
        {
            node.Kill();
        }

        foreach (PrimaryHost primary in _primaries.FindAll(one => one.Node == node))
        {
            bool wasWriter = primary == _writer;
            Retire(primary);
            if (wasWriter && _log is null)
            {
                Want(_random.Below(5 * _options.OutageNs));
            }
        }

        _hostOn[index]?.Close();
        if (_world.IsScripted)
        {
            return; // It comes back when it is told to.
        }

        long pause = _random.Chance(300) ? _options.OutageNs / 10 : 3 * _options.OutageNs;
        _world.Clock.After(_random.Below(pause), () => Start(index));
    }

    private void Start(int index)
    {
        SimulatedNode node = _nodes[index];
        if (node.IsRunning || (_dead >> index & 1) != 0)
        {
            return;
        }

        if (_hostOn[index] is not { } host)
        {
            node.Start();
            return;
        }

        host.WhenUnlocked(() =>
        {
            if (!node.IsRunning)
            {
                node.Start();
                Open(_hostOn[index]!); // Perhaps over another disk meanwhile.
            }
        });
    }

    // What an operator, or the service manager, does with a replica whose disk has failed.
    private void RestartDead()
    {
        for (int i = 0; i < _hostOn.Length; i++)
        {
            if (_hostOn[i]?.Machine is { } machine && (machine.IsDead || machine.HasFailed))
            {
                Stop(i, losesPower: false);
            }
        }
    }

    private void Calm()
    {
        _isCalm = true;
        Leaving = default;
        _ = _log?.TroublePermille = 0;
        _world.Note("calm");
        long timeout = _log is null ? LatencyModel.Second : _options.OutageNs;
        _world.Network.Faults = NetworkFaults.None with { TimeoutNs = timeout };
        _world.Network.HealAll();
        SetLatencies(LatencyModel.Network, variants: 1); // A lease shorter than a round trip is void.
        _world.Network.ApplyLatencies();
        for (int i = 0; i < _nodes.Length; i++)
        {
            _nodes[i].Thaw();
            if (_hostOn[i] is { IsClosing: true })
            {
                Stop(i, losesPower: false);
            }

            Start(i);
        }

        foreach (ReplicaHost replica in _hosts)
        {
            replica.HasNoFaults();
        }

        RestartDead();
        if (_log is null)
        {
            Watch(wasServing: true);
        }
        else
        {
            WatchHolder();
        }
    }

    // Keep trying to attach while the volume is not served, or has too few replicas. A resync of lagging
    // replicas may take long, and attempts during it would restart it forever.
    private void Watch(bool wasServing) => _world.Clock.After(5 * LatencyModel.Second, () =>
    {
        _world.Network.HealAll();
        RestartDead();
        bool isServing = _writer?.Machine.Volume is { } volume && !WaitsForWhoIsGivenUp(volume) &&
            volume.Replicas.Configuration.HasWriteQuorum(volume.Replicas.InStream);
        if (!isServing && !wasServing && !IsReconciling)
        {
            Want(0);
        }

        Watch(isServing);
    });

    // The operator's declaration that a replica is lost takes effect at the next attachment.
    private bool WaitsForWhoIsGivenUp(VolumeMachine volume) => volume.Replicas.Counting.IsEmpty &&
        !_writer!.Options.GivenUp.HasAll(_destroyed & volume.Replicas.Configuration.Members);

    // After the faults a reconcile is not interrupted: with a slow disk, no attempt would ever finish.
    private bool IsReconciling => _isCalm && _primaries.Exists(
        one => one.Machine.Stage is > PrimaryStage.Claiming and < PrimaryStage.Serving);
}
