using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>Requests about snapshots, without a process for each.</summary>
internal static class AdminRequests
{
    public const int Mebibyte = 1 << 20;

    public static AdminClient Client(this TestNode node) => new(Path.Combine(node.Run, "admin.sock"));

    /// <summary>Creates a volume, and serves it over NBD on a node.</summary>
    public static async Task ServeAsync(this TestNode node, VolumeRequest volume)
    {
        using AdminClient client = node.Client();
        _ = await client.CallAsync(VolumeApi.CreateVolume, volume, default);
        _ = await client.CallAsync(
            VolumeApi.AttachVolume.For(volume.Name), new AttachRequest { Nbd = "" }, default);
        await TestCluster.UntilInSyncAsync(node, volume.Name);
    }

    /// <summary>Waits for the end of a job, which must succeed.</summary>
    public static async Task FinishAsync(this AdminClient client, JobView job)
    {
        using var late = new CancellationTokenSource(Wait.Limit);
        while (job.Stage == JobStage.Running)
        {
            job = await client.CallAsync(ClusterApi.Job.For(job.Id).Since(job.Version), late.Token);
        }

        Assert.True(job.Stage == JobStage.Done, $"{job.Title}: {job.Step}");
    }

    public static SnapshotRequest Of(string volume, string? name = null) =>
        new() { Volumes = volume.Split(','), Name = name };

    public static async Task<IReadOnlyList<SnapshotView>> TakeAsync(
        this TestNode node, SnapshotRequest request)
    {
        using AdminClient client = node.Client();
        return await client.CallAsync(SnapshotApi.CreateSnapshot, request, default);
    }

    /// <summary>All snapshots, as VOLUME@NAME.</summary>
    public static async Task<string[]> NamesAsync(this TestNode node)
    {
        using AdminClient client = node.Client();
        return [.. (await client.CallAsync(SnapshotApi.Snapshots, default)).Snapshots.Select(
            one => $"{one.Volume}@{one.Name}")];
    }

    /// <summary>The bytes of VOLUME@NAME, or of a temporary cut of VOLUME.</summary>
    public static async Task<byte[]> BytesAsync(this TestNode node, string source)
    {
        using AdminClient client = node.Client();
        await using SnapshotReading reading = await client.OpenAsync(SnapshotRules.Source(source));
        return await reading.BytesAsync();
    }

    public static Task<SnapshotReading> OpenAsync(this AdminClient client, ReadingRequest request) =>
        SnapshotReading.OpenAsync(client, request, TimeProvider.System, default);

    /// <summary>Reads only what is said to hold data, with several reads in flight.</summary>
    public static async Task<byte[]> BytesAsync(this IFrozenImage image)
    {
        byte[] bytes = new byte[image.SizeBytes];
        await Parallel.ForEachAsync(
            from range in await image.DataAsync(default)
            from piece in Enumerable.Range(0, (int)((range.LengthBytes + Mebibyte - 1) / Mebibyte))
            let start = (int)range.OffsetBytes + (piece * Mebibyte)
            select (Start: start, Length: Math.Min(Mebibyte, (int)range.EndBytes - start)),
            new ParallelOptions { MaxDegreeOfParallelism = 4 },
            (piece, ended) => image.ReadAsync(piece.Start, bytes.AsMemory(piece.Start, piece.Length), ended));
        return bytes;
    }

    /// <summary>Writes random bytes from the start of a volume, and returns them.</summary>
    public static async Task<byte[]> FillAsync(this TestNode node, string volume, int mebibytes, int seed)
    {
        byte[] bytes = new byte[mebibytes * Mebibyte];
        new Random(seed).NextBytes(bytes);
        using NbdClient client = await NbdClient.ConnectAsync(node.SocketOf(volume), volume, default);
        for (int at = 0; at < bytes.Length; at += Mebibyte)
        {
            Assert.Equal(0u, await client.WriteAsync(at, bytes.AsMemory(at, Mebibyte), isFua: true)
                .WaitAsync(Wait.Limit));
        }

        return bytes;
    }

    /// <summary>The snapshots of which a node has any file.</summary>
    public static int SnapshotCount(this TestNode node) =>
        node.SnapshotFiles().Select(file => Path.GetFileName(file).Split('.')[0])
            .Distinct(StringComparer.Ordinal).Count();

    /// <summary>The files in a node's directories of snapshots.</summary>
    public static string[] SnapshotFiles(this TestNode node) =>
    [
        .. Directory.GetDirectories(Path.Combine(node.Data, "replicas"), "*.snap")
            .SelectMany(Directory.GetFiles),
    ];

    public static Task UntilLoggedAsync(this TestNode node, string words) => Wait.UntilAsync(
        () => Task.FromResult(node.ReadLog().Contains(words, StringComparison.Ordinal)),
        () => $"{node.Name} does not log '{words}'");

    /// <summary>Waits until a node's audit log has an event.</summary>
    public static Task UntilEventAsync(this TestNode node, EventKind kind) =>
        node.UntilPrintedAsync($"events --since 1h --node {node.Name} --json", $"\"kind\":\"{kind}\"");

    /// <summary>Repeats a command until it prints some words: a late report shows an earlier state.</summary>
    public static Task UntilPrintedAsync(this TestNode node, string command, string words)
    {
        string output = "";
        return Wait.UntilAsync(
            async () => (output = (await node.AskAsync(command.Split(' '))).Output)
                .Contains(words, StringComparison.Ordinal),
            () => $"'{command}' does not print '{words}', but: {output}");
    }

    public static async Task IsRefusedAsync(this Task request, ExitCode code, params string[] words)
    {
        CommandException refusal = await Assert.ThrowsAsync<CommandException>(() => request);
        Assert.All(words, word => Assert.Contains(word, refusal.Message, StringComparison.Ordinal));
        Assert.Equal(code, refusal.Code);
    }

    public static void AreSame(byte[] expected, byte[] found)
    {
        int same = expected.AsSpan().CommonPrefixLength(found);
        Assert.True(same == expected.Length && same == found.Length, $"the bytes differ at {same}");
    }
}
