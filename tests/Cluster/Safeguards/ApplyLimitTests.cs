using Xunit;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary><c>apply</c> refuses a file that is too large or impossible, and changes nothing.</summary>
public sealed class ApplyLimitTests
{
    private const int Usage = 2;

    [Fact]
    public async Task AnOversizedFileIsRefusedWithLittleMemory()
    {
        (string Text, string Refusal)[] files =
        [
            ($"a: &a {{{Keys(16_000)}}}\nvolumes: [{Many("{<<: *a}", 16_000)}]", "too large"),
            ($"a: &a {{{Keys(3_000)}}}\nvolumes: [{Many("*a", 3_000)}]", "too large"),
            ($"volumes: [&a {{{Keys(400)}}}, {Many("*a", 400)}]", "the rest of the file was not checked"),
            ($"volumes: [&a {new string('x', 4_000)}, {Many("*a", 9_000)}]", "too large"),
            ($"volumes: [{new string('x', 8_000_000)}]", "at most 4096 characters"),
            ($"volumes: [{Many("a", 2_000_000)}]", "too large"),
            ($"{{\"volumes\": [{Many("{}", 2_000_000)}]}}", "too large"),
            ($"volumes: [{Many("{name: a}", 100_000)}]", "at most 10000 entries"),
        ];
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        string path = Path.Combine(cluster.Alpha.Run, "volumes.yaml");
        var capped = new Dictionary<string, string>(StringComparer.Ordinal)
        {
            // The heap that the runtime takes in a control group of 256 MiB.
            ["DOTNET_GCHeapHardLimit"] = $"{192 << 20:x}", ["QUBLK_RUN_DIR"] = cluster.Alpha.Run,
        };
        foreach ((string text, string refusal) in files)
        {
            await File.WriteAllTextAsync(path, text);
            (await Qublk.ProgramAsync(capped, [.. Qublk.Command, "apply", path, "--yes"]))
                .Refused(Usage, refusal);
        }
    }

    [Fact]
    public async Task TooManyLabelsAreFoundBeforeTheFirstStep()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await node.DoAsync("volume", "create", "old", "--size", "1M", "--label", "tier=gold");
            foreach ((string name, int labels) in new[] { ("new", 65), ("old", 64) })
            {
                string last = $"{{name: {name}, size: 1M, labels: {{{Keys(labels)}}}}}";
                (await node.TypeAsync("apply - --yes", $"volumes: [{{name: first, size: 1M}}, {last}]"))
                    .Refused(Usage, "nothing was changed", "at most 64 labels");
                Assert.Null(await node.VolumeAsync("first"));
            }
        });
    }

    private static string Keys(int count) =>
        string.Join(", ", Enumerable.Range(0, count).Select(number => $"k{number}: v"));

    private static string Many(string item, int count) => string.Join(", ", Enumerable.Repeat(item, count));
}
