using System.Text.Json;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Backups;

/// <summary>Backups of a real volume, on a disk that gets full, and restored to a real device.</summary>
public sealed class BackupTests
{
    private static readonly Dictionary<string, string> s_plain = new(StringComparer.Ordinal);

    [Fact]
    public async Task IncrementsOfAVolumeAreRestored()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts and loop devices need root");
        await using TestCluster cluster = await TestCluster.StartAsync();
        string files = Path.GetDirectoryName(cluster.Alpha.Log)!, repository = $"{files}/disk/backups";
        await using var disk = new TestDisk($"{files}/disk");
        await disk.MountAsync(32);
        _ = Directory.CreateDirectory($"{files}/disk/replicas");
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            using AdminClient client = alpha.Client();
            async Task<JsonElement> RunAsync(string source) =>
                (await cluster.Beta.DoAsync("backup", "run", repository, source, "--json")).Json;
            await alpha.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 64 * Mebibyte });
            await alpha.FillAsync("db", 8, seed: 9);
            await alpha.DoAsync("backup", "init", repository);
            await RunAsync("db");
            await alpha.FillAsync("db", 8, seed: 1);
            Assert.Equal(8 * Mebibyte, (await RunAsync("db")).GetProperty("readBytes").GetInt64());

            await alpha.FillAsync("db", 2, seed: 2);
            await alpha.TakeAsync(Of("db", "monday"));
            byte[] monday = await alpha.BytesAsync("db@monday");
            await alpha.FillAsync("db", 1, seed: 3);
            JsonElement second = await RunAsync("db@monday");
            Assert.Equal(2 * Mebibyte, second.GetProperty("readBytes").GetInt64());
            string name = second.GetProperty("backup").GetString()!;

            disk.Fill();
            (await alpha.AskAsync("backup", "run", repository, "db")).Refused(1, "is full", "prune");
            VolumeView view = await client.CallAsync(VolumeApi.Volume.For("db"), default);
            Assert.Equal(name, view.LastBackup?.Backup);
            Assert.Contains("is full", view.LastBackupFailure?.Problem, StringComparison.Ordinal);
            await alpha.DoAsync("backup", "prune", repository, "--keep-last", "1", "--yes");
            Assert.Equal(Mebibyte, (await RunAsync("db")).GetProperty("readBytes").GetInt64());
            string[] trial =
                ["backup", "verify", repository, "db", "--restore", "--record", "--check=true", "--scratch"];
            await alpha.DoAsync([.. trial, files]);
            view = await client.CallAsync(VolumeApi.Volume.For("db"), default);
            Assert.Equal((view.LastBackup?.Backup, null),
                (view.LastTrialRestore?.Backup, view.LastTrialRestore?.Problem));
            disk.Fill();
            (await alpha.AskAsync([.. trial, $"{files}/disk"])).Refused(1, "is full");
            view = await client.CallAsync(VolumeApi.Volume.For("db"), default);
            Assert.Contains("is full", view.LastTrialRestore?.Problem, StringComparison.Ordinal);

            await ToADeviceAsync(alpha, repository, name, monday, $"{files}/device");
        });
    }

    // The device is larger than the volume, and holds other bytes where the backup has holes.
    private static async Task ToADeviceAsync(
        TestNode node, string repository, string name, byte[] expected, string file)
    {
        byte[] old = new byte[expected.Length + Mebibyte];
        Array.Fill(old, (byte)7);
        await File.WriteAllBytesAsync(file, old);
        string device =
            (await Qublk.ProgramAsync(s_plain, "losetup", "--find", "--show", file)).Done().Output.Trim();
        try
        {
            (await node.AskAsync("backup", "restore", repository, name, device)).Refused(6);
            await node.DoAsync("backup", "restore", repository, name, device, "--overwrite");
        }
        finally
        {
            (await Qublk.ProgramAsync(s_plain, "losetup", "--detach", device)).Done();
        }

        AreSame([.. expected, .. old[expected.Length..]], await File.ReadAllBytesAsync(file));
    }
}
