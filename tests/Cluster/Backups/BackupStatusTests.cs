using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Backups;

/// <summary>What an operator is told of each schedule, and of one that ends.</summary>
public sealed class BackupStatusTests
{
    [Fact]
    public async Task EachScheduleShowsItsOwnResultsAndNoneEndsUnsaid()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            string near = (await OneNodeRepository.MakeAsync(node, "near")).Root, far = $"{near}.far";
            async Task<string> TypeAsync(string line) => (await node.TypeAsync(line)).Done().Output;
            await node.FillAsync("db", 1, seed: 1);
            await node.DoAsync("backup", "init", far);

            // No manifest can be written there.
            await File.WriteAllTextAsync($"{far}/backups", "");
            await TypeAsync($"backup schedule set {far} db --name far --every year");
            await TypeAsync($"backup schedule set {near} db --every year --trial-restore");
            await node.UntilPrintedAsync("status", "the last backup of db from schedule far failed");
            await node.UntilPrintedAsync("backup schedule show db", "trial restore  ");
            Assert.Contains("from schedule far failed", await TypeAsync("backup schedule list"));
            Assert.Matches($@"\ndb +never +- +far: .* {far} *\n", await TypeAsync("status"));
            Assert.Matches($@"\ndb +20\S+ \S+ +20\S+ \S+ +yearly .* {near} *\n", await TypeAsync("status"));

            Assert.Contains(
                $"qublk backup schedule set {near} copy --at 02:00 --every year --trial-restore",
                (await node.TypeAsync($"volume create copy --from-backup {near}:db")).Done().Error);
            string backup = Path.GetFileName(Assert.Single(Directory.GetFiles($"{near}/backups/db")));
            await node.DoAsync("backup", "prune", near, "--delete", $"db/{backup}", "--yes");
            Assert.Matches(
                $@"(?s)\ndb +never +20.*backup db/{backup} was deleted", await TypeAsync("status"));

            await TypeAsync("volume label copy tier=gold");
            await TypeAsync($"backup schedule set {far} --name gold --selector tier=gold");
            (await node.TypeAsync("volume label copy tier=tin"))
                .Refused(2, "schedule gold no longer backs up", "--yes");
            await TypeAsync("volume label copy tier=tin --yes");
            (await node.TypeAsync($"backup schedule set {far} db"))
                .Refused(2, $"ends the backups of db to {near}", "--yes");
            (await node.TypeAsync($"backup schedule set {far} copy --name far"))
                .Refused(2, $"ends the backups of db to {far}", "--yes");
            Assert.Contains(
                $"this ends the backups to {near}", await TypeAsync($"backup schedule set {far} db --yes"));
            Assert.Matches($@"\ndb +never +- +02:00 .* {far} *\n", await TypeAsync("status"));

            // The name comes from the node's copy of the metadata, which is written once a second.
            string image = cluster.ImagesOf((await node.VolumeAsync("db"))!.Value)[0];
            await node.UntilPrintedAsync($"replica inspect {image}", "volume name        db\n");
        });
    }
}
