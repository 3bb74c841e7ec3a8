using System.Text.Json;
using Ublk.Testing;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>Waits for findings of 'volume explain'.</summary>
internal static class Explained
{
    /// <summary>
    /// Waits until a node has reported each of the findings, together or in turn. Then runs those of their
    /// commands that change nothing.
    /// </summary>
    /// <returns>The findings of its last answer.</returns>
    public static async Task<string[]> TellsAsync(this TestNode node, string volume, params string[] codes)
    {
        (List<JsonElement> found, string[] told) = await UntilToldAsync(node, volume, codes);
        await node.LookAsync(found);
        return told;
    }

    /// <summary>Waits for one finding, and returns it.</summary>
    public static async Task<JsonElement> FindingAsync(this TestNode node, string volume, string code) =>
        (await UntilToldAsync(node, volume, [code])).Found[0];

    public static string Code(this JsonElement finding) => finding.GetProperty("code").GetString()!;

    /// <summary>For transient findings: provokes them repeatedly until they are reported.</summary>
    public static async Task WhileRepeatingAsync(this Task told, Func<Task> cause)
    {
        while (!told.IsCompleted)
        {
            await cause();
        }

        await told;
    }

    /// <summary>Makes a small volume, and has this node serve it with all replicas in sync.</summary>
    public static async Task ServeAsync(this TestNode node, string volume, params string[] options)
    {
        await node.CreateAsync(volume, options);
        await node.DoAsync("volume", "attach", volume, "--nbd");
        await TestCluster.UntilInSyncAsync(node, volume);
    }

    /// <summary>Makes a small volume.</summary>
    public static Task CreateAsync(this TestNode node, string volume, params string[] options) =>
        node.DoAsync(["volume", "create", volume, "--size", "64M", .. options]);

    /// <summary>The findings now; none if the volume does not exist.</summary>
    public static async Task<IReadOnlyList<JsonElement>> FindingsAsync(this TestNode node, string volume)
    {
        try
        {
            return await node.ExplainAsync(volume);
        }
        catch (HttpRequestException failure) when (failure.StatusCode == System.Net.HttpStatusCode.NotFound)
        {
            return [];
        }
    }

    private static async Task<(List<JsonElement> Found, string[] Told)> UntilToldAsync(
        TestNode node, string volume, string[] codes)
    {
        HashSet<string> awaited = [.. codes];
        List<JsonElement> found = [];
        string[] told = [];
        await Wait.UntilAsync(
            async () =>
            {
                IReadOnlyList<JsonElement> findings = await node.FindingsAsync(volume);
                found.AddRange(findings.Where(finding => awaited.Contains(finding.Code())));
                told = [.. findings.Select(Code)];
                awaited.ExceptWith(told);
                return awaited.Count == 0;
            },
            () => $"{node.Name} tells {string.Join(", ", told)} of volume {volume}, " +
                $"and not {string.Join(", ", awaited)}");
        return (found, told);
    }
}
