using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Standbys;

/// <summary>A volume that was whole can be taken back until it has a point of its new source.</summary>
public sealed class WayBackTests
{
    [Fact]
    public Task AGroupWithANewVolumeKeepsWhatTheOthersHeld() => SmallSites.RunAsync(async (a, b) =>
    {
        byte[] own = await a.CreateFullAsync("db", 8, seed: 1);
        (await b.FollowAsync(a, "db", "--wait")).Done();
        await b.DoAsync("standby", "promote", "db");
        _ = await b.RewriteAsync("db", 8, seed: 2);
        _ = await b.CreateFullAsync("log", 1, seed: 3);

        (await a.FollowAsync(b, "log,db", "--limit-bandwidth", "128K")).Done();
        await a.UntilHalfWrittenAsync();
        await b.KillAsync();
        Assert.Null((await TwoSites.StandbyAsync(a)).Member("point"));
        await a.DoAsync("volume", "set", "log", "--protection", "on");
        (await a.AskAsync("standby", "promote", "db", "--force", "--yes")).Refused(6, "log --protection off");
        await a.DoAsync("volume", "set", "log", "--protection", "off");
        await a.DoAsync("standby", "promote", "db", "--force", "--yes");
        AreSame(own, await a.BytesAsync("db"));
        Assert.Null(await a.VolumeAsync("log"));
    });

    [Fact]
    public Task VolumesThatReturnAsAGroupAreKeptUntilItsFirstPoint() => SmallSites.RunAsync(async (a, b) =>
    {
        byte[] own = await a.CreateFullAsync("db", 8, seed: 1);
        _ = await a.CreateFullAsync("log", 1, seed: 2);
        foreach (string volume in (string[])["db", "log"])
        {
            (await b.FollowAsync(a, volume, "--wait")).Done();
            await b.DoAsync("standby", "promote", volume);
        }

        byte[] newer = await b.RewriteAsync("db", 8, seed: 3);
        (await a.FollowAsync(b, "db,log", "--limit-bandwidth", "128K")).Done();
        await a.UntilHalfWrittenAsync();
        string kept = Assert.Single(await a.NamesAsync(), name => name[0] == 'd');
        AreSame(own, await a.BytesAsync(kept));

        await a.DoAsync("standby", "set", "db", "--limit-bandwidth", "none");
        await Wait.UntilAsync(
            async () => !(await a.NamesAsync()).Contains(kept, StringComparer.Ordinal), () => "it stays");
        await a.DoAsync("standby", "promote", "db", "--force", "--yes");
        AreSame(newer, await a.BytesAsync("db"));
    });

    [Fact]
    public Task ADivergedVolumeIsTakenBackWhenItsSourceFails() => SmallSites.RunAsync(async (a, b) =>
    {
        byte[] own = await DivergeAsync(a, b, 8);
        (await a.FollowAsync(b, "db", "--limit-bandwidth", "128K")).Done();
        await a.UntilHalfWrittenAsync();
        await b.KillAsync();

        string kept = Assert.Single(await a.NamesAsync());
        (await a.AskAsync("snapshot", "delete", kept, "--yes")).Refused(6, "only complete state");
        (await a.AskAsync("standby", "promote", "db")).Refused(6, "no recovery point");
        Assert.Contains("standby promote db --force", (await a.AskAsync("volume", "explain", "db")).Output);
        (await a.AskAsync("standby", "promote", "db", "--force")).Refused(2, "returns to what it held");
        await a.DoAsync("standby", "promote", "db", "--force", "--yes");
        AreSame(own, await a.BytesAsync("db"));
    });

    [Fact]
    public Task ARoundWithoutSpaceLeavesTheDivergedWrites()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        TestDisk disk = null!;
        return SmallSites.RunAsync(
            async (a, b) =>
            {
                byte[] own = await DivergeAsync(a, b, 48);

                // Half of the round fits above the reserve. While XFS clones a step, it holds back 16 MiB.
                await disk.LeaveAsync((new DriveInfo(disk.Mount).TotalSize / 8) + (24 * Mebibyte));
                Outcome refused = await a.FollowAsync(b, "db", "--wait", "--limit-bandwidth", "8M");
                AreSame(own, await a.BytesAsync(Assert.Single(
                    await a.NamesAsync(), name => name.StartsWith("db@diverged", StringComparison.Ordinal))));
                await a.DoAsync("standby", "promote", "db", "--force", "--yes");
                AreSame(own, await a.BytesAsync("db"));
                Assert.Equal(1, refused.Code);
                Assert.Contains("not enough space", refused.Error);
                Assert.Matches("[0-9] MiB", refused.Error);
            },
            both => (disk = both.Disks[0]).MountAsync("xfs", 512));
    }

    // B is promoted by force and overwritten, and A is written too. Returns A's bytes.
    private static async Task<byte[]> DivergeAsync(TestNode a, TestNode b, int mebibytes)
    {
        _ = await a.CreateFullAsync("db", mebibytes, seed: 1);
        (await b.FollowAsync(a, "db", "--wait")).Done();
        await b.DoAsync("standby", "promote", "db", "--force", "--yes");
        _ = await b.RewriteAsync("db", mebibytes, seed: 2);
        return await a.RewriteAsync("db", 1, seed: 3);
    }
}
