namespace Ublk.Tests.Cluster;

/// <summary>A filesystem so small that it can be filled. Needs root.</summary>
/// <param name="mount">Path of the directory where it is mounted.</param>
internal sealed class TestDisk(string mount) : IAsyncDisposable
{
    private bool _isMounted;
    private bool _isFrozen;

    public string Mount => mount;

    // Nothing may be frozen, unmounted or filled that is not this test's.
    private string Own => _isMounted ? mount : throw new InvalidOperationException($"{mount} is not mounted");

    private string Filler =>
        Path.Combine(Own, Directory.Exists($"{mount}/replicas") ? "replicas" : "", "filler");

    /// <summary>Mounts it.</summary>
    /// <param name="mebibytes">Its size.</param>
    public async Task MountAsync(int mebibytes)
    {
        _ = Directory.CreateDirectory(mount);
        await RunAsync("mount", "-t", "tmpfs", "-o", $"size={mebibytes}m,mode=700", "tmpfs", mount);
        _isMounted = true;
    }

    /// <summary>Mounts a new filesystem instead, on a loop device that goes with the mount.</summary>
    /// <param name="kind">xfs, which gets reflinks, btrfs or ext4.</param>
    /// <param name="mebibytes">Its size; at least 300 for XFS.</param>
    public async Task MountAsync(string kind, int mebibytes)
    {
        _ = Directory.CreateDirectory(mount);
        string image = $"{mount}.{kind}";
        File.Delete(image);
        await RunAsync("truncate", "-s", $"{mebibytes}M", image);
        await RunAsync([$"mkfs.{kind}", "-q", .. kind == "xfs" ? (string[])["-m", "reflink=1"] : [], image]);
        await RunAsync("mount", "-o", "loop", image, mount);
        _isMounted = true;
        await RunAsync("chmod", "700", mount);
    }

    /// <summary>Mounts ext4 instead, on such a device.</summary>
    public async Task MountExt4Async(int mebibytes)
    {
        _ = Directory.CreateDirectory(mount);
        await RunAsync("truncate", "-s", $"{mebibytes}M", mount + ".ext4");
        await RunAsync("mkfs.ext4", "-q", "-m", "0", mount + ".ext4");
        await MountAgainAsync();
    }

    public async Task MountAgainAsync()
    {
        await RunAsync("mount", "-o", "loop,errors=remount-ro", mount + ".ext4", mount);
        _isMounted = true;
    }

    /// <summary>Mounts the device that it was mounted from before.</summary>
    public async Task MountDeviceAsync(string device)
    {
        await RunAsync("mount", device, mount);
        _isMounted = true;
    }

    /// <summary>Mounts its ext4 at another place instead.</summary>
    public async Task MoveToAsync(TestDisk other)
    {
        await UnmountAsync();
        File.Move(mount + ".ext4", other.Mount + ".ext4", overwrite: true);
        await other.MountAgainAsync();
    }

    /// <summary>Mounts a copy of the blocks of its ext4 at another place.</summary>
    public async Task CopyToAsync(TestDisk other)
    {
        await FreezeAsync();
        await RunAsync("cp", "--sparse=always", mount + ".ext4", other.Mount + ".ext4");
        await ThawAsync();
        await other.MountAgainAsync();
    }

    /// <summary>Unmounts it lazily: open files go on working.</summary>
    public async Task UnmountAsync()
    {
        await RunAsync("umount", "-l", Own);
        _isMounted = false;
    }

    /// <summary>Changes its mount options.</summary>
    public Task RemountAsync(string options) => RunAsync("mount", "-o", $"remount,{options}", Own);

    public Task FreezeAsync()
    {
        _isFrozen = true;
        return RunAsync("fsfreeze", "--freeze", Own);
    }

    public async Task ThawAsync()
    {
        if (_isFrozen)
        {
            await RunAsync("fsfreeze", "--unfreeze", Own);
        }

        _isFrozen = false;
    }

    /// <summary>Uses up the free space at once, but for some.</summary>
    /// <param name="bytes">What stays free.</param>
    public Task LeaveAsync(long bytes) => RunAsync(
        "fallocate", "--offset", $"{(File.Exists(Filler) ? new FileInfo(Filler).Length : 0)}",
        "--length", $"{new DriveInfo(mount).AvailableFreeSpace - bytes}", Filler);

    /// <summary>Uses up all free space.</summary>
    public void Fill()
    {
        const int Page = 4096;
        using var file = new FileStream(Filler, FileMode.Append, FileAccess.Write, FileShare.Read, Page);
        try
        {
            while (true)
            {
                file.Write(new byte[Page]);
                file.Flush();
            }
        }
        catch (IOException)
        {
            // It is full.
        }
    }

    /// <summary>Frees that space again.</summary>
    public void MakeRoom() => File.Delete(Filler);

    public ValueTask DisposeAsync() => _isMounted ? new(UnmountAsync()) : default;

    private static async Task RunAsync(params string[] command) => _ = (await Qublk.ProgramAsync(
        new Dictionary<string, string>(StringComparer.Ordinal), command)).Done();
}
