using System.Runtime.CompilerServices;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Ublk.Tests.Simulation.Judge;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>
/// The production backlogs, and the check of rule 28. A replica only ends a session that breaks that rule,
/// which no other check would notice.
/// </content>
internal sealed partial class PrimaryHost
{
    private readonly MessageBacklogs _backlogs;
    private readonly (ulong Applied, ulong Sent)[] _flights = new (ulong, ulong)[ReplicaMask.Places];

    void IPrimaryEffects.HoldAbove(int replica, ulong sequence)
    {
        _world.Backlogs += sequence == ulong.MaxValue ? 1 : 0;
        _backlogs.HoldAbove(replica, sequence, Now);
    }

    long IPrimaryEffects.Borrow(long bytes) => Math.Min(bytes, _world.Options.BacklogBytes);

    void IPrimaryEffects.LeftStream(LeaveReason reason)
    {
    }

    private bool TryHold<T>(int place, in T message, ReadOnlySpan<byte> payload)
        where T : struct, IMessage<T>, allows ref struct
    {
        Log(message, payload);
        if (OpenTo(place) is null)
        {
            return false;
        }

        if (_backlogs.Holds(place, T.Kind))
        {
            _backlogs.Put(place, message, payload.IsEmpty ? default : _world.Memory.Copy(payload));
            return true;
        }

        return false;
    }

    private void CheckOrder<T>(int place, in T message) where T : struct, IMessage<T>, allows ref struct
    {
        if (typeof(T) == typeof(Write))
        {
            CheckInFlight(place, Unsafe.As<T, Write>(ref Unsafe.AsRef(in message)).Sequence.Value);
        }
        else if (typeof(T) == typeof(WriteHead))
        {
            CheckInFlight(place, Unsafe.As<T, WriteHead>(ref Unsafe.AsRef(in message)).Write.Sequence.Value);
        }
        else if (_sessions[place]!.IsOpen && _flights[place].Sent is > 0 and ulong sent &&
            PositionOf(message) > sent)
        {
            throw new HistoryException($"{T.Kind} for replica {place} overtakes operation {sent + 1}");
        }
    }

    private static ulong PositionOf<T>(T message) where T : struct, IMessage<T>, allows ref struct =>
        T.Kind switch
        {
            MessageKind.DigestsRequest => Unsafe.As<T, DigestsRequest>(ref message).Position.Value,
            MessageKind.Flush => Unsafe.As<T, Flush>(ref message).Through.Value,
            MessageKind.Sync => Unsafe.As<T, Sync>(ref message).Through.Value,
            _ => 0,
        };

    private void CheckInFlight(int place, ulong sequence)
    {
        (ulong applied, ulong sent) = _flights[place];
        applied = sent == 0 ? sequence - 1 : applied;
        if ((sent != 0 && sequence != sent + 1) ||
            sequence > applied + (ulong)_world.Options.WindowOperations)
        {
            throw new HistoryException(
                $"replica {place} is sent {sequence} after {sent}, and has applied {applied}");
        }

        _flights[place] = (applied, sequence);
    }

    private void NoteAnswer(int place, in MessageHead head)
    {
        if (head.Kind == MessageKind.Applied)
        {
            _flights[place].Applied =
                Math.Max(_flights[place].Applied, head.Read<Applied>().AppliedThrough.Value);
        }
    }
}
