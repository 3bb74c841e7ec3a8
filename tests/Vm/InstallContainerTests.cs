using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Vm;

/// <summary>
/// docs/get-started/container.md, typed word by word into a Debian host with a container engine.
/// </summary>
[Trait("Kind", "Delivery")]
public sealed class InstallContainerTests : IDisposable
{
    private const string Version = "1.0.0";
    private const string Written = "/mnt/written";
    private const string Verify = $"(cd {Written} && sha256sum --quiet --check sums)";

    private readonly InstallLab _lab = new("get-started/container.md");

    public static TheoryData<string> Engines => Thoroughness.IsFull ? ["podman", "docker"] : ["podman"];

    [Theory]
    [MemberData(nameof(Engines))]
    public async Task TheImageServesDevicesAndNbdAndIsAClient(string engine)
    {
        await InstallLab.RunAsync(Path.Combine(Checkout.Root, "eng", "image"),
            "--binary", InstallLab.Program, "--version", Version, "--output", _lab.Files);
        await _lab.BootAsync(["alpha"], "podman,crun,docker.io,docker-cli");
        InstallHost host = _lab.Hosts[0];
        _lab.Placeholders["VERSION"] = Version;
        _lab.Placeholders["podman"] = engine;

        await _lab.FollowAsync("Load the image");
        await _lab.FollowAsync("Run the daemon");
        await _lab.FollowAsync("Use a device on the host");

        string daemon = $"{engine} inspect --type container --format '{{{{.State.Pid}}}}' qublk";
        string before = await host.DoAsync(daemon);
        await InstallLab.StartWriterAsync(host, Written);
        await _lab.FollowAsync("Restart and upgrade");
        await InstallLab.AwaitWritesAsync(host, Written);
        string after = await host.DoAsync(daemon);
        Assert.NotEqual(before, after, StringComparer.Ordinal);
        await host.DoAsync($"kill -KILL {after}");
        await InstallLab.AwaitWritesAsync(host, Written);
        await InstallLab.StopWriterAsync(host);

        await _lab.FollowAsync("Stop the daemon");
        await _lab.FollowAsync("Run a daemon without devices");

        // The kernel connects no NBD device that is open, and udev opens each new one.
        await host.DoAsync("apt install -y nbd-client && modprobe nbd && udevadm settle && " +
            "nbd-client -unix /run/qublk/volumes/db.nbd /dev/nbd0 -block-size 4096 && " +
            $"mount /dev/nbd0 /mnt && {Verify} && umount /mnt");
        await _lab.FollowAsync("Run the client");
        await _lab.FollowAsync("Run the client elsewhere");
        _lab.AssertFinished();
    }

    public void Dispose() => _lab.Dispose();
}
