using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>What happens to a replica's files between two processes: rules 29 to 31.</content>
internal sealed partial class ReplicaHost
{
    private ulong _mounting = 1;
    private bool _mustReturnExact;

    // As the file does, this stays through later openings and crashes.
    private byte[] _savedChanges = [];

    /// <summary>Whether it is closing in order, and so takes no more messages.</summary>
    public bool IsClosing { get; private set; }

    /// <summary>Begins to close in order, as a daemon that stops does.</summary>
    public void BeginClose()
    {
        IsClosing = true;
        foreach (int session in _sessions.Keys.Order().ToArray())
        {
            ((IReplicaEffects)this).Close(session, CloseReason.Shutdown, "the node is stopping");
        }

        Machine!.Close(Now);
    }

    /// <summary>
    /// Whether the closed replica must lose nothing in a reboot. It is excused only if its disk has failed,
    /// or if it has operations out of order.
    /// </summary>
    public bool PromiseExactReturn()
    {
        ReplicaMachine machine = Machine!;
        if (machine.State.Boot.IsClosed && machine.Durable != machine.Applied)
        {
            throw new HistoryException($"replica {Place} has closed in order, but D is not A");
        }

        if (machine.ChangesToSave is { } changes)
        {
            using var file = new MemoryStream();
            changes.Write(file.Write, earlierNumbers: []);
            _savedChanges = file.ToArray();
        }

        return _mustReturnExact = !machine.IsDead && !machine.HasFailed &&
            !machine.State.Condition.HasFlag(ReplicaCondition.Failed) &&
            _live.Open().Progress().OutOfOrder.Count == 0;
    }

    /// <summary>Its filesystem loses what was not synced, and is mounted again. No process runs.</summary>
    public void FailFilesystem()
    {
        Image.OnPowerLost();
        Checksums.OnPowerLost();
        _metadata.OnPowerLost();
        _stamp.OnPowerLost();
        _mounting++;
    }

    /// <summary>Copies of its files take their place. No process runs.</summary>
    public void CopyFiles()
    {
        ExcuseUnsynced(mayBeRead: false);
        _stamp.Copy();
    }

    private void CheckReturn(bool mustBeVoided)
    {
        if (_mustReturnExact && mustBeVoided)
        {
            throw new HistoryException($"replica {Place} has closed in order, and is voided");
        }

        (_mustReturnExact, IsClosing) = (false, false);
    }
}
