using System.Net.Sockets;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Audit;
using Ublk.Node.Logging;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Safeguards;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Thresholds;

/// <summary>What a daemon records of its past outgrows the limits that it is shipped with.</summary>
[Trait("Kind", "Long")]
public sealed class LogThresholdTests
{
    private const int Clients = 8, Failure = 1, NotFound = 5;

    [Fact]
    public async Task TheAuditLogBeginsTwoFilesAndDeletesItsOldest()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            var files = new AuditSegments(Path.Combine(node.Data, "audit"));
            ulong[] old = await AgeAsync(node, files);

            // A refused request is recorded with its body.
            var change = new LabelChange
            {
                Labels = Enumerable.Range(0, 64)
                    .ToDictionary(at => $"a-long-key-{at}", _ => "and-its-value", StringComparer.Ordinal),
            };
            await InParallelAsync(node, async (client, _) =>
            {
                while (files.Firsts[^3] < old[^1])
                {
                    await client.CallAsync(VolumeApi.LabelVolume.For("none"), change, default)
                        .IsRefusedAsync(ExitCode.NotFound);
                }
            });

            await node.RestartAsync(node.Program);
            Assert.Equal(old[2..], files.Firsts[..^2]);
            Assert.All(files.Firsts[^3..^1], first => Assert.True(
                new FileInfo(files.PathOf(first)).Length >= new AuditLimits().SegmentBytes));
            await node.DoAsync("drill", "verify", files.Root);

            using AdminClient other = cluster.Beta.Client();
            ulong last = old[2] - 1;
            for (bool hasMore = true; hasMore;)
            {
                AuditPage page = await other.AuditAsync(node.Name, new AuditRequest(last), default);
                Assert.All(page.Records, record => Assert.Equal(++last, record.Seq));
                hasMore = page.HasMore;
            }

            Assert.True(last >= files.Firsts[^1]);
        });
    }

    [Fact]
    public async Task AFollowerGetsEveryEventAndANewReaderTheNewest()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            const int Events = 2 * RecentEvents.Kept;
            using AdminClient reader = cluster.Alpha.Client();
            Task<List<ulong>> following = EventsUntilAsync(reader, "volume-deleted");
            await InParallelAsync(cluster.Alpha, async (client, number) =>
            {
                await cluster.Alpha.CreateAsync($"v{number}-0");
                for (int i = 0; i < Events / Clients; i++)
                {
                    _ = await client.CallAsync(
                        VolumeApi.RenameVolume.For($"v{number}-{i}"), new RenameRequest($"v{number}-{i + 1}"),
                        default);
                }
            });

            await cluster.Alpha.DoAsync("volume", "delete", $"v0-{Events / Clients}", "--yes");
            List<ulong> all = await following.WaitAsync(Wait.Limit);
            Assert.True(all.Count > Events);
            Assert.Equal(Enumerable.Range(1, all.Count).Select(id => (ulong)id), all);

            // A few events may have followed.
            List<ulong> kept = await EventsUntilAsync(reader, "volume-deleted").WaitAsync(Wait.Limit);
            Assert.InRange(kept.Count, RecentEvents.Kept - 10, RecentEvents.Kept);
            Assert.Equal(all[^kept.Count..], kept);
        });
    }

    [Fact]
    public async Task AJobThatOutlastsTwoHundredOthersStillTellsItsResult()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            for (int number = 0; number < Clients; number++)
            {
                await node.ServeAsync(new VolumeRequest
                {
                    Name = $"v{number}", SizeBytes = AdminRequests.Mebibyte, Nodes = ["alpha", "beta"],
                });
            }

            await node.ServeAsync(new VolumeRequest
            {
                Name = "slow", SizeBytes = AdminRequests.Mebibyte, Replicas = 3, WriteQuorum = 3,
            });
            _ = await node.TakeAsync(AdminRequests.Of("slow", "old"));
            await node.DoAsync("volume", "detach", "slow");

            // A rollback waits for its quorum without a limit.
            await cluster.Gamma.TerminateAsync();
            string slow = await node.BeginAsync("snapshot", "rollback", "slow@old", "--no-undo", "--yes");
            string first = await node.BeginAsync("volume", "scrub", "v0");
            await node.DoAsync("job", first);
            await InParallelAsync(node, async (client, number) =>
            {
                for (int i = 0; i < 2 * ClusterRules.KeptJobs / Clients; i++)
                {
                    JobView scrub = await client.CallAsync(VolumeApi.ScrubVolume.For($"v{number}"), default);
                    await client.FinishAsync(scrub);
                }
            });

            await node.DoAsync("job", "cancel", slow);
            using AdminClient reader = node.Client();
            _ = await EventsUntilAsync(reader, "job-failed").WaitAsync(Wait.Limit);
            await node.DoAsync("volume", "scrub", "v0");
            ClusterView status = await reader.CallAsync(ClusterApi.Status, default);
            Assert.Equal(ClusterRules.KeptJobs, status.Jobs.Count);
            (await node.AskAsync("job", slow)).Refused(Failure, JobRecord.Cancelled);
            (await node.AskAsync("job", first)).Refused(NotFound, "ended long ago");
        });
    }

    [Fact]
    public async Task ANodeWithoutAVoteMissesMoreChangesThanTheVoterKeeps()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            var files = new MetadataFiles(Path.Combine(cluster.Beta.Data, "metadata"));
            using AdminClient client = cluster.Alpha.Client();
            foreach (string name in (string[])["one", "two"])
            {
                await cluster.Beta.TerminateAsync();
                await cluster.Alpha.CreateAsync(name, "--node", "alpha");
                for (int i = 0; i <= NewestState.KeptStates; i++)
                {
                    _ = await client.CallAsync(TokenApi.CreateToken, new TokenRequest(), default);
                }

                await cluster.Beta.StartAsync();
                await Wait.UntilAsync(() => files.ReadView()?.State.Volume(name) is not null);
            }
        });
    }

    [Fact]
    public async Task FloodsOfFaultyNbdClientsAreLoggedAndSummedUp()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(() => Task.WhenAll(((string[])["one", "two"]).Select(async volume =>
        {
            const int Faults = 3 * LogLimiter.Burst;
            await cluster.Alpha.ServeAsync(volume);
            for (int i = 0; i < Faults; i++)
            {
                using Socket client = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
                await client.ConnectAsync(new UnixDomainSocketEndPoint(cluster.Alpha.SocketOf(volume)));
                await using var stream = new NetworkStream(client);
                await stream.WriteAsync("GET "u8.ToArray());
                await stream.CopyToAsync(Stream.Null).WaitAsync(Wait.Limit);
            }

            await cluster.Alpha.UntilLoggedAsync(
                $"left out {Faults - LogLimiter.Burst} more like this; the last: volume {volume}: " +
                "nbd-client: the connection of an NBD client has failed: the client answers the greeting");
        })));
    }

    // Gives the log as many files as it may have, with one record each, and returns their numbers.
    private static async Task<ulong[]> AgeAsync(TestNode node, AuditSegments files)
    {
        await node.TerminateAsync();
        var limits = new AuditLimits(SegmentBytes: 1);
        var log = new AuditLog(node.Data, limits, TimeProvider.System);
        log.Open(node.Name, nonce: 1);
        while (files.Firsts.Length < limits.Segments)
        {
            await log.AppendAsync(EventKinds.Request, "cluster", "an old record", drill: null, caller: null);
        }

        await log.CloseAsync();
        await node.StartAsync();
        return files.Firsts;
    }

    private static Task InParallelAsync(TestNode node, Func<AdminClient, int, Task> work) => Task.WhenAll(
        Enumerable.Range(0, Clients).Select(async number =>
        {
            using AdminClient client = node.Client();
            await work(client, number);
        }));

    private static async Task<List<ulong>> EventsUntilAsync(AdminClient client, string kind)
    {
        List<ulong> ids = [];
        await foreach (EventView one in client.EventsAsync(after: 0, default))
        {
            ids.Add(one.Id);
            if (one.Kind == kind)
            {
                return ids;
            }
        }

        throw new IOException($"the events have ended before {kind}");
    }
}
