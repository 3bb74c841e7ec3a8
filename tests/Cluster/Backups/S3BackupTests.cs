using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Xunit;

namespace Ublk.Tests.Cluster.Backups;

/// <summary>Encrypted backups of a served volume in a real S3 server, by an operator's commands.</summary>
public sealed class S3BackupTests
{
    private const int Mebibyte = 1 << 20;
    private const string Repository = "s3://backups/site one";

    private static readonly Dictionary<string, string> s_nothing = new(StringComparer.Ordinal);

    [Fact]
    public async Task BackupsGoToS3AndComeBackWithAndWithoutTheProgram()
    {
        Assert.SkipUnless(S3TestServer.IsInstalled, S3TestServer.Missing);
        using S3TestServer server = await S3TestServer.StartAsync();
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            var site = new Site(cluster.Alpha, server);
            await site.Node.DoAsync("volume", "create", "db", "--size", "64M");
            await site.Node.DoAsync("volume", "attach", "db", "--nbd");
            await TestCluster.UntilInSyncAsync(site.Node, "db");
            (await site.BackupAsync("list")).Refused(5, "no repository");
            (await site.BackupAsync("init", site.RestoreKey, site.NamingKey)).Done();

            string first = await site.WriteAndBackUpAsync(1, places: 12);
            string second = await site.WriteAndBackUpAsync(2, places: 3);
            (await site.BackupAsync("verify", site.RestoreKey)).Done();
            await site.RestoresAsync(first, 1);

            (await site.BackupAsync("prune", "--keep-last", "1", "--yes")).Done();
            (await site.BackupAsync("restore", first, server.PathOf("gone"), site.RestoreKey)).Refused(5);
            await site.RestoresAsync(second, 2);
            string[] packs = await TheScriptRestoresACopyAsync(server);

            // A refused key is not taken for damage. Another pack's bytes are, and the next backup is whole.
            (await site.Node.AskAsync("backup", "verify", Repository, site.RestoreKey, "--credentials-file",
                server.Credentials("wrong"))).Refused(4, "check the keys");
            _ = await server.ClientAsync(
                "put", packs[0], $"{Repository}/{Path.GetRelativePath(server.PathOf("copy"), packs[1])}");
            (await site.BackupAsync("verify", site.RestoreKey)).Refused(7, second, "cannot be restored");
            (await site.BackupAsync("run", "db", site.NamingKey)).Done();
            (await site.BackupAsync("verify", "db", site.RestoreKey)).Done();
        });
    }

    [Fact]
    public async Task ARepositoryWithoutAKeyIsAChoice()
    {
        Assert.SkipUnless(S3TestServer.IsInstalled, S3TestServer.Missing);
        using S3TestServer server = await S3TestServer.StartAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            var site = new Site(cluster.Alpha, server);
            (await site.BackupAsync("init")).Refused(2, "--key-file", "--no-encryption");
            (await site.BackupAsync("list")).Refused(5, "no repository");
            (await site.BackupAsync("init", "--no-encryption")).Done();
            (await site.BackupAsync("init", "--if-not-exists")).Done();
            await site.Node.CreateAsync("db", "--replicas", "1");
            await site.Node.DoAsync(
                "backup", "schedule", "set", Repository, "db", "--credentials-file", server.Credentials());
            _ = await site.Node.TellsAsync("db", "backup-not-encrypted");
        });
    }

    // Returns the files of the packs with data.
    private static async Task<string[]> TheScriptRestoresACopyAsync(S3TestServer server)
    {
        string copy = Directory.CreateDirectory(server.PathOf("copy")).FullName;
        _ = await server.ClientAsync("sync", $"{Repository}/", $"{copy}/");
        (await Qublk.ProgramAsync(
            s_nothing, "sh", $"{copy}/restore.sh", "db", server.PathOf("by-script"), server.PathOf("key")))
            .Done();
        Assert.Null(ImageFile.DifferenceOf(server.PathOf("image-2"), server.PathOf("by-script")));

        // The prune has left only what the last backup needs, and no lock.
        string[] packs = Directory.GetFiles($"{copy}/packs", "*", SearchOption.AllDirectories);
        string[] encrypted =
            Array.FindAll(packs, pack => File.ReadLines(pack).First() == "age-encryption.org/v1");
        Assert.Equal((4, 2), (packs.Length, encrypted.Length));
        Assert.False(Directory.Exists($"{copy}/locks"));
        return encrypted;
    }

    private sealed record Site(TestNode Node, S3TestServer Server)
    {
        private readonly string _credentials = Server.Credentials();

        public string RestoreKey => $"--key-file={Server.PathOf("key")}";

        public string NamingKey => $"--naming-key-file={Server.PathOf("naming-key")}";

        public Task<Outcome> BackupAsync(string verb, params string[] more) =>
            Node.AskAsync(["backup", verb, Repository, .. more, "--credentials-file", _credentials]);

        // Keeps a copy of the volume, and returns the backup's name.
        public async Task<string> WriteAndBackUpAsync(ulong round, int places)
        {
            string socket = Node.SocketOf("db");
            await new ScatteredWrites(socket, "db", ScatteredWrites.Places(0, places, 5 * Mebibyte, 8), round)
                .WriteAsync();
            (await Qublk.ProgramAsync(
                s_nothing, "nbdcopy", $"nbd+unix:///db?socket={socket}", Server.PathOf($"image-{round}")))
                .Done();
            JsonElement run = (await BackupAsync("run", "db", NamingKey, "--json")).Done().Json;
            if (round > 1)
            {
                Assert.NotNull(run.GetProperty("parent").GetString());
                Assert.InRange(run.GetProperty("readBytes").GetInt64(), 1, places * Mebibyte);
            }

            return run.GetProperty("backup").GetString()!;
        }

        public async Task RestoresAsync(string backup, int round)
        {
            string image = Server.PathOf($"restored-{round}");
            (await BackupAsync("restore", backup, image, RestoreKey)).Done();
            Assert.Null(ImageFile.DifferenceOf(Server.PathOf($"image-{round}"), image));
        }
    }
}
