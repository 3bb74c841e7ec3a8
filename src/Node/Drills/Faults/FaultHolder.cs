using Ublk.Common;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills.Faults;

/// <summary>A fault as its holder sees it, on the holder's clock.</summary>
internal sealed record FaultState
{
    /// <summary>The state of a process that holds no fault of a drill, and will not accept one.</summary>
    public static FaultState None { get; } = new() { Undone = "the node holds no fault of this drill" };

    public long DeadlineNs { get; init; }

    public long? BeganNs { get; init; }

    public long? ProvenNs { get; init; }

    public long? EndedNs { get; init; }

    /// <summary>What shows that it took effect; null if nothing does.</summary>
    public string? Proof { get; init; }

    /// <summary>What shows that it is gone; null while nothing does.</summary>
    public string? Undone { get; init; }

    /// <summary>Why it ended early; null if it went as planned.</summary>
    public string? Problem { get; init; }

    public string? UndoByHand { get; init; }
}

/// <summary>
/// Takes one fault through its steps, and ends it without help from outside: at its deadline, if it has no
/// effect, or if the coordinator falls silent. Thread-safe.
/// </summary>
/// <param name="deadlineNs">When it ends at the latest.</param>
internal sealed class FaultHolder(IFault fault, Scenario scenario, long deadlineNs, TimeProvider time)
{
    private const long ProofNs = 5 * DrillRules.Second;
    private const long SilenceNs = 5 * DrillRules.Second;
    private const long ConfirmNs = 120 * DrillRules.Second;

    // Near the deadline the fault's second holder may have ended it, which would void a proof.
    private const long MarginNs = DrillRules.Second / 4;

    private static readonly TimeSpan s_tick = TimeSpan.FromMilliseconds(50);

    private readonly TaskCompletionSource<string?> _end =
        new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _lifted = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile FaultState _state = new() { DeadlineNs = deadlineNs, UndoByHand = fault.UndoByHand };
    private volatile bool _mayBegin;
    private long _heardNs = BootClock.NowNs;

    public FaultState State => _state;

    /// <summary>Whether nobody has ended the fault, and its deadline has not come.</summary>
    public bool IsWanted => !_end.Task.IsCompleted && BootClock.NowNs < deadlineNs;

    /// <summary>Completes when the holder has tried to end the fault.</summary>
    public Task Lifted => _lifted.Task;

    /// <summary>Completes when the end is confirmed, or the holder has given up on that.</summary>
    public Task Over { get; private set; } = Task.CompletedTask;

    /// <summary>Arms the fault. If that fails, it is undone.</summary>
    public Task ArmAsync()
    {
        Task armed = Task.Run(fault.ArmAsync);
        Over = RunAsync(armed);
        return armed;
    }

    /// <summary>Undoes the fault of a process that died.</summary>
    public void CleanUp(string why)
    {
        End(why);
        Over = RunAsync(Task.CompletedTask);
    }

    public void Begin() => _mayBegin = true;

    /// <summary>Notes that the coordinator lives.</summary>
    public void Hear() => Volatile.Write(ref _heardNs, BootClock.NowNs);

    /// <summary>Ends the fault now.</summary>
    /// <param name="why">The reason to abort the drill; null for none.</param>
    public void End(string? why) => _end.TrySetResult(why);

    private async Task RunAsync(Task armed)
    {
        string? problem = "the fault failed unexpectedly";
        try
        {
            await armed;
            problem = await HoldAsync();
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            problem = $"the fault failed: {failure.Message}";
        }
        finally
        {
            _state = _state with { Problem = problem };
            await UndoAsync();
        }
    }

    private async Task<string?> HoldAsync()
    {
        long nextProofNs = 0, provenByNs = 0;
        while (IsWanted && BootClock.NowNs is var now)
        {
            if (now - Volatile.Read(ref _heardNs) > SilenceNs && !(scenario.HidesAgent && _mayBegin))
            {
                return "the node that held the fault did not hear the coordinator for 5 s";
            }

            if (_mayBegin && _state.BeganNs is null && now < deadlineNs - MarginNs)
            {
                _state = _state with { BeganNs = now };
                await fault.BeginAsync();
                provenByNs = BootClock.NowNs + ProofNs;
            }
            else if (_state.BeganNs is not null && now >= nextProofNs)
            {
                await ProveAsync();
                provenByNs = _state.Proof is null ? provenByNs : BootClock.NowNs + ProofNs;
                if (now > provenByNs && !scenario.IsOneAct)
                {
                    return "the fault showed no effect after 5 s";
                }

                nextProofNs = now + (_state.Proof is null ? MarginNs : DrillRules.Second);
            }

            if (scenario.IsOneAct && _state.Proof is not null)
            {
                return null;
            }

            await _end.Task.WaitAtMostAsync(s_tick, time);
        }

        return _end.Task.IsCompleted ? await _end.Task : null;
    }

    private async Task ProveAsync()
    {
        string? proof = BootClock.NowNs < deadlineNs - MarginNs ? await fault.ProveAsync() : null;
        if (BootClock.NowNs is var now && now < deadlineNs - MarginNs)
        {
            _state = _state with { Proof = proof, ProvenNs = proof is null ? null : _state.ProvenNs ?? now };
        }
    }

    private async Task UndoAsync()
    {
        for (long limitNs = BootClock.NowNs + ConfirmNs; BootClock.NowNs < limitNs;)
        {
            try
            {
                await fault.EndAsync();
                _state = _state with { EndedNs = _state.EndedNs ?? BootClock.NowNs };
                _ = _lifted.TrySetResult();
                if (await fault.ConfirmEndAsync() is { } seen)
                {
                    _state = _state with { Undone = seen };
                    return;
                }
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                _state = _state with { Problem = _state.Problem ?? $"the undo failed: {failure.Message}" };
            }
            finally
            {
                _ = _lifted.TrySetResult();
            }

            await Task.Delay(5 * s_tick, time);
        }
    }
}
