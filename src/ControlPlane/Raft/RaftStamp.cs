using Ublk.Common;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// Tells a copy of a log's files from the original, but not a copy of the disk's blocks. The file "stamp" has
/// what a restore changes: cp rewrites the file "voter", and rsync makes a new checkpoint.
/// </summary>
internal static class RaftStamp
{
    public static bool IsCopy(string log) =>
        WholeFile.Read(PathIn(log)) is { } stamp && stamp != IdentityOf(log);

    /// <summary>Makes these files the original.</summary>
    public static void Renew(string log)
    {
        if (WholeFile.Read(PathIn(log)) != IdentityOf(log))
        {
            DurableFile.Replace(
                PathIn(log), System.Text.Encoding.UTF8.GetBytes(IdentityOf(log)),
                UnixFileMode.UserRead | UnixFileMode.UserWrite);
        }
    }

    private static string PathIn(string log) => Path.Combine(log, "stamp");

    private static string IdentityOf(string log)
    {
        FileIdentity? checkpoint = FileFacts.At(Path.Combine(log, "log", "checkpoint"))?.Identity;
        long? changedNs = PathStatus.ChangeTimeOf(Path.Combine(log, RaftDirectory.IdentityName));
        return $"{checkpoint?.Inode} {checkpoint?.BirthNs} {changedNs}";
    }
}
