using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Standbys;

/// <summary>
/// Types the commands of docs/protect-data/second-site.md, in their order, and compares the bytes.
/// </summary>
public sealed class SiteManualTests
{
    private readonly Queue<string[]> _blocks = new(
        File.ReadAllText(Path.Combine(Checkout.Root, "docs/protect-data/second-site.md"))
        .Split("```sh\n").Skip(1).Select(block => block.Split("```")[0].Trim().Split('\n')));

    [Fact]
    public Task TheManualLeadsThroughTheLossOfASiteAndBack() => TwoSites.RunAsync("xfs", async sites =>
    {
        (TestNode a, TestNode b) = (sites.A.Alpha, sites.B.Alpha);
        await a.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 8 * Mebibyte });
        await a.ServeAsync(new VolumeRequest { Name = "secret", SizeBytes = Mebibyte });
        byte[] first = await a.FillAsync("db", 8, seed: 1);
        await TypeAsync(sites);
        await b.DoAsync("standby", "set", "db", "--every", "2s");
        await NothingElseIsAllowedAsync(sites);
        await DrillAsync(sites);

        // The site is lost with a write that the standby lacks, and returns later.
        sites.Cut();
        byte[] lost = [.. await a.FillAsync("db", 1, seed: 2), .. first[Mebibyte..]];
        Assert.Contains("acknowledged before", await TypeAsync(sites));
        AreSame(first, await b.BytesAsync("db"));
        byte[] second = [.. await b.FillAsync("db", 2, seed: 3), .. first[(2 * Mebibyte)..]];
        sites.Connect();
        Assert.Contains("may have writes that the source lacks", await TypeAsync(sites));
        JsonElement back = await TwoSites.StandbyAsync(a);
        Assert.InRange(back.GetProperty("receivedBytes").GetInt64(), 2 * Mebibyte, 3 * Mebibyte);
        AreSame(lost, await a.BytesAsync($"db@{back.GetProperty("diverged")}"));
        await a.TellsAsync("db", "standby-diverged");

        // A planned switch brings the last writes, and the next way back keeps no snapshot.
        (await b.FillAsync("db", 1, seed: 4)).CopyTo(second, 0);
        (await a.AskAsync("standby", "promote", "db")).Refused(1, "volume db is attached");
        Assert.DoesNotContain("may have writes", await TypeAsync(sites));
        AreSame(second, await a.BytesAsync("db"));
        Assert.Empty(_blocks);
        await DemotedIsReadOnlyAsync(sites, second);
    });

    // The comment of each line names its site. This host has no ublk, and nobody answers a question.
    private async Task<string> TypeAsync(TwoSites sites)
    {
        string said = "";
        foreach (string line in _blocks.Dequeue())
        {
            TestNode node = (line.Split("# in ")[1][0] == 'A' ? sites.A : sites.B).Alpha;
            string command = line.Split('#')[0].Replace("--ublk", "--nbd", StringComparison.Ordinal)
                .Replace("--force", "--force --yes", StringComparison.Ordinal)
                .Replace("e2fsck -fp db.img", "test -s db.img", StringComparison.Ordinal)
                .Replace("e2fsck -fp", "nbdinfo --size", StringComparison.Ordinal)
                .Replace(" || [ $? = 1 ]", "", StringComparison.Ordinal);
            Outcome outcome = (await Qublk.ProgramAsync(
                new Dictionary<string, string>(StringComparer.Ordinal) { ["QUBLK_RUN_DIR"] = node.Run },
                "sh", "-c", $"cd {sites.A.Alpha.Run}; {string.Join(' ', Qublk.Command)} {command[6..]}"))
                .Done();
            said += outcome.Output + outcome.Error;
        }

        return said;
    }

    private static async Task NothingElseIsAllowedAsync(TwoSites sites)
    {
        (TestNode a, TestNode b) = (sites.A.Alpha, sites.B.Alpha);
        string file = Path.Combine(a.Run, "site-a.json");
        (await b.AskAsync("standby", "create", "secret", "--from", file)).Refused(5, "it offers db");
        (await b.AskAsync("standby", "create", "db", "--from", file)).Refused(6, "already exists");
        (await b.AskAsync("volume", "attach", "db", "--nbd")).Refused(6, "is a standby");
        (await b.AskAsync("volume", "delete", "db", "--yes")).Refused(6, "qublk standby delete db");
        (await b.AskAsync("snapshot", "create", "db")).Refused(6, "it is a standby");
        Assert.DoesNotContain("PRIVATE", (await b.DoAsync("events", "--since", "1h", "--json")).Output);

        using AdminClient own = a.Client();
        await using SnapshotReading secret = await own.OpenAsync(new ReadingRequest { Volume = "secret" });
        SourceRequest other = new([(await own.CallAsync(VolumeApi.Volume.For("secret"), default)).Id]);
        using var standby = new AdminClient(new SpaceLink(
            sites.B.Network.SpaceOf(0), AccessFile.Parse(await File.ReadAllTextAsync(file), file)));
        await standby.CallAsync(SourceApi.CutSources, other, default).IsRefusedAsync(ExitCode.NotFound);
        await standby.CallAsync(SourceApi.DemoteSources, other, default).IsRefusedAsync(ExitCode.NotFound);
        await Task.WhenAll(new[]
        {
            standby.CallAsync(ClusterApi.Status, default),
            standby.CallAsync(VolumeApi.DeleteVolume.For("db"), default),
            standby.CallAsync(DataApi.OpenReading, new() { Volume = "db" }, default),
            standby.CallAsync(DataApi.ReadingRanges.For(secret.View.Id), new(), default),
            standby.CallAsync(DataApi.CloseReading.For(secret.View.Id), default),
            standby.CallAsync(
                SourceApi.ReadBlocks.For(secret.View.Id), new([0, 4096]), new byte[8192], default),
            standby.CallAsync(
                SourceApi.ReadDigests.For(secret.View.Id), new([0, 4096], 4096), new byte[16], default),
        }.Select(call => call.IsRefusedAsync(ExitCode.NoPermission)));
    }

    private async Task DrillAsync(TwoSites sites)
    {
        TestNode b = sites.B.Alpha;
        await TwoSites.CaughtUpAsync(b);
        Assert.Contains("verdict: PASS", await TypeAsync(sites));
        Outcome failed =
            await b.AskAsync("drill", "run", "site", "--volume", "db", "--check", "false", "--json");
        Assert.Equal(10, failed.Code);
        Assert.True(failed.Json.GetProperty("point").GetProperty("serveSeconds").GetDouble() > 0);
        await b.DoAsync("drill", "verify", $"{b.Data}/drills", "--authority", $"{b.Data}/authority.pem");
        Assert.Equal(1, (await b.StatusAsync()).GetProperty("volumes").GetArrayLength());
        await b.TellsAsync("db", "standby");
    }

    private static async Task DemotedIsReadOnlyAsync(TwoSites sites, byte[] bytes)
    {
        (TestNode a, TestNode b) = (sites.A.Alpha, sites.B.Alpha);
        await a.DoAsync("volume", "detach", "db");
        await b.DoAsync("standby", "promote", "db");
        AreSame(bytes, await b.BytesAsync("db"));
        (await a.AskAsync("volume", "attach", "db", "--nbd")).Refused(6, "is read-only");
        await a.TellsAsync("db", "demoted");
        await a.DoAsync("standby", "promote", "db", "--force", "--yes");
        await a.DoAsync("volume", "attach", "db", "--nbd");

        string file = Path.Combine(b.Run, "volumes.yaml");
        await File.WriteAllTextAsync(file,
            $"volumes:\n  - name: copy\n    standby: {{from: {a.Run}/site-a.json, source: [db], every: 5s}}");
        await b.DoAsync("apply", file, "--yes");
        await File.WriteAllTextAsync(file, (await b.DoAsync("volume", "list", "--export")).Output);
        Assert.Contains("nothing differs", (await b.DoAsync("apply", file)).Output);
        await b.DoAsync("standby", "set", "copy", "--every", "1h");
        await TwoSites.UntilAsync(b, standby => standby.Member("point") is not null, "has a point", "copy");
        await a.DoAsync("access", "revoke", "site-b");
        (await b.AskAsync("standby", "promote", "copy")).Refused(1, "was revoked", "--role standby");
        await b.TellsAsync("copy", "standby-failed");
        await b.DoAsync("standby", "delete", "copy", "--yes");
        Assert.Null(await b.VolumeAsync("copy"));
    }

    // A socket belongs to the namespace of the thread that makes it, and a dialer makes it before it waits.
    private sealed class SpaceLink(Testing.Network.NetworkNamespace space, AccessFile file) : IAdminLink
    {
        private readonly NodeDialer _dialer = new(file, TimeProvider.System);

        public string Place => file.Addresses[0];

        public ValueTask<Stream> ConnectAsync(CancellationToken cancellationToken) =>
            new(space.Invoke(() => _dialer.DialAsync(Place, cancellationToken)));

        public bool TryAnother(int tried) => false;

        public void Dispose() => _dialer.Dispose();
    }
}
