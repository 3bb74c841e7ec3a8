using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire.Ids;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>Command lines of the cluster's verbs, from their words to what is printed.</summary>
public sealed class AdminCommandTests
{
    private const string Volumes = """
        VOLUME SIZE   HEALTH   IN SYNC MISSING    NEXT LOSS      W FAILOVER ATTACHED
        web    10 GiB degraded 1 of 2  3 MiB, 3 s goes on slower 2 auto     a /dev/ublkb0, nbd://a:10809/web
        """;

    private const string Nodes = """
        NODE ADDRESS        STATE               ROLE   DOMAIN FREE  REPLICAS ATTACHED USED  PROMISED
        a    a.example:7450 active              leader rack1  3 GiB 2        1        1 GiB 2 GiB
        b    b.example:7450 cordoned, no answer voter  -      -     2        1        -     -
        """;

    private const string Status = """
        cluster        cccccccccccccccccccccccccccccccc
        this node      a, version 0.1.0
        metadata       revision 42, led by a
        overcommit     the volumes must fit into the free space


        """ + Nodes + "\nnode b uses 1 MiB for orphans of an unknown volume (x.img); delete them with " +
        "'qublk node clean b'\n\n" + Volumes + "\n" + """
        NEXT LOSS is what I/O does if one more replica fails; a write waits for W replicas

        JOB WORK         STATE   STEP
        4   scrub of web running half (50 %)
        """;

    private const string Volume = """
        volume         web (aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa)
        health         degraded
        until in sync  b misses something; it goes on
        size           10 GiB (10737418240 bytes)
        block          4096 bytes, checksums
        writes         wait until 2 of 2 replicas have them on stable storage
        quorum loss    writes fail
        failover       auto: the cluster attaches it to another node if its node fails
        scrub          never
        configuration  3
        attached       a: /dev/ublkb0, nbd://a:10809/web (serving, epoch 7)

        REPLICA NODE STAGE     MISSING    NOTE
        1       a    in-sync   0 B        -
        2       b    resyncing 3 MiB, 3 s [it] was away
        """;

    private const string Node = """
        node           a (number 1)
        address        a.example:7450
        state          active
        metadata       leader
        domain         rack1
        version        0.1.0
        space          3 GiB of 4 GiB free, 2 GiB promised to replicas
        disk           flushes
        replicas       2
        attached       1
        certificate    until 2031-02-03 04:05:06Z
        """;

    private const string Explanation = """
        web: degraded
        warning  replica 2 misses 3 MiB
                 -> qublk volume show web
        ok       it is served by a
        """;

    private const string Tokens = """
        TOKEN            USES LEFT UNTIL
        0123456789abcdef 2         2031-02-03 04:05:06Z
        """;

    private const string Attached = "web is attached to a: /dev/ublkb0, nbd://a:10809/web";

    private const string Made = "web has 10 GiB on a, b; writes wait for 2 replicas";

    [Theory]
    [InlineData("status", Status, "status")]
    [InlineData("node list", Nodes, "nodes")]
    [InlineData("node show a", Node, "node a")]
    [InlineData("node cordon a", "a is cordoned; undo this with 'qublk node uncordon a'",
        "cordon a True")]
    [InlineData("node uncordon a", "a accepts new replicas and attachments again", "cordon a False")]
    [InlineData("cluster set --overcommit 1.5", "the volumes must fit into the free space",
        "change {'overcommit':1.5}")]
    [InlineData("cluster set --overcommit 250%", "the volumes must fit into the free space",
        "change {'overcommit':2.5}")]
    [InlineData("node set a --domain rack2", "a is in failure domain rack1", "change a {'domain':'rack2'}")]
    [InlineData("node rotate a", "a has a new key and certificate, valid until 2031-02-03 04:05:06Z",
        "rotate a")]
    [InlineData("token list", Tokens, "tokens")]
    [InlineData("token revoke 0123456789abcdef", "token 0123456789abcdef is revoked",
        "revoke 0123456789abcdef")]
    [InlineData("volume list", Volumes, "volumes")]
    [InlineData("volume show web", Volume, "volume web")]
    [InlineData("volume explain web", Explanation, "explain web")]
    [InlineData("volume move web b", Attached, "move web {'node':'b'}")]
    [InlineData("volume share web b --nbd /b", Attached, "share web {'node':'b','nbd':'/b'}")]
    [InlineData("volume unshare web b", Attached, "unshare web {'node':'b','isForced':false}")]
    [InlineData("volume resize web 1M", "web has 10 GiB", "resize web {'sizeBytes':1048576}")]
    [InlineData("volume detach web", "web is detached", "detach web {'isForced':false}")]
    [InlineData("volume attach web", Attached, "attach web {'ublk':true,'takesOver':false}")]
    [InlineData("volume attach web --node b --nbd", Attached,
        "attach web {'node':'b','ublk':false,'nbd':'','takesOver':false}")]
    [InlineData("volume attach --nbd 127.0.0.1:1 --insecure --ublk web", Attached,
        "attach web {'ublk':true,'nbd':'127.0.0.1:1','isInsecure':true,'takesOver':false}")]
    [InlineData("volume set web --ack durable --on-quorum-loss suspend --failover auto --quorum 1",
        Made + "; it has --ack durable --on-quorum-loss error --failover auto --degrade never " +
        "--scrub never --checksums\n" +
        "note: a change of --ack or --on-quorum-loss does not apply to volume web until you stop its " +
        "users, detach it and attach it again",
        "set web {'acknowledges':'durable','onQuorumLoss':'suspend','failover':'auto','writeQuorum':1}")]
    [InlineData("volume scrub web", "scrub of web: all is well", "scrub web")]
    [InlineData("volume add-replica web --node b --quorum 2", "scrub of web: all is well",
        "add web {'node':'b','writeQuorum':2}")]
    [InlineData("volume replace-replica web 2", "scrub of web: all is well",
        "replace web 2 {'writeQuorum':0}")]
    [InlineData("node drain a", "scrub of web: all is well", "drain a; status")]
    [InlineData("job 4", "scrub of web: all is well", "job 4 0")]
    public async Task CommandsCallTheApiAndPrintTheResult(string line, string output, string call)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        Assert.Equal(new CommandResult(0, output, ""), await host.RunAsync(line));
        Assert.Equal(call, string.Join("; ", host.Operations.Calls));
    }

    [Theory]
    [InlineData("status")]
    [InlineData("node init --address a")]
    [InlineData("node list")]
    [InlineData("node show a")]
    [InlineData("node set a --domain rack2")]
    [InlineData("node cordon a")]
    [InlineData("node uncordon a")]
    [InlineData("node drain a")]
    [InlineData("node remove a --yes")]
    [InlineData("node rotate")]
    [InlineData("token create")]
    [InlineData("token list")]
    [InlineData("volume create web --size 1G")]
    [InlineData("volume list")]
    [InlineData("volume show web")]
    [InlineData("volume explain web")]
    [InlineData("volume attach web")]
    [InlineData("volume detach web")]
    [InlineData("volume move web b")]
    [InlineData("volume resize web 1G")]
    [InlineData("volume set web --quorum 2")]
    [InlineData("volume scrub web")]
    [InlineData("volume scrub web --no-wait")]
    [InlineData("volume add-replica web")]
    [InlineData("volume remove-replica web 1 --yes")]
    [InlineData("volume replace-replica web 1")]
    [InlineData("job 4")]
    public async Task JsonIsThatOfTheApi(string line)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult run = await host.RunAsync(line + " --json");
        Assert.Equal((0, ""), (run.Code, run.Error));
        using var answer = JsonDocument.Parse(run.Output);
        Assert.NotEqual(JsonValueKind.Null, answer.RootElement.ValueKind);
        host.Operations.Failure = new CommandException(ExitCode.Busy, "in use");
        run = await host.RunAsync(line + " --json");
        Assert.Equal(((int)ExitCode.Busy, ""), (run.Code, run.Output));
        using var error = JsonDocument.Parse(run.Error);
        Assert.Equal("in use", error.RootElement.GetProperty("message").GetString());
        Assert.Equal((int)ExitCode.Busy, error.RootElement.GetProperty("exitCode").GetInt32());
    }

    [Fact]
    public async Task AVolumeIsMadeAsItsOptionsSay()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult run = await host.RunAsync(
            "volume create web --size 1.5G --quorum 2 --block-size 512 --checksums --ack durable " +
            "--on-quorum-loss error --failover auto --failure-domain require --node a --node b");
        Assert.Equal(new CommandResult(0, Made + "; attach it with 'qublk volume attach web'", ""), run);
        await host.RunAsync("volume create web --size 1G");
        Assert.Equal(
        [
            "create {'name':'web','sizeBytes':1610612736,'replicas':2,'writeQuorum':2,'blockBytes':512," +
            "'hasChecksums':true,'acknowledges':'durable','onQuorumLoss':'error'," +
            "'failover':'auto','requiresDomains':true,'nodes':['a','b']}",
            "nodes",
            "create {'name':'web','sizeBytes':1073741824,'replicas':0,'writeQuorum':0,'blockBytes':4096," +
            "'hasChecksums':false,'acknowledges':'applied','onQuorumLoss':'suspend'," +
            "'failover':'manual','requiresDomains':false,'nodes':[]}",
            "nodes",
        ], host.Operations.Calls, StringComparer.Ordinal);
    }

    [Fact]
    public async Task ATokenIsPrintedAloneAndNeverAgain()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult run = await host.RunAsync("token create --ttl 7d --uses 2");
        Assert.Equal(new CommandResult(0, "qublk-join-secret",
            "token 0123456789abcdef lets 2 nodes join until 2031-02-03 04:05:06Z; on a new node: " +
            "qublk node join - --address HOST"), run);
        Assert.Equal(["token {'ttlSeconds':604800,'uses':2}"], host.Operations.Calls, StringComparer.Ordinal);
        foreach (string line in (string[])
            ["node join qublk-join-x --address a", "node init qublk-join-x --address a",
            "node join --addres=qublk-join-x a", "volume list qublk-join-x"])
        {
            run = await host.RunAsync(line);
            Assert.Equal(2, run.Code);
            Assert.DoesNotContain("qublk-join-x", run.Error, StringComparison.Ordinal);
        }

        Assert.Single(host.Operations.Calls);
    }

    [Fact]
    public async Task ATokenIsReadFromStandardInput()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        string token = JoinToken.Create(new ClusterId(5), new string('1', 64), ["x:1"]).ToString();
        CommandResult run = await host.RunAsync("node join - --address a --name n --domain r", token + "\n");
        const string Prompt = "Paste the token, and press Enter:";
        Assert.Equal(new CommandResult(0, "a (a.example:7450) is node 1 of the cluster", Prompt), run);
        Assert.Equal(
            [$"begin {{'name':'n','address':'a:7450','domain':'r','token':'{token}'}}", "nodes"],
            host.Operations.Calls, StringComparer.Ordinal);
        run = await host.RunAsync("node join - --address a", "");
        Assert.Equal(2, run.Code);
        Assert.EndsWith("qublk: there is no token on standard input", run.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task ANodeOfNoClusterIsToldWhatToDo()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Cluster = host.Operations.Cluster with { Cluster = null, Node = null };
        CommandResult run = await host.RunAsync("status");
        Assert.StartsWith("this node belongs to no cluster; create one with 'qublk node init",
            run.Output, StringComparison.Ordinal);
        run = await host.RunAsync("node rotate");
        Assert.Equal((int)ExitCode.NotFound, run.Code);
    }

    [Fact]
    public async Task EmptyListsSayHowToFillThem()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Cluster =
            host.Operations.Cluster with { Nodes = [], Volumes = [], Jobs = [], Leader = null };
        Assert.Equal("no volumes; create one with 'qublk volume create NAME --size SIZE'",
            (await host.RunAsync("volume list")).Output);
        Assert.StartsWith("no nodes;", (await host.RunAsync("node list")).Output, StringComparison.Ordinal);
        Assert.Contains("no leader", (await host.RunAsync("status")).Output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("volume create WEB --size 1G", "volume: 'WEB' is not a valid name")]
    [InlineData("volume create web --size 513", "size: a volume of 513 bytes")]
    [InlineData("volume create web --size 1X", "'1X' is not a valid size")]
    [InlineData("volume create web", "Option '--size' is required")]
    [InlineData("volume create web --size 1G --ack never", "--ack: applied or durable")]
    [InlineData("volume create web --size 1G --ack 1", "--ack: applied or durable")]
    [InlineData("volume create web --size 1G --failure-domain no", "'no' not recognized")]
    [InlineData("volume create web --size 1G --replicas 8", "replicas: 8 is not in range 0 to 7")]
    [InlineData("volume attach web --nbd x.sock", "an absolute path")]
    [InlineData("volume attach web --what", "there is no option '--what'")]
    [InlineData("volume set web", "no setting given")]
    [InlineData("volume shrink a b", "qublk: there is no command 'shrink' (see 'qublk volume --help')")]
    [InlineData("volume remove-replica web x --yes", "Cannot parse argument 'x'")]
    [InlineData("token create --ttl 5", "'5' is not a valid duration; write a number with s, m, h, d or w")]
    [InlineData("token create --ttl 31d", "ttlSeconds: 2678400 is not in range 1 to 2592000")]
    [InlineData("token create --uses 0", "uses: 0 is not in range 1 to 1000")]
    [InlineData("token revoke x", "16 hexadecimal digits")]
    [InlineData("node init", "Option '--address' is required")]
    [InlineData("node init --address a:99999", "address: 'a:99999' is not an address")]
    [InlineData("job x", "Cannot parse argument 'x'")]
    [InlineData("events --after x", "Cannot parse argument 'x'")]
    public async Task WrongUseNeedsNoDaemon(string line, string text)
    {
        await using AdminHost host = AdminHost.Alone();
        CommandResult run = await host.RunAsync(line);
        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.StartsWith("qublk: ", run.Error, StringComparison.Ordinal);
        Assert.Contains(text, run.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task WithoutADaemonVerbsFail()
    {
        await using AdminHost host = AdminHost.Alone();
        CommandResult run = await host.RunAsync("volume list");
        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.Contains("start it: systemctl start qublk", run.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task MetadataThatMayHaveChangedAreAnExitCodeOfTheirOwn()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Failure = new MetadataException(MetadataError.OutcomeUnknown, "not known");
        Assert.Equal(new CommandResult(8, "", "qublk: not known"), await host.RunAsync("volume detach web"));
    }

    [Fact]
    public async Task EveryVerbHasHelp()
    {
        await using AdminHost host = AdminHost.Alone();
        foreach (string verb in (string[])
            ["node", "token", "volume", "volume create", "volume attach", "node join", "events", "job"])
        {
            CommandResult run = await host.RunAsync($"{verb} --help");
            Assert.Equal((0, ""), (run.Code, run.Error));
            Assert.Contains("--socket", run.Output, StringComparison.Ordinal);
        }
    }
}
