using Ublk.Replication.Primary;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <content>The life of the writer: one attempt per epoch, until the volume is stopped.</content>
public abstract partial class VolumeTarget
{
    private protected const long AttemptPauseNs = 200_000_000;
    private const long LeaveLimitNs = 1_000_000_000;

    private readonly LoopTimer _timer;
    private readonly TaskCompletionSource _served = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _stopped = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private TimeSpan _tick;
    private TimeSpan _stopLimit;
    private long _nextAttemptAt = long.MaxValue;
    private long _stopAt = long.MaxValue;
    private long _leaveAt = long.MaxValue;
    private bool _isClosing;

    /// <summary>
    /// Whether it fails every request, because writes that it has acknowledged may be lost: too many replicas
    /// lost power or failed before a flush.
    /// </summary>
    public bool HasLostWrites => Writer.HasLostWrites;

    /// <summary>Whether that may be so for writes that this node's former process has acknowledged.</summary>
    public bool HasLostFormerWrites => Writer.HasLostFormerWrites;

    private protected bool IsStopping { get; private set; }

    /// <summary>Whether its replicas get their ticks elsewhere, so that it may go without.</summary>
    private protected virtual bool MayRest => false;

    /// <summary>Whether no replica or link uses the volume's memory any more, after closing.</summary>
    private protected abstract bool IsQuiet { get; }

    /// <summary>
    /// Finishes the host's requests, flushes them and releases the volume. Requests that are not finished
    /// within the stop limit fail. Any thread.
    /// </summary>
    /// <param name="isLeft">
    /// Whether the host will repeat unanswered requests to this node's next process. Then the stop does not
    /// wait for absent replicas, because that would delay the restart of all other volumes.
    /// </param>
    public async Task StopAsync(bool isLeft = false)
    {
        Task stopped = await Loop.InvokeAsync(() =>
        {
            _leaveAt = isLeft ? Now + LeaveLimitNs : long.MaxValue;
            Stop();
            return _stopped.Task;
        }).ConfigureAwait(false);
        await stopped.ConfigureAwait(false);
    }

    /// <summary>Begins an orderly stop; <see cref="StopAsync"/> also waits for its end.</summary>
    public void Dispose()
    {
        Stop();
        GC.SuppressFinalize(this);
    }

    void IWriterHome.OnAwake() => Loop.Schedule(_timer, _tick);

    void IWriterHome.OnStage(PrimaryStage stage)
    {
        switch (stage)
        {
            case PrimaryStage.Serving:
                SizeBytes = Primary.SizeBytes;
                _served.TrySetResult();
                ConnectAll();
                break;
            case PrimaryStage.Ended or PrimaryStage.Failed when IsStopping:
                Close();
                break;
            case PrimaryStage.Failed:
                AbandonChange();

                // The host has waited for the silent replicas already.
                _nextAttemptAt = Now + (Primary.Suspects.Silent.IsEmpty ? AttemptPauseNs : 0);
                break;
            case PrimaryStage.Ended:
                AbandonChange(); // Fenced: the machine now fails every request.
                break;
            default:
                break;
        }
    }

    /// <summary>Gets a higher epoch, then calls <see cref="Begin"/> or <see cref="RetryLater"/>.</summary>
    private protected abstract void AskForEpoch(Epoch above);

    /// <summary>Whether the writer may open a session to a reachable replica now.</summary>
    private protected virtual bool MayConnect(int place) => true;

    /// <summary>Looks after the replicas and links; called within the turn.</summary>
    private protected abstract void OnTick();

    /// <summary>The attempt has ended: a change of the configuration that is under way fails.</summary>
    private protected abstract void AbandonChange();

    /// <summary>Begins to close the replicas and links, and calls <see cref="EndIfQuiet"/> after.</summary>
    private protected abstract void CloseReplicas();

    /// <summary>Frees the volume's memory, or returns it to the replica that shares it.</summary>
    private protected abstract void ReleaseMemory();

    /// <summary>Makes the writer and asks for its first epoch. All links must be set.</summary>
    /// <param name="local">The replica that the host reads; null without one.</param>
    /// <param name="tick">The interval of the timer.</param>
    /// <param name="stopLimit">How long an orderly stop may wait for the host's requests.</param>
    /// <param name="budget">What the window grows from; null if it never does.</param>
    private protected void Start(
        LocalReplica? local, TimeSpan tick, TimeSpan stopLimit, BacklogBudget? budget = null)
    {
        (_tick, _stopLimit) = (tick, stopLimit);
        Writer = new WriterDriver(Loop, Turn, Memory, Links, local, this) { Budget = budget };
        Turn.Add(Writer);
        AskForEpoch(default);
        Loop.Schedule(_timer, tick);
    }

    private protected void Begin(PrimaryOptions attempt)
    {
        if (!IsStopping)
        {
            Turn.Begin();
            Epoch = attempt.Epoch;
            Writer.Begin(attempt with { Origin = OriginOf(attempt) });
            ConnectAll();
            Turn.End();
        }
    }

    private protected void RetryLater() => _nextAttemptAt = Now + AttemptPauseNs;

    private protected void ConnectAll()
    {
        if (_isClosing || !Writer.HasBegun || Stage is PrimaryStage.Failed or PrimaryStage.Ended)
        {
            return;
        }

        for (int place = 0; place < Links.Length; place++)
        {
            bool isDue = LocalAt(place) is not { } local || Now >= local.NextAttemptAt;

            // Writes would wait once more for a local replica that returned while its disk still hangs.
            bool mayHang = LocalAt(place)?.Driver is { IsLate: true } && IsLeased;
            if (Links[place].CanOpen && isDue && !mayHang && MayConnect(place))
            {
                Writer.Connect(place);
            }
        }
    }

    private protected void EndIfQuiet()
    {
        if (_isClosing && !_stopped.Task.IsCompleted && IsQuiet)
        {
            _timer.Cancel();
            Writer.Free();
            ReleaseMemory();
            _stopped.TrySetResult();
        }
    }

    // The nonce is random. Below 2^52, a sequence in JSON stays exact in every reader.
    private static ulong OriginOf(PrimaryOptions attempt)
    {
        const ulong GoldenRatio = 0x9E3779B97F4A7C15;
        return (attempt.Writer.Nonce + attempt.Epoch.Value) * GoldenRatio >> 12;
    }

    private void OnTimer()
    {
        Turn.Begin();
        if (Writer.HasBegun)
        {
            Writer.OnTick();
        }

        if (Now >= _nextAttemptAt && !IsStopping && !HasLostWrites)
        {
            _nextAttemptAt = long.MaxValue;
            Writer.CloseAll(CloseReason.Done, "the writer tries again in a new epoch");
            AskForEpoch(Writer.HasBegun && Primary.HigherEpoch > Epoch ? Primary.HigherEpoch : Epoch);
        }

        OnTick();
        ConnectAll();
        if ((Now >= _stopAt || Now >= _leaveAt && !IsLeased) && !_isClosing)
        {
            Volume?.OnFenced(Now); // Unfinished requests get an answer too.
            Close();
        }

        Turn.End();
        Waiting = CountWaiting();
        ReportChanges();
        EndIfQuiet();
        if (MayRest && !IsStopping && Writer.TryRest(out long until))
        {
            // Volumes that wake together share the loop's round, and its system call.
            long tickNs = (long)_tick.TotalNanoseconds;
            Loop.ScheduleAt(_timer, (until / tickNs + 1) * tickNs);
        }
        else if (!_stopped.Task.IsCompleted)
        {
            Loop.Schedule(_timer, _tick);
        }
    }

    private void Stop()
    {
        if (IsStopping)
        {
            return;
        }

        Turn.Begin();
        _pacer.TurnOff();
        IsStopping = true;
        _stopAt = Now + (long)_stopLimit.TotalNanoseconds;
        if (Stage == PrimaryStage.Serving)
        {
            Primary.Release(Now);
        }
        else
        {
            Close();
        }

        Turn.End();
    }

    private void Close()
    {
        if (!_isClosing)
        {
            _isClosing = true;
            AbandonChange();
            CloseReplicas();
        }
    }
}
