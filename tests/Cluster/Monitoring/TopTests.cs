using System.Text.Json;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>An operator watches a cluster under load: 'qublk top', and the log levels of its nodes.</summary>
public sealed class TopTests
{
    private const int TimedOut = 8;
    private const string Busy = @"(?m)^db +beta +\w+ +[1-9]\d* ";
    private const string Restored = "alternate 0, cursor 1";

    [Fact]
    public async Task TopFollowsAClusterThroughLossesAndGivesTheTerminalBack()
    {
        TestTerminal.SkipUnlessInstalled();
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await beta.DoAsync("volume", "create", "db", "--size", "64M");
            await beta.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(beta.SocketOf("db"), "db");
            await using TestTerminal terminal = await TestTerminal.StartAsync(alpha, 100, 24);
            await terminal.TypeAsync(
                $"modes=$(stty -g); {string.Join(' ', Qublk.Command)} top --interval 1s", "Enter");
            await terminal.UntilAsync(Busy);
            await terminal.UntilAsync(@"(?m)^db/\d +gamma +in-sync +[1-9]");
            await ChangeLogLevelAsync(alpha, cluster.Gamma);

            await cluster.Gamma.KillAsync();
            await terminal.UntilAsync(@"(?s)MISSING: no figures from 1 node: gamma.*gamma +\w+ +- +-");
            (await alpha.AskAsync("log", "level", "--node", "gamma")).Refused(TimedOut, "gamma");
            await alpha.KillAsync();
            await terminal.UntilAsync("OLD FIGURES, retrying");
            await alpha.StartAsync();
            await terminal.UntilAsync($"(?s)MISSING: no figures from 1 node: gamma.*{Busy}");

            await terminal.TypeAsync("l", "Tab");
            await terminal.UntilAsync(@"(?s)^(?!.*REPLICA).*\[latency\]");
            await terminal.ResizeAsync(30, 6);
            await terminal.UntilAsync(@"(?m)^VOLUME +REQ/s +(\S+ +)*P99$");
            await terminal.ResizeAsync(100, 24);
            await terminal.TypeAsync("C-z");
            await terminal.UntilAsync($"(?s)Stopped.*{Restored}");

            // The modes of a stopped job are the shell's to reset. This one does not, so Enter ends no line.
            await terminal.TypeAsync("fg", "C-j");
            await terminal.UntilAsync("alternate 1, cursor 0");
            await terminal.TypeAsync("n");
            await terminal.UntilAsync(@"\[name\]");
            await terminal.TypeAsync("C-c");
            await terminal.UntilAsync(Restored);
            await terminal.TypeAsync("echo code $?; [ $modes = $(stty -g) ] && echo $((6*7))", "Enter");
            await terminal.UntilAsync(@"(?m)code 0\n42$");
            await load.FinishAsync();
        });
    }

    private static async Task ChangeLogLevelAsync(TestNode asked, TestNode meant)
    {
        await asked.DoAsync("log", "level", "debug", "--for", "1h", "--node", meant.Name);
        JsonElement there = await meant.GetAsync("log");
        Assert.Equal("debug", there.GetProperty("level").GetString());
        Assert.True(there.GetProperty("until").GetDateTimeOffset() > DateTimeOffset.UtcNow.AddMinutes(30));
        Assert.Equal($"{there}", $"{await asked.GetAsync($"nodes/{meant.Name}/log")}");
        Assert.Equal("information", (await asked.GetAsync("log")).GetProperty("level").GetString());
    }
}
