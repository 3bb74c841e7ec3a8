using System.Security.Cryptography;
using Ublk.Csi.Protocol;
using Xunit;
using static Ublk.Tests.Cluster.Containers.CsiCalls;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>Calls a node plugin as a kubelet does, for the volume db.</summary>
internal sealed class Kubelet(TestHost host, string root, string socket)
{
    private readonly string _staged = $"{root}/plugins/kubernetes.io/csi/qublk.csi/db/globalmount";

    public VolumeCapability Use { get; init; } = Files;

    /// <summary>The second pod must read what the first has written. Returns a refusal.</summary>
    public async Task<string?> RunTwoPodsAsync()
    {
        byte[] written = RandomNumberGenerator.GetBytes(8192);
        if (await StartPodAsync("first") is { } refusal)
        {
            return refusal;
        }

        await File.WriteAllBytesAsync(FileOf("first"), written);
        await EndPodAsync("first");
        Assert.Null(await StartPodAsync("second"));
        AreSame(
            written, File.Exists(FileOf("second")) ? await File.ReadAllBytesAsync(FileOf("second")) : []);
        await EndPodAsync("second");
        return null;
    }

    public Task<string?> PublishAsync(string pod, VolumeCapability use)
    {
        _ = Directory.CreateDirectory(Path.GetDirectoryName(TargetOf(pod))!);
        return CallAsync(socket, new NodePublishVolumeRequest
        {
            VolumeId = "db", StagingTargetPath = _staged, TargetPath = TargetOf(pod),
            VolumeCapability = use,
        });
    }

    public string TargetOf(string pod) => $"{root}/pods/{pod}/volumes/kubernetes.io~csi/db/mount";

    public string FileOf(string pod) => host.Reach($"{TargetOf(pod)}/file");

    public async Task<string?> StartPodAsync(string pod)
    {
        _ = Directory.CreateDirectory(_staged);
        var stage = new NodeStageVolumeRequest
        {
            VolumeId = "db", StagingTargetPath = _staged, VolumeCapability = Use,
        };
        string? refusal = await CallAsync(socket, stage) ?? await PublishAsync(pod, Use);
        if (refusal is null)
        {
            // A container engine makes a directory that is missing.
            _ = Directory.CreateDirectory(TargetOf(pod));
        }

        return refusal;
    }

    public async Task EndPodAsync(string pod)
    {
        Assert.Null(await CallAsync(
            socket, new NodeUnpublishVolumeRequest { VolumeId = "db", TargetPath = TargetOf(pod) }));
        Assert.Null(await CallAsync(
            socket, new NodeUnstageVolumeRequest { VolumeId = "db", StagingTargetPath = _staged }));
    }
}
