using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <content>
/// Running out of disk space is not a failure, because the existing data is intact. The operation waits, the
/// writer is told, and it is retried until there is space or it is dropped. If it were a failure, disks that
/// fill up together would leave its region missing on all replicas, with no source to copy it from
/// (docs/internals/replication.md, section 4).
/// </content>
internal sealed partial class ReplicaWrites
{
    private const long PauseNs = 100_000_000;

    private int _outOfRoom;
    private long _nextTryAt;

    /// <summary>Whether operations wait for free space.</summary>
    public bool LacksRoom => _outOfRoom > 0;

    /// <summary>Periodically retries operations that wait for free space.</summary>
    public void TryForRoom()
    {
        if (!LacksRoom || _context.IsFailed || _context.Now < _nextTryAt)
        {
            return;
        }

        _nextTryAt = _context.Now + PauseNs;
        foreach (ref ReplicaOperation operation in _operations.AsSpan())
        {
            if (operation.Stage == OperationStage.OutOfRoom)
            {
                _outOfRoom--;
                TryIssue(ref operation);
            }
        }
    }

    private void WaitForRoom(int slot)
    {
        ref ReplicaOperation operation = ref _operations[slot];
        IssuedCount--;
        if (operation.IsOfBefore)
        {
            Forget(slot);
            return;
        }

        operation.Stage = OperationStage.OutOfRoom;
        _outOfRoom++;
        _nextTryAt = _context.Now + PauseNs;
        Answer(operation.Sequence, AnswerStatus.NoSpace);
    }
}
