using Ublk.Backups;
using Ublk.Backups.S3;
using Ublk.Common;
using Ublk.Replication.Snapshots;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Unit.Backups.S3;

/// <summary>The store against a real server, which checks signatures.</summary>
[Trait("Kind", "Integration")]
public sealed class S3StoreTests
{
    public S3StoreTests() => Assert.SkipUnless(S3TestServer.IsInstalled, S3TestServer.Missing);

    [Fact]
    public async Task ObjectsAreStoredListedInPagesAndDeleted()
    {
        using S3TestServer server = await S3TestServer.StartAsync();
        using IObjectStore store = Open("s3://backups/site/", server.Credentials());
        using IObjectStore neighbour = Open("s3://backups/site2", server.Credentials());
        Assert.Equal("s3://backups/site", store.Address);
        await neighbour.PutAsync("chunks/other", new byte[1], default);
        Assert.Empty(await ListAsync(store, ""));
        Assert.Null(await store.GetAsync("chunks/other", default));

        // More than two pages. The first object is empty.
        (string Key, long Size)[] all =
            [.. Enumerable.Range(0, 13).Select(i => ($"chunks/{i:00}/x", i * 99_991L))];
        byte[] noise = new byte[all[^1].Size];
        new Random(1).NextBytes(noise);
        await Task.WhenAll(
            all.Select(one => store.PutAsync(one.Key, noise.AsMemory(0, (int)one.Size), default)));
        await store.PutAsync("chunks-not", noise.AsMemory(0, 1), default);
        await store.PutAsync("chunks-not", noise.AsMemory(5, 2), default);
        Assert.Equal(all, await ListAsync(store, "chunks/"));
        Assert.Equal(noise[5..7], await store.GetAsync("chunks-not", default));
        Assert.Equal(noise, await store.GetAsync(all[^1].Key, default));
        Assert.Empty((await store.GetAsync(all[0].Key, default))!);
        Assert.Equal(noise[..10], await store.GetAsync(all[^1].Key, new ByteRange(0, 10), default));
        Assert.Equal(noise[5..7], await store.GetAsync("chunks-not", new ByteRange(0, 10), default));
        Assert.Equal(noise[70_000..70_009],
            await store.GetAsync(all[^1].Key, new ByteRange(70_000, 9), default));
        Assert.Empty((await store.GetAsync(all[0].Key, new ByteRange(0, 10), default))!);
        Assert.All(await store.ListAsync("", default).ToListAsync(), found => Assert.InRange(
            found.Written, DateTimeOffset.UtcNow.AddMinutes(-30), DateTimeOffset.UtcNow.AddMinutes(1)));

        await store.DeleteAsync(all[0].Key, default);
        await store.DeleteAsync(all[0].Key, default);
        Assert.Null(await store.GetAsync(all[0].Key, default));
        Assert.Equal(all[1..], await ListAsync(store, "chunks/"));

        // What must be escaped is signed as it is sent, and has the same name for another client.
        const string Odd = "s3://backups/Zürich 1+1=2/a&b%20(c)~*'!,;@?#";
        using IObjectStore odd = Open(Odd, server.Credentials());
        foreach (int number in Enumerable.Range(0, 6))
        {
            await odd.PutAsync($"{number}", noise.AsMemory(0, 3), default);
        }

        Assert.Equal(6, (await ListAsync(odd, "")).Count);
        Assert.Contains(
            $"{Odd}/5\n", await server.ClientAsync("ls", "-r", "s3://backups"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task ARefusalSaysWhatToMend()
    {
        using var certificates = new Certificates();
        using var strangers = new Certificates();
        using S3TestServer server = await S3TestServer.StartAsync(certificates);
        string trust = $"ca_bundle = {certificates.PathOf("ca-cert.pem")}";
        (string Bucket, string File, ExitCode Code, string Words)[] cases =
        [
            ("backups", server.Credentials("wrong-secret", more: trust),
                ExitCode.NoPermission, "check the keys"),
            ("nothing", server.Credentials(more: trust), ExitCode.NotFound, "create the bucket"),
            ("backups", server.Credentials(region: "us-east-1", more: trust),
                ExitCode.Failure, "in eu_test-1"),
            ("backups", server.Credentials(more: $"ca_bundle = {strangers.PathOf("ca-cert.pem")}"),
                ExitCode.Failure, "ca_bundle"),
        ];
        await Assert.AllAsync(cases, async one =>
        {
            using IObjectStore store = Open($"s3://{one.Bucket}", one.File);
            Func<Task>[] requests =
            [
                () => store.GetAsync("a", default), () => store.PutAsync("a", new byte[1], default),
                () => store.DeleteAsync("a", default), () => ListAsync(store, ""),
            ];
            await Assert.AllAsync(requests, async request =>
            {
                S3Exception refusal = await Assert.ThrowsAsync<S3Exception>(request);
                Assert.Contains(one.Words, refusal.Message, StringComparison.Ordinal);
                Assert.DoesNotContain("wrong-secret", refusal.Message, StringComparison.Ordinal);
                Assert.Equal(one.Code, refusal.Code);
            });
        });

        using IObjectStore good = Open("s3://backups", server.Credentials(more: trust));
        Assert.Empty(await ListAsync(good, ""));
        await good.PutAsync("a", new byte[1], default);
        Assert.Equal([("a", 1L)], await ListAsync(good, ""));
    }

    private static IObjectStore Open(string address, string credentials) =>
        ObjectStores.Open(address, credentials, new PauselessTime());

    private static async Task<List<(string, long)>> ListAsync(IObjectStore store, string folder) =>
        await store.ListAsync(folder, default).Select(found => (found.Key, found.SizeBytes)).ToListAsync();
}
