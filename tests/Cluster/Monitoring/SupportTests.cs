using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using Ublk.ControlPlane.Identity;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>Archives of a real cluster that is full of secrets, and is dying.</summary>
public sealed partial class SupportTests : IDisposable
{
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;
    private const string Planted = "PLANTED";

    private static readonly Dictionary<string, string> s_none = new(StringComparer.Ordinal);

    private readonly DirectoryInfo _work = Directory.CreateTempSubdirectory("ublk-support-");
    private readonly List<string> _secrets = [Planted, "PRIVATE KEY"];
    private int _archives;

    public void Dispose() => _work.Delete(recursive: true);

    [Fact]
    public async Task AnArchiveHoldsTheFactsAndNoSecretWhateverIsDead()
    {
        await using TestWebhook webhook = await TestWebhook.StartAsync();
        webhook.IsBusy = true;
        string url = $"{webhook.Url.Replace("://", $"://ann:{Planted}1@")}/{Planted}2?key={Planted}3";
        string hook = WriteProgram("hook", $"echo password={Planted}4");
        await using TestCluster cluster = await TestCluster.StartAsync(set: node =>
        {
            (node.Settings["notify"], node.Settings["notify_severity"]) = (url, "note");
            (node.Settings["hook"], node.Settings["drills"]) = (hook, "volume");
            node.Program = ["env", $"OTEL_EXPORTER_OTLP_HEADERS=key={Planted}5", .. node.Program];
        });
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await PlantAsync(cluster, url);
            Dictionary<string, string> files = await PackAsync(alpha);
            Assert.Equal(
                "CONTENTS.txt settings.json metadata.json status.json findings.json counters.json " +
                "events.jsonl drills.json host.txt doctor.json journal.txt kernel.txt",
                string.Join(' ', files.Keys));
            Assert.Contains($"receiver 1 ({webhook.Url})", files["settings.json"]);
            Assert.Contains("\"code\": \"healthy\"", files["findings.json"]);
            Assert.Contains("\"volume\": \"db\"", files["counters.json"]);
            Assert.Contains("\"verdict\": \"pass\"", files["drills.json"]);
            Assert.Contains("\"node\":\"gamma\"", files["events.jsonl"]);
            Assert.Contains("its output is in", files["events.jsonl"]);
            Assert.Contains("is ready", files["journal.txt"]);
            Assert.Contains(await File.ReadAllTextAsync("/proc/version"), files["host.txt"]);

            await cluster.Gamma.KillAsync();
            await cluster.Beta.KillAsync();
            files = await PackAsync(alpha);
            Assert.Contains("the events of node beta are missing", files["CONTENTS.txt"]);
            Assert.Contains("metadata-no-leader", files["findings.json"]);

            await InterruptAsync(alpha);
            await alpha.KillAsync();
            files = await PackAsync(alpha);
            Assert.Contains(
                "status.json, findings.json, counters.json: no daemon answers", files["CONTENTS.txt"]);
            Assert.Contains("\"name\": \"db\"", files["metadata.json"]);
            Assert.Contains("\"kind\":\"attached\"", files["events.jsonl"]);
            Assert.Contains("metadata-restore", files["drills.json"]);
            await RefuseAsync(alpha);
        });
    }

    [Fact]
    public async Task ARealJournalGivesTheDaemonsNewestRecordsInOrder()
    {
        await using TestJournal journal = await TestJournal.StartAsync();
        _ = await journal.RunAsync(
            "sh", "-c", "systemd-cat -t other echo foreign; systemd-cat -t qublk seq 20005");
        _ = await journal.FindAsync("MESSAGE=20005");
        string archive = Path.Combine(_work.FullName, "a.tar.gz");
        _ = await journal.RunAsync(
            [.. Qublk.Command, "support", "--output", archive, "--socket", $"{_work.FullName}/none"]);
        Outcome log =
            await Qublk.ProgramAsync(s_none, "tar", "-xzOf", archive, "--wildcards", "*/journal.txt");
        Assert.Equal(
            Enumerable.Range(6, 20_000).Select(number => $"{number}"),
            log.Done().Output.TrimEnd().Split('\n').Select(line => line.Split(' ')[^1]),
            StringComparer.Ordinal);
    }

    private async Task PlantAsync(TestCluster cluster, string url)
    {
        TestNode alpha = cluster.Alpha;
        await alpha.DoAsync("volume", "create", "db", "--size", "16M");
        await alpha.DoAsync("volume", "attach", "db", "--nbd");
        using (NbdClient client = await NbdClient.ConnectAsync(alpha.SocketOf("db"), "db", default))
        {
            byte[] block = Encoding.ASCII.GetBytes(string.Concat(Enumerable.Repeat($"{Planted}6", 512)));
            Assert.Equal(0u, await client.WriteAsync(0, block, isFua: true));
        }

        await alpha.DoAsync("drill", "run", "metadata-restore");
        string token = await cluster.TokenAsync();
        Assert.True(JoinToken.TryParse(token, out JoinToken? parsed, out _));
        Outcome login = await alpha.DoAsync("login", "create", "ann", "--json");
        string metadata = Path.Combine(alpha.Data, "metadata", "cluster.json");
        await Wait.UntilAsync(
            async () => LoginHash().IsMatch(await File.ReadAllTextAsync(metadata)),
            () => "no login is stored");
        _secrets.AddRange(
        [
            token[JoinToken.Prefix.Length..], parsed!.Secret, parsed.SecretHash,
            $"{login.Json.GetProperty("password")}",
            LoginHash().Match(await File.ReadAllTextAsync(metadata)).Value,
            (await File.ReadAllLinesAsync(Path.Combine(alpha.Data, "node.pem")))
                .SkipWhile(line => !line.Contains("PRIVATE")).ElementAt(2),
        ]);

        // The daemon's own log as its journal, and what operators and their programs may add to it.
        _ = WriteProgram("journalctl",
            $"cat {alpha.Log}; echo 'ublk: mistyped {url} {token}'; sed 's/^/  /' {alpha.Data}/node.pem");
    }

    // Packs, unpacks with tar, and searches for every secret.
    private async Task<Dictionary<string, string>> PackAsync(TestNode node, string[]? program = null)
    {
        string into = _work.CreateSubdirectory($"{++_archives}").FullName, archive = $"{into}/a.tar.gz";
        File.SetUnixFileMode(into, (UnixFileMode)0b111_111_111);
        string path = $"PATH={_work.FullName}:{Environment.GetEnvironmentVariable("PATH")}";
        Outcome packed = (await Qublk.RunAsync(
            program ?? ["env", path, $"QUBLK_NOTIFY=https://localhost/{Planted}7", .. Qublk.Command],
            node.Run, "support", "--output", archive)).Done();
        Assert.Equal(Private, File.GetUnixFileMode(Assert.Single(Directory.GetFiles(into))));
        Dictionary<string, string> files =
            (await Qublk.ProgramAsync(s_none, "tar", "-xvzf", archive, "-C", into))
            .Done().Output.TrimEnd().Split('\n').ToDictionary(
                name => Path.GetFileName(name), name => File.ReadAllText($"{into}/{name}"),
                StringComparer.Ordinal);
        Assert.StartsWith(files["CONTENTS.txt"], packed.Output);
        Assert.All(files, file => Assert.All(_secrets, secret => Assert.DoesNotContain(secret, file.Value)));
        Assert.All(
            files.Where(file => Path.GetExtension(file.Key) == ".json"),
            file => JsonDocument.Parse(file.Value).Dispose());
        return files;
    }

    // The command is stopped while it waits for the journal.
    private async Task InterruptAsync(TestNode node)
    {
        string into = _work.CreateSubdirectory("interrupted").FullName;
        _ = WriteProgram("interrupted/journalctl", "rm \"$0\"; kill -INT $PPID; sleep 2");
        string path = $"PATH={into}:{Environment.GetEnvironmentVariable("PATH")}";
        Outcome stopped = await Qublk.RunAsync(
            ["env", "--default-signal=INT", path, .. Qublk.Command],
            node.Run, "support", "--output", $"{into}/a.tar.gz");
        _ = stopped.Refused(130, "nothing was written");
        Assert.Empty(Directory.GetFileSystemEntries(into));
    }

    private async Task RefuseAsync(TestNode node)
    {
        string taken = Path.Combine(_work.FullName, "taken");
        await File.WriteAllTextAsync(taken, "mine");
        _ = (await node.AskAsync("support", "--output", taken)).Refused(6, "exists");
        Assert.Equal("mine", await File.ReadAllTextAsync(taken));
        Assert.Null((await node.DoAsync("support", "--list", "--json")).Json.Member("path"));
        if (!Signals.IsRoot)
        {
            return;
        }

        string small = Path.Combine(_work.FullName, "small");
        await using var disk = new TestDisk(small);
        await disk.MountAsync(1);
        _ = Directory.CreateDirectory(Path.Combine(small, "replicas"));
        disk.Fill();
        _ = (await node.AskAsync("support", "--output", $"{small}/a.tar.gz"))
            .Refused(1, "no space", "nothing was written");
        Assert.Empty(Directory.GetFiles(small));

        // Root without capabilities, among files of another user: only root may be able to read the program.
        string home = Path.GetDirectoryName(node.Data)!;
        _ = (await Qublk.ProgramAsync(s_none, "chown", "-R", "nobody", home)).Done();
        File.SetUnixFileMode(home, Private | UnixFileMode.UserExecute);
        Dictionary<string, string> files =
            await PackAsync(node, ["setpriv", "--bounding-set=-all", .. Qublk.Command]);
        Assert.Contains("no permission to use", files["CONTENTS.txt"]);
        Assert.True(files.ContainsKey("doctor.json"));
    }

    private string WriteProgram(string name, string script) =>
        ShellScript.Write(Path.Combine(_work.FullName, name), script);

    [GeneratedRegex("(?<=\"passwordHash\": ?\")[^\"]+")]
    private static partial Regex LoginHash();
}
