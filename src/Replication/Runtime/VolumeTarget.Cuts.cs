using Ublk.Replication.Snapshots;
using Ublk.Replication.State;
using Ublk.Uring;

namespace Ublk.Replication.Runtime;

/// <content>The writer's part in a snapshot. Any thread.</content>
public abstract partial class VolumeTarget
{
    // The tick that ends a hold comes within another 50 ms.
    private const long HoldNs = 150_000_000;
    private const long ConfirmLimitNs = 10_000_000_000;
    private const long ConfirmPollNs = 10_000_000;

    /// <summary>A position that holds everything acknowledged so far.</summary>
    /// <param name="holds">
    /// Whether new writes wait until <see cref="ReleaseAsync"/>, but for 200 ms at most.
    /// </param>
    /// <exception cref="SnapshotException">The volume is not served.</exception>
    public Task<StreamPoint> PositionAsync(bool holds) => Loop.InvokeAsync(() =>
    {
        StreamPoint position = Position() ??
            throw new SnapshotException("the volume's writer has no quorum now, or is starting or stopping");
        if (holds)
        {
            Hold(Now + HoldNs);
        }

        return position;
    });

    /// <summary>Ends a hold, and tells whether the volume has not been written since it began.</summary>
    /// <param name="held">The position at which it began.</param>
    public Task<bool> ReleaseAsync(StreamPoint held) => Loop.InvokeAsync(() =>
    {
        bool isUnwritten = Position() == held;
        Hold(long.MinValue);
        return isUnwritten;
    });

    /// <summary>Waits until a position is durable on a write quorum, which makes a cut a snapshot.</summary>
    /// <param name="cut">The position.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="SnapshotException">Its epoch has ended, or the replicas take too long.</exception>
    public async Task ConfirmAsync(StreamPoint cut, CancellationToken cancellationToken)
    {
        var answer = new TaskCompletionSource<string?>(TaskCreationOptions.RunContinuationsAsynchronously);
        await Loop.InvokeAsync(() => Confirm(cut, Now + ConfirmLimitNs, answer)).ConfigureAwait(false);
        if (await answer.Task.WaitAsync(cancellationToken).ConfigureAwait(false) is { } problem)
        {
            throw new SnapshotException(problem);
        }
    }

    private StreamPoint? Position() =>
        Volume?.PositionAt(Now) is { } sequence ? new StreamPoint(Epoch.Value, sequence) : null;

    private void Hold(long until)
    {
        if (!_isClosing)
        {
            Turn.Begin();
            Volume?.Hold(until, Now);
            Turn.End();
        }
    }

    private void Confirm(StreamPoint cut, long limit, TaskCompletionSource<string?> answer)
    {
        VolumeMachine? volume = Epoch.Value == cut.Epoch ? Volume : null;
        if (volume?.IsDurable(cut.Sequence) == true)
        {
            answer.SetResult(null);
        }
        else if (_isClosing || volume is not { Stage: VolumeStage.Serving or VolumeStage.Releasing })
        {
            answer.SetResult("the volume's writer changed before the snapshot was durable");
        }
        else if (Now >= limit)
        {
            answer.SetResult("too few replicas made the writes before the snapshot durable in time");
        }
        else
        {
            Loop.ScheduleAt(new LoopTimer(() => Confirm(cut, limit, answer)), Now + ConfirmPollNs);
        }
    }
}
