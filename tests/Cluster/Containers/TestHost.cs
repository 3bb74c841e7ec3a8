using System.Diagnostics;
using System.Runtime.InteropServices;
using Ublk.Testing;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>
/// A host with block devices, and daemons in containers. It is a mount namespace, which would keep the
/// disks of other tests mounted, so its tests run <see cref="Alone"/>. Needs root.
/// </summary>
internal sealed class TestHost : IAsyncDisposable
{
    private static readonly string s_scripts = $"{Checkout.Root}/tests/Cluster/Containers";

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-host-");
    private readonly List<Process> _started = [];
    private readonly Process _namespace;

    private TestHost() => _namespace =
        new TestProcess("unshare", "--mount", "--propagation", "private", $"{s_scripts}/host", Folder)
        {
            SharesError = true,
        }.Start();

    /// <summary>For the test's files. Containers do not see it.</summary>
    public string Folder => _directory.FullName;

    private string[] Enter => ["nsenter", $"--mount=/proc/{_namespace.Id}/ns/mnt"];

    public static async Task RunAsync(int nodes, Func<TestHost, TestCluster, Task> test)
    {
        await using var host = new TestHost();
        await Wait.UntilAsync(() => File.Exists($"{host.Folder}/nbd/netlink"));
        await using TestCluster cluster = await TestCluster.StartAsync(nodes, set: node =>
        {
            node.Settings["container"] = "1";
            node.Settings["nbd_driver"] = $"{host.Folder}/nbd";
            node.Program = host.Container(node, node.Name, $"{host.Folder}/nbd");
        });
        await cluster.GuardAsync(() => test(host, cluster));
    }

    /// <summary>The path by which the test reaches one of the host's.</summary>
    public string Reach(string path) => $"/proc/{_namespace.Id}/root{path}";

    /// <summary>The root directory of a container.</summary>
    public string LayerOf(string container) => $"{Folder}/layers/{container}";

    /// <summary>The command that starts the program in a container, which sees a node's files.</summary>
    /// <param name="volumes">Further directories of the host, each as PATH or SOURCE:TARGET.</param>
    public string[] Container(TestNode node, string name, params string[] volumes) =>
    [
        .. Enter, "unshare", "--mount", "--propagation", "unchanged", $"{s_scripts}/container", LayerOf(name),
        Path.GetFullPath($"{RuntimeEnvironment.GetRuntimeDirectory()}/../../.."),
        Path.GetDirectoryName(Path.GetFullPath(Qublk.Command[^1]))!, Path.GetDirectoryName(node.Run)!,
        .. volumes, "--", .. Qublk.Command[..^1], Path.GetFullPath(Qublk.Command[^1]),
    ];

    /// <summary>Starts a program that uses a node's daemon and log. It ends with the host.</summary>
    public Process Start(TestNode node, string[] program, params string[] verb)
    {
        (string[] daemon, node.Program) = (node.Program, program);
        _started.Add(node.Spawn(verb));
        node.Program = daemon;
        return _started[^1];
    }

    /// <summary>Runs a tool of the host, asserts success, and returns its output.</summary>
    public async Task<string> DoAsync(params string[] command) =>
        (await new TestProcess([.. Enter, .. command]).RunAsync()).Done().Output.Trim();

    public async ValueTask DisposeAsync()
    {
        _started.ForEach(process => process.Kill());
        _namespace.StandardInput.Close();
        foreach (Process process in _started.Append(_namespace))
        {
            await process.WaitForExitAsync().WaitAsync(Wait.Limit);
            process.Dispose();
        }

        _directory.Delete(recursive: true);
    }
}
