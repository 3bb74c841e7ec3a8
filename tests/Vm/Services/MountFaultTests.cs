using Xunit;

namespace Ublk.Tests.Vm.Services;

/// <summary>Filesystems that die, stay busy or are not what they seem.</summary>
[Trait("Kind", "ServiceMounts")]
public sealed class MountFaultTests : ServiceLab
{
    [Fact]
    public async Task PostgreSqlOnXfsOutlastsTheFaultsOfItsMounts()
    {
        await PrepareAsync();
        await OnBothAsync("qublk service permit postgresql@17-main /srv/pg /srv/files");
        await Alpha.DoAsync(
            "qublk volume create files --size 64M && qublk volume create pg --size 1G && " +
            "qublk volume attach pg && mkfs.xfs -q /run/qublk/devices/pg");
        await Alpha.DoAsync(
            "qublk service create pg --volume pg:/srv/pg --mount-options data=ordered 2>&1 | " +
            "grep 'cannot mount the xfs of volume pg'");
        await StartAsync(
            "--volume pg:/srv/pg --volume files:/srv/files --mount-options noatime",
            $"--unit postgresql@17-main --address {Address}");
        await Alpha.DoAsync("findmnt -no OPTIONS /srv/files | grep nosuid,nodev,noatime");
        await Alpha.DoAsync(
            "qublk service set pg --mount-options logbufs=8 2>&1 | grep 'the ext4 of volume files'");
        await OtherDisksAreFoundAsync();

        await RecoverAsync();
        await Alpha.DoAsync("xfs_io -x -c shutdown /srv/pg");
        await RunsOnAsync(Beta);

        // The database does not notice this one. It has just failed on alpha, so beta must mend it.
        await Beta.DoAsync("mount -o remount,abort /srv/files; ! touch /srv/files/new");
        await UntilAsync(Beta, "findmnt /srv/files && touch /srv/files/new");
        await RunsOnAsync(Beta);

        await Beta.DoAsync($"{ShellIn("/srv/pg")}; qublk service stop pg --force");
        await UntilAsync(Beta, "qublk service start pg --node beta");
        await RunsOnAsync(Beta);
        await Beta.DoAsync("kill $shell");
        await AStaleSignatureIsRefusedAsync();
        await FinishAsync();
    }

    private async Task OtherDisksAreFoundAsync()
    {
        const string Former = "/etc/systemd/system/srv-pg.mount";
        await Beta.DoAsync(
            $"printf '%s\\n' [Mount] What=old Where=/srv/pg Type=tmpfs >{Former} && systemctl daemon-reload");
        await Alpha.DoAsync("mount -t tmpfs old /srv/files");
        await UntilAsync(Client, "qublk service explain pg | grep 'has old mounted at /srv/files'");
        await UntilAsync(Client, $"qublk service explain pg | grep 'would use {Former}'");
        await Alpha.DoAsync("umount /srv/files");
        await Beta.DoAsync($"rm {Former} && systemctl daemon-reload");
        await RunsOnAsync(Alpha);
    }

    private Task<string> AStaleSignatureIsRefusedAsync() => Alpha.DoAsync("""
        qublk volume create two --size 16M && qublk volume attach two && d=/run/qublk/devices/two &&
        mkfs.ext4 -q $d && qublk service permit /srv/two && perl -e 'open D, "+<", shift; seek D, 446, 0;
            print D pack "x4 C x3 V V x48 n", 0x83, 256, 256, 0x55AA' $d &&
        qublk service create two --volume two:/srv/two 2>&1 | grep 'a partition table'
        """);
}
