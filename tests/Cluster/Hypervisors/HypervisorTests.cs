using Ublk.Testing;
using Ublk.Tests.Cluster.Safeguards;
using Xunit;

namespace Ublk.Tests.Cluster.Hypervisors;

/// <summary>
/// QEMU, libvirt and the Proxmox VE plugin on NBD and vhost-user. The scripts beside this file do the work,
/// so that the VM scenario "hypervisors" can do the same on ublk devices.
/// </summary>
[Trait("Kind", "Long")]
public sealed class HypervisorTests : IDisposable
{
    private const UnixFileMode Open = (UnixFileMode)0b111_101_101;

    private static readonly string s_scripts = Path.Combine(Checkout.Root, "tests", "Cluster", "Hypervisors");

    private readonly string _work = Directory.CreateTempSubdirectory("ublk-hypervisor-").FullName;

    public HypervisorTests()
    {
        // QEMU runs as another user under libvirt.
        File.SetUnixFileMode(_work, Open);
        _ = ShellScript.Write(
            Path.Combine(_work, "qublk"), $"exec '{string.Join("' '", Qublk.Command)}' \"$@\"");
    }

    [Theory]
    [InlineData("nbd")]
    [InlineData("vhost-user")]
    public async Task QemuMigratesAGuestThereAndBack(string frontend)
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(
            () => PythonAsync("qemu_migration.py", frontend, cluster.Nodes.Select(DirectoryOf)));
    }

    [Theory]
    [InlineData("nbd")]
    [InlineData("vhost-user")]
    [Trait("Kind", "Delivery")]
    public async Task VirshStartsMigratesAndDestroysAGuest(string frontend)
    {
        Assert.SkipUnless(Signals.IsRoot, "namespaces and libvirtd need root");
        await using TestCluster cluster = await TestCluster.StartAsync(isApart: true, set: node =>
        {
            // The guest's socket has the same path on every host, so each needs its own /var/lib.
            string own = Directory.CreateDirectory(Path.Combine(DirectoryOf(node), "lib")).FullName;
            node.Program =
            [
                "unshare", "--mount", "--propagation", "slave",
                "sh", "-c", "mount --bind \"$0\" /var/lib && exec \"$@\"", own, .. Qublk.Command,
            ];
        });
        await cluster.GuardAsync(() => PythonAsync("libvirt_migration.py", frontend, cluster.Nodes.Select(
            (node, i) => $"{DirectoryOf(node)},{cluster.Network.SpaceOf(i).Name}")));
    }

    [Theory]
    [InlineData("ext4")]
    [InlineData("xfs")]
    public Task TheProxmoxPluginMakesDisksFollowTheirGuest(string filesystem) =>
        Trials.OnDisksAsync(3, filesystem, cluster => ProxmoxAsync(cluster, "guests"));

    [Fact]
    public Task TheProxmoxPluginCopiesDisksOnExt4() =>
        Trials.OnDisksAsync(3, "ext4", cluster => ProxmoxAsync(cluster, "snapshots", "streams", "jobs"));

    [Fact]
    public Task TheProxmoxPluginLeavesNoDiskToTheNextGuest() =>
        Trials.OnDisksAsync(3, "ext4", cluster => ProxmoxAsync(cluster, "leftovers"));

    [Fact]
    public Task TheProxmoxPluginSharesBlocksOnXfs() =>
        Trials.OnDisksAsync(3, "xfs", cluster => ProxmoxAsync(cluster, "snapshots", "reflinks", "options"));

    [Fact]
    public Task TheProxmoxPluginCopesWithLittleSpaceAndAFrozenDaemon() =>
        Trials.OnDisksAsync(3, "ext4", cluster => ProxmoxAsync(cluster, "space", "frozen"), "16M");

    [Theory]
    [InlineData("", "\"r|^/dev/ublkb|\", \"r|^/dev/nbd|\"")]
    [InlineData("filter=r|^/dev/ublkb|", "does not hide /dev/nbd")]
    [InlineData("filter=[r|^/dev/ublkb|,r|^/dev/nbd|]", "")]
    [InlineData("use_devicesfile=1", "")]
    public async Task ThePackageWarnsUnlessLvmIgnoresBothKindsOfDevice(string settings, string warning)
    {
        string said = await RunAsync(
        [
            "sh", "-c", "given=$1; lvmconfig() { echo \"$given\"; }; . \"$0\"; report_lvm 2>&1",
            Path.Combine(Checkout.Root, "deploy", "package", "functions.sh"), settings,
        ]);
        Assert.Contains(warning, said, StringComparison.Ordinal);
        Assert.Equal(warning.Length == 0, said.Length == 0);
    }

    [Fact]
    public async Task ProxmoxGrowsACloudImageToATebibyte()
    {
        // The images are sparse, so the disk only has to promise the room.
        Assert.SkipUnless(Signals.IsRoot, "disks in memory need root");
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1, diskMebibytes: 2 << 20);
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "fast.vm-100-disk-0", "--size", "3584M");
            await cluster.Alpha.DoAsync("volume", "resize", "fast.vm-100-disk-0", "32G");
            _ = await RunAsync(
            [
                "env", $"QUBLK_RUN_DIR={cluster.Alpha.Run}", "perl", $"-I{s_scripts}",
                $"-I{Checkout.Root}/deploy/proxmox", "-mProxmoxStandIn", "-mQublkPlugin", "-e",
                """
                my $plugin = 'PVE::Storage::Custom::QublkPlugin';
                $plugin->volume_resize({}, 'fast', 'vm-100-disk-0', 1 << 40);
                """,
            ]);
            Assert.Equal(1L << 40, (await cluster.Alpha.VolumeAsync("fast.vm-100-disk-0"))!.Value
                .GetProperty("sizeBytes").GetInt64());
        });
    }

    [Theory]
    [InlineData("+107:+108", "108")]
    [InlineData("root:root", "0")]
    [InlineData("64055:109", "109")]
    public async Task TheLibvirtHookReadsLabelsAsTheyAreTyped(string label, string group) => Assert.Equal(
        group, (await RunAsync(
        [
            "/usr/bin/python3", "-Bc",
            "import runpy, sys; print(runpy.run_path(sys.argv[1])['group_of'](sys.argv[2]))",
            Path.Combine(Checkout.Root, "deploy", "libvirt", "qublk"), label,
        ])).Trim());

    [Theory]
    [InlineData("ublk", "cache='unsafe'", "arrives", "would lose writes")]
    [InlineData("ublk", "cache='unsafe'", "starts", "volume attach")]
    [InlineData("ublk", "cache='writeback'", "arrives", "volume share")]
    [InlineData("ublk", "", "starts", "volume attach")]
    [InlineData("nbd", "cache='unsafe'", "arrives", "volume share")]
    public async Task TheLibvirtHookRefusesOnlyACacheThatAMigrationLeavesBehind(
        string frontend, string cache, string occasion, string outcome)
    {
        const string Script = """
            import pathlib, runpy, sys
            from xml.dom import minidom
            folder, work, frontend, cache, occasion = sys.argv[1:]
            hook = runpy.run_path(f'{folder}/qublk')
            text = pathlib.Path(f'{folder}/guest-{frontend}.xml').read_text().replace("cache='none'", cache)
            [disk] = hook['disks_of'](minidom.parseString(text))
            hook['prepare'].__globals__.update(
                SOCKETS=pathlib.Path(work), qublk=lambda *words: print(*words) or {'attachment': {'id': 1}})
            try:
                hook['prepare'](disk, 'beta', occasion == 'arrives')
            except hook['Failure'] as refusal:
                print(refusal)
            """;
        string folder = Path.Combine(Checkout.Root, "deploy", "libvirt");
        string said = await RunAsync(
            ["/usr/bin/python3", "-Bc", Script, folder, _work, frontend, cache, occasion]);
        Assert.Contains(outcome, said, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("fast.vm-100-disk-0", "ublkb1p2", true)]
    [InlineData("fast.vm-100-disk-0", "ublkb10", false)]
    [InlineData("fast.base-100-disk-0", "ublkb1", true)]
    [InlineData("guest-disk", "ublkb1", true)]
    [InlineData("arriving", "ublkb1", true)]
    [InlineData("guest", "ublkb1", false)]
    public async Task UdevTellsTheDisksOfGuestsFromTheHostsOwn(string volume, string device, bool isGuests)
    {
        string In(string directory, string file) =>
            Path.Combine(Directory.CreateDirectory(Path.Combine(_work, directory)).FullName, file);
        string deploy = Path.Combine(Checkout.Root, "deploy");
        File.Copy(Path.Combine(deploy, "libvirt", "guest-ublk.xml"), In("etc/libvirt/qemu", "guest.xml"));
        await File.WriteAllTextAsync(
            In("run/libvirt/qublk-claims", "new.json"), """{"libvirtd": 1, "volumes": ["arriving"]}""",
            TestContext.Current.CancellationToken);
        await File.Create(In("run/qublk/volumes", $"{volume}.counters")).DisposeAsync();

        // A guest's link comes late: when the script first pauses.
        string sleep = ShellScript.Write(
            In("", "sleep"), $"ln -sf /dev/ublkb1 '{In("run/qublk/devices", volume)}'");
        if (!isGuests)
        {
            _ = await RunAsync([sleep]);
        }

        string script = Path.Combine(deploy, "udev", "qublk-is-guest");
        string said = await RunAsync(["sh", "-c", "\"$@\"; echo $?", "sh", script, device, _work]);
        Assert.Equal(isGuests ? "0" : "1", said.Trim());
    }

    /// <summary>The libvirt hook relies on this: QEMU must be able to connect again.</summary>
    [Fact]
    public async Task ASocketInASetgidDirectoryIsOpenToItsGroupAfterARestart()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            string socket = Path.Combine(_work, "db.nbd");
            await node.DoAsync("volume", "create", "db", "--size", "8M");
            await node.DoAsync("volume", "attach", "db", "--nbd", socket);
            UnixFileMode usual = File.GetUnixFileMode(socket);

            File.SetUnixFileMode(_work, Open | UnixFileMode.SetGroup);
            await node.TerminateAsync();
            await node.StartAsync();
            await TestCluster.UntilServedAsync(node, "db", node);
            Assert.Equal(usual | UnixFileMode.GroupWrite, File.GetUnixFileMode(socket));
        });
    }

    [Fact]
    [Trait("Kind", "Delivery")]
    public async Task TheProxmoxPackageHoldsThePluginAndPassesLintian()
    {
        string package = await RunAsync(
            [Path.Combine(Checkout.Root, "eng", "package-proxmox"), "--version", "1.0", "--output", _work]);
        Assert.Contains(
            "./usr/share/perl5/PVE/Storage/Custom/QublkPlugin.pm",
            await RunAsync(["dpkg-deb", "--contents", package.Trim()]));
        await RunAsync(["lintian", "--fail-on", "error,warning", package.Trim()]);
    }

    public void Dispose() => Directory.Delete(_work, recursive: true);

    private static string DirectoryOf(TestNode node) => Path.GetDirectoryName(node.Run)!;

    private Task<string> ProxmoxAsync(TestCluster cluster, params string[] parts) => RunAsync(
    [
        "perl", "-T", Path.Combine(s_scripts, "proxmox.t"), "nbd",
        .. cluster.Nodes.Select(node => node.Run), $"{cluster.Beta.ProcessId}", .. parts,
    ]);

    private Task<string> PythonAsync(string script, string frontend, IEnumerable<string> nodes) =>
        RunAsync(["/usr/bin/python3", "-B", Path.Combine(s_scripts, script), frontend, _work, .. nodes]);

    private async Task<string> RunAsync(string[] command)
    {
        // Perl's taint mode refuses a PATH with a directory that anybody can write to, as a user's may have.
        string dotnet = Path.GetFullPath(
            Path.Combine(Path.GetDirectoryName(typeof(object).Assembly.Location)!, "..", "..", ".."));
        var variables = new Dictionary<string, string>(StringComparer.Ordinal)
        {
            ["PATH"] = $"{_work}:/usr/sbin:/usr/bin:/sbin:/bin:{dotnet}",
        };
        Outcome outcome = (await Qublk.SlowProgramAsync(variables, command)).Done();
        TestContext.Current.TestOutputHelper?.WriteLine(outcome.Output);
        return outcome.Output;
    }
}
