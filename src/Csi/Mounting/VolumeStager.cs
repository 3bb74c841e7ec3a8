using Grpc.Core;
using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Csi.Mounting;

/// <summary>
/// Makes a volume usable on this node: attaches, decrypts, formats, checks and mounts it. It keeps no state,
/// so each call finishes what an interrupted one has begun. One call at a time for a volume.
/// </summary>
internal sealed class VolumeStager(
    AdminClient daemon, VolumeAttacher attacher, FilesystemChecker checker, SystemPrograms programs,
    ILogger log)
{
    // The text of EUCLEAN. Other errors of a mount may come from a wrong type, and a repair would then harm.
    private const string Damaged = "Structure needs cleaning";

    /// <summary>The device that a volume's users get; null if the volume has none on this node.</summary>
    public string? DeviceOf(VolumeView volume)
    {
        if (attacher.DeviceOf(volume) is not { } device)
        {
            return null;
        }

        if (LuksOf(volume) is not { } luks)
        {
            return device;
        }

        return luks.IsOver(device) ? luks.Device : null;
    }

    public LuksMapping? LuksOf(VolumeView volume) =>
        volume.Label(DriverNames.EncryptionLabel) is null ? null : new(volume.Name, programs);

    /// <summary>Whether a mount shows a device, or the filesystem on it, and that still works.</summary>
    public static bool Shows(Mount mount, string device) => PathStatus.BlockDeviceAt(device) is { } number &&
        (PathStatus.BlockDeviceAt(mount.Target) == number || (mount.Device == number && mount.Works()));

    /// <returns>The device that the volume's users get.</returns>
    public async Task<string> StageAsync(
        string name, string path, VolumeUse use, IReadOnlyDictionary<string, string> secrets,
        CancellationToken ended)
    {
        VolumeView before = await daemon.VolumeAsync(name, ended);
        VolumeView volume = await attacher.AttachAsync(before, use.IsShared, ended);
        try
        {
            return await PrepareAsync(volume, path, use, secrets, ended);
        }
        catch (Exception failure) when (!attacher.IsHere(before) && CsiErrors.StatusOf(failure) is not null)
        {
            // The kubelet does not unstage what has failed for good.
            await UnstageAsync(name, path, CancellationToken.None)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }

    public async Task UnstageAsync(string name, string path, CancellationToken ended)
    {
        _ = await UnmountAsync(name, path, ended);
        await new LuksMapping(name, programs).CloseAsync();
        await attacher.DetachAsync(name, ended);
    }

    /// <summary>Lets a mounted filesystem fill its device.</summary>
    public Task GrowAsync(Mount mount, string device) => programs.RunAsync(
        mount.Type == VolumeUse.Xfs ? ["xfs_growfs", "-d", mount.Target] : ["resize2fs", device]);

    // Returns the volume if this has counted a failure of its filesystem. The loss of the device is none.
    private async Task<VolumeView?> UnmountAsync(string name, string path, CancellationToken ended)
    {
        string? failed = Mount.At(path) is { } mount && !mount.Works() ? mount.Device : null;
        await Mount.RemoveEverywhereAsync(path, programs);
        if (failed is not null && await CsiErrors.FindAsync(daemon.VolumeAsync(name, ended)) is { } volume &&
            DeviceOf(volume) is { } device && PathStatus.BlockDeviceAt(device) == failed)
        {
            return await checker.NoteFailureAsync(volume, ended);
        }

        return null;
    }

    private async Task<string> PrepareAsync(
        VolumeView volume, string path, VolumeUse use, IReadOnlyDictionary<string, string> secrets,
        CancellationToken ended)
    {
        // While it is open, its number cannot pass to another volume, even if this node loses the volume.
        string raw = attacher.DeviceOf(volume)!;
        using FileHandle pinned = FileHandle.Open(raw, FileAccess.Read);
        volume = await daemon.VolumeAsync(volume.Name, ended);
        if (attacher.DeviceOf(volume) != raw)
        {
            throw CsiErrors.Fail(
                StatusCode.Unavailable, $"volume {volume.Name} has left this node meanwhile");
        }

        LuksMapping? luks = LuksOf(volume);
        string device = luks?.Device ?? raw;
        if (Mount.At(path) is { } staged && Shows(staged, device) && DeviceOf(volume) is not null)
        {
            return staged.Type == use.Filesystem ? device : throw CsiErrors.Fail(
                StatusCode.AlreadyExists, $"volume {volume.Name} is staged with {staged.Type} already");
        }

        if (await UnmountAsync(volume.Name, path, ended) is { } noted)
        {
            volume = volume with { Labels = noted.Labels };
        }

        // A permit that is claimed and not used would later format what an operator has written meanwhile.
        if (volume.Label(DriverNames.UnformattedLabel) is not null)
        {
            _ = luks?.KeyIn(secrets);
        }

        if (await FormatPermit.ClaimAsync(daemon, volume, ended) is { } permit)
        {
            await FormatAsync(raw, luks, use, secrets);
            if (pinned.Sync() is < 0 and int error)
            {
                throw new SystemCallException($"flush {raw}", error);
            }

            await permit.EndAsync(ended);
            log.Said(
                $"volume {volume.Name} is prepared for its first use, as {use.Filesystem ?? "raw blocks"}");
        }

        if (luks is not null)
        {
            await luks.OpenAsync(raw, secrets);
        }

        if (use.Filesystem is not null)
        {
            _ = Directory.CreateDirectory(path);
            await checker.CheckAsync(volume, device, path, use, ended);
            await MountAsync(volume.Name, device, path, use);
        }

        return device;
    }

    private async Task FormatAsync(
        string raw, LuksMapping? luks, VolumeUse use, IReadOnlyDictionary<string, string> secrets)
    {
        if (luks is not null)
        {
            await luks.CloseAsync();
            await luks.FormatAsync(raw, secrets);
            await luks.OpenAsync(raw, secrets);
        }

        await (use.Filesystem switch
        {
            VolumeUse.Xfs => programs.RunAsync(["mkfs.xfs", "-q", "-f", "-K", luks?.Device ?? raw]),
            VolumeUse.Ext4 =>
                programs.RunAsync(["mkfs.ext4", "-q", "-F", "-m0", "-E", "nodiscard", luks?.Device ?? raw]),
            _ => Task.CompletedTask,
        });
    }

    private async Task MountAsync(string volume, string device, string path, VolumeUse use)
    {
        // A clone has the UUID of its source, and XFS would refuse it on the same node.
        string[] options =
            [use.Filesystem == VolumeUse.Xfs ? "nouuid" : "errors=remount-ro", .. use.MountFlags];
        try
        {
            await programs.RunAsync(
                ["mount", "-t", use.Filesystem!, "-o", string.Join(',', options), device, path],
                secrets: use.MountFlags);
        }
        catch (RpcException failure) when (failure.Status.Detail.Contains(Damaged, StringComparison.Ordinal))
        {
            throw CsiErrors.Fail(StatusCode.FailedPrecondition,
                $"the filesystem of volume {volume} needs a repair; {FilesystemChecker.AdviceFor(volume)}. " +
                failure.Status.Detail);
        }

        // The kernel hands out a failed filesystem again as long as an old pod has it mounted.
        Mount mount = Mount.At(path)!;
        if (!Shows(mount, device))
        {
            await Mount.RemoveAsync(path, programs);
            throw CsiErrors.Fail(StatusCode.Unavailable,
                $"the filesystem of volume {volume} has failed, and waits until its old pods have ended");
        }

        try
        {
            // A restore may be larger than its snapshot.
            if (!mount.IsReadOnly)
            {
                await GrowAsync(mount, device);
            }
        }
        catch (RpcException failure)
        {
            log.Failed(
                $"volume {volume} is mounted, but its filesystem keeps its size", failure.Status.Detail);
        }
    }
}
