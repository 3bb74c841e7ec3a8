namespace Ublk.Replication.Replica;

/// <content>Operations that will never be applied here.</content>
internal sealed partial class ReplicaWrites
{
    /// <summary>Drops operations not yet issued, because the volume was promised to another writer.</summary>
    public void Drop()
    {
        Session = -1;
        Holds = false;
        _held = 0;
        _outOfRoom = 0;
        _marking.Clear();
        _crowded.Clear();
        if (Count == 0)
        {
            return;
        }

        // Mark all before removing any, or an operation that waits behind a dropped one would be issued.
        foreach (ref ReplicaOperation operation in _operations.AsSpan())
        {
            operation.IsOfBefore = true;
            operation.Stage = operation.IsWithImage ? operation.Stage : OperationStage.Dropped;
        }

        for (int slot = 0; slot < _operations.Length; slot++)
        {
            if (_operations[slot].Stage == OperationStage.Dropped)
            {
                Forget(slot);
            }
        }
    }

    private void Forget(int slot)
    {
        ReplicaOperation operation = _operations[slot];
        _operations[slot] = default;
        Count--;
        Release(operation.Operation, operation.Payload);
        _order.Remove(slot);
    }
}
