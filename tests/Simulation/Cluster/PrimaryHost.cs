using System.Runtime.CompilerServices;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.Runtime.Relaying;
using Ublk.Replication.State;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.Network;
using Ublk.Tests.Simulation.Snapshots;
using Ublk.Tests.Simulation.World;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Cluster;

/// <summary>
/// The writer of a volume on its host: the production machine over the network of the world. Lives as long as
/// its process, or until it has ended.
/// </summary>
internal sealed partial class PrimaryHost : ISessionHandler, IPrimaryEffects
{
    private readonly List<IoBuffer> _payloads = [];
    private readonly ClusterWorld _world;
    private readonly SimulatedNode _node;
    private readonly SessionEnd?[] _sessions = new SessionEnd?[ReplicaMask.Places];
    private readonly ReplicaHost?[] _hosts = new ReplicaHost?[ReplicaMask.Places];
    private readonly ReplicaHost? _local;
    private readonly int _process;
    private bool _hasFailed;
    private long _alarmAt = long.MaxValue;

    /// <summary>Begins to ask for the volume.</summary>
    public PrimaryHost(
        ClusterWorld world, SimulatedNode node, PrimaryOptions options, IReadOnlyList<ReplicaHost> hosts,
        ReplicaHost? local)
    {
        _world = world;
        _node = node;
        _local = local;
        _process = node.Process;
        Options = options;
        Stream = world.Options.Kind == HistoryKind.Snapshots ? new StreamLog(options.BlockBytes) : null;
        _backlogs = new MessageBacklogs(this, world.Memory.Return);
        _relay = new WriteRelay(this) { LeastPayloadBytes = 2 * options.BlockBytes };
        Machine = new VolumePrimary(options, this);
        for (int place = 0; place < options.Members.Count; place++)
        {
            _hosts[place] = options.Members[place] is null ? null : hosts[place];
            Connect(place);
        }

        Tick();
    }

    /// <summary>The attachment.</summary>
    public PrimaryOptions Options { get; }

    /// <summary>The machine.</summary>
    public VolumePrimary Machine { get; }

    /// <summary>What it has sent; null in histories without snapshots.</summary>
    public StreamLog? Stream { get; }

    /// <summary>The end of its last hold, by its clock.</summary>
    public long HeldUntil { get; private set; }

    /// <summary>Its host.</summary>
    public SimulatedNode Node => _node;

    /// <summary>When it last asked for a lease, by its clock.</summary>
    public long LastHeartbeat { get; private set; }

    /// <summary>How often replicas were asked for blocks, to copy them.</summary>
    public int CopiesAsked { get; private set; }

    /// <summary>Copies that were pushed to replicas.</summary>
    public int CopiesPushed { get; private set; }

    /// <summary>The payload bytes of those copies.</summary>
    public long PushedBytes { get; private set; }

    /// <summary>Whether the writer has ended.</summary>
    public bool IsOver { get; private set; }

    private long Now => _node.Clock.Now;

    /// <summary>Whether the session to a place ends in a replica process that still runs.</summary>
    public bool HasLivePeer(int place) => _sessions[place]?.Peer is { IsAlive: true };

    /// <summary>Submits a request of the host.</summary>
    public void Submit(in BlockRequest request, IBlockCompletion completion)
    {
        // The world's links have no rate, so each request stands for a commit that copies have delayed.
        if (Options.Network?.HadTransferSince(Now) == true)
        {
            Options.Network.OnDelayed(LatencyModel.Millisecond, Now);
        }

        Machine.Submit(request, completion, Now);
    }

    /// <summary>Adds a replica as a learner; a second call does nothing.</summary>
    public void Add(int place, ReplicaHost host)
    {
        if (_hosts[place] is null)
        {
            _hosts[place] = host;
            Machine.Add(place, host.Member);
            Connect(place);
        }
    }

    /// <summary>Frees the place of a replica that is no member any more.</summary>
    public void Remove(int place)
    {
        _hosts[place] = null;
        ((IPrimaryEffects)this).Close(place, CloseReason.WrongConfiguration, "the replica was removed");
        Machine.Remove(place);
    }

    /// <summary>The next configuration is to come into force.</summary>
    public void Reconfigure(VolumeConfiguration next, long sizeBytes)
    {
        Machine.Reconfigure(next, sizeBytes, Now);
        _world.OnPrimaryEvent(this);
    }

    /// <summary>Ends the attempt, if it wants an exclusion.</summary>
    public Exclusion? EndForExclusion() => Machine.EndForExclusion(Now);

    /// <summary>All replicas are to be compared.</summary>
    public void Scrub()
    {
        Scrubbed = null;
        Machine.BeginScrub(new ScrubOptions(), Now);
        _world.OnPrimaryEvent(this);
    }

    /// <summary>Gives out no sequence before a time.</summary>
    public void Hold(long until) => Machine.Volume!.Hold(HeldUntil = until, Now);

    /// <summary>Gives the volume back.</summary>
    public void Release() => Machine.Release(Now);

    /// <summary>Ends it: all sessions are closed.</summary>
    public void Close()
    {
        IsOver = true;
        _relay.End(Now);
        foreach (SessionEnd? session in _sessions)
        {
            CloseOpen(session);
        }

        Array.Clear(_sessions);
        _backlogs.DropAll();
        _payloads.ForEach(payload => _world.Memory.Return(payload)); // As the driver does.
        _payloads.Clear();
    }

    public void OnOpened(SessionEnd session)
    {
        int place = Array.IndexOf(_sessions, session);
        if (!IsOver && place >= 0)
        {
            Machine.OnSession(place, Now);
        }
        else
        {
            session.Close();
        }
    }

    public void OnMessage(SessionEnd session, in MessageHead head, in IoBuffer payload)
    {
        int place = Array.IndexOf(_sessions, session);
        if (IsOver || place < 0)
        {
            _world.Memory.Return(payload);
            return;
        }

        if (_relay.TryTake(place, head, Now))
        {
            return;
        }

        if (head.Kind is not (MessageKind.Applied or MessageKind.Grant or MessageKind.Flushed or
            MessageKind.Synced))
        {
            _world.Note($"{Options.Epoch} <- {place}: {head.Kind}");
        }

        if (payload.LengthBytes > 0)
        {
            _payloads.Add(payload);
        }

        NoteAnswer(place, head);
        Machine.OnMessage(place, head, payload, Now);
        _world.OnPrimaryEvent(this);
    }

    public void OnEnded(SessionEnd session)
    {
        int place = Array.IndexOf(_sessions, session);
        if (!IsOver && place >= 0)
        {
            Lose(place);
            _world.OnPrimaryEvent(this);
        }
    }

    void IReplicaSender.Send<T>(int replica, in T message)
    {
        if (TryHold(replica, message, []))
        {
            return;
        }

        if (typeof(T) == typeof(DigestsRequest))
        {
            OnDigestsAsked(replica, Unsafe.As<T, DigestsRequest>(ref Unsafe.AsRef(in message)));
        }

        LastHeartbeat = typeof(T) == typeof(Heartbeat) ? Now : LastHeartbeat;
        CopiesPushed += typeof(T) == typeof(CopyChunk) ? 1 : 0;
        Forward(replica, message, default);
    }

    void IReplicaSender.Send<T>(int replica, in T message, in IoBuffer payload)
    {
        if (TryHold(replica, message, payload.LengthBytes > 0 ? payload.Span : []))
        {
            return;
        }

        CopiesPushed += typeof(T) == typeof(CopyChunk) ? 1 : 0;
        PushedBytes += typeof(T) == typeof(CopyChunk) ? payload.LengthBytes : 0;
        Forward(replica, message, payload);
    }

    void IPrimaryEffects.SendBytes<T>(int replica, in T message, ReadOnlySpan<byte> payload)
    {
        if (TryHold(replica, message, payload))
        {
            return;
        }

        CopiesAsked += typeof(T) == typeof(CopyRequest) ? 1 : 0;
        IoBuffer copy = _world.Memory.Copy(payload);
        Forward(replica, message, copy);
        _world.Memory.Return(copy);
    }

    void IPrimaryEffects.Cork(ReplicaMask replicas)
    {
        _world.Batches += replicas.Count;
        for (int place = 0; place < _sessions.Length; place++)
        {
            OpenTo(place)?.Cork(replicas.Has(place));
        }
    }

    void IPrimaryEffects.Close(int replica, CloseReason reason, string text)
    {
        _world.Note($"primary {Options.Epoch} closes {replica}: {reason}, {text}");
        _relay.Leave(replica, Now);
        SessionEnd? session = _sessions[replica];
        if (session is not null)
        {
            CloseOpen(session);
            _node.Post(() =>
            {
                if (!IsOver && _sessions[replica] == session)
                {
                    Lose(replica);
                }
            });
        }
    }

    bool IPrimaryEffects.IsOpen(int replica) => OpenTo(replica) is not null && _hosts[replica] is not null;

    void IPrimaryEffects.SetAlarm(long at)
    {
        _alarmAt = at;
        if (at != long.MaxValue)
        {
            // A little later, because this node's clock may be slower than the world's.
            _node.After(Math.Max(0, at - Now) * 102 / 100 + 1, () =>
            {
                if (!IsOver && _alarmAt == at)
                {
                    Machine.OnAlarm(Now);
                    _world.OnPrimaryEvent(this);
                }
            });
        }
    }

    bool IPrimaryEffects.CanReadLocally(long offsetBytes, long lengthBytes) =>
        _local?.Machine?.IsCurrent(offsetBytes, lengthBytes) ?? false;

    bool IPrimaryEffects.CanReadDirectly(long offsetBytes, in IoBuffer buffer) =>
        _local!.CanReadDirectly(offsetBytes, buffer);

    void IPrimaryEffects.ReadLocally(ulong read, long offsetBytes, in IoBuffer buffer)
    {
        int length = buffer.LengthBytes;
        _local!.ReadLocally(offsetBytes, buffer, result =>
        {
            if (!IsOver)
            {
                bool isCurrent = _local.Machine?.IsCurrent(offsetBytes, length) ?? false;
                Machine.OnLocalReadEnded(read, isCurrent ? result : -Errno.EIO, length, Now);
                _world.OnPrimaryEvent(this);
            }
        });
    }

    void IPrimaryEffects.ReleasePayload(in IoBuffer payload)
    {
        for (int at = 0; at < _payloads.Count; at++)
        {
            if (_payloads[at].Span == payload.Span)
            {
                _payloads.RemoveAt(at);
                break;
            }
        }

        _world.Memory.Return(payload);
    }

    void IPrimaryEffects.StageChanged(PrimaryStage stage)
    {
        _world.Note($"primary {Options.Epoch} on {_node.Index}: {stage}");
        if (_hasFailed && stage == PrimaryStage.Serving)
        {
            throw new HistoryException($"the writer of {Options.Epoch} serves again after it failed");
        }

        _hasFailed |= stage == PrimaryStage.Failed;
        _node.Post(() => _world.OnStageChanged(this));
    }

    void IPrimaryEffects.ConfigurationChanged()
    {
        _world.Note($"primary {Options.Epoch}: configuration {Machine.Configuration.Number} is in force");
        for (int place = 0; place < _hosts.Length; place++)
        {
            _hosts[place] = Machine.Knows(place) ? _hosts[place] : null;
        }

        _node.Post(() => _world.OnConfigurationChanged(this));
    }

    // A session that is still opening is closed once it is open.
    private static void CloseOpen(SessionEnd? session)
    {
        if (session?.Peer is not null)
        {
            session.Close();
        }
    }

    private void Log<T>(in T message, ReadOnlySpan<byte> payload) where T : struct, allows ref struct
    {
        if (typeof(T) == typeof(Write))
        {
            Stream?.Add(Unsafe.As<T, Write>(ref Unsafe.AsRef(in message)), payload);
        }
    }

    private SessionEnd? OpenTo(int place) => _sessions[place] is { Peer: not null } session ? session : null;

    private void Lose(int place)
    {
        _sessions[place] = null;
        _relay.Leave(place, Now);
        Machine.OnSessionEnded(place, Now);
        _backlogs.Drop(place);
        _flights[place] = default;
        _node.After(_world.RetryNs, () => Connect(place));
    }

    private void Connect(int place)
    {
        if (!IsOver && _process == _node.Process && _sessions[place] is null && _hosts[place] is { } host)
        {
            _sessions[place] = _world.Network.Open(_node.Index, host.Node.Index, this);
        }
    }

    private void Tick() => _node.After(_world.TickNs, () =>
    {
        if (!IsOver)
        {
            if (_relay.IsOn || Now >= Machine.NextTickAt(Now))
            {
                Machine.OnTick(Now);
                _relay.OnTick(Machine.Volume?.Replicas, Now);
                _world.OnPrimaryEvent(this);
            }

            Tick();
        }
    });
}
