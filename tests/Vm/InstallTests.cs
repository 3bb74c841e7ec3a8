using Xunit;

namespace Ublk.Tests.Vm;

/// <summary>docs/get-started/install.md, typed word by word into three empty Debian hosts.</summary>
[Trait("Kind", "Delivery")]
public sealed class InstallTests : IDisposable
{
    private const string Older = "1.0.0";
    private const string Newer = "1.0.1";
    private const string Written = "/srv/db/written";

    private readonly InstallLab _lab = new("get-started/install.md");

    [Fact]
    public async Task ThePageLeadsFromEmptyHostsToAMountedVolumeThroughAnUpgradeAndBack()
    {
        await Task.WhenAll(_lab.PackageAsync(Older), _lab.PackageAsync(Newer));
        await _lab.BootAsync(["alpha", "beta", "gamma"], "lvm2,xfsprogs");
        (InstallHost alpha, InstallHost beta, InstallHost gamma) =
            (_lab.Hosts[0], _lab.Hosts[1], _lab.Hosts[2]);

        _lab.Placeholders["VERSION"] = Older;
        await _lab.FollowAsync("1. Install the package");
        await _lab.FollowAsync("Hosts with LVM");
        await _lab.FollowAsync("2. Form the cluster");
        await _lab.FollowAsync("Make snapshots instant");
        await _lab.FollowAsync("3. Create a volume");
        await _lab.FollowAsync("4. Mount it");
        await GuestsDiskIsLeftAloneAsync(alpha);

        const string BootId = "cat /proc/sys/kernel/random/boot_id";
        string boot = await alpha.DoAsync(BootId);
        await _lab.FollowAsync("Reboot the host");
        Assert.NotEqual(boot, await alpha.DoAsync(BootId), StringComparer.Ordinal);
        await _lab.FollowAsync("Move the volume");
        await gamma.DoAsync("systemctl stop qublk && rmmod ublk_drv && " +
            "rm $(modinfo --filename ublk_drv) && systemctl start qublk");
        await _lab.FollowAsync("Without the ublk driver");

        await UpgradeUnderLoadAsync(beta);
        await RemoveUnderMountAsync(beta);
        await _lab.FollowAsync("Remove");
        _lab.AssertFinished();
    }

    public void Dispose() => _lab.Dispose();

    private static async Task GuestsDiskIsLeftAloneAsync(InstallHost host)
    {
        foreach (string volume in (string[])["own", "fast.vm-100-disk-0"])
        {
            await host.DoAsync(
                $"qublk volume create {volume} --size 16M && qublk volume attach {volume} --ublk && " +
                $"mkfs.ext4 -q -L {volume[..3]} /run/qublk/devices/{volume} && udevadm settle && " +
                $"qublk volume detach {volume} && qublk volume attach {volume} --ublk && udevadm settle");
            (int code, _) = await host.TypeAsync($"test -b /dev/disk/by-label/{volume[..3]}");
            Assert.Equal(volume == "own", code == 0);
            Assert.DoesNotContain("ublkb", await host.DoAsync("pvs --all"), StringComparison.Ordinal);
            await host.DoAsync($"qublk volume detach {volume} && qublk volume delete {volume} --yes");
        }
    }

    private async Task UpgradeUnderLoadAsync(InstallHost writer)
    {
        const string Daemon = "systemctl is-active --quiet qublk && systemctl show -P MainPID qublk";
        const string Mount = "systemctl show -P ActiveEnterTimestampMonotonic /srv/db && findmnt /srv/db";
        string mount = await writer.DoAsync(Mount);
        await InstallLab.StartWriterAsync(writer, Written);
        _lab.Placeholders["VERSION"] = Newer;
        foreach (InstallHost host in _lab.Hosts)
        {
            string daemon = await host.DoAsync(Daemon);
            await _lab.FollowAsync("Upgrade", host);
            Assert.NotEqual(daemon, await host.DoAsync(Daemon), StringComparer.Ordinal);
            Assert.Equal(Newer, await host.DoAsync("dpkg-query --show --showformat '${Version}' qublk"));
            await InstallLab.AwaitWritesAsync(writer, Written);
        }

        Assert.Equal(mount, await writer.DoAsync(Mount));
    }

    private static async Task RemoveUnderMountAsync(InstallHost writer)
    {
        (int code, string output) = await writer.TypeAsync("apt remove -y qublk");
        Assert.NotEqual(0, code);
        Assert.Contains("qublk volume detach db", output, StringComparison.Ordinal);
        await InstallLab.AwaitWritesAsync(writer, Written);
        await InstallLab.StopWriterAsync(writer);
        await writer.DoAsync(
            $"sync && echo 3 >/proc/sys/vm/drop_caches && (cd {Written} && sha256sum --quiet --check sums)");
    }
}
