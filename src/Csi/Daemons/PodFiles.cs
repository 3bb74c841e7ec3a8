using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;

namespace Ublk.Csi.Daemons;

/// <summary>What the supervisor changes in its daemon's directories.</summary>
internal static class PodFiles
{
    public static string Data => Environment.GetEnvironmentVariable("QUBLK_DATA") ?? "/var/lib/qublk";

    /// <summary>While it exists, a stopping daemon asks the cluster for more time to return.</summary>
    public static string SlowRestart => Path.Combine("/run/qublk", Heartbeat.SlowRestartFile);

    private static string Pending => Path.Combine(Data, NodeDirectory.RemovedFolder, "pending");

    /// <summary>Has the next start begin with an empty data directory.</summary>
    public static void MarkRemoved()
    {
        _ = Directory.CreateDirectory(Pending);
        DurableFile.SyncDirectory(Path.GetDirectoryName(Pending)!);
    }

    /// <summary>Moves a removed node's files aside, also after an interruption. It deletes nothing.</summary>
    public static void SetAsideIfRemoved(DateTimeOffset now)
    {
        if (!Directory.Exists(Pending))
        {
            return;
        }

        foreach (string entry in Directory.GetFileSystemEntries(Data)
            .Where(one => Path.GetFileName(one) is not (NodeDirectory.RemovedFolder or "lost+found")))
        {
            Directory.Move(entry, Path.Combine(Pending, Path.GetFileName(entry)));
        }

        string removed = Path.GetDirectoryName(Pending)!;
        DurableFile.SyncDirectory(Data);
        Directory.Move(Pending, Path.Combine(removed, $"{now.UtcDateTime:yyyyMMdd-HHmmss}"));
        DurableFile.SyncDirectory(removed);
    }
}
