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

    /// <summary>Has the next start begin with an empty data directory.</summary>
    public static void MarkRemoved(string data)
    {
        _ = Directory.CreateDirectory(PendingIn(data));
        DurableFile.SyncDirectory(Path.Combine(data, NodeDirectory.RemovedFolder));
        DurableFile.SyncDirectory(data);
    }

    /// <summary>Moves a removed node's files aside, also after an interruption. It deletes nothing.</summary>
    /// <param name="pool">Where the disk in a file is mounted; null for none.</param>
    public static void SetAsideIfRemoved(string data, string? pool, DateTimeOffset now)
    {
        if (!Directory.Exists(PendingIn(data)))
        {
            return;
        }

        // The data directory comes last, because it has the mark.
        if (pool is not null && EntriesOf(pool).Length > 0)
        {
            MarkRemoved(pool);
            SetAside(pool, now);
        }

        SetAside(data, now);
    }

    private static string PendingIn(string root) =>
        Path.Combine(root, NodeDirectory.RemovedFolder, "pending");

    private static string[] EntriesOf(string root) => Array.FindAll(
        Directory.GetFileSystemEntries(root),
        one => Path.GetFileName(one) is not (NodeDirectory.RemovedFolder or "lost+found"));

    private static void SetAside(string root, DateTimeOffset now)
    {
        string pending = PendingIn(root), removed = Path.GetDirectoryName(pending)!;
        foreach (string entry in EntriesOf(root))
        {
            Directory.Move(entry, Path.Combine(pending, Path.GetFileName(entry)));
        }

        DurableFile.SyncDirectory(pending);
        DurableFile.SyncDirectory(root);
        Directory.Move(pending, Path.Combine(removed, $"{now.UtcDateTime:yyyyMMdd-HHmmss}"));
        DurableFile.SyncDirectory(removed);
    }
}
