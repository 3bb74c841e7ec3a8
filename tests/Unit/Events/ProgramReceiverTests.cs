using Ublk.ControlPlane.Contracts;
using Ublk.Node.Monitoring.Notify;
using Ublk.Testing;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Events;

/// <summary>Real programs that misbehave.</summary>
public sealed class ProgramReceiverTests : IDisposable
{
    private readonly TempDirectory _temp = new();

    private string Program => Path.Combine(_temp.Root, "receiver");

    public void Dispose() => _temp.Dispose();

    [Theory]
    [InlineData("exit 0", "Delivered")]
    [InlineData("exit 1", "Failed")]
    [InlineData("exit 65", "Refused")]
    [InlineData("exit 75", "Absent")]
    [InlineData("kill -9 $$", "Failed")]
    [InlineData("head -c 3000000 /dev/zero; head -c 3000000 /dev/zero >&2", "Delivered")]
    public async Task TheExitCodeDecides(string script, string outcome) =>
        Assert.Equal(outcome, $"{(await SendAsync(script)).Outcome}");

    [Fact]
    public async Task TextStaysText() => Assert.Equal(
        "[warning] node a: $(touch x) \"ü\" ",
        (await SendAsync("printf '<%s>' \"$QUBLK_EVENT_TEXT\"")).Said![1..^1]);

    [Fact]
    public async Task AChildThatKeepsTheOutputOpenHoldsUpNothing()
    {
        Delivery delivery = await SendAsync(
            """(while [ -e "$0" ]; do sleep 0.2; done; echo late && touch "$0.wrote") & echo done""");
        Assert.Equal((DeliveryOutcome.Delivered, "done"), (delivery.Outcome, delivery.Said));
        File.Delete(Program);
        await Wait.UntilAsync(
            () => Task.FromResult(File.Exists($"{Program}.wrote")), () => "the child cannot write any more");
    }

    [Fact]
    public async Task AProgramThatHangsIsKilledWithItsChildren()
    {
        using var ending = new CancellationTokenSource();
        Task<Delivery> sent = SendAsync(
            "sleep 600 & echo $! >\"$0.new\"; mv \"$0.new\" \"$0.pid\"; wait", 600, ending.Token);
        await Wait.UntilAsync(() => File.Exists($"{Program}.pid"));
        string child = $"/proc/{(await File.ReadAllTextAsync($"{Program}.pid")).Trim()}/fd/1";
        Assert.True(Path.Exists(child));
        await ending.CancelAsync();
        _ = await Assert.ThrowsAnyAsync<OperationCanceledException>(() => sent);
        await Wait.UntilAsync(() => !Path.Exists(child));
        Assert.Equal("it was killed after 0.2 s", (await SendAsync("sleep 600", 0.2)).Text);
    }

    [Fact]
    public async Task AFileThatIsNoProgramWaitsForItsMending()
    {
        await File.WriteAllTextAsync(Program, "");
        Assert.Equal(
            new Delivery(DeliveryOutcome.Absent, "it cannot be run: Permission denied"),
                await SendAsync(null));
    }

    private async Task<Delivery> SendAsync(
        string? script, double seconds = 60, CancellationToken ending = default)
    {
        if (script is not null)
        {
            _ = ShellScript.Write(Program, script);
        }

        using var receiver = new ProgramReceiver(Program, TimeSpan.FromSeconds(seconds), TimeProvider.System);
        return await receiver.SendAsync(Notice.Of("c", new AuditRecord
        {
            Seq = 1, PreviousSha256 = "", At = default, BoottimeNs = 0, BootId = "", Node = "a",
            DaemonNonce = 1, Kind = "lost", Subject = "db", Text = "$(touch x) \"ü\"\0",
        }), ending);
    }
}
