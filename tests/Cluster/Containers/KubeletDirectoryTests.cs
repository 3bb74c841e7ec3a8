using System.Diagnostics;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Cluster.Containers.CsiCalls;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>The node plugin runs in a container, and the test plays the kubelet.</summary>
[Collection(nameof(Alone))]
public sealed class KubeletDirectoryTests
{
    private const string Usual = "/var/lib/kubelet";

    [Fact]
    public Task APodGetsItsVolumeOrDoesNotStart() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        string real = $"{host.Folder}/kubelet";
        _ = Directory.CreateDirectory($"{real}/pods");
        _ = Directory.CreateDirectory($"{real}/plugins_registry");
        await host.DoAsync("mount", "--bind", "--make-shared", real, real);
        await alpha.ProvisionAsync("db", Files);

        // Where the usual directory is a link, as with MicroK8s, the container gets the link's target there.
        Kubelet linked = await StartAsync("linked", $"{real}:{Usual}", "--kubelet", Usual);
        string advice = $"kubeletDir (the option --kubelet) to {real}";
        Assert.EndsWith(advice, await linked.RunTwoPodsAsync());
        Assert.EndsWith(advice, await linked.PublishAsync("unstaged", Files));
        Assert.EndsWith(advice, await linked.PublishAsync("raw", Blocks));

        Kubelet blind = await StartAsync("blind", $"{real}:{Usual}");
        Assert.Contains("does not see the directory", await blind.RunTwoPodsAsync());
        Assert.Null((await alpha.VolumeAsync("db"))!.Value.Member("attachment"));

        Kubelet right = await StartAsync("right", real, "--kubelet", real);
        Assert.Null(await right.RunTwoPodsAsync());

        async Task<Kubelet> StartAsync(string name, string volume, params string[] options)
        {
            string socket = $"{alpha.Run}/{name}.sock";
            File.Delete($"{real}/plugins_registry/qublk.csi.sock");
            _ = host.Start(
                alpha, host.Container(alpha, name, volume),
                ["csi", "node", "--endpoint", socket, .. options]);
            await alpha.UntilLoggedAsync($"listens at {socket}");
            return new Kubelet(host, real, socket);
        }
    });

    [Fact]
    public Task ADirectoryWithoutAKubeletIsReported() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        Process unused = host.Start(alpha, Qublk.Command, "csi", "node", "--kubelet", host.Folder);
        await Wait.UntilAsync(() => unused.HasExited || Directory.Exists($"{host.Folder}/plugins"));
        Assert.Contains($"{host.Folder} is not the kubelet's directory", alpha.ReadLog());
        Assert.Equal(5, unused.ExitCode);

        _ = Directory.CreateDirectory($"{host.Folder}/pods");
        _ = host.Start(alpha, Qublk.Command, "csi", "node", "--kubelet", host.Folder);
        await alpha.UntilLoggedAsync($"no kubelet has found it in {host.Folder}");
    });
}
