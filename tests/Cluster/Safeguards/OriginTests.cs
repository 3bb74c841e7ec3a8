using Ublk.Testing;
using Ublk.Tests.Cluster.Backups;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Cluster.Standbys;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>--if-not-exists accepts only what was made from the source that the command names.</summary>
public sealed class OriginTests
{
    private const int Busy = 6;

    [Fact]
    public Task AnEmptyVolumePassesForNoSource() => Trials.OnDisksAsync(1, "xfs", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        OneNodeRepository repository = await OneNodeRepository.MakeAsync(alpha);
        (_, byte[] bytes) = await repository.FillAndRunAsync(seed: 1);
        _ = await alpha.TakeAsync(Of("db", "monday"));
        string image = Path.Combine(alpha.Run, "db.raw");
        await File.WriteAllBytesAsync(image, bytes);
        await alpha.DoAsync("volume", "create", "new", "--size", "8M");
        _ = await alpha.RewriteAsync("new", 0, seed: 0);

        string[][] sources =
            [["--from-backup", $"{repository.Root}:db"], ["--from-image", image], ["--from", "db@monday"]];
        foreach (string[] source in sources)
        {
            string[] create = ["volume", "create", "new", .. source, "--if-not-exists"];
            Outcome outcome = await alpha.AskAsync(create);
            if (outcome.Code == 0)
            {
                AreSame(bytes, await alpha.BytesAsync("new"));
            }

            string why = source == sources[0] ? "it may be empty" : ", not from";
            await alpha.TypeAdviceAsync(outcome.Refused(Busy, why).Error, "volume rename");
            await alpha.DoAsync("volume", "delete", "new-old", "--yes", "--wait");
            await alpha.DoAsync(create);
            AreSame(bytes, await alpha.BytesAsync("new"));

            byte[] used = await alpha.RewriteAsync("new", 1, seed: 2);
            (await alpha.AskAsync(create[..^1])).Refused(Busy, "add --if-not-exists");
            Assert.False((await alpha.DoAsync([.. create, "--json"])).Changed());
            AreSame(used, await alpha.BytesAsync("new"));
        }
    });

    [Fact]
    public Task AStandbyPassesForNoOtherCluster() => SmallSites.RunAsync(async (a, b) =>
    {
        _ = await a.CreateFullAsync("db", 1, seed: 1);
        string source = await TwoSites.AccessAsync(a, "site-b", "db");
        await b.DoAsync("standby", "create", "db", "--from", source);
        string other = await TwoSites.AccessAsync(b, "site-c", "db");
        (await b.AskAsync("standby", "create", "db", "--from", other, "--if-not-exists"))
            .Refused(Busy, "the source cluster");
        await b.DoAsync("standby", "create", "db", "--from", source, "--if-not-exists");
    });
}
