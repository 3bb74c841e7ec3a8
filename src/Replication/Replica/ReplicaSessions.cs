using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>The replica's sessions. At most one is the writer: the one with the promise.</summary>
internal sealed class ReplicaSessions
{
    private readonly List<PeerSession> _sessions = [];

    /// <summary>The session of the writer; −1 for none.</summary>
    public int Writer { get; set; } = -1;

    /// <summary>Number of sessions.</summary>
    public int Count => _sessions.Count;

    /// <summary>Finds a session.</summary>
    public bool TryFind(int session, out PeerSession found)
    {
        foreach (PeerSession known in _sessions)
        {
            if (known.Session == session)
            {
                found = known;
                return true;
            }
        }

        found = default;
        return false;
    }

    /// <summary>Adds a session.</summary>
    public void Add(in PeerSession session) => _sessions.Add(session);

    /// <summary>Removes a session.</summary>
    public void Remove(int session)
    {
        _ = _sessions.RemoveAll(known => known.Session == session);
        Writer = Writer == session ? -1 : Writer;
    }

    /// <summary>Closes all sessions.</summary>
    /// <param name="text">A human-readable explanation.</param>
    public void CloseAll(IReplicaEffects effects, CloseReason reason, string text)
    {
        PeerSession[] all = [.. _sessions];
        _sessions.Clear();
        Writer = -1;
        foreach (PeerSession session in all)
        {
            effects.Close(session.Session, reason, text);
        }
    }

    /// <summary>Visits each session; a visit may end sessions.</summary>
    public void ForEach(Action<PeerSession> visit)
    {
        PeerSession[] all = [.. _sessions];
        foreach (PeerSession session in all)
        {
            visit(session);
        }
    }
}

/// <summary>A session and what it was opened with.</summary>
internal readonly record struct PeerSession(int Session, OpenSession Opened);
