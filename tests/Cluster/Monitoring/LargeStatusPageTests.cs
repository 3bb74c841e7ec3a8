using System.Net;
using Microsoft.Extensions.Logging.Abstractions;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Monitoring.Page;
using Ublk.Node.Monitoring.Web;
using Ublk.Node.Operations;
using Ublk.Tests.Unit.Monitoring;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>The status page in Chromium, for generated clusters of up to 1,000 volumes.</summary>
[Trait("Kind", "Long")]
public sealed class LargeStatusPageTests
{
    [Fact]
    public async Task ThePageStaysSmallAndListsProblemsFirst()
    {
        await using var browser = new Browser();
        var source = new Generated();
        await using (WebServer server = await ServeAsync(source))
        {
            await browser.DoAsync("open", $"http://{server.Address}/");
            await browser.DoAsync("begins", "Critical: 3 volumes need attention now");
            await browser.DoAsync("shows", "#health", "3 volumes: the host does not answer");
            await browser.DoAsync("answers", "no, because 3 volumes stand still already");
            await browser.DoAsync("shows", "li.node:first-child", LargeCluster.DeadNode);
            await browser.DoAsync("shows", ".volume:first-of-type", "vol-0016");
            await browser.DoAsync("shows", "#volume-list", "25 of 1,000 volumes");
            await browser.DoAsync("plots", "", "busy");
            await browser.DoAsync("looksRight", "large");
            await browser.DoAsync("findsAmongMany");

            // The volume moves from the middle of the trouble to its place by name.
            await browser.DoAsync("holds", "vol-0003");
            source.Cluster = new LargeCluster(hasTrouble: false);
            await browser.DoAsync("answers", "yes");
            await browser.DoAsync("shows", ".volume:first-of-type", "vol-0000");
            await browser.DoAsync("stillHolds", "vol-0003");

            // A yes from before a node's loss does not count.
            await browser.DoAsync("getsOldYes", "on");
            await browser.DoAsync("shows", "#answer", "It is old");
            source.Cluster = new LargeCluster();
            await browser.DoAsync("answers", "unknown, because node node-17 has just stopped answering");
            source.Cluster = new LargeCluster(hasTrouble: false);
            await browser.DoAsync("getsOldYes", "off");

            // Names cannot hold markup, but the page must not rely on that.
            source.Suffix = "<img src=x onerror=alert(1)>";
            await browser.DoAsync("shows", ".tiles", $"node-01{source.Suffix}");
            await browser.DoAsync("shows", ".opener", $"vol-0000{source.Suffix}");
            await browser.DoAsync("shows", "#plotted", $"vol-0000{source.Suffix}");
            await browser.DoAsync("answers", "yes");
            await browser.DoAsync("forgetsItsAnswerWhileAway");
        }

        await browser.DoAsync("answers", "unknown, because this page cannot reach node node-01");
        await browser.DoAsync("begins", "Unknown: this page cannot reach node node-01");
        await browser.DoAsync("behaved");
    }

    [Fact]
    public async Task ManualFailoverIsHealthyAndAFailedBackupIsNot()
    {
        await using var browser = new Browser();
        var source = new Generated { Cluster = WithBackups(failed: -1) };
        await using WebServer server = await ServeAsync(source);
        await browser.DoAsync("open", $"http://{server.Address}/");
        await browser.DoAsync("begins", "Healthy: every node answers, and no volume has a problem");
        await browser.DoAsync("answers", "yes, but 293 volumes would need a takeover");
        await browser.DoAsync("shows", "#capacity", "of 20 TiB");
        await browser.DoAsync("shows", "#volume-counts", "75 without a backup");
        await browser.DoAsync("hasNothingRed");
        await browser.DoAsync("picture", "300-healthy");
        await browser.DoAsync("sorts", "Used", "descending", "vol-0007");
        await browser.DoAsync("sorts", "Volume", "ascending", "vol-0000");
        await browser.DoAsync("sorts", "Volume", "descending", "vol-0299");

        source.Cluster = WithBackups(failed: 12);
        await browser.DoAsync("begins", "Warning: 1 volume needs attention");
        await browser.DoAsync("shows", "#volume-counts", "1 with a failed backup");
        await browser.DoAsync("clicks", "Volume vol-0012");
        await browser.DoAsync("opensVolume", "vol-0012");
        await browser.DoAsync("shows", ".backups", "failed in /mnt/backup: the disk is full");
        await browser.DoAsync("shows", ".snapshots li:first-child", "daily-1 ");
        await browser.DoAsync("copies", "qublk backup list /mnt/backup vol-0012");
        await browser.DoAsync("looksRight", "300-backup");
        await browser.DoAsync("behaved");
    }

    private static LargeCluster WithBackups(int failed) => new(300, 5, hasTrouble: false, (volume, number) =>
    {
        DateTimeOffset now = TimeProvider.System.GetUtcNow();
        volume = LargeCluster.WithSnapshots(volume, number % 15, now) with
        {
            Failover = FailoverPolicy.Manual,
        };
        return number % 4 == 3 ? volume : LargeCluster.WithBackup(
            volume, now.AddHours(-3 - number % 20), number == failed ? "the disk is full" : null);
    });

    private static Task<WebServer> ServeAsync(Generated source) => WebServer.StartAsync(
        new WebOptions(new IPEndPoint(IPAddress.Loopback, 0), Credentials: null),
        [.. PageRoutes.Of(source, TimeProvider.System)], NullLoggerFactory.Instance, TimeProvider.System);

    private sealed class Generated : IPageSource
    {
        public LargeCluster Cluster { get; set; } = new();

        public string Suffix { get; set; } = "";

        public Task<(ObservedCluster Snapshot, ClusterView View)> LookAsync()
        {
            ObservedCluster snapshot = Cluster.Snapshot();
            ClusterView view = LargeCluster.ViewOf(snapshot);
            return Task.FromResult((snapshot, view with
            {
                Nodes = [.. view.Nodes.Select(node => node with { Name = node.Name + Suffix })],
                Volumes = [.. view.Volumes.Select(volume => volume with { Name = volume.Name + Suffix })],
            }));
        }

        public Task<WhatIfView> PlanAsync(CancellationToken cancellationToken) =>
            Task.FromResult(Cluster.Plan());

        // A load that rises and falls, and is slower for five minutes.
        public Task<IReadOnlyList<LoadStep>> HistoryAsync(string? volume) =>
            Task.FromResult<IReadOnlyList<LoadStep>>([.. Enumerable.Range(0, 360).Select(step =>
            {
                long requests = (long)(400_000 + 150_000 * Math.Sin(step / 40.0) + step * 7919 % 30_000);
                long[] counts = new long[Latencies.None.Counts.Count];
                (counts[3], counts[step is > 290 and < 320 ? 7 : 5]) = (requests, 10_000 + step * 31 % 2000);
                return new LoadStep(
                    LargeCluster.Now.AddSeconds(10 * step), 10, requests * 11_000, requests * 5000,
                    new Latencies(counts, 0));
            })]);

        public Task<AuditPage> AuditAsync(string node, AuditRequest request) =>
            Task.FromResult(new AuditPage([], HasMore: false, new AuditHead(0, "")));

        public Task<DrillsView> DrillsAsync() => Task.FromResult(new DrillsView([], [], []));

        public Task<byte[]> ReportAsync(string drill, int offset) => Task.FromResult<byte[]>([]);
    }
}
