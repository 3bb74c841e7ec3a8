using Ublk.Common;
using Ublk.Uring.Native;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// Tells a copy of a log's files from the original: the file "stamp" has the inode and birth time of the file
/// "voter". A copy of the disk's blocks keeps both.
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

    private static string IdentityOf(string log) =>
        FileFacts.At(Path.Combine(log, RaftDirectory.IdentityName)) is { Identity: var file }
            ? $"{file.Inode} {file.BirthNs}" : "";
}
