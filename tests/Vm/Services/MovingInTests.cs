using Xunit;

namespace Ublk.Tests.Vm.Services;

/// <summary>The guide to moving in, and the daemon's restarts under a mounted volume.</summary>
[Trait("Kind", "ServiceMovingIn")]
public sealed class MovingInTests() : ServiceLab("operate/moving-in.md")
{
    [Fact]
    public async Task LvmAndDrbdMoveIn()
    {
        await FormClusterAsync("dpkg -i qublk_*.deb");
        await Alpha.DoAsync("qublk service permit /srv/pg");
        await MoveInAsync();
        await ADeadMountIsNotUsedAgainAsync();
        await ADaemonsRestartOrDeathStopsNothingAsync(Beta);
        Lab.AssertFinished(hasFenced: true);
    }

    private async Task ADaemonsRestartOrDeathStopsNothingAsync(InstallHost host)
    {
        const string Invocation = "systemctl show -P InvocationID srv-shop.mount";
        string started = await host.DoAsync(Invocation);

        // An emulated daemon often needs longer than the cluster waits for it.
        await host.DoAsync("qublk service pause shop && dpkg -i qublk_*.deb");

        // The daemon dies while the kernel slowly reads a new device's chain of 40 partitions.
        await UntilAsync(host, "qublk volume list");
        await host.DoAsync("""
            qublk volume create slow --size 64M --limit-iops 10 && qublk volume attach slow &&
            perl -e 'open D, "+<", shift; for $n (0..40) { seek D, $n * 2**20 + 446, 0;
                print D pack "(x4 C x3 V V)2 x32 n", $n ? (0x83, 8, 8, $n < 40 ? 5 : 0, $n * 2048, 2048)
                    : (5, 2048, 90000, 0, 0, 0), 0x55AA }' /run/qublk/devices/slow
            """);
        await UntilAsync(host, "qublk volume detach slow");
        await host.DoAsync(
            $"p={Daemon}; n=$(ls /sys/block | wc -l); qublk volume attach slow & " +
            "until d=(/sys/block/*); ((${#d[@]} > n)); do kill -0 $! || break; done; " +
            "((${#d[@]} > n)) && kill -KILL $p && { wait; true; }");
        await UntilAsync(host, "qublk volume detach slow && qublk volume delete slow --yes");
        await UntilAsync(host, "qublk service resume shop");
        Assert.Equal(started, await host.DoAsync(Invocation));
    }

    // Loop devices stand for the old disk and for DRBD's device.
    private async Task MoveInAsync()
    {
        const string Mount = "findmnt -no ID /srv/shop";
        async Task<string> DiskAsync(string name) =>
            await Alpha.DoAsync($"truncate -s 64M {name} && modprobe loop && losetup --find --show {name}");
        string disk = Lab.Placeholders["/dev/sdb"] = await DiskAsync("disk");
        string drbd = Lab.Placeholders["/dev/drbd0"] = await DiskAsync("drbd");
        await Alpha.DoAsync(
            $"mkfs.ext4 -q -L legacy {drbd} && vgcreate shop {disk} && lvcreate -L 48M -n data shop && " +
            "mkfs.ext4 -q /dev/shop/data && mount --mkdir /dev/shop/data /srv/shop");
        string mount = await Alpha.DoAsync(Mount);
        await InstallLab.StartWriterAsync(Alpha, "/srv/shop/written");
        await Lab.FollowAsync("From LVM, without downtime");
        await Lab.FollowAsync("Let it fail over");
        await InstallLab.StopWriterAsync(Alpha);
        Assert.Equal(mount, await Alpha.DoAsync(Mount));
        await UntilAsync(Client, "qublk service move shop beta");
        await Beta.DoAsync("(cd /srv/shop/written && sha256sum --quiet --check sums)");

        await Lab.FollowAsync("From a plain DRBD device");
        await Alpha.DoAsync("qublk service create legacy --volume legacy:/srv/pg");
        Assert.Equal("legacy", await Alpha.DoAsync("findmnt -no LABEL /srv/pg"));
        await Alpha.DoAsync("qublk service delete legacy --yes");
        await Alpha.DoAsync("qublk volume create raw --size 16M && qublk volume attach raw");
        await Alpha.DoAsync("qublk service create raw --volume raw:/srv/pg 2>&1 | grep 'may hold data'");
    }

    // The packaged hook, without a service.
    private async Task ADeadMountIsNotUsedAgainAsync()
    {
        await Alpha.DoAsync(
            "t=qublk-volume@legacy.target; echo /run/qublk/devices/legacy /srv/my-db ext4 " +
            "nofail,x-systemd.requires=$t,x-systemd.wanted-by=$t >>/etc/fstab && " +
            "systemctl daemon-reload && qublk volume attach legacy");
        await UntilAsync(Alpha, "findmnt /srv/my-db");
        await Alpha.DoAsync(ShellIn("/srv/my-db"));
        await Beta.DoAsync("qublk volume attach legacy --takeover --yes");
        await UntilAsync(Alpha, "! findmnt /srv/my-db");
        await UntilAsync(Beta, "qublk volume move legacy alpha");
        await UntilAsync(Alpha, "findmnt /srv/my-db && touch /srv/my-db/new && sync /srv/my-db/new");
        await Alpha.DoAsync("/etc/qublk/volume-hook start legacy");
    }
}
