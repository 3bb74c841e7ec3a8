using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Ublk.Node.Disks;
using Ublk.Testing;
using Ublk.Tests.Cluster.Backups;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Nvme;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Cluster.Standbys;
using Ublk.Uring;
using Xunit;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>Nobody gets at a volume's data because its operator has left an option out.</summary>
public sealed class ExposureTests
{
    private const int Usage = 2;

    [Fact]
    public Task AnOpenPortIsAChoice() => NvmeBed.RunAsync(nodes: 2, test: async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        string port = $"{alpha.Address}:0", file = $"{alpha.Log}.yaml", image = $"{alpha.Log}.img";
        await alpha.CreateAsync("db", "--replicas", "2");
        (await alpha.TypeAsync($"volume attach db --nbd {port}")).Refused(Usage, "--insecure");
        (await alpha.TypeAsync($"volume attach db --nbd {port} --takeover --yes"))
            .Refused(Usage, "--insecure");
        (await alpha.TypeAsync($"volume attach db --nvme {NvmeBed.Host}"))
            .Refused(Usage, "--nvme-secret none");
        foreach ((string key, string value) in new[] { ("nbd", port), ("nvme", NvmeBed.Host) })
        {
            string body = $$"""{"{{key}}": "{{value}}"}""";
            Assert.Equal(400, (await alpha.RefusalOfAsync("POST", "volumes/db/attach", body)).Status);
            await File.WriteAllTextAsync(file,
                $"volumes: [{{name: web, size: 8M, attachment: {{node: alpha, {key}: '{value}'}}}}]");
            Assert.Contains("would have no", (await alpha.AskAsync("apply", file, "--yes")).Text);
            Assert.Null(await alpha.VolumeAsync("web"));
        }

        Assert.False((await cluster.ViewAsync("db")).TryGetProperty("attachment", out _));
        (await alpha.AskAsync("local", "export", image, "--nbd", port)).Refused(Usage, "--insecure");
        (await alpha.TypeAsync($"snapshot export db@any --nbd {port}")).Refused(Usage, "--insecure");

        await alpha.DoAsync("volume", "attach", "db", "--nbd");
        string share = $"volume share db beta --nbd {cluster.Beta.Address}:0";
        (await alpha.TypeAsync(share)).Refused(Usage, "--insecure");
        (await alpha.TypeAsync($"{share} --insecure")).Done();
        _ = await alpha.TellsAsync("db", "nbd-without-tls");
    });

    [Fact]
    public async Task ATakeoverKeepsTlsAndReadOnlyUnlessItIsToldOtherwise()
    {
        using var files = new Certificates();
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            await alpha.CreateAsync("db");
            await alpha.DoAsync(
                ["volume", "attach", "db", "--nbd", "127.0.0.1:0", "--read-only", .. files.Options]);
            using var other = new TcpListener(IPAddress.Loopback, 0);
            other.Start();
            (await beta.AskAsync(
                "volume", "attach", "db", "--takeover", "--yes", "--nbd", $"{other.LocalEndpoint}"))
                .Refused(6, "is in use");
            Assert.Equal((true, true), await TakeOverAsync(beta));
            Assert.Equal((true, true), await TakeOverAsync(gamma, "--nbd", "127.0.0.1:0"));
            Assert.Equal(
                (false, false),
                await TakeOverAsync(alpha, "--nbd", $"{alpha.Address}:0", "--insecure", "--writable"));

            // An export that is open already needs no new consent, and gets its new node's address.
            Assert.Equal((false, false), await TakeOverAsync(beta));
            Assert.Contains($"nbd://{beta.Address}:", (await beta.DoAsync("volume", "show", "db")).Output);
        });

        // What a client finds.
        async Task<(bool HasTls, bool IsReadOnly)> TakeOverAsync(TestNode node, params string[] options)
        {
            Outcome taken = await node.DoAsync(
                ["volume", "attach", "db", "--takeover", "--yes", "--wait", "--json", .. options]);
            string uri = taken.Json.GetProperty("attachment").GetProperty("nbd").GetString()!;
            JsonElement info = (await Qublk.ToolAsync(
                "nbdinfo", "--json", $"{uri}?tls-certificates={files.Folder}")).Done().Json;
            return (info.GetProperty("TLS").GetBoolean(),
                info.GetProperty("exports")[0].GetProperty("is_read_only").GetBoolean());
        }
    }

    [Fact]
    public async Task AMirrorsFilesArePrivate()
    {
        await using TestCluster cluster = await TestCluster.PrepareAsync(1);
        string folder = Directory.CreateDirectory($"{cluster.Alpha.Log}.mirror").FullName;
        await cluster.Alpha.DoAsync(
            "replica", "format", $"{folder}/a.img", "--size", "1M", "--replica", "1",
            "--cluster", new string('1', 32), "--volume", new string('7', 32));
        Assert.Contains($"{folder}/a.img", Directory.GetFiles(folder), StringComparer.Ordinal);
        Assert.All(Directory.GetFiles(folder), file =>
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(file)));
    }

    [Fact]
    public async Task ARedirectedSecretOrDiffIsPrivate()
    {
        await using TestCluster cluster =
            await TestCluster.StartAsync(nodes: 1, set: node => node.Settings["remote"] = "on");
        TestNode alpha = cluster.Alpha;
        await alpha.ServeAsync("db");
        await alpha.DoAsync("snapshot", "create", "db", "--name", "one");
        string[] commands =
            ["token create", "login create me", "access create me --role read", "backup diff db@one"];
        foreach (string command in commands)
        {
            string file = $"{alpha.Log}.{command.Split(' ')[0]}";
            string[] shell = ["-c", "umask 022; exec \"$@\" >\"$0\"", file, .. Qublk.Command];
            (await Qublk.RunAsync(["sh"], alpha.Run, [.. shell, .. command.Split(' ')])).Done();
            Assert.NotEqual(0, new FileInfo(file).Length);
            Assert.False(File.GetUnixFileMode(file).HasFlag(UnixFileMode.OtherRead), command);
        }
    }

    [Fact]
    public async Task ATrialPutsNoPlainImageOnADiskByItself()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            Assert.SkipWhen(
                EncryptedDevice.Holds(beta.Data) || EncryptedDevice.Holds("/var/tmp"),
                "this host's disks are encrypted");
            string repo = $"{beta.Run}/repo", key = $"--key-file {beta.Run}/key";
            string naming = $"--naming-key-file {beta.Run}/naming";
            await alpha.ServeAsync("db", "--node", "alpha");
            _ = await alpha.FillAsync("db", 1, seed: 1);
            await beta.DoAsync($"backup init {repo} {key} {naming}".Split(' '));
            (await beta.TypeAsync($"backup run {repo} db --local {naming}")).Done();

            string trial = $"backup verify {repo} db --restore {key}";
            (await beta.TypeAsync($"{trial} --scratch {beta.Run}/unused")).Done();
            Assert.False(Directory.Exists($"{beta.Run}/unused"));
            (await beta.TypeAsync($"{trial} --check true")).Refused(Usage, "--scratch");

            // Beta has no replica of the volume.
            (await beta.TypeAsync(
                $"backup schedule set {repo} db --trial-restore --check true {key} {naming}")).Done();
            _ = await alpha.TellsAsync("db", "trial-restore-failed");
            Assert.Contains(
                "nor an encrypted disk", (await alpha.AskAsync("volume", "explain", "db", "--json")).Output);
        });
    }

    [Fact]
    public async Task AnEncryptedVolumeStaysOnEncryptedDisks()
    {
        Assert.SkipUnless(Signals.IsRoot, "mount namespaces need root");
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 4, set: node => ShowDisk(node, isEncrypted: node.Name != "gamma"));
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            string file = $"{alpha.Log}.yaml";
            await File.WriteAllTextAsync(
                file, "volumes: [{name: first, size: 8M}, {name: wide, size: 8M, replicas: 4}]");
            Assert.Contains("no encrypted disk", (await alpha.AskAsync("apply", file, "--yes")).Text);
            Assert.Null(await alpha.VolumeAsync("first"));
            foreach (string volume in (string[])["one", "two"])
            {
                await alpha.CreateAsync(volume);
            }

            await alpha.ServeAsync("db", "--node", "alpha", "--node", "beta");
            byte[] bytes = new byte[(await cluster.ViewAsync("db")).GetProperty("sizeBytes").GetInt64()];
            (await alpha.FillAsync("db", 1, seed: 1)).CopyTo(bytes, 0);
            (await alpha.TypeAsync("volume add-replica db --node gamma")).Refused(1, "no encrypted disk");
            (await alpha.TypeAsync("volume add-replica db")).Done();
            await TestCluster.UntilInSyncAsync(alpha, "db");
            Assert.DoesNotContain(
                "gamma", TestCluster.HoldersOf(await cluster.ViewAsync("db")), StringComparer.Ordinal);
            await cluster.AllHaveAsync("db", bytes);

            await alpha.DoAsync("snapshot", "create", "db", "--name", "one");
            Assert.Contains("no encrypted disk",
                (await alpha.TypeAsync("volume create copy --from db@one --node gamma")).Error);

            string repo = $"{alpha.Log}.repo", restore = $"volume create back --from-backup {repo}:db";
            await alpha.DoAsync("backup", "init", repo, "--no-encryption");
            await alpha.DoAsync("backup", "run", repo, "db");
            Assert.Contains("no encrypted disk", (await alpha.TypeAsync($"{restore} --node gamma")).Error);
            Assert.Contains(
                "no encrypted disk", (await alpha.TypeAsync($"{restore} --node gamma --no-settings")).Error);
            await cluster.Gamma.DoAsync("disk", "add", cluster.Gamma.Data, "--class", "fast");
            Assert.Contains(
                "no encrypted disk", (await alpha.TypeAsync($"{restore} --node gamma --class fast")).Error);

            // Nobody can ask a dead node what its disk was.
            await cluster.Beta.KillAsync();
            Assert.Contains(
                "no encrypted disk", (await alpha.TypeAsync("volume replace-replica db 2")).Error);
            Assert.Empty(Directory.GetFiles(cluster.Gamma.FolderOf(null), "*.img"));

            // Only that name is a choice.
            await cluster.Gamma.DoAsync("disk", "add", cluster.Gamma.Data, "--class", "plain");
            (await alpha.TypeAsync("volume create copy --from db@one --node gamma --class plain")).Done();
            (await alpha.TypeAsync($"{restore} --node gamma --class plain")).Done();
            (await alpha.TypeAsync($"backup recover {repo} --suffix again --replicas 1 --class plain --yes"))
                .Done();
            Assert.Equal(["gamma"], TestCluster.HoldersOf(await cluster.ViewAsync("db-again")));
        });
    }

    [Fact]
    public async Task AnEncryptedVolumeGetsPlainBackupsOnlyByChoice()
    {
        Assert.SkipUnless(Signals.IsRoot, "mount namespaces need root");
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 1, set: node => ShowDisk(node, isEncrypted: true));
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            Assert.SkipWhen(EncryptedDevice.Holds(alpha.Data), "this host's disks are encrypted");
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(alpha);
            byte[] bytes = await alpha.FillAsync("db", 8, seed: 1);
            string choice = $"backup init {repository.Root} --no-encryption --if-not-exists";
            (await repository.AskAsync("run", "db", "--local")).Refused(Usage, choice);
            (await alpha.TypeAsync($"backup schedule set {repository.Root} db")).Refused(Usage, choice);
            await alpha.DoAsync("volume", "label", "db", "tier=gold");
            (await alpha.TypeAsync($"backup schedule set {repository.Root} --name gold --selector tier=gold"))
                .Refused(Usage, choice);
            Assert.False(Directory.Exists($"{repository.Root}/packs"));

            await alpha.DoAsync(choice.Split(' '));
            await repository.HoldsAsync(await repository.RunAsync(), bytes);
            (await alpha.TypeAsync($"backup schedule set {repository.Root} db")).Done();
            _ = await alpha.TellsAsync("db", "backup-not-encrypted");
        });
    }

    [Fact]
    public async Task AnEncryptedVolumeGetsAPlainStandbyOnlyByChoice()
    {
        Assert.SkipUnless(Signals.IsRoot, "mount namespaces need root");
        await using TestCluster a = await TestCluster.StartAsync(nodes: 1, set: node =>
        {
            node.Settings["remote"] = "on";
            ShowDisk(node, isEncrypted: true);
        });
        await using TestCluster b =
            await TestCluster.StartAsync(nodes: 1, set: node => ShowDisk(node, isEncrypted: false));
        await a.GuardAsync(() => b.GuardAsync(async () =>
        {
            await a.Alpha.DoAsync("volume", "create", "db", "--size", "1M");
            string create = $"standby create db --from {await TwoSites.AccessAsync(a.Alpha, "b", "db")}";
            Assert.Contains("no encrypted disk", (await b.Alpha.TypeAsync(create)).Error);
            await b.Alpha.DoAsync("disk", "add", b.Alpha.Data, "--class", "plain");
            (await b.Alpha.TypeAsync($"{create} --class plain --wait")).Done();
        }));
    }

    [Fact]
    public async Task TheWayBackDoesNotLeaveEncryptedDisks()
    {
        Assert.SkipUnless(Signals.IsRoot, "mount namespaces need root");
        static Task<TestCluster> SiteAsync(bool isEncrypted) => TestCluster.StartAsync(nodes: 1, set: node =>
        {
            node.Settings["remote"] = "on";
            ShowDisk(node, isEncrypted);
        });
        await using TestCluster a = await SiteAsync(isEncrypted: false);
        await using TestCluster b = await SiteAsync(isEncrypted: true);
        await a.GuardAsync(() => b.GuardAsync(async () =>
        {
            await a.Alpha.DoAsync("volume", "create", "db", "--size", "1M");
            (await b.Alpha.FollowAsync(a.Alpha, "db", "--wait")).Done();
            await b.Alpha.DoAsync("standby", "promote", "db", "--yes");
            (await a.Alpha.FollowAsync(b.Alpha, "db")).Refused(6, "the source is on encrypted disks");
        }));
    }

    [Fact]
    public async Task ACoreDumpOfTheDaemonHasNoMemory()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        Assert.Equal(
            "00000000\n", await File.ReadAllTextAsync($"/proc/{cluster.Alpha.ProcessId}/coredump_filter"));
    }

    // The file of the loop device lies on the encrypted disk.
    [Fact]
    public async Task ABtrfsIsAsEncryptedAsItsDevice()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 2, diskMebibytes: 300, filesystem: "btrfs",
            set: node => ShowDisk(node, isEncrypted: node.Name == "alpha"));
        await cluster.GuardAsync(async () =>
        {
            JsonElement nodes = await cluster.Alpha.GetAsync("nodes");
            Assert.Equal([true, false], nodes.EnumerateArray().Select(
                node => node.GetProperty("disks")[0].GetProperty("isEncrypted").GetBoolean()));
        });
    }

    // Few hosts of tests have dm-crypt. So the daemon, in a mount namespace of its own, sees the entry that
    // the kernel would have for the device of its data directory.
    private static void ShowDisk(TestNode node, bool isEncrypted)
    {
        string devices = Directory.CreateDirectory($"{node.Log}.devices").FullName;
        string mapping = Directory.CreateDirectory($"{devices}/{PathStatus.DeviceOf(devices)}/dm").FullName;
        File.WriteAllText($"{mapping}/uuid", isEncrypted ? "CRYPT-LUKS2-0-disk\n" : "LVM-0\n");
        node.Program =
        [
            "unshare", "--mount", "--propagation", "slave", "sh", "-ec",
            "mount --bind \"$0\" /sys/dev/block; exec \"$@\"", devices, .. node.Program,
        ];
    }
}
