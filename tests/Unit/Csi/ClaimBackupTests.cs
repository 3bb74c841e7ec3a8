using Grpc.Core;
using Ublk.Backups.Age;
using Ublk.Cli.Apply;
using Ublk.Cli.Backup;
using Ublk.Cli.Csi;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi;
using Ublk.Csi.Controllers;
using Ublk.Csi.Provisioning;
using Ublk.Tests.Unit.Backups;
using Ublk.Wire.Ids;
using Xunit;

namespace Ublk.Tests.Unit.Csi;

/// <summary>Which backup a claim gets from a real repository, and what the Secret must have.</summary>
public sealed class ClaimBackupTests
{
    private const int SizeBytes = 2 << 20;

    [Fact]
    public async Task ANamespaceFindsOnlyItsOwnBackups()
    {
        using TestRepository store = await TestRepository.MakeAsync();
        string first = await BackUpAsync(store, 1, "shop"), second = await BackUpAsync(store, 1, "shop");
        string foreign = await BackUpAsync(store, 2, "bank");
        store.Settings = [];
        _ = await store.RunAsync(new ChangingVolume(SizeBytes), "db");

        Assert.Equal(second, await FindAsync(store, "shop", "db"));
        Assert.Equal(first, await FindAsync(store, "shop", "db/20250301"));
        Assert.Equal(first, await FindAsync(store, "shop", first));
        foreach (string name in (string[])[foreign, "pvc-2", "pvc-2/2025", $"db/../{foreign}", "pvc-9", "/"])
        {
            Assert.Equal(
                $"the repository has no backup {name} from the namespace shop",
                await RefusalOfAsync(FindAsync(store, "shop", name)));
        }

        // An operator has given the volume to another namespace.
        string moved = await BackUpAsync(store, 1, "lab");
        _ = await RefusalOfAsync(FindAsync(store, "shop", moved));
        _ = await RefusalOfAsync(FindAsync(store, "lab", first));

        // Its newest backup names no claim, although earlier ones do.
        store.Settings = [];
        _ = await store.RunAsync(new ChangingVolume(SizeBytes) { Id = 2 }, "pvc-2");
        Assert.EndsWith("no backup db from the namespace bank",
            await RefusalOfAsync(FindAsync(store, "bank", "db")), StringComparison.Ordinal);
    }

    [Fact]
    public async Task AClaimFindsOnlyTheBackupsOfItsOwnCluster()
    {
        using TestRepository store = await TestRepository.MakeAsync();
        var scope = new BackupScope("shop", "ours", []);
        string foreign = await BackUpAsync(store, 1, "shop", "cluster theirs");
        string unlabelled = await BackUpAsync(store, 2, "shop");
        foreach (string name in (string[])["db", foreign, unlabelled])
        {
            Assert.Contains(
                "backup.restoreFromAnyCluster", await RefusalOfAsync(FindAsync(store, scope, name)),
                StringComparison.Ordinal);
        }

        Assert.Equal(foreign, await FindAsync(store, scope with { Cluster = null }, foreign));
        Assert.Equal(
            unlabelled, await FindAsync(store, scope with { Volumes = [$"{new VolumeId(2)}"] }, "db"));

        // The others do not make the name ambiguous either.
        string own = await BackUpAsync(store, 3, "shop", "cluster ours");
        Assert.Equal(own, await FindAsync(store, scope, "db"));
    }

    [Fact]
    public async Task ALaterClaimOfTheSameNameHidesNothing()
    {
        using TestRepository store = await TestRepository.MakeAsync();
        _ = await BackUpAsync(store, 1, "shop");
        string old = await BackUpAsync(store, 1, "shop"), later = await BackUpAsync(store, 2, "shop");
        Assert.Equal(old, await FindAsync(store, "shop", "pvc-1"));

        await File.WriteAllBytesAsync($"{store.Root}/backups/{old}", new byte[500]);
        Assert.EndsWith($"{old} and {later}",
            await RefusalOfAsync(FindAsync(store, "shop", "db")), StringComparison.Ordinal);
    }

    [Fact]
    public void ACopyThatAnOperatorRestoresBelongsToNoClaim()
    {
        string[] labels = ["namespace shop", "claim db", "repair yes", "encryption luks2"];
        VolumeSpec copy = BackedUpSettings.Under(
            new VolumeSpec { Name = "copy" }, [.. labels.Select(label => $"label qublk.csi/{label}")]);
        Assert.Equal(DriverNames.EncryptionLabel, Assert.Single(copy.Labels).Key);
    }

    [Theory]
    [InlineData("content xfs", SizeBytes, "a class with xfs")]
    [InlineData("content block", SizeBytes, "volumeMode Block")]
    [InlineData("encryption luks2", SizeBytes, "the same encryption")]
    [InlineData("content ext4", SizeBytes - 4096, "at least 2Mi")]
    public async Task AClaimMustSuitItsBackup(string label, long sizeBytes, string problem)
    {
        RpcException refusal =
            await Assert.ThrowsAsync<RpcException>(() => RequestAsync(label, sizeBytes, seed: 1));
        Assert.EndsWith(problem, refusal.Status.Detail, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("unformatted new", 0, true)]
    [InlineData("unformatted new", 1, false)]
    [InlineData("content ext4", 0, false)]
    public async Task OnlyAnUnusedVolumeMayBeFormatted(string label, int seed, bool mayFormat)
    {
        VolumeRequest request = await RequestAsync(label, SizeBytes, seed);
        Assert.Equal(mayFormat, request.Labels!.ContainsKey(DriverNames.UnformattedLabel));
        Assert.Equal(512, request.BlockBytes);
    }

    [Theory]
    [InlineData("restore-key", "new", "the unknown key restore-key")]
    [InlineData("restore.key", "new", "needs both")]
    [InlineData("restore.key", "my backups", "is not encrypted")]
    public async Task AKeyIsNeverIgnored(string key, string place, string problem)
    {
        using TestRepository store = await TestRepository.MakeAsync();
        SecretRepository secret = SecretOf(store, store.PathOf(place));
        AgeIdentity.Generate().WriteFile(store.PathOf($"secret/{key}"), store.Next);
        Assert.Contains(
            problem, await RefusalOfAsync(secret.PrepareAsync(default)), StringComparison.Ordinal);
        Assert.False(File.Exists(store.PathOf("new/config")));
    }

    // Setting it again would move it to the controller's node, and end the backup that runs.
    [Fact]
    public async Task AScheduleIsSetOnlyIfItDiffers()
    {
        using TestRepository store = await TestRepository.MakeAsync();
        NamedSchedule wanted = Assert.Single(new ChartBackups(SecretOf(store, $"{store.Root}/"), """
            [{"name": "a", "backups": {"repository": "", "at": "02:00", "every": "day", "keepHourly": 0}}]
            """).Wanted());
        var set = new BackupScheduleSettings { Repository = store.Root, At = "02:00", Node = "beta" };
        Assert.True(ChartBackups.Fulfils(wanted with { Backups = set }, wanted));
        Assert.False(ChartBackups.Fulfils(wanted with { Backups = set with { KeepDaily = 1 } }, wanted));
        Assert.False(ChartBackups.Fulfils(wanted with { Backups = set with { IsStranded = true } }, wanted));
    }

    private static async Task<string> BackUpAsync(
        TestRepository store, uint volume, string space, string label = "content ext4", int seed = 1)
    {
        store.Settings =
            [$"label qublk.csi/namespace {space}", "label qublk.csi/claim db", $"label qublk.csi/{label}"];
        ChangingVolume image = new ChangingVolume(SizeBytes) { Id = volume }.Write(0, 512, seed);
        return (await store.RunAsync(image, $"pvc-{volume}")).Backup;
    }

    private static SecretRepository SecretOf(TestRepository store, string address)
    {
        string folder = Directory.CreateDirectory(store.PathOf("secret")).FullName;
        File.WriteAllText($"{folder}/repository", $"{address}\n");
        return new SecretRepository(folder, TimeProvider.System);
    }

    private static Task<string> FindAsync(TestRepository store, string space, string name) =>
        FindAsync(store, new BackupScope(space, null, []), name);

    private static async Task<string> FindAsync(TestRepository store, BackupScope scope, string name)
    {
        await using IClaimBackup backup = await SecretOf(store, store.Root).OpenAsync(scope, name, default);
        return backup.Id;
    }

    private static async Task<VolumeRequest> RequestAsync(string label, long sizeBytes, int seed)
    {
        using TestRepository store = await TestRepository.MakeAsync();
        string name = await BackUpAsync(store, 1, "shop", label, seed);
        await using IClaimBackup backup =
            await SecretOf(store, store.Root).OpenAsync(new("shop", null, []), name, default);
        Dictionary<string, string> labels =
            new(StringComparer.Ordinal) { [ClaimLabels.Name] = "new", [ClaimLabels.Content] = "ext4" };
        return VolumeProvisioner.RequestToRestore(
            new VolumeRequest { Name = "new", SizeBytes = sizeBytes, Labels = labels }, backup);
    }

    private static async Task<string> RefusalOfAsync(Task call) =>
        (await Assert.ThrowsAsync<CommandException>(() => call)).Message;
}
