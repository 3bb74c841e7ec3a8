using Ublk.Replication.Snapshots;
using Ublk.Replication.State;
using Ublk.Uring;

namespace Ublk.Replication.Runtime;

/// <content>The writer's part in a snapshot. Any thread.</content>
public abstract partial class VolumeTarget
{
    // The tick that ends a hold comes within another 50 ms.
    private const long HoldNs = 150_000_000;

    // A writer that has just begun to serve gets its first lease within this time.
    private const long LeaseLimitNs = 2_000_000_000;
    private const long ConfirmLimitNs = 10_000_000_000;
    private const long PollNs = 10_000_000;

    /// <summary>A position that holds everything acknowledged so far.</summary>
    /// <param name="holds">
    /// Whether new writes wait until <see cref="ReleaseAsync"/>, but for 200 ms at most.
    /// </param>
    /// <exception cref="SnapshotException">The volume is not served.</exception>
    public async Task<StreamPoint> PositionAsync(bool holds)
    {
        StreamPoint? position = null;
        await PollAsync(LeaseLimitNs, () =>
        {
            position = Position();
            if (holds && position is not null)
            {
                Hold(Now + HoldNs);
            }

            return position is not null;
        }).ConfigureAwait(false);
        return position ??
            throw new SnapshotException("the volume's writer has no quorum now, or is starting or stopping");
    }

    /// <summary>Ends a hold, and tells whether the volume has not been written since it began.</summary>
    public Task<bool> ReleaseAsync(StreamPoint held) => Loop.InvokeAsync(() =>
    {
        bool isUnwritten = Position() == held;
        Hold(long.MinValue);
        return isUnwritten;
    });

    /// <summary>Waits until a position is durable on a write quorum, which makes a cut a snapshot.</summary>
    /// <exception cref="SnapshotException">Its epoch has ended, or the replicas take too long.</exception>
    public async Task ConfirmAsync(StreamPoint cut, CancellationToken cancellationToken)
    {
        bool isDurable = false, isOver = true;
        await PollAsync(ConfirmLimitNs, () =>
        {
            VolumeMachine? volume = Epoch.Value == cut.Epoch ? Volume : null;
            isDurable = volume?.IsDurable(cut.Sequence) == true;
            isOver = _isClosing || volume is not { Stage: VolumeStage.Serving or VolumeStage.Releasing };
            return isDurable || isOver;
        }).WaitAsync(cancellationToken).ConfigureAwait(false);
        if (!isDurable)
        {
            throw new SnapshotException(isOver
                ? "the volume's writer changed before the snapshot was durable"
                : "too few replicas made the writes before the snapshot durable in time");
        }
    }

    /// <summary>Waits until every replica in the stream has applied all writes, for 10 s at most.</summary>
    public Task AwaitReplicasAsync() => PollAsync(ConfirmLimitNs, () => Volume is not { Window.Count: > 0 });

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

    // Asks on the loop until the answer is yes, the time is up or the volume closes. Polling keeps snapshots
    // off the path of requests.
    private async Task PollAsync(long limitNs, Func<bool> isDone)
    {
        var done = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await Loop.InvokeAsync(() => Ask(Now + limitNs)).ConfigureAwait(false);
        await done.Task.ConfigureAwait(false);

        void Ask(long until)
        {
            if (isDone() || _isClosing || Now >= until)
            {
                done.SetResult();
            }
            else
            {
                Loop.ScheduleAt(new LoopTimer(() => Ask(until)), Now + PollNs);
            }
        }
    }
}
