using Ublk.Csi.Daemons;
using Ublk.Node.Drills.Faults;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Csi;

/// <summary>How 'csi stop' and 'csi start' reach the supervisor of a daemon.</summary>
public sealed class DaemonHoldTests
{
    [Fact]
    public async Task AStopAndADrillDoNotDisturbEachOther()
    {
        using var run = new TempDirectory();
        var hold = new DaemonHold($"{run.Root}/admin.sock", TimeProvider.System);
        var drill = new HoldFile(run.Root);
        drill.Write(deadlineNs: 0);
        Assert.False(hold.IsAsked);

        Task stopping = hold.StopAsync(default);
        Assert.True(await hold.IsAskedBeforeAsync(exited: new TaskCompletionSource().Task));
        Task waiting = hold.WaitWhileAskedAsync(default);
        await stopping;
        File.Delete(drill.Path);
        Assert.True(hold.IsAsked);

        await hold.StartAsync(default);
        await waiting;
    }
}
