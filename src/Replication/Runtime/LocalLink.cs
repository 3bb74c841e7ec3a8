using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>
/// The link between a writer and a replica in the same process. As on a broken connection, messages in flight
/// are dropped when a session ends. Used on the loop's thread.
/// </summary>
internal sealed class LocalLink(LocalReplica replica, VolumeMemory memory) : IReplicaLink, IReplicaSession
{
    private const int None = -1;

    private readonly MessageQueue _toReplica = new(memory.Return);
    private readonly MessageQueue _toWriter = new(memory.Return);
    private int _session = None;
    private int _ended = None;
    private bool _mustTellReplica;

    public bool IsOpen => _session != None;

    public bool CanOpen => replica.IsOpen && !IsOpen && _ended == None;

    public bool CanPunch => replica.Driver?.CanPunch != false; // A closed replica is sent nothing.

    /// <summary>While set, messages for the replica stay queued.</summary>
    public bool IsHeld { get; set; }

    public void Open() => _session = replica.Driver!.Open(this);

    public void Send<T>(in T message) where T : struct, IMessage<T>, allows ref struct =>
        _toReplica.Put(message, default);

    public void Send<T>(in T message, in IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct => _toReplica.Put(message, payload);

    public void Close(CloseReason reason, string text) => End(byReplica: false);

    void IReplicaSession.Answer<T>(in T message) => _toWriter.Put(message, default);

    void IReplicaSession.Answer<T>(in T message, in IoBuffer payload) => _toWriter.Put(message, payload);

    void IReplicaSession.End(CloseReason reason, string text) => End(byReplica: true);

    public bool TryDeliver(int place, WriterDriver writer)
    {
        bool wasAny = false;
        while (!IsHeld && !_toReplica.IsEmpty)
        {
            wasAny = true;
            MessageHead head = _toReplica.Dequeue(out IoBuffer payload);
            replica.Driver!.OnMessage(_session, head, payload);
            _toReplica.Done();
        }

        while (!_toWriter.IsEmpty)
        {
            wasAny = true;
            MessageHead head = _toWriter.Dequeue(out IoBuffer payload);
            writer.OnMessage(place, head, payload);
            _toWriter.Done();
        }

        return TryTellEnd(place, writer) || wasAny;
    }

    private bool TryTellEnd(int place, WriterDriver writer)
    {
        if (_ended == None)
        {
            return false;
        }

        int session = _ended;
        _ended = None;
        if (_mustTellReplica)
        {
            replica.Driver?.OnSessionEnded(session);
        }

        writer.OnSessionEnded(place);
        return true;
    }

    private void End(bool byReplica)
    {
        if (IsOpen)
        {
            _ended = _session;
            _mustTellReplica = !byReplica;
            _session = None;
            _toReplica.Clear();
            _toWriter.Clear();
        }
    }
}
