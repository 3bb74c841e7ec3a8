using Ublk.Uring.Abi;

namespace Ublk.Uring;

/// <summary>What an operation asks of its disk.</summary>
/// <param name="NeedsJournal">Whether its submission waits while the journal is being committed.</param>
/// <param name="IsSync">Whether it may commit the journal.</param>
internal readonly record struct DiskDemand(int LengthBytes, bool NeedsJournal, bool IsSync);

/// <summary>
/// The operations of one loop on one disk, which may hang at any time. An operation whose submission might
/// wait for the disk goes to a worker thread of the kernel (docs/internals/loops.md). Used on the loop's
/// thread.
/// </summary>
internal sealed class DiskQueue : IRingCompletion
{
    /// <summary>Further operations wait here, so a hung disk holds no more workers than this.</summary>
    public const int MaxInFlight = 512;

    // After a longer silence, the disk may have hung, and others may have filled its queue.
    private const long TrustNs = 20_000_000;

    // After a longer time without a completed write, a commit of the journal may have begun and hung.
    private const long JournalTrustNs = 2_000_000;

    // An operation that outlasts a whole period is late.
    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(100);

    private readonly Loop _loop;
    private readonly RequestBudget _budget;
    private readonly LoopTimer _timer;
    private readonly SlotTable<Operation> _operations = new(MaxInFlight, "operations of a disk");
    private readonly Queue<(SubmissionEntry Entry, Operation Operation)> _waiting = new();
    private long _trustedUntil = long.MinValue;
    private long _journalTrustedUntil = long.MinValue;
    private int _period;
    private int _recentCount;
    private bool _isLate;

    public DiskQueue(Loop loop, RequestBudget budget)
    {
        (_loop, _budget) = (loop, budget);
        _timer = new LoopTimer(OnPeriod);
    }

    /// <summary>Starts an operation, like <see cref="Loop.Submit"/>.</summary>
    public void Submit(in SubmissionEntry entry, DiskDemand demand, IRingCompletion handler, ulong token)
    {
        var operation = new Operation(handler, token, demand);
        if (_operations.RentedCount == MaxInFlight)
        {
            _waiting.Enqueue((entry, operation));
        }
        else
        {
            Start(entry, operation);
        }
    }

    void IRingCompletion.OnCompletion(ulong token, int result, CompletionFlags flags)
    {
        Operation operation = _operations[(int)token];
        _operations.Return((int)token);
        _budget.Remove(operation.Demand);
        _recentCount -= operation.Period == _period ? 1 : 0;
        _trustedUntil = _loop.RoundNs + TrustNs;
        if (operation.Demand.NeedsJournal && result >= 0)
        {
            _journalTrustedUntil = _loop.RoundNs + JournalTrustNs;
        }

        if (_waiting.TryDequeue(out (SubmissionEntry Entry, Operation Operation) next))
        {
            Start(next.Entry, next.Operation);
        }

        operation.Handler.OnCompletion(operation.Token, result, flags);
    }

    private void Start(SubmissionEntry entry, in Operation operation)
    {
        bool mayMeetCommit = operation.Demand.NeedsJournal &&
            (_budget.IsSyncing || _loop.RoundNs > _journalTrustedUntil);
        bool hasSpace = _budget.Add(operation.Demand);
        if (mayMeetCommit || !hasSpace || _isLate || _loop.RoundNs > _trustedUntil)
        {
            entry.Flags |= EntryFlags.Async;
        }

        _operations.Rent(out int slot) = operation with { Period = _period };
        _recentCount++;
        _ = _loop.Submit(entry, this, (ulong)slot, isDisk: true);
        if (!_timer.IsScheduled)
        {
            _loop.Schedule(_timer, s_period);
        }
    }

    // Late operations may hold all workers of the loop, which its other disks need too.
    private void OnPeriod()
    {
        bool isLate = _operations.RentedCount > _recentCount;
        if (isLate != _isLate)
        {
            _isLate = isLate;
            _loop.AddWorkers(isLate ? MaxInFlight : -MaxInFlight);
        }

        _period++;
        _recentCount = 0;
        if (_operations.RentedCount > 0)
        {
            _loop.Schedule(_timer, s_period);
        }
    }

    private readonly record struct Operation(
        IRingCompletion Handler, ulong Token, DiskDemand Demand, int Period = 0);
}
