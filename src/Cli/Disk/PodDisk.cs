using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi;
using Ublk.Csi.Daemons;
using Ublk.Wire;

namespace Ublk.Cli.Disk;

/// <summary>The chart's disk in a file. Its mount ends with the container, so each one mounts it.</summary>
internal sealed class PodDisk(string size, ILogger log, TimeProvider time) : IPodDisk
{
    public const string FilePath = $"{DiskSetup.MountRoot}/{Name}.img";

    private const string Name = "pool";

    private static readonly Backoff s_backoff = new(TimeSpan.FromSeconds(1), TimeSpan.FromMinutes(1));

    // A variable, so that a command which an operator runs in the pod sees it too.
    private static string? Size => Environment.GetEnvironmentVariable("DISK_FILE_SIZE");

    public static bool IsMountedAtStart(string path, DiskLayout layout) =>
        Size is not null && path == FilePath && layout is { MountAt: null, IsEncrypted: false };

    /// <summary>Null if the chart asks for none.</summary>
    public static PodDisk? OfChart(ILogger log, TimeProvider time) =>
        Size is { } size ? new(size, log, time) : null;

    // After a failure the daemon still serves volumes, and shows the disk as missing.
    public async Task<string?> MountAsync()
    {
        try
        {
            if (File.Exists(FilePath))
            {
                return await new DiskSetup(FilePath, new(null, null, IsEncrypted: false, null), new(time))
                    .MountAsync(Name);
            }
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            log.Said($"{FilePath} cannot be mounted: {failure.Message}");
        }

        return null;
    }

    public async Task AddAsync(AdminClient daemon, CancellationToken ending)
    {
        string[] command =
            ["disk", "add", FilePath, "--size", size, "--replaces", DiskRecord.FirstName, "--no-wait"];
        var waiting = new FailureLog(log, "the disk of daemon.diskFile waits");
        for (int attempt = 1; ; attempt++)
        {
            // The command would end an operator's drain.
            NodeView node = await OwnNode.WaitAsync(daemon, needsLeader: true, waiting, time, ending);
            if (node.DiskOf(Name) is { IsDraining: true })
            {
                return;
            }

            ChildResult result = await OwnProgram.StartOf(command)
                .RunAsync(default, ChildProcess.AllOutput, Timeout.InfiniteTimeSpan, time, ending);
            if (result.ExitCode == 0)
            {
                return;
            }

            log.Said($"the disk of daemon.diskFile is not ready: {result.Error.Trim()}");
            await Task.Delay(s_backoff.After(attempt), time, ending);
        }
    }
}
