using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>A volume that was attached with TLS is never served without it, on any node.</summary>
public sealed class NbdTlsTests
{
    private const int Usage = 2, NotFound = 5, Busy = 6;

    [Fact]
    public async Task TlsStaysThroughARestartAMoveAndAFailover()
    {
        using var files = new Certificates();
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha, beta = cluster.Beta;
            string[] attach = ["volume", "attach", "db", "--nbd", "127.0.0.1:0"];
            await alpha.DoAsync("volume", "create", "db", "--size", "16M");
            (await alpha.AskAsync([.. attach, .. files.Options[..4]])).Refused(Usage, "used together");
            (await alpha.AskAsync([.. attach[..3], .. files.Options])).Refused(Usage, "requires --nbd");
            (await alpha.AskAsync([.. attach, .. files.OptionsWith("no.pem")])).Refused(NotFound, "no.pem");

            await alpha.DoAsync([.. attach, .. files.Options]);
            await alpha.DoAsync([.. attach, .. files.Options]);
            (await alpha.AskAsync([.. attach, "--insecure"])).Refused(Busy);
            await UntilSecureAsync(alpha, files);

            await alpha.KillAsync();
            await alpha.StartAsync();
            await UntilSecureAsync(alpha, files);

            await alpha.DoAsync("volume", "move", "db", beta.Name);
            await UntilSecureAsync(alpha, files);

            await alpha.DoAsync("volume", "set", "db", "--failover", "auto");
            await TestCluster.UntilInSyncAsync(beta, "db");
            await beta.KillAsync();
            await UntilSecureAsync(alpha, files);
        });
    }

    private static async Task UntilSecureAsync(TestNode asked, Certificates files)
    {
        string? uri = null;
        await Wait.UntilAsync(
            async () => (uri = await UriAsync(asked)) is not null &&
                (await SizeAsync($"{uri}?tls-certificates={files.Folder}")).Code == 0,
            () => $"the volume is not served over TLS at '{uri}'");
        Assert.StartsWith("nbds://", uri, StringComparison.Ordinal);
        Outcome plain = await SizeAsync(uri!.Replace("nbds:", "nbd:", StringComparison.Ordinal));
        Assert.NotEqual(0, plain.Code);
    }

    private static async Task<string?> UriAsync(TestNode asked) =>
        await asked.VolumeAsync("db") is { } volume &&
        volume.TryGetProperty("attachment", out var attachment) &&
        attachment.TryGetProperty("nbd", out var uri) ? uri.GetString() : null;

    private static Task<Outcome> SizeAsync(string uri) => Qublk.ProgramAsync(
        new Dictionary<string, string>(StringComparer.Ordinal), ["nbdinfo", "--size", uri]);
}
