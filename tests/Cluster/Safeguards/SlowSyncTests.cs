using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>Slow disks make the metadata slow, but do not cost it its leader.</summary>
public sealed class SlowSyncTests
{
    // While the node has a file "slow" beside its data, each durable write of its metadata takes 2 s.
    // While it has a file "hung", none ends.
    private const string Library = """
        #define _GNU_SOURCE
        #include <fcntl.h>
        #include <limits.h>
        #include <stdio.h>
        #include <string.h>
        #include <sys/syscall.h>
        #include <unistd.h>

        static void delay(int fd)
        {
            char link[64], path[PATH_MAX] = "", *tail;
            snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
            if (readlink(link, path, sizeof path - 1) > 0 && (tail = strstr(path, "/data/metadata"))) {
                strcpy(tail, "/slow");
                if (access(path, F_OK) == 0)
                    sleep(2);
                strcpy(tail, "/hung");
                while (access(path, F_OK) == 0)
                    sleep(1);
            }
        }

        int fsync(int fd)
        {
            delay(fd);
            return syscall(SYS_fsync, fd);
        }

        ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset)
        {
            if (fcntl(fd, F_GETFL) & O_DSYNC)
                delay(fd);
            return syscall(SYS_pwrite64, fd, bytes, count, offset);
        }
        """;

    [Theory]
    [InlineData("alpha,beta,gamma")]
    [InlineData("alpha")]
    public async Task TheLeaderStaysWhileEachSyncTakesTwoSeconds(string names)
    {
        Assert.SkipUnless(File.Exists("/usr/bin/gcc"), "the slow disk needs gcc");
        await using TestCluster cluster = await TestCluster.PrepareAsync(3);
        await cluster.GuardAsync(async () =>
        {
            await StartAsync(cluster);
            TestNode[] slow = [.. cluster.Nodes.Where(node => names.Split(',').Contains(node.Name))];
            await Task.WhenAll(slow.Select(node => File.WriteAllTextAsync(Beside(node, "slow"), "")));

            // A command fails if its leader is lost meanwhile.
            await cluster.Alpha.DoAsync("node", "cordon", "beta");
            await cluster.Alpha.DoAsync("node", "uncordon", "beta");
            Assert.Equal(cluster.Alpha, await cluster.LeaderAsync(cluster.Beta));
            foreach (TestNode node in slow)
            {
                await node.UntilLoggedAsync("metadata-disk-slow");
                await cluster.Beta.UntilPrintedAsync("status", $"data directory of node {node.Name} takes");
                File.Delete(Beside(node, "slow"));
            }

            await Task.WhenAll(slow.Select(node => node.UntilLoggedAsync("metadata-disk-fast")));
            Assert.All(
                cluster.Nodes.Except(slow), node => Assert.DoesNotContain("disk-slow", node.ReadLog()));
        });
    }

    [Fact]
    public async Task ALeaderWhoseDiskHangsIsReplaced()
    {
        Assert.SkipUnless(File.Exists("/usr/bin/gcc"), "the slow disk needs gcc");
        await using TestCluster cluster = await TestCluster.PrepareAsync(3);
        await cluster.GuardAsync(async () =>
        {
            await StartAsync(cluster);
            TestNode leader = await cluster.LeaderAsync();
            TestNode other = cluster.Nodes.First(node => node != leader);
            await File.WriteAllTextAsync(Beside(leader, "hung"), "");
            Task<Outcome> stuck = leader.AskAsync("token", "create");
            await TestCluster.UntilAsync(
                other, status => status.Member("leader")?.GetString() is { } name && name != leader.Name,
                "another voter leads");
            await TestCluster.UntilChangedAsync(other);
            File.Delete(Beside(leader, "hung"));
            _ = await stuck;
            await TestCluster.UntilChangedAsync(leader);
        });
    }

    [Fact]
    public async Task AFollowerWhoseDiskHangsCostsNeitherTheLeaderNorACommand()
    {
        Assert.SkipUnless(File.Exists("/usr/bin/gcc"), "the slow disk needs gcc");
        await using TestCluster cluster = await TestCluster.PrepareAsync(3);
        await cluster.GuardAsync(async () =>
        {
            await StartAsync(cluster);
            TestNode leader = await cluster.LeaderAsync();
            TestNode hung = cluster.Nodes.First(node => node != leader);
            await File.WriteAllTextAsync(Beside(hung, "hung"), "");
            for (int count = 0; count < 40; count++)
            {
                await leader.DoAsync("token", "create");
            }

            await leader.UntilPrintedAsync("status", $"node {hung.Name} does not vote");
            Assert.Equal(leader, await cluster.LeaderAsync(leader));
            File.Delete(Beside(hung, "hung"));
            await leader.UntilEventAsync(EventKinds.NodeCaughtUp);
        });
    }

    private static async Task StartAsync(TestCluster cluster)
    {
        string source = Beside(cluster.Alpha, "slow.c"), library = Beside(cluster.Alpha, "slow.so");
        await File.WriteAllTextAsync(source, Library);
        await Qublk.ToolAsync("gcc", "-shared", "-fPIC", "-o", library, source);
        foreach (TestNode node in cluster.Nodes)
        {
            await node.TerminateAsync();
            node.Program = ["env", $"LD_PRELOAD={library}", .. node.Program];
        }

        await Task.WhenAll(cluster.Nodes.Select(node => node.StartAsync()));
        await cluster.JoinAsync(3);
        await TestCluster.UntilChangedAsync(cluster.Gamma);
    }

    private static string Beside(TestNode node, string name) =>
        Path.Combine(Path.GetDirectoryName(node.Data)!, name);
}
