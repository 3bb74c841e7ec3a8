using System.Text.Json;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi.Kubernetes;
using Ublk.Uring;
using Ublk.Wire;

namespace Ublk.Csi.Daemons;

internal sealed record GroupDisk(string Path, string? Name, string? Class);

/// <summary>An entry of the chart's value daemon.groups.</summary>
/// <param name="UseDataDir">Whether the data directory stores replicas; null leaves that as it is.</param>
internal sealed record NodeGroup(
    Dictionary<string, string>? NodeSelector = null, Dictionary<string, JsonElement>? Settings = null,
    GroupDisk[]? Disks = null, bool? UseDataDir = null)
{
    private const string KeepFree = "QUBLK_KEEP_FREE";

    // By default, the kubelet evicts pods when less than 15% of its images' filesystem is free.
    private const string KubeletReserve = "15%";

    private static readonly Backoff s_backoff = new(TimeSpan.FromSeconds(1), TimeSpan.FromMinutes(1));

    /// <summary>The first group that selects a Node; an empty one if none does.</summary>
    public static async Task<NodeGroup> FindAsync(
        string json, string host, KubeClient api, ILogger log, TimeProvider time, CancellationToken ending)
    {
        NodeGroup[] groups = Parse(json);
        if (groups.Length == 0)
        {
            return new NodeGroup();
        }

        var failures = new FailureLog(log, "the daemon waits for the labels of its Node");
        KubeNode node = await new Retry(s_backoff.First, time) { OnFailure = failures.Tell }.CallAsync(
            async () => await api.GetAsync(KubeKind.Nodes, host, ending) ??
                throw new KubeException(null, $"there is no Node {host}"),
            failure => failure is KubeException, ending);
        return Array.Find(groups, group => node.HasLabels(group.NodeSelector ?? [])) ?? new();
    }

    public bool StoresNothing() => this is { UseDataDir: false, Disks: null or [] };

    /// <summary>Puts the settings into the environment, which the daemon inherits.</summary>
    public void ExportSettings()
    {
        foreach ((string name, JsonElement value) in Settings ?? [])
        {
            string variable = $"QUBLK_{name.ToUpperInvariant().Replace('-', '_')}";
            Environment.SetEnvironmentVariable(variable, value.ToString());
        }

        if (Environment.GetEnvironmentVariable(KeepFree) is null && IsKubelets(PodFiles.Data))
        {
            Environment.SetEnvironmentVariable(KeepFree, KubeletReserve);
        }
    }

    /// <summary>
    /// Gives the node the group's disks, and ends when it has them. So an operator can still drain one.
    /// </summary>
    public Task SetUpDisksAsync(
        AdminClient daemon, ILogger log, TimeProvider time, CancellationToken ending)
    {
        var failures = new FailureLog(log, "the node lacks the disks of its group");
        return new Retry(s_backoff, time) { OnFailure = failures.Tell }.CallAsync(
            async () =>
            {
                NodeView node = await OwnNode.WaitAsync(daemon, needsLeader: true, failures, time, ending);

                // Each is tried, also if another one fails.
                await Task.WhenAll([
                    SetDataDirAsync(daemon, node, ending),
                    .. (Disks ?? []).Select(disk => AddAsync(daemon, node, disk, ending))]);
            },
            failure => ExitCodes.Of(failure) is not null, ending);
    }

    /// <summary>Ends when the node has no disk. A replica stays until another node can take it.</summary>
    public static Task GiveUpDisksAsync(
        AdminClient daemon, ILogger log, TimeProvider time, CancellationToken ending)
    {
        var failures = new FailureLog(log, "the node still has disks");
        return new Retry(s_backoff, time) { OnFailure = failures.Tell }.CallAsync(
            async () =>
            {
                NodeView node = await OwnNode.WaitAsync(daemon, needsLeader: true, failures, time, ending);
                await Task.WhenAll(node.AllDisks().Select(disk => GiveUpAsync(daemon, disk, ending)));
            },
            failure => ExitCodes.Of(failure) is not null, ending);
    }

    private static async Task GiveUpAsync(AdminClient daemon, DiskView disk, CancellationToken ended)
    {
        if (disk.Replicas > 0)
        {
            _ = await daemon.CallAsync(DiskApi.DrainDisk.For(disk.Node, disk.Name), new(), ended);
            throw new CommandException(
                ExitCode.Busy, $"its disk {disk.Name} still has replicas", "see 'qublk job list'");
        }

        await daemon.CallAsync(DiskApi.RemoveDisk.For(disk.Node, disk.Name), ended);
    }

    private static NodeGroup[] Parse(string json)
    {
        try
        {
            return JsonSerializer.Deserialize(json, KubeJson.Default.NodeGroupArray) ?? [];
        }
        catch (JsonException wrong)
        {
            throw new CommandException(ExitCode.Usage, $"--groups is no list of groups: {wrong.Message}");
        }
    }

    // The kubelet mounts /etc/hosts from its own directory.
    private static bool IsKubelets(string path) =>
        PathStatus.DeviceOf(path) == PathStatus.DeviceOf("/etc/hosts");

    private static async Task AddAsync(
        AdminClient daemon, NodeView node, GroupDisk disk, CancellationToken ended)
    {
        DiskRequest request =
            DiskRequest.Checked(new() { Path = disk.Path, Name = disk.Name, Class = disk.Class });
        if (node.AllDisks().Any(
            one => one.Path == request.Path && (one.IsDraining || one.Class == (disk.Class ?? one.Class))))
        {
            return;
        }

        if (IsKubelets(disk.Path))
        {
            throw new CommandException(ExitCode.Busy, $"{disk.Path} is on the kubelet's filesystem",
                "mount a disk there, and then delete this pod");
        }

        _ = await daemon.CallAsync(DiskApi.AddDisk, request, ended);
    }

    private async Task SetDataDirAsync(AdminClient daemon, NodeView node, CancellationToken ended)
    {
        DiskView? data = node.DiskOf(DiskRecord.FirstName);
        if (UseDataDir == true && data is null)
        {
            _ = await daemon.CallAsync(DiskApi.AddDisk, new() { Path = PodFiles.Data }, ended);
        }
        else if (UseDataDir == false && data is not null)
        {
            await GiveUpAsync(daemon, data, ended);
        }
    }
}
