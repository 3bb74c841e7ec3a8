using System.Runtime.CompilerServices;
using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>
/// Carries out <see cref="IPrimaryEffects.HoldAbove"/> for a driver. Messages keep their order, so to the
/// protocol a backlog is a delay in the network (docs/internals/replication.md, rule 28). Used on one thread.
/// </summary>
/// <param name="driver">Is given each message again when its turn has come.</param>
/// <param name="release">Returns the payload of a message that was sent or dropped.</param>
internal sealed class MessageBacklogs(IReplicaSender driver, ReleasePayload release)
{
    private readonly Backlog?[] _backlogs = new Backlog?[ReplicaMask.Places];
    private ReplicaMask _held;
    private long _usedAt;

    private delegate void Resend(IReplicaSender driver, int place, MessageHead head, IoBuffer payload);

    /// <summary>
    /// Whether a message must wait. A heartbeat never does: the lease depends on it, and the replica may need
    /// its C to clear intents before it can apply more.
    /// </summary>
    public bool Holds(int place, MessageKind kind) => _held.Has(place) && kind != MessageKind.Heartbeat;

    /// <summary>Null if the message is of another kind.</summary>
    public static Write? AsWrite<T>(in T message) where T : struct, IMessage<T>, allows ref struct =>
        typeof(T) == typeof(Write) ? Unsafe.As<T, Write>(ref Unsafe.AsRef(in message)) : null;

    /// <summary>Adds a message that must wait.</summary>
    /// <param name="payload">A share of its payload, if any; ownership passes to the backlog.</param>
    /// <typeparam name="T">Type of the message.</typeparam>
    public void Put<T>(int place, in T message, in IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct
    {
        ulong sequence = AsWrite(message)?.Sequence.Value ?? 0;
        Backlog backlog = _backlogs[place]!;
        backlog.Messages.Put(message, payload);
        backlog.Turns.Enqueue(new Turn(sequence, Send<T>));
    }

    /// <summary>Sends what precedes the first operation above a sequence, and holds the rest.</summary>
    public void HoldAbove(int place, ulong sequence, long now)
    {
        _usedAt = now;
        _held = _held.Without(place);
        Backlog backlog = _backlogs[place] ??= new Backlog(new MessageQueue(release), new Queue<Turn>());
        while (backlog.Turns.TryPeek(out Turn turn) && turn.Sequence <= sequence)
        {
            _ = backlog.Turns.Dequeue();
            MessageHead head = backlog.Messages.Dequeue(out IoBuffer payload);
            turn.Resend(driver, place, head, payload);
            backlog.Messages.Done();
            if (payload.LengthBytes > 0)
            {
                release(payload);
            }
        }

        _held = _held.Set(place, sequence != ulong.MaxValue);
    }

    /// <summary>Drops the backlog of a session that has ended.</summary>
    public void Drop(int place)
    {
        _held = _held.Without(place);
        _backlogs[place]?.Turns.Clear();
        _backlogs[place]?.Messages.Clear();
    }

    /// <summary>Drops all backlogs.</summary>
    public void DropAll()
    {
        foreach (int place in _held)
        {
            Drop(place);
        }
    }

    /// <summary>Frees the queues if they have not been needed for a while.</summary>
    public void Trim(long now)
    {
        if (_held.IsEmpty && now - _usedAt > WindowGrowth.KeepsTables)
        {
            Array.Clear(_backlogs);
        }
    }

    private static void Send<T>(IReplicaSender driver, int place, MessageHead head, IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct
    {
        if (payload.LengthBytes > 0)
        {
            driver.Send(place, head.Read<T>(), payload);
        }
        else
        {
            driver.Send(place, head.Read<T>());
        }
    }

    // The sequence is 0 for a message that is no operation.
    private readonly record struct Turn(ulong Sequence, Resend Resend);

    private sealed record Backlog(MessageQueue Messages, Queue<Turn> Turns);
}
