using System.Diagnostics.CodeAnalysis;
using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime.Relaying;

/// <summary>
/// While a writer's link is full, a long payload goes only to one replica, which passes it on to the target.
/// The target's messages wait here, in order, until it has that payload; so to the other machines this is a
/// delay in the network (docs/internals/loops.md, "Relayed writes"). A pure state machine; times are in
/// nanoseconds.
/// </summary>
internal sealed class WriteRelay : IReplicaSender
{
    // Until a payload has reached the target through its peer, one in each such time is sent both ways.
    private const long ProbeNs = 100_000_000;

    // If the target has fallen behind, its peer's messages wait for it, but well below the limit of silence.
    private const long CatchUpLimitNs = 250_000_000;

    private readonly IRelayEffects _effects;
    private readonly MessageBacklogs _held;
    private readonly Queue<(ulong Sequence, int Bytes)> _awaited = new();
    private readonly Queue<ulong> _arrived = new();
    private readonly RelayPolicy _policy = new();
    private Route? _route;
    private CatchUp? _catchUp;
    private ulong _newest;
    private ulong _firstRelayed = ulong.MaxValue;
    private long _now;
    private long _askedAt = long.MinValue / 2;

    public WriteRelay(IRelayEffects effects)
    {
        _effects = effects;
        _held = new MessageBacklogs(this, effects.Release);
    }

    /// <summary>Shorter payloads are sent to both replicas.</summary>
    public int LeastPayloadBytes { get; init; } = 64 << 10;

    /// <summary>While it is not, messages may bypass it.</summary>
    public bool IsOn => _route is not null || _catchUp is not null;

    /// <inheritdoc cref="RelayPolicy.SavedBytes"/>
    public long SavedBytes => _policy.SavedBytes;

    // Whether a payload has reached the target through its peer.
    private bool IsProven => _firstRelayed != ulong.MaxValue;

    /// <summary>Sends a message over an open link.</summary>
    /// <param name="payload">A share of its payload, if any; ownership passes to the link.</param>
    public void Send<T>(int place, in T message, in IoBuffer payload, long now)
        where T : struct, IMessage<T>, allows ref struct
    {
        _now = now;
        if (payload.LengthBytes >= LeastPayloadBytes && TakesPart(place) &&
            MessageBacklogs.AsWrite(message) is { } write)
        {
            OnLongWrite(_route, place, write);
        }

        if (place == _route?.Target && _awaited.Count > 0)
        {
            _held.Put(place, message, payload);
            SendUpToAwaited(place);
        }
        else if (place == _catchUp?.Ahead)
        {
            _held.Put(place, message, payload);
        }
        else
        {
            Transmit(place, message, payload);
        }
    }

    /// <summary>Sees a message of a replica, and returns whether it is for the relay alone.</summary>
    public bool TryTake(int place, scoped in MessageHead head, long now)
    {
        _now = now;
        if (place == _route?.Target && head.Kind == MessageKind.Relayed)
        {
            OnRelayed(place, head.Read<Relayed>().Sequence.Value);
        }
        else if (place == _route?.Via && head.Kind == MessageKind.Applied && _awaited.Count > 0)
        {
            OnAppliedByPeer(_route, head.Read<Applied>().Sequence.Value);
        }
        else if (place == _catchUp?.Behind && head.Kind == MessageKind.Applied &&
            head.Read<Applied>().Sequence.Value >= _catchUp.Through)
        {
            End(_now);
        }

        return head.Kind == MessageKind.Relayed;
    }

    /// <summary>Starts or ends the relay.</summary>
    /// <param name="replicas">Null before the volume is served.</param>
    public void OnTick(ReplicaTable? replicas, long now)
    {
        _now = now;
        if (_now >= _catchUp?.Until)
        {
            End(_now);
        }
        else if (_route is null)
        {
            _held.Trim(_now);
            StartIfLinkIsFull(replicas);
        }
        else if (!_policy.IsWorthwhile(isAwaiting: _awaited.Count > 0, _now))
        {
            End(_now);
        }
    }

    /// <param name="via">The place that passes payloads on.</param>
    /// <param name="bytesPerSecond">The rate of each without the relay.</param>
    public void Start(int via, int target, long bytesPerSecond, long now)
    {
        _now = now;
        (VolumeId volume, ReplicaId replica) = _effects.NameOf(target);
        _route = new Route(via, target, volume, replica);
        _policy.OnStart(bytesPerSecond, _now);
        SendUpToAwaited(target);
    }

    /// <summary>Ends the relay if a place takes part in it, whose session ends.</summary>
    public void Leave(int place, long now)
    {
        if (TakesPart(place) || _catchUp is not null)
        {
            End(now);
        }
    }

    /// <summary>Sends what waits, with its payloads.</summary>
    public void End(long now)
    {
        _now = now;
        if (_catchUp is { Ahead: var ahead })
        {
            _catchUp = null;
            _held.HoldAbove(ahead, ulong.MaxValue, _now);
        }

        if (_route is { Target: var target })
        {
            _awaited.Clear();
            SendUpToAwaited(target);
            _arrived.Clear();
            (_route, _newest, _firstRelayed) = (null, 0, ulong.MaxValue);
            _policy.OnEnd(_now);
        }
    }

    void IReplicaSender.Send<T>(int replica, in T message)
    {
        if (_effects.IsOpen(replica))
        {
            Transmit(replica, message, default);
        }
    }

    void IReplicaSender.Send<T>(int replica, in T message, in IoBuffer payload)
    {
        if (_effects.IsOpen(replica))
        {
            Transmit(replica, message, _effects.Share(payload));
        }
    }

    [MemberNotNullWhen(true, nameof(_route))]
    private bool TakesPart(int place) =>
        _route is not null && (place == _route.Via || place == _route.Target);

    private void Transmit<T>(int place, in T message, in IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct
    {
        if (payload.LengthBytes > 0 && place == _route?.Target &&
            MessageBacklogs.AsWrite(message) is { } write && HasArrived(write))
        {
            _policy.OnSaved(payload.LengthBytes, _now);
            _effects.Release(payload);
            _effects.Transmit(place, new WriteHead(write), default);
        }
        else
        {
            _effects.Transmit(place, message, payload);
        }
    }

    private bool HasArrived(in Write write)
    {
        ulong last = 0;
        while (_arrived.Count > 0 && _arrived.Peek() <= write.Sequence.Value)
        {
            last = _arrived.Dequeue();
        }

        return last == write.Sequence.Value;
    }

    private void StartIfLinkIsFull(ReplicaTable? replicas)
    {
        if (replicas is null || !_policy.MayStart(_now))
        {
            return;
        }

        (int Place, long Rate)? other = null;
        foreach (int place in replicas.Counting & replicas.InStream)
        {
            if (_effects.FullRateOf(place) is not { } rate)
            {
                continue;
            }

            if (other is var (first, firstRate) && RelayPolicy.AreAlike(rate, firstRate))
            {
                // A relay that fails sets its target back, so that must be the replica that is ahead.
                bool isAhead = replicas[place].Applied >= replicas[first].Applied;
                (int via, int target) = isAhead ? (first, place) : (place, first);
                Start(via, target, (rate + firstRate) / 2, _now);
                return;
            }

            other = (place, rate);
        }
    }

    // Either replica may be sent a write first, because each can have a backlog.
    private void OnLongWrite(Route route, int place, in Write write)
    {
        ulong sequence = write.Sequence.Value;
        if (sequence > _newest && IsProven)
        {
            if (_awaited.Count == 0)
            {
                _policy.OnProgress(_now);
            }

            _awaited.Enqueue((sequence, write.LengthBytes));
        }

        _newest = Math.Max(_newest, sequence);
        if (place == route.Via && (IsProven ? sequence >= _firstRelayed : _now - _askedAt >= ProbeNs))
        {
            _askedAt = _now;
            _effects.Transmit(place, new Relay(write.Epoch, route.Volume, route.Replica), default);
        }
    }

    private void OnAppliedByPeer(Route route, ulong applied)
    {
        // The first awaited payload may still be queued behind earlier writes.
        if (applied <= _awaited.Peek().Sequence)
        {
            _policy.OnProgress(_now);
        }

        long lag = 0;
        foreach ((ulong sequence, int bytes) in _awaited)
        {
            lag += sequence <= applied ? bytes : 0;
        }

        // Both ways share the target's link, so it would not catch up if only late payloads came from here.
        if (!_policy.ToleratesLag(lag))
        {
            End(_now);

            // TCP would let the peer's connection keep its larger share, until the target leaves the stream.
            _catchUp = new CatchUp(route.Via, route.Target, applied, _now + CatchUpLimitNs);
            _held.HoldAbove(route.Via, applied, _now);
        }
    }

    private void OnRelayed(int target, ulong sequence)
    {
        if (!IsProven && _newest > 0)
        {
            _firstRelayed = _newest + 1;
        }

        if (sequence == 0)
        {
            return;
        }

        // Payloads arrive in order, so earlier ones were dropped on their way, and are now sent from here.
        _arrived.Enqueue(sequence);
        while (_awaited.Count > 0 && _awaited.Peek().Sequence <= sequence)
        {
            _ = _awaited.Dequeue();
            _policy.OnProgress(_now);
        }

        SendUpToAwaited(target);
    }

    private void SendUpToAwaited(int target) =>
        _held.HoldAbove(target, _awaited.Count > 0 ? _awaited.Peek().Sequence - 1 : ulong.MaxValue, _now);

    private sealed record Route(int Via, int Target, VolumeId Volume, ReplicaId Replica);

    private sealed record CatchUp(int Ahead, int Behind, ulong Through, long Until);
}
