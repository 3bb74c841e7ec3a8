using System.Diagnostics;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>Real faults, as an operator hears of them: on a terminal, by webhook and by program.</summary>
public sealed class EventTests
{
    [Fact]
    public async Task EachEventIsSentOnceDespiteDaemonAndReceiverFailures()
    {
        await using TestWebhook webhook = await TestWebhook.StartAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(strangers: 1, set: node =>
            (node.Settings["notify"], node.Settings["notify_severity"]) =
                ($"{webhook.Url}/hang,{webhook.Url}/events", "note"));
        (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
        string followed = Path.Combine(alpha.Run, "followed");
        using Process follower = Process.Start("/bin/sh",
        [
            "-c", "exec \"$@\" >\"$0\" 2>\"$0.remarks\"", followed, .. Qublk.Command, "events", "--follow",
            "--since", "2h", "--json", "--socket", Path.Combine(alpha.Run, "admin.sock"),
        ]);
        try
        {
            await cluster.GuardAsync(async () =>
            {
                await UntilFollowedAsync(followed, "node-begun");
                string token = await cluster.TokenAsync();
                await gamma.DoAsync("node", "join", token, "--address", gamma.Address, "--name", "gamma");
                await TestCluster.UntilVotersAsync(alpha, 3);
                await alpha.DoAsync("volume", "create", "db", "--size", "16M");
                await alpha.DoAsync("volume", "attach", "db", "--nbd");
                await RotAsync(cluster, webhook);
                await LoseTwoNodesAsync(cluster, webhook);

                // The node that has the news dies before its receiver is back.
                webhook.IsBusy = true;
                await Task.WhenAll(beta.StartAsync(), gamma.StartAsync());
                await UntilFollowedAsync(followed, "replica-in-sync", 2);
                await alpha.KillAsync();
                webhook.IsBusy = false;
                await webhook.UntilAsync("host-silent", "db");
                await alpha.StartAsync();
                await webhook.UntilAsync("replica-in-sync", "db", 2);
                await webhook.UntilAsync("metadata-has-leader", "alpha");
                await webhook.UntilAsync("node-heard", "gamma");
                await webhook.UntilAsync("daemon-died", "alpha");
                await webhook.UntilAsync("host-back", "db");
                Assert.Equal("quorum-lost", webhook.Of("quorum-restored", "db")[0]["ends"]);
                await CompareAsync(cluster, followed);
                await alpha.TerminateAsync();
                await beta.DoAsync("drill", "verify", Path.Combine(alpha.Data, "audit"));
            });
        }
        finally
        {
            follower.Kill();
        }
    }

    [Fact]
    public async Task AFullDiskAndALostImageAreToldOverTlsAndByAProgram()
    {
        Assert.SkipUnless(Signals.IsRoot, "disks in memory need root");
        using var tls = new Certificates();
        using var certificate =
            X509Certificate2.CreateFromPemFile(tls.PathOf("server-cert.pem"), tls.PathOf("server-key.pem"));
        await using TestWebhook webhook = await TestWebhook.StartAsync(certificate);
        string url = $"{webhook.Url.Replace("://127.0.0.1", "://ann:p%40ss@localhost")}/T0/B0?key=k3y";
        string program = ShellScript.Write(
            tls.PathOf("program"),
            "echo \"$QUBLK_EVENT_SEVERITY $QUBLK_EVENT_KIND [$QUBLK_NOTIFY] $(cat)\" >>\"$0.got\"");
        string[] trusting = ["env", $"SSL_CERT_FILE={tls.PathOf("ca-cert.pem")}", .. Qublk.Command];
        await using TestCluster cluster = await TestCluster.StartAsync(1, diskMebibytes: 100, set: node =>
            (node.Settings["notify"], node.Program) = ($"{url},{program}", trusting));
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await node.DoAsync("volume", "create", "db", "--size", "16M");
            string image = cluster.ImagesOf((await node.VolumeAsync("db"))!.Value)[0];
            await node.TerminateAsync();
            File.Delete(image);
            await node.StartAsync();
            cluster.Disks[0].Fill();

            Outcome untrusted = await node.AskAsync("events", "test", "--notify", url);
            Assert.True(untrusted is { Code: 1 } && untrusted.Output.Contains("TLS fails"), untrusted.Text);
            Outcome unlimited = await node.DoAsync("events", "test", "--notify", "/bin/true");
            Assert.Contains("without the limits of qublk.service", unlimited.Error);
            Outcome moved = await Qublk.RunAsync(trusting, node.Run,
                "events", "test", "--json", "--notify", $"{url},{new Uri(new Uri(url), "/moved")}");
            Assert.Equal(
                ["HTTP status 200", "HTTP status 308; redirects are not followed"],
                moved.Json.EnumerateArray().Select(one => $"{one.GetProperty("answer")}"),
                StringComparer.Ordinal);

            await webhook.UntilAsync("disk-full", "alpha");
            await webhook.UntilAsync("replica-failed", "db");
            Posted full = Assert.Single(webhook.Of("disk-full", "alpha"));
            Assert.Equal(
                ("POST /T0/B0?key=k3y application/json", "Basic YW5uOnBAc3M="),
                    (full.Target, full.Authorization));
            Assert.StartsWith("[critical] node alpha: the disk of node alpha is full", full["text"]);
            await Wait.UntilAsync(
                async () => File.Exists($"{program}.got") && (await File.ReadAllTextAsync($"{program}.got"))
                    .Contains($"critical disk-full [] {full.Body}\n"),
                () => "the program has not got the same event");
            await node.TerminateAsync();
            Assert.DoesNotMatch(
                "p%40ss|p@ss|k3y|T0/B0|cannot be stored", node.ReadLog() + untrusted.Text + moved.Text);
        });
    }

    private static async Task RotAsync(TestCluster cluster, TestWebhook webhook)
    {
        await new ScatteredWrites(cluster.Alpha.SocketOf("db"), "db", [0]).WriteAsync();
        string image = cluster.ImagesOf((await cluster.Alpha.VolumeAsync("db"))!.Value)[1];
        _ = (await Qublk.ProgramAsync(new Dictionary<string, string>(StringComparer.Ordinal),
            "dd", "if=/dev/urandom", $"of={image}", "bs=4k", "seek=2048", "count=1", "conv=notrunc,fsync"))
            .Done();
        await cluster.Beta.DoAsync("volume", "scrub", "db");
        await webhook.UntilAsync("scrub-repaired", "db");
    }

    private static async Task LoseTwoNodesAsync(TestCluster cluster, TestWebhook webhook)
    {
        await cluster.Gamma.KillAsync();
        await webhook.UntilAsync("node-silent", "gamma");
        await webhook.UntilAsync("replica-out-of-sync", "db");
        await new ScatteredWrites(cluster.Alpha.SocketOf("db"), "db", [0, 1 << 20]).WriteAsync();
        await cluster.Beta.KillAsync();
        await webhook.UntilAsync("quorum-lost", "db");
        await webhook.UntilAsync("metadata-no-leader", "alpha");
        Assert.Equal("critical", Assert.Single(webhook.Of("quorum-lost", "db"))["severity"]);
        Assert.Equal(2, webhook.Of("replica-out-of-sync", "db").Length);
    }

    // What was followed through all of it is what any node tells afterwards.
    private static async Task CompareAsync(TestCluster cluster, string followed)
    {
        string[] all = await LinesAsync(cluster.Beta);
        JsonElement[] records = [.. all.Select(line => JsonElement.Parse(line))];
        StringComparer same = StringComparer.Ordinal;
        await Wait.UntilAsync(
            async () => !all.Except(await File.ReadAllLinesAsync(followed), same).Any(),
            () => $"not followed: {string.Join('\n', all.Except(File.ReadAllLines(followed), same))}");
        Assert.Distinct(await File.ReadAllLinesAsync(followed), same);
        Assert.Equal(all, (await LinesAsync(cluster.Gamma)).Intersect(all, same), same);
        Assert.All(records.GroupBy(one => $"{one.GetProperty("node")}", same), node => Assert.Equal(
            Enumerable.Range(1, node.Count()), node.Select(one => one.GetProperty("seq").GetInt32())));
        Assert.All(records, one => Assert.Contains(
            $"{one.GetProperty("kind")}", EventKinds.All.Select(kind => kind.Name), same));
        _ = Assert.Single(all, line => line.Contains("\"kind\":\"job-done\""));

        string[] critical = (await cluster.Beta.DoAsync(
            "events", "--since", "2h", "--severity", "critical", "--volume", "db")).Output
                .TrimEnd().Split('\n');
        Assert.Matches(@"^\S+ \S+  critical alpha +db +volume db has lost its quorum", critical[0]);
        Assert.Matches(@"^\S+ \S+  note     alpha +db +volume db has its quorum again", critical[1]);
        Assert.All(critical, line => Assert.Matches("quorum|is silent|which answers", line));
    }

    private static async Task<string[]> LinesAsync(TestNode node)
    {
        Outcome? all = null;
        await Wait.UntilAsync(
            async () => (all = await node.AskAsync("events", "--since", "2h", "--json")).Code == 0,
            () => all!.Text);
        return all!.Output.TrimEnd().Split('\n');
    }

    private static Task UntilFollowedAsync(string path, string kind, int count = 1) => Wait.UntilAsync(
        async () => File.Exists(path) &&
            (await File.ReadAllTextAsync(path)).AsSpan().Count($"\"kind\":\"{kind}\"") >= count,
        () => $"no {kind} in:\n{File.ReadAllText(path)}{File.ReadAllText($"{path}.remarks")}");
}
