using System.Text.Json.Nodes;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Standbys;

/// <summary>What an operator does to a standby while it follows.</summary>
public sealed class FollowingTests
{
    [Fact]
    public Task AStandbyGrowsOnlyWithItsSource() => SmallSites.RunAsync(async (a, b) =>
    {
        _ = await a.CreateFullAsync("db", 1, seed: 1);
        (await b.FollowAsync(a, "db", "--wait")).Done();
        (await b.AskAsync("volume", "resize", "db", "4M")).Refused(6, "grows with its source");
        await a.DoAsync("volume", "resize", "db", "2M");
        await b.DoAsync("standby", "promote", "db");
        Assert.Equal(2 * Mebibyte, (await b.BytesAsync("db")).Length);
    });

    [Fact]
    public Task ItsSourceCanBeRolledBackAndRenamedBesideItsRounds() => SmallSites.RunAsync(async (a, b) =>
    {
        byte[] monday = await a.CreateFullAsync("db", 32, seed: 1);
        _ = await a.TakeAsync(Of("db", "monday"));
        _ = await a.RewriteAsync("db", 1, seed: 2);
        (await b.FollowAsync(a, "db", "--wait")).Done();
        await b.DoAsync("standby", "set", "db", "--every", "1s");
        for (int turn = 0; turn < 3; turn++)
        {
            await TwoSites.CaughtUpAsync(b);
            await a.DoAsync("snapshot", "rollback", "db@monday", "--yes");
            await a.DoAsync("volume", "rename", "db", "shop");
            await a.DoAsync("volume", "rename", "shop", "db");
        }

        await b.DoAsync("standby", "promote", "db");
        AreSame(monday, await b.BytesAsync("db"));
    });

    [Fact]
    public Task AnAdministratorsAccessIsRefused() => SmallSites.RunAsync(async (a, b) =>
    {
        const string Problem = "may delete everything";
        _ = await a.CreateFullAsync("db", 1, seed: 1);
        string all = Path.Combine(a.Run, "all.json"), least = await TwoSites.AccessAsync(a, "least", "db");
        await a.DoAsync("access", "create", "all", "--role", "administer", "--output", all);
        (await b.AskAsync("standby", "create", "db", "--from", all)).Refused(2, Problem, "--role standby");
        string file = $"volumes: [{{name: db, standby: {{from: {all}}}}}]";
        (await b.TypeAsync("apply - --yes", file)).Refused(2, Problem);
        Assert.Null(await b.VolumeAsync("db"));

        await b.DoAsync("standby", "create", "db", "--from", least);
        var settings = new JsonObject { ["access"] = await File.ReadAllTextAsync(all) };
        Assert.Equal((400, "invalid"), await b.RefusalOfAsync("PATCH", "standbys/db", $"{settings}"));
    });

    [Fact]
    public Task TheManualsNbdCheckPassesOnAGroupWhosePointsExpire() => SmallSites.RunAsync(
        async (a, b) =>
        {
            string[] others = ["v1", "v2", "v3", "v4"];
            string image = Path.Combine(a.Run, "ext4.img"), group = $"db,{string.Join(',', others)}";
            Dictionary<string, string> environment = new(StringComparer.Ordinal);
            (await Qublk.ProgramAsync(environment, "mkfs.ext4", "-q", image, "8M")).Done();
            await a.DoAsync("volume", "create", "db", "--from-image", image);
            await a.DoAsync("volume", "attach", "db", "--nbd");
            await Task.WhenAll(
                others.Select(name => a.ServeAsync(new VolumeRequest { Name = name, SizeBytes = Mebibyte })));
            (await b.FollowAsync(a, group, "--keep", "1", "--keep-hourly", "0", "--wait")).Done();
            await b.DoAsync("standby", "set", "db", "--every", "1s");

            string[] page = await File.ReadAllLinesAsync(
                Path.Combine(Checkout.Root, "docs/protect-data/second-site.md"));
            string check = page.Single(line => line.Contains("nbdcopy")).Split('\'')[1];
            Task<Outcome> drill =
                b.AskAsync("drill", "run", "site", "--volume", "db", "--check", $"cd {b.Run}; {check}");
            for (int seed = 0; !drill.IsCompleted; seed++)
            {
                _ = await a.FillAsync("v1", 1, seed);
            }

            Assert.Contains("verdict: PASS", (await drill).Done().Text);
        },
        both =>
        {
            both.Beta.Settings["drills"] = "volume";
            return Task.CompletedTask;
        });
}
