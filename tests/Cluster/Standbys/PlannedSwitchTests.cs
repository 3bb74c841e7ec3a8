using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Standbys;

/// <summary>A planned switch leaves one writable volume, which has every write.</summary>
public sealed class PlannedSwitchTests
{
    [Fact]
    public Task ASwitchFailsIfItsSourceIsTakenBack() => SmallSites.RunAsync(TakeBackAsync);

    [Fact]
    public Task ASwitchFailsIfASourceOfTheReleaseIsTakenBack() => SmallSites.RunAsync(
        TakeBackAsync, async both => both.Alpha.Program = await ReleasedProgram.CommandAsync());

    [Fact]
    public Task ASwitchIsCalledOffWithoutItsSource() => SmallSites.RunAsync(async (a, b) =>
    {
        const string Cancel = "job cancel --switch db", Free = "standby promote db --force";
        await FallBehindAsync(a, b, 8, "128K");
        Task<Outcome> switching = b.AskAsync("standby", "promote", "db");
        await b.UntilHalfWrittenAsync();
        (await a.TypeAsync(Cancel)).Refused(5, "in its standby's cluster");

        a.Freeze();
        await b.TellsAsync("db", "standby-switching");
        Assert.Contains(Cancel, (await b.DoAsync("standby", "list")).Output);
        Assert.Contains(Cancel, (await b.DoAsync("job", "list")).Output);
        Assert.Contains(Free, (await b.TypeAsync(Cancel)).Done().Output);
        (await switching).Refused(1, "the switch was called off", Free);
        Assert.False((await b.TypeAsync($"{Cancel} --json")).Changed());
        a.Thaw();

        (await a.AskAsync("volume", "attach", "db", "--nbd")).Refused(6, "is read-only");
        (await a.TypeAsync($"{Free} --yes")).Done();
        byte[] newest = await a.RewriteAsync("db", 1, seed: 3);
        await b.DoAsync("standby", "set", "db", "--limit-bandwidth", "none");
        await b.DoAsync("standby", "promote", "db");
        AreSame(newest, await b.BytesAsync("db"));
        (await b.TypeAsync(Cancel)).Refused(5, "has been promoted");
    });

    [Fact]
    public Task ARefusedSwitchIsNoFailure() => SmallSites.RunAsync(async (a, b) =>
    {
        _ = await a.CreateFullAsync("db", 1, seed: 1);
        await a.DoAsync("volume", "attach", "db", "--nbd");
        (await b.FollowAsync(a, "db", "--wait")).Done();
        Outcome refused = (await b.AskAsync("standby", "promote", "db")).Refused(1, "volume db is attached");
        Assert.DoesNotContain("--force", refused.Error);
        Assert.Null((await TwoSites.StandbyAsync(b)).Member("problem"));
        Assert.DoesNotContain(
            "standby-failed", (await b.TypeAsync("events --since 1h --json")).Done().Output);

        await a.KillAsync();
        (await b.AskAsync("standby", "promote", "db")).Refused(1, "If the source is lost");
        Assert.NotNull((await TwoSites.StandbyAsync(b)).Member("problem"));
    });

    [Fact]
    public Task ASourceHasOnlyOneSuccessor() => SmallSites.RunAsync(async (a, b) =>
    {
        byte[] bytes = await a.CreateFullAsync("db", 1, seed: 1);
        string[] from = ["--source", "db", "--from", await TwoSites.AccessAsync(a, "both", "db"), "--wait"];
        await b.DoAsync(["standby", "create", "first", .. from]);
        await b.DoAsync(["standby", "create", "second", "--every", "1h", .. from]);
        await b.DoAsync("standby", "promote", "first");
        AreSame(bytes, await b.BytesAsync("first"));

        (await b.AskAsync("standby", "promote", "second")).Refused(1, "demoted for another standby");
        (await b.AskAsync(["standby", "create", "third", .. from])).Refused(6, "demoted for another standby");

        // The source is taken back, and the second standby follows again, until the first succeeds it anew.
        await b.DoAsync("standby", "set", "second", "--every", "1s");
        await a.DoAsync("standby", "promote", "db", "--force", "--yes");
        bytes = await a.RewriteAsync("db", 1, seed: 2);
        await TwoSites.CaughtUpAsync(b, "second");
        await b.DoAsync("standby", "set", "second", "--every", "1h");
        await b.DoAsync(["standby", "create", "first", .. from]);
        Assert.True((await TwoSites.StandbyAsync(b, "first")).GetProperty("receivedBytes").GetInt64() > 0);
        await b.DoAsync("standby", "promote", "first");
        AreSame(bytes, await b.BytesAsync("first"));
        await b.DoAsync("standby", "set", "second", "--every", "1s");
        await TwoSites.UntilAsync(
            b, standby => $"{standby.Member("problem")}".Contains("another standby"), "fails", "second");
    });

    [Fact]
    public Task NoNameIsIgnored() => SmallSites.RunAsync(async (a, b) =>
    {
        string[] volumes = ["db", "log", "other"];
        byte[][] bytes = await Task.WhenAll(volumes.Select((name, seed) => a.CreateFullAsync(name, 1, seed)));
        (await b.FollowAsync(a, "db,log", "--wait")).Done();
        (await b.FollowAsync(a, "other", "--wait")).Done();
        string[][] refused =
        [
            ["promote", "db,other", "--force", "--yes"], ["promote", "other,nonsense"],
            ["set", "db,other", "--keep", "1"], ["delete", "db,other", "--yes"],
            ["delete", "nonsense,other", "--yes", "--if-exists"],
        ];
        foreach (string[] words in refused)
        {
            (await b.AskAsync(["standby", .. words])).Refused(2, "does not belong to standby");
        }

        await b.DoAsync("standby", "promote", "log,db");
        AreSame(bytes[1], await b.BytesAsync("log"));
        (await a.AskAsync("standby", "promote", "db,nonsense", "--force", "--yes")).Refused(5, "nonsense");
        Assert.NotNull((await a.VolumeAsync("db"))!.Value.Member("isDemoted"));
        await a.DoAsync("standby", "promote", "other,db,log", "--force", "--yes");
        await Task.WhenAll(volumes.Select(name => a.DoAsync("volume", "attach", name, "--nbd")));
    });

    // The limit is set from the start: a change of it could begin a round before that of the switch.
    private static async Task FallBehindAsync(TestNode a, TestNode b, int mebibytes, string limit)
    {
        await a.DoAsync("volume", "create", "db", "--size", $"{mebibytes}M");
        (await b.FollowAsync(a, "db", "--limit-bandwidth", limit, "--wait")).Done();
        _ = await a.RewriteAsync("db", mebibytes, seed: 2);
    }

    private static async Task TakeBackAsync(TestNode a, TestNode b)
    {
        await FallBehindAsync(a, b, 4, "512K");
        Task<Outcome> switching = b.AskAsync("standby", "promote", "db");
        await b.UntilHalfWrittenAsync();
        Outcome list = await b.DoAsync("standby", "list");

        // The last round stands still, however long these commands take.
        b.Freeze();
        await a.DoAsync("standby", "promote", "db", "--force", "--yes");
        byte[] newest = await a.RewriteAsync("db", 1, seed: 3);
        b.Thaw();
        (await switching).Refused(1, "goes on following", "during the switch");
        Assert.Contains("switching", list.Output);
        Assert.Null((await a.VolumeAsync("db"))!.Value.Member("isDemoted"));

        await b.DoAsync("standby", "promote", "db");
        AreSame(newest, await b.BytesAsync("db"));
    }
}
