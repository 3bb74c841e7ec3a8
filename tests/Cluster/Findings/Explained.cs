namespace Ublk.Tests.Cluster.Findings;

/// <summary>Waits for findings of 'volume explain'.</summary>
internal static class Explained
{
    /// <summary>Waits until a node has reported each of the findings, together or in turn.</summary>
    /// <returns>The findings of its last answer.</returns>
    public static async Task<string[]> TellsAsync(this TestNode node, string volume, params string[] codes)
    {
        HashSet<string> awaited = [.. codes];
        string[] told = [];
        await Wait.UntilAsync(
            async () =>
            {
                told = await CodesAsync(node, volume);
                awaited.ExceptWith(told);
                return awaited.Count == 0;
            },
            () => $"{node.Name} tells {string.Join(", ", told)} of volume {volume}, " +
                $"and not {string.Join(", ", awaited)}");
        return told;
    }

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

    private static async Task<string[]> CodesAsync(TestNode node, string volume)
    {
        try
        {
            return [.. (await node.ExplainAsync(volume)).Select(one => one.GetProperty("code").GetString()!)];
        }
        catch (HttpRequestException failure) when (failure.StatusCode == System.Net.HttpStatusCode.NotFound)
        {
            return [];
        }
    }
}
