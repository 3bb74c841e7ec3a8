using Ublk.Testing;
using Ublk.Tests.Cluster.Backups;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>Backups and their keys do not go where the next upgrade of a container deletes them.</summary>
[Collection(nameof(Alone))]
public sealed class ContainerBackupTests
{
    private const int Usage = 2;
    private const string Lost = "is on this container's own filesystem";

    [Fact]
    public Task ABackupOutlivesItsContainerOrIsRefused() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        string mounted = Path.GetDirectoryName(alpha.Run)!;
        var repository = new OneNodeRepository(alpha, $"{mounted}/repository");
        await repository.ServeAsync();
        byte[] bytes = await alpha.FillAsync("db", 8, seed: 1);
        _ = Directory.CreateSymbolicLink($"{mounted}/link", "/mnt");
        _ = Directory.CreateDirectory($"{host.LayerOf("first")}/mnt");
        foreach (string place in (string[])["/mnt/backup", "/var/tmp/backup", $"{mounted}/link/backup"])
        {
            (await InAsync("first", "init", place)).Refused(Usage, place, Lost, "daemon.disks");
        }

        (await InAsync(
            "first", "init", repository.Root, "--key-file", "/mnt/key", "--naming-key-file",
            $"{mounted}/key"))
            .Refused(Usage, $"/mnt/key {Lost}");
        Assert.Empty(Directory.GetFileSystemEntries($"{host.LayerOf("first")}/mnt"));

        (await InAsync("first", "init", repository.Root)).Done();
        (await InAsync("first", "run", repository.Root, "db", "--local")).Done();
        (await InAsync("second", "restore", repository.Root, "db", repository.Restored)).Done();
        AreSame(bytes, await File.ReadAllBytesAsync(repository.Restored));

        Task<Outcome> InAsync(string container, params string[] words) =>
            Qublk.RunAsync(OfOurImage(host.Container(alpha, container)), alpha.Run, ["backup", .. words]);
    });

    [Fact]
    public Task ARepositoryInTheContainerIsOnlyRead() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        var repository = new OneNodeRepository(alpha, "/mnt/backup");
        await repository.ServeAsync();
        byte[] bytes = await alpha.FillAsync("db", 8, seed: 1);

        // A container of another image may be kept like a host, so nothing is refused there.
        string[] other = alpha.Program, ours = OfOurImage(other);
        (await InAsync(other, "init", repository.Root)).Done();
        (await InAsync(other, "run", repository.Root, "db", "--local")).Done();
        (await InAsync(ours, "schedule", "set", repository.Root, "db")).Refused(Usage, Lost);

        // A schedule that was set elsewhere fails, and says why.
        await alpha.ServeAsync(new() { Name = "log", SizeBytes = Mebibyte, Replicas = 1 });
        (await InAsync(other, "schedule", "set", repository.Root, "log")).Done();
        await alpha.UntilLoggedAsync(Lost);

        (await InAsync(ours, "run", repository.Root, "db", "--local")).Refused(Usage, Lost);
        (await InAsync(ours, "restore", repository.Root, "db", repository.Restored)).Done();
        AreSame(bytes, await File.ReadAllBytesAsync(repository.Restored));

        Task<Outcome> InAsync(string[] program, params string[] words) =>
            Qublk.RunAsync(program, alpha.Run, ["backup", .. words]);
    });

    [Fact]
    public Task NoNodeBeginsInItsContainersLayer() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.TerminateAsync();
        _ = host.Start(
            alpha, alpha.Program, "serve", "--data", "/mnt/data", "--listen", alpha.Address, "--volatile",
            "off");
        await Wait.UntilAsync(
            async () => await alpha.TryStatusAsync() is not null, () => "no daemon answers");
        (await alpha.AskAsync("node", "init", "--address", alpha.Address)).Refused(Usage, Lost);
    });

    [Fact]
    public Task TheHostGetsThePackagesRulesForUdev() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        string folder = Directory.CreateDirectory($"{alpha.Log}.rules").FullName;
        await alpha.TerminateAsync();
        alpha.Program = OfOurImage(host.Container(alpha, "next", $"{folder}:/run/udev/rules.d"));
        await alpha.StartAsync();
        Assert.Equal(
            await File.ReadAllTextAsync($"{Checkout.Root}/deploy/udev/60-qublk.rules"),
            await File.ReadAllTextAsync($"{folder}/60-qublk.rules"));
    });

    private static string[] OfOurImage(string[] container) => ["env", "QUBLK_CONTAINER=1", .. container];
}
