using System.Collections.Concurrent;
using Grpc.Core;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Csi.Mounting;

/// <summary>Brings volumes to this node and away. It never takes one from another node.</summary>
/// <param name="node">This node's name in the cluster.</param>
internal sealed class VolumeAttacher(AdminClient daemon, string node, TimeProvider time)
{
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(250);

    // The first failure comes early, because its event tells what the pod waits for. The next ones come late,
    // though within the kubelet's two minutes, because it doubles its pause after each.
    private static readonly TimeSpan s_firstLimit = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(100);

    // For udev, which opens a device after its last user has closed it.
    private static readonly TimeSpan s_closeLimit = TimeSpan.FromSeconds(5);

    private readonly ConcurrentDictionary<string, bool> _waited = new(StringComparer.Ordinal);

    public bool IsHere(VolumeView volume) => SharerOf(volume) is not null || HolderOf(volume) == node;

    /// <summary>The volume's device on this node; null if it has none now.</summary>
    public string? DeviceOf(VolumeView volume) =>
        SharerOf(volume)?.Device ?? (HolderOf(volume) == node ? volume.Attachment!.Device : null);

    /// <summary>Returns when the volume has a device here, and so its former writer is fenced.</summary>
    public async Task<VolumeView> AttachAsync(VolumeView volume, bool isShared, CancellationToken ended)
    {
        TimeSpan limit = _waited.ContainsKey(volume.Name) ? s_limit : s_firstLimit;
        for (long began = time.GetTimestamp(); DeviceOf(volume) is null;)
        {
            if (time.GetElapsedTime(began) > limit)
            {
                _waited[volume.Name] = true;
                throw await ObstacleAsync(volume, ended);
            }

            volume = await TryAsync(volume, isShared, ended) ?? await LookAgainAsync(volume.Name, ended);
        }

        _ = _waited.TryRemove(volume.Name, out _);
        return volume;
    }

    /// <summary>Does nothing if another node has the volume by now.</summary>
    public async Task DetachAsync(string name, CancellationToken ended)
    {
        try
        {
            await new Retry(s_pause, time) { Limit = s_closeLimit }.CallAsync(
                () => DetachOnceAsync(name, ended),
                busy => busy is CommandException { Code: ExitCode.Busy, Reason: not Reasons.OtherHolder },
                ended);
        }
        catch (CommandException gone) when (
            gone.Code == ExitCode.NotFound || gone.Reason == Reasons.OtherHolder)
        {
            // This node does not have it.
        }
    }

    private async Task DetachOnceAsync(string name, CancellationToken ended)
    {
        if (SharerOf(await daemon.VolumeAsync(name, ended)) is not null)
        {
            _ = await daemon.CallAsync(VolumeApi.UnshareVolume.For(name), new(node), ended);
        }
        else
        {
            _ = await daemon.CallAsync(VolumeApi.DetachVolume.For(name), new() { Holder = node }, ended);
        }
    }

    // A job's attachment has no frontend, and makes way.
    private static string? HolderOf(VolumeView volume) =>
        volume.Attachment is { Requested: { } asked } held && asked.HasFrontends() ? held.Node : null;

    private SharerView? SharerOf(VolumeView volume)
    {
        if (volume.Sharing is not { } both)
        {
            return null;
        }

        if (both.Source.Node == node)
        {
            return both.Source;
        }

        return both.Destination.Node == node ? both.Destination : null;
    }

    // Null if there is nothing to do but wait.
    private async Task<VolumeView?> TryAsync(VolumeView volume, bool isShared, CancellationToken ended)
    {
        try
        {
            if (HolderOf(volume) is null)
            {
                return await daemon.CallAsync(
                    VolumeApi.AttachVolume.For(volume.Name), new() { Ublk = true }, ended);
            }

            if (isShared && !IsHere(volume) && volume.Sharing is null)
            {
                return await daemon.CallAsync(VolumeApi.ShareVolume.For(volume.Name), new(node), ended);
            }

            return null;
        }
        catch (CommandException taken) when (taken.Reason == Reasons.Attached)
        {
            return null;
        }
    }

    private async Task<VolumeView> LookAgainAsync(string name, CancellationToken ended)
    {
        await Task.Delay(s_pause, time, ended);
        return await daemon.VolumeAsync(name, ended);
    }

    private async Task<RpcException> ObstacleAsync(VolumeView volume, CancellationToken ended)
    {
        string trouble = volume.IsWell() ? "" : $". {(await daemon.ConditionAsync(volume, ended)).Message}";
        string holders = volume.Sharing is { } both ? $"nodes {both.Source.Node} and {both.Destination.Node}"
            : $"node {HolderOf(volume)}";
        return IsHere(volume) || HolderOf(volume) is null
            ? CsiErrors.Fail(StatusCode.Unavailable, $"volume {volume.Name} has no device on node {node}; " +
                $"see 'qublk volume explain {volume.Name}'{trouble}")
            : CsiErrors.Fail(StatusCode.FailedPrecondition, $"volume {volume.Name} is in use on {holders}; " +
                $"it comes to node {node} when a pod there has ended{trouble}");
    }
}
