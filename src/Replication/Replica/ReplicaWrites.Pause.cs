namespace Ublk.Replication.Replica;

/// <content>Keeps the operations after a cut out of the image until the cut is reached.</content>
internal sealed partial class ReplicaWrites
{
    private ulong _pausedAbove = ulong.MaxValue;

    /// <summary>
    /// Issues no operation above a sequence, and resumes those that are no longer above it.
    /// </summary>
    /// <param name="sequence">The sequence; the maximum ends the pause.</param>
    public void PauseAbove(ulong sequence)
    {
        bool isRaised = sequence > _pausedAbove;
        _pausedAbove = sequence;
        for (int step = 1; isRaised && step <= _operations.Length; step++)
        {
            ref ReplicaOperation operation = ref _operations[(_progress.Applied + (ulong)step) & _mask];
            if (operation.Stage == OperationStage.Paused)
            {
                TryIssue(ref operation);
            }
        }
    }

    private bool TryPause(ref ReplicaOperation operation)
    {
        bool isPaused = operation.Sequence > _pausedAbove;
        operation.Stage = isPaused ? OperationStage.Paused : operation.Stage;
        return isPaused;
    }
}
