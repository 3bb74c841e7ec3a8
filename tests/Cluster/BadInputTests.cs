using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Invalid requests are refused with a message and a code, and change nothing.</summary>
public sealed class BadInputTests
{
    private const int Failure = 1;
    private const int Usage = 2;
    private const int NotFound = 5;
    private const int Busy = 6;
    private const int BadImage = 7;

    // Exit code, expected text and command. "full" has a replica on both nodes, and is attached.
    private static readonly (int Code, string Word, string[] Verb)[] s_wrong =
    [
        (Usage, "Required", ["volume", "create", "x"]),
        (Usage, "size", ["volume", "create", "x", "--size", "0"]),
        (Usage, "size", ["volume", "create", "x", "--size", "1000"]),
        (Usage, "size", ["volume", "create", "x", "--size", "many"]),
        (Usage, "size", ["volume", "create", "x", "--size", "-1M"]),
        (Usage, "name", ["volume", "create", "Not A Name", "--size", "16M"]),
        (Usage, "name", ["volume", "create", "../x", "--size", "16M"]),
        (Usage, "replicas", ["volume", "create", "x", "--size", "16M", "--replicas", "9"]),
        (Usage, "quorum", ["volume", "create", "x", "--size", "16M", "--replicas", "2", "--quorum", "3"]),
        (Usage, "quorum", ["volume", "create", "x", "--size", "16M", "--replicas", "2", "--quorum", "-1"]),
        (Usage, "block", ["volume", "create", "x", "--size", "16M", "--block-size", "1000"]),
        (Usage, "ack", ["volume", "create", "x", "--size", "16M", "--ack", "never"]),
        (Usage, "once", ["volume", "create", "x", "--size", "16M", "--node", "alpha", "--node", "alpha"]),
        (NotFound, "node nobody", ["volume", "create", "x", "--size", "16M", "--node", "nobody"]),
        (Failure, "cannot be placed", ["volume", "create", "x", "--size", "16M", "--replicas", "3"]),
        (Usage, "overcommit", ["cluster", "set", "--overcommit", "0.5"]),
        (Usage, "150%", ["cluster", "set", "--overcommit", "much"]),
        (Failure, "GiB free", ["volume", "create", "x", "--size", "10T"]),
        (Busy, "full", ["volume", "create", "full", "--size", "16M"]),
        (NotFound, "volume nothing", ["volume", "show", "nothing"]),
        (NotFound, "volume nothing", ["volume", "explain", "nothing"]),
        (NotFound, "volume nothing", ["volume", "delete", "nothing", "--yes"]),
        (Usage, "--yes", ["volume", "delete", "full"]),
        (Busy, "detach", ["volume", "delete", "full", "--yes"]),
        (NotFound, "volume nothing", ["volume", "attach", "nothing", "--nbd"]),
        (NotFound, "node nobody", ["volume", "attach", "full", "--node", "nobody", "--nbd"]),
        (Busy, "different options", ["volume", "attach", "full", "--nbd", "127.0.0.1:0", "--insecure"]),
        (Busy, "alpha", ["volume", "attach", "full", "--node", "beta", "--nbd"]),
        (Usage, "--yes", ["volume", "attach", "full", "--node", "beta", "--nbd", "--takeover"]),
        (Usage, "nbd", ["volume", "attach", "spare", "--nbd", "relative/path"]),
        (Usage, "nbd", ["volume", "attach", "spare", "--nbd", "127.0.0.1:99999"]),
        (NotFound, "volume nothing", ["volume", "detach", "nothing"]),
        (Usage, "--yes", ["volume", "detach", "full", "--force"]),
        (NotFound, "volume nothing", ["volume", "move", "nothing", "beta"]),
        (NotFound, "node nobody", ["volume", "move", "full", "nobody"]),
        (Busy, "is not attached", ["volume", "move", "spare", "beta"]),
        (NotFound, "volume nothing", ["volume", "resize", "nothing", "64M"]),
        (Usage, "shrink", ["volume", "resize", "full", "1M"]),
        (Usage, "size", ["volume", "resize", "full", "33555000"]),
        (Usage, "size", ["volume", "resize", "full", "large"]),
        (NotFound, "volume nothing", ["volume", "set", "nothing", "--quorum", "1"]),
        (Usage, "no setting given", ["volume", "set", "full"]),
        (Usage, "quorum", ["volume", "set", "full", "--quorum", "3"]),
        (Usage, "quorum", ["volume", "set", "full", "--quorum", "0"]),
        (NotFound, "volume nothing", ["volume", "scrub", "nothing"]),
        (NotFound, "volume nothing", ["volume", "add-replica", "nothing"]),
        (NotFound, "node nobody", ["volume", "add-replica", "full", "--node", "nobody"]),
        (Busy, "replica", ["volume", "add-replica", "full", "--node", "beta"]),
        (Failure, "cannot be placed", ["volume", "add-replica", "full"]),
        (Usage, "quorum", ["volume", "add-replica", "full", "--quorum", "4"]),
        (NotFound, "no replica 9", ["volume", "remove-replica", "full", "9", "--yes"]),
        (Usage, "--yes", ["volume", "remove-replica", "full", "1"]),
        (Usage, "replica", ["volume", "remove-replica", "full", "zero", "--yes"]),
        (Usage, "replica", ["volume", "remove-replica", "single", "1", "--yes"]),
        (NotFound, "no replica 9", ["volume", "replace-replica", "full", "9"]),
        (NotFound, "node nobody", ["volume", "replace-replica", "full", "1", "--node", "nobody"]),
        (Failure, "cannot be placed", ["volume", "replace-replica", "full", "1"]),
        (NotFound, "node nobody", ["node", "show", "nobody"]),
        (NotFound, "node nobody", ["node", "set", "nobody", "--domain", "rack1"]),
        (Usage, "domain", ["node", "set", "alpha", "--domain", "a\tb"]),
        (Usage, "Required", ["node", "set", "alpha"]),
        (NotFound, "node nobody", ["node", "cordon", "nobody"]),
        (NotFound, "node nobody", ["node", "uncordon", "nobody"]),
        (NotFound, "node nobody", ["node", "drain", "nobody"]),
        (NotFound, "node nobody", ["node", "remove", "nobody", "--yes"]),
        (NotFound, "node nobody", ["node", "rotate", "nobody"]),
        (Usage, "--yes", ["node", "remove", "beta"]),
        (Busy, "cannot remove itself", ["node", "remove", "alpha", "--yes"]),
        (Busy, "beta", ["node", "remove", "beta", "--yes"]),
        (Busy, "already", ["node", "init", "--address", "127.0.0.1"]),
        (Usage, "address", ["node", "init", "--address", "127.0.0.1:70000"]),
        (Usage, "Required", ["node", "init"]),
        (Usage, "token", ["node", "join", "word", "--address", "127.0.0.1"]),
        (Usage, "ttl", ["token", "create", "--ttl", "99d"]),
        (Usage, "duration", ["token", "create", "--ttl", "soon"]),
        (Usage, "uses", ["token", "create", "--uses", "0"]),
        (Usage, "token", ["token", "revoke", "word"]),
        (NotFound, "token", ["token", "revoke", "0123456789abcdef"]),
        (NotFound, "job", ["job", "99"]),
        (Usage, "volumes", ["volumes"]),
        (Usage, "--nonsense", ["status", "--nonsense"]),
    ];

    [Fact]
    public async Task InvalidCommandsAreRefusedAndChangeNothing()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.DoAsync("volume", "create", "full", "--size", "32M");
            await alpha.DoAsync("volume", "create", "spare", "--size", "32M");
            await alpha.DoAsync("volume", "create", "single", "--size", "32M", "--node", "alpha");
            await alpha.DoAsync("volume", "attach", "full", "--nbd");
            JsonElement before = await alpha.StatusAsync();
            var problems = new List<string>();
            foreach ((int code, string word, string[] verb) in s_wrong)
            {
                Outcome outcome = await alpha.AskAsync(verb);
                bool isTold = outcome.Error.Contains(word, StringComparison.OrdinalIgnoreCase) &&
                    !outcome.Error.Contains("a defect of", StringComparison.Ordinal);
                ulong revision = (await alpha.StatusAsync()).GetProperty("revision").GetUInt64();
                bool isSame = revision == before.GetProperty("revision").GetUInt64();
                if (outcome.Code != code || !isTold || !isSame)
                {
                    before = await alpha.StatusAsync();
                    problems.Add($"{string.Join(' ', verb)}: not {code} with '{word}', or something " +
                        $"changed ({!isSame}): {outcome.Text}");
                }
            }

            Assert.True(problems.Count == 0, string.Join("\n", problems));
            Assert.Equal(3, before.GetProperty("volumes").GetArrayLength());
        });
    }

    [Fact]
    public async Task ADaemonThatCannotRunSaysWhy()
    {
        await using TestCluster cluster = await TestCluster.PrepareAsync(3);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;

            // No node yet.
            foreach (string[] verb in (string[][])[["volume", "list"], ["token", "create"], ["node", "list"],
                ["node", "rotate"], ["volume", "create", "x", "--size", "16M"]])
            {
                (await alpha.AskAsync(verb)).Refused(NotFound, "belongs to no cluster", "node init");
            }

            // Two daemons, one directory.
            Outcome second = await Qublk.RunAsync(
                Path.Combine(alpha.Data, "..", "run2"), "serve", "--data", alpha.Data);
            second.Refused(Busy, alpha.Data, "in use");
            second = await Qublk.RunAsync(
                alpha.Run, "serve", "--data", Path.Combine(alpha.Data, "..", "data2"));
            second.Refused(Busy, "admin.sock");

            // The ports are in use.
            foreach (int port in (int[])[7450, 7451, 7452])
            {
                using var taken = new TcpListener(IPAddress.Parse(alpha.Address), port);
                taken.Start();
                (await alpha.AskAsync("node", "init", "--address", alpha.Address)).Refused(
                    Busy, $"{alpha.Address}:{port}", "--listen");
                Assert.False(alpha.IsNodes, $"a node without port {port}");
            }

            // The daemon is not running.
            await alpha.TerminateAsync();
            (await alpha.AskAsync("status")).Refused(Failure, "no daemon answers", "qublk serve");

            // A directory that holds unrelated files.
            await cluster.Beta.TerminateAsync();
            await File.WriteAllTextAsync(Path.Combine(cluster.Beta.Data, "thesis.txt"), "mine");
            await cluster.Beta.RefusesToStartAsync(BadImage, "thesis.txt", "empty directory");
            Assert.Equal("mine", await File.ReadAllTextAsync(Path.Combine(cluster.Beta.Data, "thesis.txt")));

            // A node whose ports another process has taken, and one whose files are damaged.
            TestNode gamma = cluster.Gamma;
            await gamma.DoAsync("node", "init", "--address", gamma.Address, "--name", "gamma");
            await gamma.TerminateAsync();
            using (var taken = new TcpListener(IPAddress.Parse(gamma.Address), 7452))
            {
                taken.Start();
                await gamma.RefusesToStartAsync(Busy, $"{gamma.Address}:7452");
            }

            await File.WriteAllTextAsync(Path.Combine(gamma.Data, "node.pem"), "nothing");
            await gamma.RefusesToStartAsync(BadImage, "node.pem", "damaged");
        });
    }

    [Fact]
    public async Task APortThatIsTakenAfterItsCheckIsNamed()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        TestNode node = cluster.Alpha;
        await node.TerminateAsync();

        // The daemon reads this file between its check of the ports and their use. A pipe holds it there.
        string pipe = Path.Combine(node.Data, "beginning.json");
        await Qublk.ToolAsync("mkfifo", pipe);
        foreach (int port in (int[])[7450, 7451, 7452])
        {
            using var taken = new TcpListener(IPAddress.Parse(node.Address), port);
            Task refused = node.RefusesToStartAsync(Busy, $"{node.Address}:{port}", "restart the daemon");
            await using (FileStream held = await Task.Run(
                () => File.Open(pipe, FileMode.Open, FileAccess.Write, FileShare.Read)).WaitAsync(Wait.Limit))
            {
                taken.Start();
                held.Write("null"u8);
            }

            await refused;
        }
    }
}
