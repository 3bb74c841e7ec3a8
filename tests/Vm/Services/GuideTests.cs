using Xunit;

namespace Ublk.Tests.Vm.Services;

/// <summary>The guide to services, typed as it stands.</summary>
[Trait("Kind", "ServiceGuide")]
public sealed class GuideTests() : ServiceLab("operate/services.md")
{
    [Fact]
    public async Task PostgreSqlAndNfsSurviveAMoveAndTheirHostsDeath()
    {
        await FormClusterAsync();
        await Lab.FollowAsync("1. Install PostgreSQL");
        await Lab.FollowAsync("2. Make it a service");
        await Lab.FollowAsync("3. Use it");
        await StartClientAsync();
        await Lab.FollowAsync("NFS");
        await Client.DoAsync("exec 7>/srv/files/open && flock 7");
        await WriteAsync("first");
        await Lab.FollowAsync("Try it");
        await RunsOnAsync(Beta);
        await Client.DoAsync("qublk service move nfs beta");
        await WriteAsync("moved");

        await RecoverAsync();
        Task booted = Beta.TypeAsync("echo b >/proc/sysrq-trigger");
        await RunsOnAsync(Alpha);
        await WriteAsync("died");
        await Client.DoAsync("exec 7>&- && umount /srv/files");
        Assert.Equal("first\nmoved\ndied", await Alpha.DoAsync("cat /srv/nfs/share/open"));
        await booted;
        AssertBothHaveHadTheAddress();
        await FinishAsync();
    }

    private Task<string> WriteAsync(string line) =>
        Client.DoAsync($"echo {line} >&7 && sync /srv/files/open");
}
