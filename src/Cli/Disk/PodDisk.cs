using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi;

namespace Ublk.Cli.Disk;

/// <summary>The chart's disk in a file. Its mount ends with the container, so each one mounts it.</summary>
internal sealed class PodDisk(ILogger log, TimeProvider time)
{
    public const string FilePath = $"{DiskSetup.MountRoot}/{Name}.img";

    private const string Name = "pool";

    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_rest = TimeSpan.FromMinutes(1);

    // A variable, so that a command which an operator runs in the pod sees it too.
    private static string? Size => Environment.GetEnvironmentVariable("DISK_FILE_SIZE");

    public static bool IsMountedAtStart(string path, DiskLayout layout) =>
        Size is not null && path == FilePath && layout is { MountAt: null, IsEncrypted: false };

    /// <summary>Runs the daemon, with the disk if the chart asks for one.</summary>
    public async Task RunAsync(Func<Task> serve, AdminClient daemon, CancellationToken ending)
    {
        if (Size is not { } size)
        {
            await serve();
            return;
        }

        await MountAsync();
        using var over = CancellationTokenSource.CreateLinkedTokenSource(ending);
        Task adding = AddAsync(size, daemon, over.Token);
        try
        {
            await serve();
        }
        finally
        {
            await over.CancelAsync();
            await adding.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // After a failure the daemon still serves volumes, and shows the disk as missing.
    private async Task MountAsync()
    {
        try
        {
            if (File.Exists(FilePath))
            {
                _ = await new DiskSetup(FilePath, new(null, null, IsEncrypted: false, null), new(time))
                    .MountAsync(Name);
            }
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            log.Said($"{FilePath} cannot be mounted: {failure.Message}");
        }
    }

    private async Task AddAsync(string size, AdminClient daemon, CancellationToken ending)
    {
        while ((await Idempotency.FindAsync(() => daemon.CallAsync(ClusterApi.Status, ending)))?.Node is null)
        {
            await Task.Delay(s_pause, time, ending);
        }

        string[] command =
            ["disk", "add", FilePath, "--size", size, "--replaces", DiskRecord.FirstName, "--no-wait"];
        for (TimeSpan pause = s_pause; ; pause = pause < s_rest ? pause * 2 : pause)
        {
            ChildResult result = await OwnProgram.StartOf(command)
                .RunAsync(default, ChildProcess.AllOutput, Timeout.InfiniteTimeSpan, time, ending);
            if (result.ExitCode == 0)
            {
                return;
            }

            log.Said($"the disk of daemon.diskFile is not ready: {result.Error.Trim()}");
            await Task.Delay(pause, time, ending);
        }
    }
}
