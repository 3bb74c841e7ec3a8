using Ublk.Common;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills.Faults;

/// <summary>Stops a daemon. Before that, the daemon has set a kernel timer that wakes it.</summary>
internal sealed class FreezeFault(HostProcess daemon) : IFault
{
    private long? _usedTicks;

    public string UndoByHand => $"kill -CONT {daemon.Id}";

    public Task BeginAsync() => Task.FromResult(daemon.Signal(ProcessSignal.Stop));

    public Task<string?> ProveAsync()
    {
        (long? before, _usedTicks) = (_usedTicks, daemon.IsStopped() ? daemon.UsedTicks() : null);
        return Task.FromResult(before is not null && before == _usedTicks
            ? $"process {daemon.Id} is in state T, and uses no processor time" : null);
    }

    public Task EndAsync() => Task.FromResult(daemon.Signal(ProcessSignal.Continue));

    public Task<string?> ConfirmEndAsync() =>
        Task.FromResult(daemon.IsStopped() ? null : $"process {daemon.Id} is not stopped any more");
}
