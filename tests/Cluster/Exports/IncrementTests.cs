using System.Diagnostics;
using System.Text.Json;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Cluster.Exports.Workbench;

namespace Ublk.Tests.Cluster.Exports;

/// <summary>Snapshots as other programs get them, and as new volumes.</summary>
public sealed class IncrementTests
{
    private const int Failure = 1, NotFound = 5;

    [Fact]
    public async Task ExportsDiffsAndClonesHaveTheSnapshotsBytes()
    {
        Assert.SkipUnless(
            File.Exists("/usr/bin/nbdcopy"), "nbdcopy is not installed; eng/test --ci installs it");
        using var bench = new Workbench();
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
            byte[] first = Disk(8 * Mebibyte), second = [.. first];
            await alpha.DoAsync("volume", "create", "db", "--size", "8M", "--block-size", "512");
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            await TestCluster.UntilInSyncAsync(alpha, "db");
            using NbdClient host = await NbdClient.ConnectAsync(alpha.SocketOf("db"), "db", default);
            Assert.Equal(0u, await host.WriteAsync(0, first, isFua: false));
            string mark = (await alpha.DoAsync("snapshot", "create", "db", "--name", "one", "--json")).Json
                .GetProperty("snapshots")[0].GetProperty("mark").GetString()!;
            second.AsSpan(Mebibyte + 512, 512).Fill(9);
            second.AsSpan(5 * Mebibyte, Mebibyte).Clear();
            Assert.Equal(
                0u, await host.WriteAsync(Mebibyte + 512, second.AsMemory(Mebibyte + 512, 512), false));
            Assert.Equal(0u, await host.ZeroAsync(5 * Mebibyte, Mebibyte));
            await alpha.DoAsync("snapshot", "create", "db", "--name", "two");
            Assert.Equal(0u, await host.ZeroAsync(0, 8 * Mebibyte));
            await File.WriteAllBytesAsync(bench.PathOf("second"), second);

            await DiffAsync(bench, gamma);
            JsonElement clone = (await gamma.DoAsync(
                "volume", "create", "copy", "--from", "db@one", "--size", "9M", "--json")).Json;
            Assert.Equal(512, clone.GetProperty("blockBytes").GetInt32());
            await AssertHoldsAsync(alpha, "copy", first, 9 * Mebibyte);
            (await bench.ShellAsync(gamma, """
                "$@" backup init repo && "$@" backup run repo db@two &&
                    "$@" volume create restored --from-backup repo:db
                """)).Done();
            await AssertHoldsAsync(alpha, "restored", second, second.Length);
            await ExportAsync(bench, gamma, mark);
        });
    }

    private static async Task DiffAsync(Workbench bench, TestNode node)
    {
        string apply = $"python3 '{Path.Combine(Checkout.Root, "deploy", "backup", "apply-diff")}'";
        (await bench.ShellAsync(node, $"""
            "$@" backup diff db@one >full && "$@" backup diff db@two --since db@one >step &&
                {apply} full restored && {apply} step restored && cmp restored second
            """)).Done();
        Assert.InRange(new FileInfo(bench.PathOf("step")).Length, 4096, 8192);
        (await node.AskAsync("backup", "diff", "db@one", "--since", "db@two"))
            .Refused(NotFound, "later than the snapshot");
        (await bench.ShellAsync(node, "\"$@\" backup diff db@one >/dev/full"))
            .Refused(Failure, "the diff is incomplete", "No space left");
    }

    private static async Task ExportAsync(Workbench bench, TestNode node, string mark)
    {
        Process export = bench.Start(node, "snapshot", "export", "db@two", "--nbd", bench.PathOf("s"),
            "--since", mark);
        string uri = (await export.StandardOutput.ReadLineAsync() ?? (await EndOfAsync(export)).Done().Text)
            .Split(' ')[0];
        Outcome map = await bench.ShellAsync(node, $$"""
            nbdcopy '{{uri}}' copy && cmp copy second &&
                nbdinfo --map=qemu:dirty-bitmap:{{mark}} '{{uri}}' | awk '$3 { print $1, $2 }'
            """);
        Assert.Equal("1048576 4096\n5242880 1048576\n", map.Done().Output);
        await node.DoAsync("snapshot", "delete", "db@two", "--yes");
        Assert.NotEqual(0, (await bench.ShellAsync(node, $"nbdcopy '{uri}' copy")).Code);
        (await EndOfAsync(export)).Refused(Failure, "cannot read db@two", "the export has ended");
    }
}
