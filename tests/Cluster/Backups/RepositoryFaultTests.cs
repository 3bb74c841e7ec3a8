using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Backups.OneNodeRepository;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Backups;

/// <summary>What befalls a repository, and whether the advice helps when it is typed as printed.</summary>
public sealed class RepositoryFaultTests
{
    private const int Usage = 2;
    private const int Busy = 6;
    private const int Damaged = 7;

    [Fact]
    public async Task DamageAPartialCopyAndAReusedNameAreSurvived()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            OneNodeRepository repository = await MakeAsync(cluster.Alpha);
            (string first, byte[] bytes) = await repository.FillAndRunAsync(seed: 1);
            string second = await APackRotsAsync(repository, first, bytes);
            string third = await repository.RunAsync();
            await ManifestsAreDamagedAsync(repository, first, second);
            await repository.HoldsAsync("db", bytes);

            // As in a copy that is not complete yet. The packs are older than any run that may be going on.
            Array.ForEach(
                Directory.GetFiles($"{repository.Root}/packs", "*", SearchOption.AllDirectories),
                chunk => File.SetLastWriteTimeUtc(chunk, DateTime.UnixEpoch));
            Directory.Move($"{repository.Root}/backups/db", $"{repository.Root}.away");
            Assert.Contains("If no manifest is missing", (await repository.AskAsync("prune")).Done().Output);
            Directory.Move($"{repository.Root}.away", $"{repository.Root}/backups/db");

            await cluster.Alpha.DoAsync("volume", "detach", "db");
            await cluster.Alpha.DoAsync("volume", "delete", "db", "--yes");
            await repository.ServeAsync();
            (string other, byte[] otherBytes) = await repository.FillAndRunAsync(seed: 2);
            Assert.Contains("2 volumes have had the name db", (await repository.AskAsync("list")).Output);
            (await repository.AskAsync("restore", "db", $"{repository.Restored}2"))
                .Refused(Usage, third, other);
            (await Qublk.ProgramAsync(
                new Dictionary<string, string>(StringComparer.Ordinal),
                "sh", $"{repository.Root}/restore.sh", "db", $"{repository.Restored}2"))
                .Refused(1, "several volumes have had the name db");
            Assert.False(File.Exists($"{repository.Restored}2"));
            await repository.HoldsAsync(third, bytes);
            await repository.HoldsAsync(other, otherBytes);
        });
    }

    [Fact]
    public async Task AProtectedBackupOfASnapshotOutlastsAPrune()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            OneNodeRepository repository = await MakeAsync(node);
            byte[] older = await node.FillAsync("db", 8, seed: 1);
            await node.TakeAsync(Of("db", "older") with { Local = true });
            await repository.FillAndRunAsync(seed: 2);
            string[] prune = ["db", "--keep-last", "1", "--yes"];

            Outcome run = (await repository.AskAsync("run", "db@older", "--protect")).Done();
            string saved = run.Output.Split(' ')[1];
            (await repository.AskAsync("prune", prune)).Done();
            await repository.HoldsAsync(saved, older);
            (await Qublk.ProgramAsync(
                new Dictionary<string, string>(StringComparer.Ordinal),
                "sh", $"{repository.Root}/restore.sh", saved, $"{repository.Restored}2")).Done();
            AreSame(older, await File.ReadAllBytesAsync($"{repository.Restored}2"));

            (await repository.AskAsync("unprotect", saved)).Done();
            Assert.Contains($"deleted {saved}", (await repository.AskAsync("prune", prune)).Output);
            await node.TypeAdviceAsync((await repository.AskAsync("run", "db@older")).Done().Error, "backup");
            Assert.Contains("deleted 0 of 2", (await repository.AskAsync("prune", prune)).Output);
        });
    }

    // Returns the backup that has mended it.
    private static async Task<string> APackRotsAsync(OneNodeRepository repository, string name, byte[] bytes)
    {
        string path = Directory.GetFiles($"{repository.Root}/packs", "*", SearchOption.AllDirectories)
            .MaxBy(pack => new FileInfo(pack).Length)!;
        byte[] stored = await File.ReadAllBytesAsync(path);
        stored[(3 * Mebibyte) + 10_000] ^= 1;
        await File.WriteAllBytesAsync(path, stored);

        string refusal = (await repository.AskAsync("restore", "db", repository.Restored))
            .Refused(Damaged, "To restore what is left, add").Error;
        Assert.Contains("DAMAGED", (await repository.AskAsync("list")).Done().Output);
        Outcome rest = await repository.AskAsync("restore", "db", repository.Restored, refusal.Split()[^2]);
        Assert.Contains($"lost: {Mebibyte} bytes at offset {3 * Mebibyte}", rest.Refused(Damaged).Output);
        AreSame(
            [.. bytes[..(3 * Mebibyte)], .. new byte[Mebibyte], .. bytes[(4 * Mebibyte)..]],
            await File.ReadAllBytesAsync(repository.Restored));

        string next = await repository.RunAsync();
        await repository.HoldsAsync(name, bytes);
        await repository.Node.TypeAdviceAsync(refusal, "backup verify");
        return next;
    }

    private static async Task ManifestsAreDamagedAsync(OneNodeRepository repository, params string[] names)
    {
        _ = Directory.CreateDirectory($"{repository.Root}/backups/@eaDir");
        foreach (string name in (string[])[.. names, "db/Thumbs.db", "@eaDir/index"])
        {
            await File.WriteAllTextAsync($"{repository.Root}/backups/{name}", "rubbish");
        }

        string[] prune = ["--keep-last", "1", "--yes"];
        string refusal = (await repository.AskAsync("prune", prune)).Refused(Damaged).Error;
        await repository.Node.TypeAdviceAsync(refusal, "backup list");
        Outcome pruned =
            (await repository.AskAsync("prune", "--delete", names[0], "--delete", names[1], "--yes")).Done();
        Assert.Contains("deleted 2 of 3", pruned.Output);
        (await repository.AskAsync("prune", prune)).Done();
    }
}
