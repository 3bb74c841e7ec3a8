using System.Text.Json;
using Ublk.Cli;
using Ublk.Cli.Node;
using Ublk.Common;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Unit.Metadata.ClusterWorld;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>The commands for a stopped node's metadata, each run as a separate process.</summary>
[Trait("Kind", "Integration")]
public sealed class MetadataCommandsTests
{
    [Fact]
    public async Task AVoterIsShownAndRecovered()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(3);
        ulong revision = (await cluster.First.DoneAsync(Volume("v", 1))).Revision;
        TestNode node = cluster.Nodes[2];
        await Wait.UntilAsync(() => node.Metadata.State.Revision >= revision, "it is behind");
        foreach (TestNode running in cluster.Running)
        {
            await running.StopAsync();
        }

        string data = MakeNodeOf(node);
        using (NodeDirectory held = NodeDirectory.Open(data))
        {
            (int busy, _, string why) = await RunAsync("metadata", "recover", "--data", data, "--yes");
            Assert.Equal((int)ExitCode.Busy, busy);
            Assert.Contains("in use", why, StringComparison.Ordinal);
        }

        MetadataReport before = await ReportAsync("metadata", "show", "--data", data, "--json");
        Assert.Equal((3, 1, 3), (before.Nodes, before.Volumes, before.Voters.Count));
        Assert.True(before.LastIndex >= before.CommittedIndex && before.LastTerm is not null);
        (int refused, _, string problem) = await RunAsync("metadata", "recover", "--data", data);
        Assert.Equal((int)ExitCode.Usage, refused);
        Assert.Contains("--yes", problem, StringComparison.Ordinal);
        Assert.Equal(before.Revision,
            (await ReportAsync("metadata", "show", "--data", data, "--json")).Revision);

        (int done, string told, _) = await RunAsync("metadata", "recover", "--data", data, "--yes");
        Assert.Equal(0, done);
        Assert.Contains("is the only voter", told, StringComparison.Ordinal);
        Assert.Contains($"node {cluster.First.Specification.Name}", told, StringComparison.Ordinal);
        MetadataReport after = await ReportAsync("metadata", "show", "--data", data, "--json");
        Assert.True(after.Revision > before.Revision + SkipRevisions.Farthest);
        Assert.Equal([node.Address], after.Voters, StringComparer.Ordinal);
        (_, string shown, _) = await RunAsync("metadata", "show", "--data", data);
        Assert.Contains($"volumes          1\nvoters           {node.Address}\n", shown);
    }

    [Fact]
    public async Task ADirectoryWithoutAValidVoterIsRefusedWithTheReason()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(2);
        TestNode client = cluster.Nodes[1];
        _ = await cluster.SettledAsync();
        await client.StopAsync();
        string missing = client.Root + "-not";
        await RefusedAsync(ExitCode.NotFound, "does not exist", missing);
        Directory.CreateDirectory(missing);
        await RefusedAsync(ExitCode.BadImage, "is not a cluster node", missing);
        Assert.Empty(Directory.EnumerateFileSystemEntries(missing));

        string data = MakeNodeOf(client);
        await RefusedAsync(ExitCode.BadImage, $"is not a metadata voter", data);
        await RefusedAsync(ExitCode.BadImage, $"node {cluster.First.Specification.Name}", data);
        MetadataReport seen = await ReportAsync("metadata", "show", "--data", data, "--json");
        Assert.Equal((2, null), (seen.Nodes, seen.LastIndex));

        await cluster.First.StopAsync();
        data = MakeNodeOf(cluster.First);
        string checkpoint = Path.Combine(data, "metadata", "raft", "log", "checkpoint");
        await File.WriteAllBytesAsync(checkpoint, []);
        await RefusedAsync(ExitCode.BadImage, "checkpoint", data);
    }

    private static async Task RefusedAsync(ExitCode code, string why, string data)
    {
        (int exit, _, string problem) = await RunAsync("metadata", "recover", "--data", data, "--yes");
        Assert.True(exit == (int)code, $"{exit}: {problem}");
        Assert.Contains(why, problem, StringComparison.Ordinal);
    }

    // A data directory with the metadata of a test node.
    private static string MakeNodeOf(TestNode node)
    {
        string data = node.Root + "-data";
        using var directory = NodeDirectory.Open(data);
        directory.Begin(
            new NodeIdentity { Cluster = Id(0xc1), Node = 1, Name = "n", Address = node.Address },
            "key", "authority");
        Directory.Delete(directory.MetadataPath);
        Directory.Move(node.Root, directory.MetadataPath);
        return data;
    }

    private static async Task<MetadataReport> ReportAsync(params string[] arguments)
    {
        (int exit, string output, string errors) = await RunAsync(arguments);
        Assert.True(exit == 0, errors);
        return JsonSerializer.Deserialize(output, ReportJson.Default.MetadataReport)!;
    }

    private static Task<Outcome> RunAsync(params string[] arguments) =>
        new TestProcess([Path.Combine(AppContext.BaseDirectory, "qublk"), .. arguments]).RunAsync();
}
