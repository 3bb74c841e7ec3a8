using Ublk.Common;
using Ublk.Node.Admin;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills.Faults;

/// <summary>Kills a daemon, and keeps its successor waiting until the deadline.</summary>
internal sealed class KillFault(HostProcess daemon, string run, long deadlineNs) : IFault
{
    private readonly HoldFile _hold = new(run);

    public string UndoByHand => $"rm -f {_hold.Path}; systemctl start qublk";

    public Task BeginAsync()
    {
        _hold.Write(deadlineNs);
        _ = daemon.Signal(ProcessSignal.Kill);
        return Task.CompletedTask;
    }

    public async Task<string?> ProveAsync() =>
        !daemon.Runs() && await HostProcess.ListeningAtAsync(AdminSocket.In(run)) is null
            ? $"process {daemon.Id} is gone, and no daemon listens" : null;

    public Task EndAsync()
    {
        File.Delete(_hold.Path);
        return Task.CompletedTask;
    }

    public async Task<string?> ConfirmEndAsync() =>
        !_hold.Holds() && await HostProcess.ListeningAtAsync(AdminSocket.In(run)) is { } now
            ? $"the daemon listens as process {now.Id}" : null;
}
