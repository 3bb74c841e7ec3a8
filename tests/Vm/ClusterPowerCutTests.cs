using System.Diagnostics;
using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Vm;

/// <summary>
/// Three machines with a volume of three replicas lose their power while one of them writes to it: one that
/// does not have the volume, the one that has it, and all at once. Then all lose it after a snapshot, during
/// a rollback, and after one.
/// </summary>
[Trait("Kind", "Long")]
public sealed class ClusterPowerCutTests : IDisposable
{
    private const string Volume = "tank";
    // Half a second each on an idle host.
    private const int FlushesBeforeCut = 10;

    private static readonly int s_rounds = Thoroughness.Of(1, 10);
    // A heavier load takes the processors from the machines that boot.
    private static readonly int s_restMs = Thoroughness.Of(1000, 400);
    private static readonly TimeSpan s_limit = TimeSpan.FromMinutes(3);
    private static readonly TimeSpan s_look = TimeSpan.FromSeconds(1);

    private readonly DirectoryInfo _directory = Directory.CreateDirectory(
        Path.Combine(RoomForDisks(), $"ublk-power-{Environment.ProcessId}"));
    private readonly FrameSwitch _switch;
    private readonly TestMachine[] _machines;

    public ClusterPowerCutTests()
    {
        string cable = Path.Combine(_directory.FullName, "switch");
        _switch = new FrameSwitch(cable);
        _machines =
        [
            .. new[] { "alpha", "beta", "gamma" }.Select((name, i) =>
                new TestMachine(name, $"10.99.0.{i + 1}", _directory.FullName, cable)),
        ];
    }

    private string Journal => Path.Combine(_directory.FullName, "journal");

    [Fact]
    public async Task NothingPromisedIsLost()
    {
        try
        {
            await BeginAsync();
            int holder = 0;
            for (int round = 1; round <= s_rounds; round++, holder = Next(holder))
            {
                await CutBystanderAsync(_machines[holder], _machines[Next(holder)]);
                await CutHolderAsync(_machines[holder], _machines[Next(holder)]);
                await CutAllAsync(_machines[Next(holder)]);
            }

            await EndWorkAsync(_machines[holder]);
            await CutRollbacksAsync(_machines[holder]);
            await EndAsync();
        }
        catch (Exception failure)
        {
            string said = string.Join('\n', _machines.Select(machine => machine.Describe()));
            throw new InvalidOperationException($"{failure.Message}\n{said}", failure);
        }
    }

    public void Dispose()
    {
        foreach (TestMachine machine in _machines)
        {
            machine.Dispose();
        }

        _switch.Dispose();
        _directory.Delete(recursive: true);
    }

    private int Next(int machine) => (machine + 1) % _machines.Length;

    private async Task BeginAsync()
    {
        await Task.WhenAll(_machines.Select(machine => machine.FormatAsync()));
        await Task.WhenAll(_machines.Select(machine => machine.BootAsync()));
        TestMachine first = _machines[0];
        await first.DoAsync($"qublk node init --address {first.Address} --name {first.Name}");
        string token = await first.DoAsync("qublk token create --uses 2 --json");
        token = JsonElement.Parse(token).GetProperty("token").GetString()!;
        foreach (TestMachine machine in _machines[1..])
        {
            await machine.DoAsync(
                $"qublk node join {token} --address {machine.Address} --name {machine.Name}");
        }

        await UntilAsync(first, status => status.GetProperty("nodes").EnumerateArray()
            .Count(node => node.GetProperty("isVoter").GetBoolean()) == _machines.Length);
        await first.DoAsync(
            $"qublk volume create {Volume} --size 64M && qublk volume attach {Volume} --ublk");
        await WorkAsync(first);
    }

    // Writers notice nothing, and the machine gets what it has missed.
    private async Task CutBystanderAsync(TestMachine holder, TestMachine bystander)
    {
        bystander.CutPower();
        await FlushesAsync(FlushesBeforeCut);
        await bystander.BootAsync();
        await HealthyAsync(holder);
        Say($"{bystander.Name} was cut off while {holder.Name} wrote");
    }

    // Fewer than W machines: all that was acknowledged is on another one, flushed or not.
    private async Task CutHolderAsync(TestMachine holder, TestMachine next)
    {
        await FlushesAsync(FlushesBeforeCut);
        holder.CutPower();
        await next.DoAsync($"qublk volume attach {Volume} --ublk --takeover --yes");
        await CheckAsync(next, "acknowledged");
        await WorkAsync(next);
        await holder.BootAsync();
        await HealthyAsync(next);
    }

    private async Task CutAllAsync(TestMachine holder)
    {
        await FlushesAsync(FlushesBeforeCut);
        await CutAndBootAllAsync();
        await HealthyAsync(holder);
        await CheckAsync(holder, "flushed");
        await WorkAsync(holder);
    }

    private Task CutAndBootAllAsync()
    {
        Array.ForEach(_machines, machine => machine.CutPower());
        return Task.WhenAll(_machines.Select(machine => machine.BootAsync()));
    }

    private async Task CutRollbacksAsync(TestMachine holder)
    {
        const string Sum = "dd if=/dev/ublkb0 bs=1M iflag=direct status=none | md5sum";
        string first = await holder.DoAsync(Sum);
        await holder.DoAsync($"qublk snapshot create {Volume} --name first && " +
            "dd if=/dev/urandom of=/dev/ublkb0 bs=1M count=48 iflag=fullblock oflag=direct status=none");
        string second = await holder.DoAsync(Sum);
        await holder.DoAsync($"qublk snapshot create {Volume} --name second && qublk volume detach {Volume}");
        foreach ((string words, string wanted) in new[] { ("first --no-wait", first), ("second", second) })
        {
            await holder.DoAsync($"qublk snapshot rollback {Volume}@{words} --no-undo --yes");
            await CutAndBootAllAsync();
            await UntilAsync(holder, status => status.TryGetProperty("leader", out _) &&
                !status.GetProperty("volumes")[0].TryGetProperty("restore", out _));
            await holder.DoAsync($"qublk volume attach {Volume} --ublk --wait");
            Assert.Equal(wanted, await holder.DoAsync(Sum));
            await holder.DoAsync($"qublk volume detach {Volume}");
        }

        Assert.All(
            await Task.WhenAll(_machines.Select(machine => machine.DoAsync(
                "for copy in $store/data/replicas/*.snap/*.img; do md5sum <$copy; done"))),
            sums => Assert.True(sums.Contains(first) && sums.Contains(second), sums));
    }

    private async Task EndWorkAsync(TestMachine holder)
    {
        await FlushesAsync(FlushesBeforeCut);
        await File.WriteAllTextAsync($"{Journal}.stop", "");
        await holder.DoAsync($"while pgrep qublk-guest; do sleep 0.1; done; ! grep . {Journal}.output");
        await CheckAsync(holder, "acknowledged");
        await HealthyAsync(holder);
    }

    private async Task EndAsync()
    {
        string[] sums = await Task.WhenAll(_machines.Select(machine =>
            machine.DoAsync("md5sum <$(ls $store/data/replicas/*.img)")));
        Assert.Single(sums.Distinct(StringComparer.Ordinal));
        await Task.WhenAll(_machines.Select(machine => machine.EndAsync()));
    }

    private Task<string> WorkAsync(TestMachine machine) => machine.DoAsync(
        $"setsid qublk-guest volume-work /dev/ublkb0 {Journal} 1 {s_restMs} >{Journal}.output 2>&1 &");

    private async Task CheckAsync(TestMachine machine, string owed) =>
        Say($"{machine.Name} has what was {owed}: " +
            await machine.DoAsync(
                "until [[ -b /dev/ublkb0 ]]; do sleep 0.1; done; " +
                $"qublk-guest volume-check /dev/ublkb0 {Journal} {owed}"));

    // Waits until this many more flushes of the load have completed.
    private async Task FlushesAsync(int count)
    {
        int Answered() => File.ReadLines(Journal).Count(
            line => line.StartsWith("Flushed", StringComparison.Ordinal));
        int wanted = (File.Exists(Journal) ? Answered() : 0) + count;
        long start = Stopwatch.GetTimestamp();
        while (!File.Exists(Journal) || Answered() < wanted)
        {
            Assert.True(Stopwatch.GetElapsedTime(start) < s_limit,
                $"the load stands still: {await File.ReadAllTextAsync($"{Journal}.output")}");
            await Task.Delay(s_look);
        }
    }

    // Served, and all replicas in sync.
    private static Task HealthyAsync(TestMachine holder) => UntilAsync(holder, status =>
        status.GetProperty("volumes").EnumerateArray().Any(
            volume => volume.GetProperty("health").GetString() == "healthy"));

    private static async Task UntilAsync(TestMachine machine, Func<JsonElement, bool> isSo)
    {
        long start = Stopwatch.GetTimestamp();
        string status;
        while (!isSo(JsonElement.Parse(status = await machine.DoAsync("qublk status --json"))))
        {
            Assert.True(
                Stopwatch.GetElapsedTime(start) < s_limit, $"{machine.Name} does not get well: {status}");
            await Task.Delay(s_look);
        }
    }

    // The host does not lose its power: what machines flush need not wait for its disk.
    private static string RoomForDisks()
    {
        const string Memory = "/dev/shm";
        const long Needed = 2L << 30;
        return Directory.Exists(Memory) && new DriveInfo(Memory).AvailableFreeSpace > Needed
            ? Memory : Path.GetTempPath();
    }

    private static void Say(string text) => TestContext.Current.TestOutputHelper?.WriteLine(text);
}
